//! Signers that are right, wrong, slow and away. `node/tests/processes/signers.rs` uses SoftHSM.

use std::{
    io::{Read, Write},
    os::unix::{
        fs::{MetadataExt, PermissionsExt, chown},
        net::UnixListener,
    },
    path::PathBuf,
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
    time::Duration,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use cairn_base::clock;

use super::{signer::REQUESTS_PER_MINUTE, *};

fn key() -> SigningKey {
    SigningKey::from_seed([7; 32])
}

fn member(fields: &str) -> MemberKey {
    let text = format!("public_key = '{}'\n{fields}", key().public());
    MemberKey::External(Arc::new(Signer::new(file::parse(&text, Path::new("/")).unwrap())))
}

fn script(text: &str) -> MemberKey {
    member(&format!("command = ['sh', '-c', '{text}']"))
}

fn sign(member: &MemberKey, message: &[u8]) -> Result<[u8; 64], SignerError> {
    member.sign_with(|key| key.sign(message))
}

struct Socket(PathBuf);

impl Socket {
    fn serve(answer: fn(&[u8]) -> [u8; 64]) -> Self {
        let name = format!("cairn-signer-{}", hex::encode(clock::random::<8>()));
        let path = std::env::temp_dir().join(name);
        let listener = UnixListener::bind(&path).unwrap();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let mut message = Vec::new();
                stream.read_to_end(&mut message).unwrap();
                stream.write_all(&answer(&message)).unwrap();
            }
        });
        Self(path)
    }

    fn field(&self) -> String {
        format!("socket = '{}'", self.0.display())
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

#[test]
fn only_a_valid_signature_of_a_command_that_succeeds_is_used() {
    let right = key().sign(b"m");
    let hex = hex::encode(right);
    let base64 = STANDARD.encode(right);
    for text in [
        format!("test $(cat /dev/stdin) = m && echo {hex}"),
        format!("echo vault:v12:{base64}"),
        format!("echo {base64} | fold -w 76"),
        format!("head -c 200000 /dev/zero >&2; echo {base64} | base64 -d"),
    ] {
        assert_eq!(sign(&script(&text), b"m"), Ok(right), "{text}");
    }
    let wrong = sign(&script(&format!("echo {hex}")), b"other");
    assert_eq!(wrong, Err(SignerError::WrongKey(key().public())));
    assert_eq!(sign(&script("echo no"), b"m"), Err(SignerError::Malformed(3)));
    let failed = sign(&script(&format!("echo {hex}; echo PIN >&2; exit 3")), b"m").unwrap_err();
    assert!(failed.detailed().ends_with("3): PIN") && !failed.to_string().contains("PIN"));
    for fields in ["command = ['./no-such-signer']", "socket = 'no-such-signer'"] {
        assert!(matches!(sign(&member(fields), b"m"), Err(SignerError::Unreachable(_))));
    }
}

#[test]
fn a_signer_that_hangs_is_given_up_and_not_asked_again_at_once() {
    let socket = Socket::serve(|_| {
        loop {
            std::thread::park();
        }
    });
    for fields in [&socket.field(), "command = ['sh', '-c', 'sleep 600; true']"] {
        let member = member(&format!("{fields}\ntimeout_seconds = 1"));
        let timeout = SignerError::Timeout(Duration::from_secs(1));
        (0..10).for_each(|_| assert_eq!(sign(&member, b"m"), Err(timeout.clone())));
        let signer = member.signer().unwrap();
        assert_eq!(signer.problem(), Some(timeout));
        assert!(signer.requests() < 10);
    }
}

#[test]
fn an_owner_needs_two_requests_to_begin() {
    static REQUESTS: AtomicUsize = AtomicUsize::new(0);
    let socket = Socket::serve(|message| {
        REQUESTS.fetch_add(1, Relaxed);
        key().sign(message)
    });
    let owner = member(&socket.field()).for_owner().unwrap();
    assert_eq!(owner.try_sign(b"m"), Ok(key().sign(b"m")));
    assert_eq!(REQUESTS.load(Relaxed), 3);
}

#[test]
fn payments_do_not_each_wait_for_a_signer_that_hangs() {
    let name = format!("cairn-signer-{}", hex::encode(clock::random::<8>()));
    let calls = std::env::temp_dir().join(name);
    let command = format!("command = ['sh', '-c', 'echo >>{}; sleep 600; true']", calls.display());
    let member = member(&format!("{command}\ntimeout_seconds = 1"));
    let timeout = SignerError::Timeout(Duration::from_secs(1));
    for _ in 0..10 {
        assert_eq!(member.signer().unwrap().sign_unlimited(b"m"), Err(timeout.clone()));
    }
    assert!(std::fs::read(&calls).unwrap_or_default().len() < 10);
    let _ = std::fs::remove_file(&calls);
}

#[test]
fn a_message_is_signed_once_and_requests_have_a_rate() {
    let socket = Socket::serve(|message| key().sign(message));
    let member = member(&socket.field());
    let signed = (0..=200).filter(|number| sign(&member, &[number / 2]).is_ok()).count();
    assert_eq!(signed, 2 * REQUESTS_PER_MINUTE);
    assert_eq!(sign(&member, b"new"), Err(SignerError::Busy));
    assert_eq!(sign(&member, &[0]), Ok(key().sign(&[0])));
}

#[test]
fn a_signer_with_random_signatures_fails_the_check() {
    let socket = Socket::serve(|message| key().with_entropy(clock::random()).sign(message));
    let checked = member(&socket.field()).signer().unwrap().check();
    assert_eq!(checked, Err(SignerError::NotDeterministic));
    assert!(member(&socket.field()).for_owner().is_err());
}

#[test]
fn signer_files_are_checked_without_quoting_their_values() {
    let parse = |key: &str, rest: &str| {
        file::parse(&format!("public_key = '{key}'\n{rest}"), Path::new("/"))
    };
    let base64 = STANDARD.encode(key().public().0);
    for text in [&base64, &format!("MCowBQYDK2VwAyEA{base64}")] {
        assert_eq!(parse(text, "socket = 's'").unwrap().public_key, key().public());
    }
    for (key, rest, expected) in [
        (&*base64, "", "either"),
        (&base64, "command = []", "either"),
        (&base64, "command = ['PIN']\nsocket = 's'", "either"),
        (&base64, "command = 'sign PIN'", "line 2"),
        (&base64, "socket = 's'\npin = 'PIN'", "line 3"),
        (&base64, "socket = 's'\ntimeout_seconds = 0", "1 to 300"),
        (&STANDARD.encode([0; 32]), "socket = 's'", "no Ed25519 key"),
    ] {
        let why = parse(key, rest).unwrap_err();
        assert!(why.contains(expected) && !why.contains("PIN"), "{rest}: {why}");
    }
}

#[test]
fn the_command_in_a_file_of_another_user_is_not_run() {
    let name = format!("cairn-signer-{}", hex::encode(clock::random::<8>()));
    let path = std::env::temp_dir().join(name);
    let text = format!("public_key = '{}'\ncommand = ['true']", key().public());
    std::fs::write(&path, text).unwrap();
    if rustix::process::geteuid().is_root() {
        chown(&path, Some(1), None).unwrap();
    }
    let owner = path.metadata().unwrap().uid();
    let ask_as = |user| request::ask(&file::read(&path, user).unwrap().unwrap(), b"m");
    assert_eq!(ask_as(0), Err(SignerError::ForeignFile(owner)));
    assert_eq!(ask_as(owner), Err(SignerError::Malformed(0)));
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o666)).unwrap();
    assert!(file::read(&path, owner).is_err(), "any user could have written it");
    std::fs::remove_file(&path).unwrap();
}
