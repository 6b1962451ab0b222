//! Key files: comment lines and a 32-byte seed in base58. They are readable by their owner only,
//! written atomically and never overwritten.
//!
//! The file of a successor also has a line `address: …`, and a line `former: …` for each former key, the oldest first.
//! They are no comments, so a program that does not know them refuses the file, and cannot act for the wrong address.
//!
//! With the feature `member`, the module of that name also signs with a member key in a KMS or HSM.

#[doc(hidden)]
pub mod api;
#[cfg(feature = "member")]
pub mod member;
#[doc(hidden)]
pub mod seed;
mod succession;

use std::{
    fs::{self, OpenOptions},
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use cairn_api_types::address::{address_of, parse_key};
use cairn_ledger::{ids::base58, signature::SigningKey};

use cairn_base::exit::{ExitCode, Failure};
use cairn_base::{
    clock,
    files::{self, FileKind, advise, in_file, sync_directory_of},
    text,
};

pub use self::succession::{former_keys, has_all_former_keys, successor_of};

/// Maximum size of a key file in bytes, with room for 1,000 former keys; larger files are rejected.
const KEY_FILE_BYTES_MAX: u64 = 64 << 10;

const ADDRESS: &str = "address: ";
const FORMER: &str = "former: ";

/// Why a key file cannot be read or written. The message never contains the content of the file.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum KeyFileError {
    /// The file at this path cannot be read.
    #[error("cannot read the key file {path}: {error}", path = .0.display(), error = .1)]
    Unreadable(PathBuf, io::Error),
    /// The file at this path does not hold exactly one key.
    #[error("cannot read the key file {path}: {why}", path = .0.display(), why = .1)]
    Invalid(PathBuf, InvalidKey),
    /// There is a file at this path already.
    #[error("{} exists; a key is never overwritten: choose another name", .0.display())]
    Exists(PathBuf),
    /// The file at this path cannot be written.
    #[error("cannot write {path}: {error}", path = .0.display(), error = .1)]
    Unwritable(PathBuf, io::Error),
}

/// Why a text is no private key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidKey {
    /// The file has so many bytes.
    #[error("it has {0} bytes, which are too many for a key file")]
    TooLarge(u64),
    /// Besides comments it has no line, or several.
    #[error("it must have one line with a private key, besides lines that start with #")]
    Lines,
    /// Its line is no seed in base58.
    #[error("not a private key, which has 32 bytes in base58 (43 or 44 characters)")]
    Encoding,
    /// It is the file of a successor, without exactly one valid address.
    #[error("a successor needs one line `address: …` with the address for which it signs")]
    Address,
}

impl From<KeyFileError> for Failure {
    fn from(error: KeyFileError) -> Self {
        match &error {
            KeyFileError::Unwritable(_, cause) => Self::new(ExitCode::Key.or_full(cause), error),
            _ => Self::new(ExitCode::Key, error),
        }
    }
}

/// Generates a private key from the operating system's random numbers.
pub fn generate() -> SigningKey {
    first_valid_key(clock::random)
}

fn first_valid_key(mut seeds: impl FnMut() -> [u8; 32]) -> SigningKey {
    loop {
        let key = SigningKey::from_seed(seeds());
        if key.public().fits_transactions() {
            return key;
        }
    }
}

/// The private key as text: its seed in base58. That of an external key is empty. A successor has lines before it, for
/// its address and for its former keys after the last external one.
pub fn private_text(key: &SigningKey) -> String {
    if key.is_external() {
        return String::new();
    }
    let mut lines = vec![base58(&key.seed())];
    let formers = former_keys(key).into_iter().take_while(|former| !former.is_external());
    lines.extend(formers.map(|former| format!("{FORMER}{}", base58(&former.seed()))));
    if key.signer() != key.public() {
        lines.push(format!("{ADDRESS}{}", address_of(&key.public())));
    }
    lines.reverse();
    lines.join("\n")
}

/// Marks a key that no validator has used yet. A validator removes the line when it creates the
/// signing state of the key. A missing signing state is an error from then on.
const UNUSED: &str = "# unused: no validator has signed with this key";

/// The content of a key file.
pub fn file_text(key: &SigningKey, unused: bool) -> String {
    format!(
        "# Cairn private key (ed25519). Whoever reads the last line can sign as its owner.\n\
         # public key: {}\n{}{}\n",
        key.signer(),
        if unused { format!("{UNUSED}\n") } else { String::new() },
        private_text(key)
    )
}

/// Whether no validator has used the key in this file yet.
///
/// # Errors
/// When the file cannot be read.
pub fn is_unused(path: &Path) -> Result<bool, Failure> {
    let text = text::read(path).map_err(|error| {
        Failure::new(ExitCode::Key, format!("cannot read the key file {}", in_file(path)(error)))
    })?;
    Ok(text.lines().any(|line| line == UNUSED))
}

