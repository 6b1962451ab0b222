//! Names for public keys: the table `[names]` of the profile. Flags for public keys take them, too.

use std::{collections::BTreeMap, env, ffi::OsString, path::PathBuf, sync::OnceLock};

use cairn_base::text::bare;
use cairn_ledger::ids::PublicKey;

use super::profile::Profile;

/// Longer texts are keys with a mistake.
const NAME_CHARS_MAX: usize = 32;

/// The names of the profile, or why it cannot be read. Flags are parsed before the profile is loaded.
static NAMES: OnceLock<Result<BTreeMap<String, PublicKey>, String>> = OnceLock::new();

/// Parses a public key, or looks up a name.
pub(super) fn key(text: &str) -> Result<PublicKey, String> {
    let text = bare(text);
    let error = match text.parse::<PublicKey>() {
        Ok(key) => return Ok(key),
        Err(error) => error.to_string(),
    };
    if text.is_empty() || text.chars().count() > NAME_CHARS_MAX {
        return Err(error);
    }
    let load = || {
        let profile = Profile::load(profile_flag(env::args_os()).as_deref());
        profile.map(|profile| profile.names).map_err(|failure| failure.message)
    };
    match NAMES.get_or_init(load) {
        Ok(names) => named(names, text).ok_or_else(|| {
            format!("{text:?} is no public key, and the profile has no such name in [names]")
        }),
        Err(why) => Err(format!("{text:?} is no public key, and names are not known: {why}")),
    }
}

/// The key of a name. Its case matters only between names that differ in nothing else.
fn named(names: &BTreeMap<String, PublicKey>, text: &str) -> Option<PublicKey> {
    let mut alike = names.iter().filter(|(name, _)| name.to_lowercase() == text.to_lowercase());
    let only = alike.next().filter(|_| alike.next().is_none());
    names.get(text).or(only.map(|(_, key)| key)).copied()
}

/// The profile that this command line names.
fn profile_flag(arguments: impl Iterator<Item = OsString>) -> Option<PathBuf> {
    let mut arguments = arguments.skip_while(|it| !it.to_string_lossy().starts_with("--profile"));
    let flag = arguments.next();
    let joined = flag.as_ref().and_then(|flag| flag.to_str()?.strip_prefix("--profile="));
    let named = joined.map(OsString::from).or_else(|| flag.and_then(|_| arguments.next()));
    let named = named.or_else(|| env::var_os("CAIRN_PROFILE"));
    named.filter(|path| !path.is_empty()).map(PathBuf::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_found_in_any_case() {
        let key = |seed| cairn_ledger::signature::SigningKey::from_seed([seed; 32]).public();
        let names = [("alice", key(1)), ("Bob", key(2)), ("bob", key(3))];
        let names = names.map(|(name, key)| (name.to_owned(), key)).into();
        let table = [("ALICE", Some(1)), ("Bob", Some(2)), ("BOB", None), ("carol", None)];
        for (text, found) in table {
            assert_eq!(named(&names, text), found.map(key), "{text}");
        }
    }

    #[test]
    fn the_profile_is_the_one_that_the_command_line_names() {
        let of = |line: &str| profile_flag(line.split(' ').map(OsString::from));
        assert_eq!(of("cairn tx list --profile a.toml --asset b"), Some("a.toml".into()));
        assert_eq!(of("cairn --profile=a.toml tx list"), Some("a.toml".into()));
    }
}
