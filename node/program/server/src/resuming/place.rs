//! Chooses the place of the resume key, and keeps the key in a file.

use std::{
    fmt, fs,
    io::{self, ErrorKind, Write},
    path::{Path, PathBuf},
};

use cairn_base::{
    exit::{ExitCode, Failure},
    files::{self, Draft, FileKind},
};
use cairn_ledger::ids::ChainId;
use cairn_store::tikv::{KeyPlace, Publisher, ResumeKeyError};

use super::secret::SecretEntry;
use crate::{
    config::{Config, ResumeKeyPlace, StoreKind},
    start::exists,
};

/// `None` for a node that has no place for a resume key. The data directory exists.
pub(super) fn publisher(config: &Config, chain: ChainId) -> Result<Option<Publisher>, Failure> {
    let Some(tikv) = config.tikv.as_ref().filter(|_| config.observer.is_none()) else {
        return Ok(None);
    };
    let place: Box<dyn KeyPlace> = match &tikv.resume_key {
        Some(ResumeKeyPlace::Secret(name)) => Box::new(SecretEntry::of_pod(name, &config.name)),
        Some(ResumeKeyPlace::File(path)) if is_inside(path, &config.data) => {
            let why = format!(
                "tikv.resume_key_file: {} would be lost with the data directory: choose a place outside it",
                path.display()
            );
            return Err(Failure::new(ExitCode::Config, why));
        }
        Some(ResumeKeyPlace::File(path)) => Box::new(KeyFile(path.clone())),
        None => match default_file(config, chain)? {
            Some(path) => Box::new(KeyFile(path)),
            None => return Ok(None),
        },
    };
    let is_inherited = place.is_inherited();
    let publisher = Publisher::new(place, chain, &config.name, &config.data);
    if !is_inherited && let Err(why @ ResumeKeyError::OtherChain { .. }) = publisher.read_key() {
        return Err(Failure::new(ExitCode::Config, format!("tikv.resume_key_file: {why}")));
    }
    Ok(Some(publisher))
}

/// A file beside the member key, unless that is on the volume or read-only. Several validators and ledgers may keep their
/// keys in one directory.
fn default_file(config: &Config, chain: ChainId) -> Result<Option<PathBuf>, Failure> {
    let name = format!("{}.{}.resume-key", config.name, hex::encode(&chain.0[..4]));
    let path = config.member_key.with_file_name(name);
    if is_inside(&path, &config.data) {
        return Ok(None);
    }
    // A draft with a random name disturbs no process that runs already.
    let is_writable = || Draft::write(&path, FileKind::Shared, |_| Ok(())).is_ok();
    // A key that exists has to be replaced at each erasure, even if that fails now.
    let is_used = exists(&path)? || (config.store == StoreKind::Tikv && is_writable());
    Ok(is_used.then_some(path))
}

fn is_inside(file: &Path, directory: &Path) -> bool {
    let resolved = || {
        let file = std::path::absolute(file).ok()?;
        let existing = file.ancestors().find_map(|path| path.canonicalize().ok())?;
        Some(existing.starts_with(directory.canonicalize().ok()?))
    };
    resolved().unwrap_or(false)
}

struct KeyFile(PathBuf);

impl fmt::Display for KeyFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the file {}", self.0.display())
    }
}

impl KeyPlace for KeyFile {
    fn read(&self) -> io::Result<Option<Vec<u8>>> {
        match fs::read(&self.0) {
            // A missing directory is an error, because its disk may not be mounted yet.
            Err(error) if error.kind() == ErrorKind::NotFound => {
                fs::metadata(self.0.with_file_name(".")).map(|_| None)
            }
            read => read.map(Some).map_err(files::advise),
        }
    }

    fn replace(&self, expected: Option<&[u8]>, new: Option<&[u8]>) -> io::Result<()> {
        // The target of a link is replaced, or it would keep the old key.
        let path = self.0.canonicalize().unwrap_or_else(|_| self.0.clone());
        // Validators that share the file take turns. Errors are ignored, because NFS cannot lock a directory.
        let directory = fs::File::open(path.with_file_name("."));
        let _locked = directory.and_then(|directory| directory.lock().map(|()| directory));
        if self.read()?.as_deref() != expected {
            return Err(io::Error::other("another process has just changed it"));
        }
        let replaced = match new {
            Some(new) => files::replace(&path, FileKind::Key, |file| file.write_all(new)),
            None => fs::remove_file(&path).and_then(|()| files::sync_directory_of(&path)),
        };
        replaced.map_err(files::advise)
    }

    fn is_inherited(&self) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use cairn_testing::Scratch;

    use super::*;
    use crate::config::Overrides;

    #[test]
    fn the_key_never_lies_on_the_volume_or_beside_that_of_another_chain() {
        let home = Scratch::new("resume-key");
        fs::create_dir(home.0.join("data")).unwrap();
        let has_place = |member_key: &str, setting: &str| {
            let text = format!(
                "name = 'alice'\ndata = 'data'\ngenesis = 'genesis.json'\nmember_key = '{member_key}'\n\
                 store = 'tikv'\n[tikv]\npd = ['pd:1']\n{setting}"
            );
            let config = Config::parse(&text, &home.0, &Overrides::default()).unwrap();
            publisher(&config, ChainId([1; 32])).map(|it| it.is_some()).map_err(|it| it.code)
        };
        assert_eq!(has_place("member.key", ""), Ok(true));
        assert_eq!(has_place("data/member.key", ""), Ok(false));
        assert_eq!(has_place("unwritable/member.key", ""), Ok(false));
        assert_eq!(has_place("data/member.key", "resume_key_file = 'resume'"), Ok(true));
        let on_volume = has_place("member.key", "resume_key_file = 'data/keys/resume'");
        assert_eq!(on_volume, Err(ExitCode::Config));
        assert_eq!(fs::read_dir(&home.0).unwrap().count(), 1, "no draft is left");
        for (chain, expected) in [("01", Ok(true)), ("02", Err(ExitCode::Config))] {
            let key = format!("cairn-resume-key/1 {} bob 00 {}", chain.repeat(32), "00".repeat(32));
            fs::write(home.0.join("resume"), key).unwrap();
            assert_eq!(has_place("member.key", "resume_key_file = 'resume'"), expected);
        }
    }

    #[test]
    fn a_file_is_replaced_only_if_it_is_unchanged_and_a_missing_directory_is_not_empty() {
        let home = Scratch::new("resume-key-file");
        assert!(KeyFile(home.0.join("unmounted/key")).read().is_err());
        let file = KeyFile(home.0.join("key"));
        let (first, second) = (Some(&b"first"[..]), Some(&b"second"[..]));
        file.replace(None, first).unwrap();
        assert!(file.replace(None, second).is_err());
        assert_eq!(file.read().unwrap().as_deref(), first);
        file.replace(first, None).unwrap();
        assert_eq!(file.read().unwrap(), None);
    }
}