/// Records durably that a validator uses the key in this file. The file is replaced atomically.
///
/// # Errors
/// When the file cannot be written.
pub fn mark_used(path: &Path, key: &SigningKey) -> Result<(), Failure> {
    if !is_unused(path)? {
        return Ok(());
    }
    write_atomically(path, &file_text(key, false)).map_err(|error| unwritten(path, error))
}

/// Writes a file atomically. A crash leaves at most a temporary file, which the next call replaces.
fn write_atomically(path: &Path, text: &str) -> io::Result<()> {
    files::replace(path, FileKind::Key, |file| file.write_all(text.as_bytes()))
}

fn unwritten(path: &Path, error: io::Error) -> Failure {
    KeyFileError::Unwritable(path.to_owned(), advise(error)).into()
}

/// Reads the key in this file, or creates the file with a new key, and its directories, durably.
/// Only one process at a time may call this.
///
/// # Errors
/// When the file cannot be read or written.
pub fn read_or_make(path: &Path) -> Result<SigningKey, Failure> {
    let make = || -> io::Result<Option<SigningKey>> {
        if path.try_exists()? {
            return Ok(None);
        }
        make_directory(path.parent().unwrap_or(Path::new("")))?;
        let key = generate();
        write_atomically(path, &file_text(&key, true))?;
        Ok(Some(key))
    };
    match make() {
        Ok(Some(key)) => Ok(key),
        Ok(None) => read(path),
        Err(error) => Err(unwritten(path, error)),
    }
}

/// Creates a directory and syncs its parent.
pub fn make_directory(path: &Path) -> io::Result<()> {
    if path.as_os_str().is_empty() || path.is_dir() {
        return Ok(());
    }
    if let Some(parent) = path.parent() {
        make_directory(parent)?;
    }
    fs::create_dir(path)?;
    sync_directory_of(path)
}

/// [`load`] for a command: its error has an exit code.
///
/// # Errors
/// As [`load`].
pub fn read(path: &Path) -> Result<SigningKey, Failure> {
    Ok(load(path)?)
}

/// [`save`] for a command: its error has an exit code.
///
/// # Errors
/// As [`save`].
pub fn write_new(path: &Path, key: &SigningKey) -> Result<(), Failure> {
    Ok(save(path, key)?)
}

/// Reads a key file.
///
/// # Errors
/// When the file cannot be read, or does not hold exactly one key.
pub fn load(path: impl AsRef<Path>) -> Result<SigningKey, KeyFileError> {
    let path = path.as_ref();
    let invalid = |why| KeyFileError::Invalid(path.to_owned(), why);
    let unreadable = |error| KeyFileError::Unreadable(path.to_owned(), advise(error));
    let size = fs::metadata(path).map_err(unreadable)?.len();
    if size > KEY_FILE_BYTES_MAX {
        return Err(invalid(InvalidKey::TooLarge(size)));
    }
    parse(&text::read(path).map_err(unreadable)?).map_err(invalid)
}

/// Parses the text of a key file, or the result of [`private_text`].
///
/// # Errors
/// When the text does not hold exactly one key.
pub fn parse(file: &str) -> Result<SigningKey, InvalidKey> {
    let mut addresses = Vec::new();
    let mut formers = Vec::new();
    let mut own = Vec::new();
    for line in file.lines().map(text::bare) {
        match (line.strip_prefix(ADDRESS), line.strip_prefix(FORMER)) {
            (Some(address), _) => addresses.push(parse_key(address).ok()),
            (_, Some(former)) => formers.push(decode(former)?),
            _ if line.is_empty() || line.starts_with('#') => {}
            _ => own.push(line),
        }
    }
    let [line] = own[..] else { return Err(InvalidKey::Lines) };
    match addresses[..] {
        [] if formers.is_empty() => decode(line),
        [Some(address)] => Ok(succession::after(formers, decode(line)?, address)),
        _ => Err(InvalidKey::Address),
    }
}

fn decode(line: &str) -> Result<SigningKey, InvalidKey> {
    let mut seed = [0; 32];
    five8::decode_32(line, &mut seed).map_err(|_| InvalidKey::Encoding)?;
    Ok(SigningKey::from_seed(seed))
}

/// Writes a new key file that only its owner can read, and syncs it.
///
/// # Errors
/// When the file exists already or cannot be written.
pub fn save(path: impl AsRef<Path>, key: &SigningKey) -> Result<(), KeyFileError> {
    let path = path.as_ref();
    let write = || -> io::Result<()> {
        if key.is_external() {
            return Err(io::Error::other("only its signer has this private key"));
        }
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
        file.write_all(file_text(key, true).as_bytes())?;
        file.sync_all()?;
        sync_directory_of(path)
    };
    write().map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => KeyFileError::Exists(path.to_owned()),
        _ => KeyFileError::Unwritable(path.to_owned(), advise(error)),
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn generated_keys_are_valid_in_transactions() {
        let seed = |number: u32| {
            let mut seed = [0; 32];
            seed[..4].copy_from_slice(&number.to_be_bytes());
            seed
        };
        // The first seed has a public key of 42 characters:
        // 1zRiyM3mDYZYDn8W2imjgc7DwyRc2fkcv5Kc6fFqf9.
        let mut seeds = [133_013, 7].map(seed).into_iter();
        let key = first_valid_key(|| seeds.next().unwrap());
        assert_eq!(key.seed(), seed(7));
    }

    #[test]
    fn the_file_of_a_successor_keeps_its_address_and_its_former_keys() {
        let [first, second, third] = [1, 2, 3].map(|seed| SigningKey::from_seed([seed; 32]));
        let line = |name: &str, key: &SigningKey| format!("{name}{}\n", base58(&key.seed()));
        let address = format!("{ADDRESS}{}\n", address_of(&first.public()));

        let text = [address.clone(), line(FORMER, &second), line("", &third)].concat();
        assert!(!has_all_former_keys(&parse(&text).unwrap()), "it lacks the first key");

        let text =
            [address, line(FORMER, &first), line(FORMER, &second), line("", &third)].concat();
        let key = parse(&text).unwrap();
        assert_eq!((key.public(), key.signer()), (first.public(), third.public()));
        assert!(has_all_former_keys(&key));
        assert_eq!(private_text(&key) + "\n", text);

        let without_address = text.split_once('\n').unwrap().1;
        assert_eq!(parse(without_address).unwrap_err(), InvalidKey::Address);
    }

    #[test]
    fn key_files_are_private_and_never_overwritten() {
        let directory = std::env::temp_dir().join(format!("cairn-keys-{}", std::process::id()));
        fs::create_dir_all(&directory).unwrap();
        let path = directory.join("alice.key");
        let key = generate();
        write_new(&path, &key).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(read(&path).unwrap().seed(), key.seed());
        assert!(is_unused(&path).unwrap(), "a new key has signed nothing");
        mark_used(&path, &key).unwrap();
        assert!(!is_unused(&path).unwrap());
        assert_eq!(read(&path).unwrap().seed(), key.seed());
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        let again = write_new(&path, &generate()).unwrap_err();
        assert!(again.message.contains("never overwritten"), "{again}");
        assert_eq!(read(&path).unwrap().seed(), key.seed());
        fs::remove_dir_all(directory).unwrap();
    }

    #[test]
    fn a_key_does_not_get_the_mode_of_a_leftover_draft() {
        let directory = std::env::temp_dir().join(format!("cairn-left-{}", std::process::id()));
        fs::create_dir_all(&directory).unwrap();
        let path = directory.join("member.key");
        let leftover = path.with_added_extension("draft");
        fs::write(&leftover, "").unwrap();
        fs::set_permissions(&leftover, fs::Permissions::from_mode(0o644)).unwrap();
        read_or_make(&path).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        fs::remove_dir_all(directory).unwrap();
    }

    #[test]
    fn keys_are_created_once_and_incomplete_files_are_replaced() {
        let directory = std::env::temp_dir().join(format!("cairn-made-{}", std::process::id()));
        let path = directory.join("deep").join("in").join("member.key");
        let made = read_or_make(&path).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert!(is_unused(&path).unwrap());
        assert_eq!(read_or_make(&path).unwrap().seed(), made.seed(), "the same again");
        fs::rename(&path, path.with_extension("key.draft")).unwrap();
        let other = read_or_make(&path).unwrap();
        assert_ne!(other.seed(), made.seed(), "an incomplete key was never published");
        fs::write(&path, "half a k").unwrap();
        let failure = read_or_make(&path).unwrap_err();
        assert_eq!(failure.code, ExitCode::Key, "{failure}");
        assert_eq!(
            fs::read_to_string(&path).unwrap(),
            "half a k",
            "a foreign file is not replaced"
        );
        fs::remove_dir_all(directory).unwrap();
    }

    #[test]
    fn invalid_key_files_are_rejected_without_showing_their_content() {
        // The key pair of the first example in BigchainDB's documentation.
        let known = parse("CfdqtD7sS7FgkMoGPXw55MVGGFwQLAoHYTcBhZDtF99Z").unwrap();
        assert_eq!(known.public().to_string(), "4K9sWUMFwTgaDGPfdynrbxWqWS6sWmKbZoTjxLtVUibD");
        let pasted = "\r\n \"CfdqtD7sS7FgkMoGPXw55MVGGFwQLAoHYTcBhZDtF99Z\"\u{a0}\r\n";
        assert_eq!(parse(pasted).unwrap().seed(), known.seed());
        for text in ["", "# only comments\n", "secret0OIl", "one\ntwo\n", "1111"] {
            let error = parse(text).unwrap_err().to_string();
            assert!(!error.contains("secret"), "{error}");
        }
    }
}
