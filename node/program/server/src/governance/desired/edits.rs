//! Tells the edits of the file of members from entries that are only outdated.
//!
//! The members edit their files at different times, so a file may differ from the chain because the others have
//! elected something. An edit therefore counts until the chain has agreed with it once, and a validator that the
//! file never had is not voted out.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{ErrorKind, Write},
    path::Path,
};

use cairn_base::{files, text, toml_text::parse_toml};
use cairn_history::History;
use cairn_ledger::{
    federation::{Federation, Member},
    ids::{Height, PublicKey},
};
use serde::{Deserialize, Serialize};

use super::{DesiredMember, DesiredMembers};

/// The file of [`Edits`] in the data directory.
const FILE: &str = "listed-members.json";

/// The name of a file beside that of the members. The Kubernetes operator writes it, because it tells edits apart
/// itself: a validator that starts on an empty volume has seen none of them.
const REMOVALS_FILE: &str = "removals.toml";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Removals {
    validators: BTreeSet<String>,
}

/// The validators of the genesis at height 0, and then the result of each election. Power 0 is a removal.
pub(in crate::governance) struct Timeline(Vec<(Height, Member)>);

impl Timeline {
    pub(in crate::governance) fn of(history: &History) -> Self {
        let elected = history.concluded().map(|(height, it)| (height, it.change.clone()));
        let founders = history.at(Height(0)).validators().iter().cloned();
        let founders =
            founders.map(|validator| (Height(0), Member { validator, address: String::new() }));
        let mut changes: Vec<_> = elected.chain(founders).collect();
        changes.reverse();
        Self(changes)
    }

    /// Each state of a validator from a height on. `None` while it is no validator.
    fn since(&self, name: &str, since: u64) -> Vec<Option<&Member>> {
        let mut states = vec![None];
        for (height, member) in self.0.iter().filter(|(_, it)| it.validator.name == name) {
            if height.0 <= since {
                states.clear();
            }
            states.push(Some(member).filter(|it| it.validator.power > 0));
        }
        states
    }
}

/// A field of an entry, and the height at which it got its value.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct Field<T> {
    value: T,
    since: u64,
}

impl<T: PartialEq> Field<T> {
    fn set(&mut self, value: T, height: u64) {
        // After a recovery, the chain may be shorter.
        self.since = if self.value == value { self.since.min(height) } else { height };
        self.value = value;
    }
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct Entry {
    member_key: Field<Option<PublicKey>>,
    address: Field<Option<String>>,
    power: Field<Option<u64>>,
}

/// When each part of the file was last edited.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct Edits {
    entries: BTreeMap<String, Entry>,
    /// The height at which each entry was deleted, until its validator has left.
    deleted: BTreeMap<String, u64>,
}

impl Edits {
    fn read(data: &Path) -> Result<Self, String> {
        let path = data.join(FILE);
        let read = match std::fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| error.to_string()),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(error.to_string()),
        };
        let remedy = "delete it, and repeat any edit of the members that is not in force yet";
        read.map_err(|why| format!("{} cannot be read ({why}): {remedy}", path.display()))
    }

    fn write(&self, data: &Path) -> Result<(), String> {
        let text = serde_json::to_vec(self).expect("names, keys and numbers are JSON");
        let written = cairn_store::replace(&data.join(FILE), |file| file.write_all(&text));
        written.map(drop).map_err(|error| error.to_string())
    }

    /// Notes how the file differs from its last version.
    fn note(&mut self, desired: &DesiredMembers, height: Height) {
        // The first version may be of any age.
        let height = if self.entries.is_empty() { 0 } else { height.0 };
        let deleted = self.entries.keys().filter(|name| !desired.members.contains_key(*name));
        self.deleted.extend(deleted.map(|name| (name.clone(), height)));
        self.deleted.retain(|name, _| !desired.members.contains_key(name));
        self.entries.retain(|name, _| desired.members.contains_key(name));
        for (name, member) in &desired.members {
            let entry = self.entries.entry(name.clone()).or_default();
            entry.member_key.set(member.member_key, height);
            entry.address.set(member.address.clone(), height);
            entry.power.set(member.power, height);
        }
    }

    /// Takes what is outdated out of the noted file. Returns a sentence for each part.
    fn sift(
        &mut self,
        desired: &mut DesiredMembers,
        record: &Federation,
        timeline: &Timeline,
    ) -> Vec<String> {
        let mut outdated = Vec::new();
        desired.members.retain(|name, member| {
            if let Some(elected) = record.members().find(|it| it.validator.name == *name) {
                let fields = self.entries[name].unset_outdated(member, &elected, timeline);
                outdated.extend(fields.iter().map(|field| {
                    format!("an election has changed the `{field}` of {name}: write the elected value")
                }));
                return true;
            }
            let has_left = timeline.since(name, 0).iter().any(Option::is_some)
                && member.consensus_key.is_none_or(|key| record.is_retired(&key));
            if has_left {
                outdated.push(format!(
                    "an election has removed {name}: delete the entry, or restart that validator and list its new keys"
                ));
            }
            !has_left
        });
        self.deleted.retain(|name, since| timeline.since(name, *since).iter().all(Option::is_some));
        let unlisted = desired.keep_all_except(record, |name| self.deleted.contains_key(name));
        outdated.extend(unlisted.iter().map(|name| {
            format!("the validator {name} is missing: add `[{name}]`; only deleting an entry is a vote to remove")
        }));
        outdated
    }
}

impl Entry {
    /// Unsets the fields that differ from the elected ones, and have been in force since their edit. Returns their
    /// names.
    fn unset_outdated(
        &self,
        member: &mut DesiredMember,
        elected: &Member,
        timeline: &Timeline,
    ) -> Vec<&'static str> {
        let is_outdated = |since: u64, agrees: &dyn Fn(&Member) -> bool| {
            !agrees(elected)
                && timeline.since(&elected.validator.name, since).into_iter().flatten().any(agrees)
        };
        let Self { member_key, address, power } = self;
        let mut fields = Vec::new();
        if is_outdated(member_key.since, &|it| member_key.value == Some(it.validator.member_key)) {
            member.member_key = None;
            fields.push("member_key");
        }
        if is_outdated(address.since, &|it| address.value.as_ref() == Some(&it.address)) {
            member.address = None;
            fields.push("address");
        }
        if is_outdated(power.since, &|it| power.value == Some(it.validator.power)) {
            member.power = None;
            fields.push("power");
        }
        fields
    }
}

/// Notes the file of members at the start of a validator, which may not compare it with the chain for a long time.
pub(crate) fn note_members(members: &Path, data: &Path, height: Height) -> Result<(), String> {
    let desired = DesiredMembers::read(members)?;
    if desired.members.is_empty() || removals(members)?.is_some() {
        return Ok(());
    }
    update_edits(data, |edits| edits.note(&desired, height))
}

impl DesiredMembers {
    /// Leaves only the differences from the chain that an edit of the file `members` has asked for. Returns a
    /// sentence about the others, if there are any.
    ///
    /// # Errors
    /// A sentence that names a file that cannot be read or written.
    pub(in crate::governance) fn keep_edits(
        &mut self,
        members: &Path,
        data: &Path,
        height: Height,
        record: &Federation,
        timeline: &Timeline,
    ) -> Result<Option<String>, String> {
        if self.members.is_empty() {
            return Ok(None);
        }
        if let Some(Removals { validators }) = removals(members)? {
            self.keep_all_except(record, |name| validators.contains(name));
            return Ok(None);
        }
        let outdated = update_edits(data, |edits| {
            edits.note(self, height);
            edits.sift(self, record, timeline)
        })?;
        Ok(outdated.first().map(|why| format!("{} is outdated: {why}", members.display())))
    }

    /// Adds an empty entry for each validator that has none and is not to leave. Returns their names.
    fn keep_all_except(
        &mut self,
        record: &Federation,
        leaves: impl Fn(&str) -> bool,
    ) -> Vec<String> {
        let names = record.members().map(|it| it.validator.name);
        let kept: Vec<_> =
            names.filter(|name| !self.members.contains_key(name) && !leaves(name)).collect();
        self.members.extend(kept.iter().map(|name| (name.clone(), DesiredMember::default())));
        kept
    }
}

/// Stores the result before any vote follows from it.
fn update_edits<T>(data: &Path, update: impl FnOnce(&mut Edits) -> T) -> Result<T, String> {
    let stored = Edits::read(data)?;
    let mut edits = stored.clone();
    let result = update(&mut edits);
    if edits != stored {
        edits.write(data)?;
    }
    Ok(result)
}

fn removals(members: &Path) -> Result<Option<Removals>, String> {
    let path = members.with_file_name(REMOVALS_FILE);
    if !files::exists(&path).map_err(|error| files::in_file(&path)(error).to_string())? {
        return Ok(None);
    }
    let text = text::read(&path).map_err(|error| error.to_string());
    let removals = text.and_then(|text| parse_toml::<Removals>(&text));
    removals.map(Some).map_err(|why| format!("{}: {why}", path.display()))
}

#[cfg(test)]
mod tests {
    use cairn_ledger::{
        genesis::{Genesis, Validator},
        signature::SigningKey,
    };

    use super::*;

    #[test]
    fn removals_that_cannot_be_looked_at_are_not_absent() {
        let scratch = cairn_testing::Scratch::in_memory();
        std::fs::create_dir_all(&scratch.0).unwrap();
        let members = scratch.0.join("members.toml");
        assert!(removals(&members).unwrap().is_none());
        // A link to itself makes `stat` fail, also for root.
        std::os::unix::fs::symlink(REMOVALS_FILE, scratch.0.join(REMOVALS_FILE)).unwrap();
        assert!(removals(&members).is_err());
    }

    fn key(of: u8) -> PublicKey {
        SigningKey::from_seed([of; 32]).public()
    }

    /// `NAME=POWER`, with a `'` after the name for a second member key.
    fn member(text: &str) -> Member {
        let (name, power) = text.split_once('=').unwrap();
        let seed = name.as_bytes()[0];
        let validator = Validator {
            name: name[..1].to_owned(),
            consensus_key: key(seed),
            member_key: key(if name.ends_with('\'') { seed + 100 } else { seed + 50 }),
            power: power.parse().unwrap(),
        };
        Member { validator, address: String::new() }
    }

    /// Runs a script on the founders a, b and c. A step is a version of the file, or `elect` and a [`member`].
    /// Returns the changes that the last version asks for, and the outdated parts.
    fn run(script: &[&str]) -> (String, String) {
        let mut timeline = Timeline(["a=1", "b=1", "c=1"].map(|it| (Height(0), member(it))).into());
        let mut edits = Edits::default();
        let mut file = String::new();
        for (height, step) in (1..).zip(script) {
            if let Some(change) = step.strip_prefix("elect ") {
                timeline.0.push((Height(height), member(change)));
            } else {
                let [old, new] = ["c=1", "c'=1"].map(|it| member(it).validator.member_key);
                file = step
                    .replace(' ', "\n")
                    .replace("OLD", &format!("member_key='{old}'\nconsensus_key='{}'", key(b'c')))
                    .replace("NEW", &format!("member_key='{new}'\nconsensus_key='{}'", key(b'c')));
                edits.note(&DesiredMembers::parse(&file).unwrap(), Height(height));
            }
        }
        let last = |name: &str| timeline.since(name, u64::MAX)[0].map(|it| it.validator.clone());
        let validators = ["a", "b", "c", "e"].into_iter().filter_map(last).collect();
        let genesis = Genesis::of_protocol(2, "x".to_owned(), [0; 16], validators).unwrap();
        let record = Federation::founded(&genesis);
        let mut desired = DesiredMembers::parse(&file).unwrap();
        let outdated = edits.sift(&mut desired, &record, &timeline);
        let changes = desired.changes(&record).unwrap();
        let show = |it: &Member| format!("{}={}", it.validator.name, it.validator.power);
        (changes.iter().map(show).collect::<Vec<_>>().join(" "), outdated.join("; "))
    }

    #[test]
    fn an_edit_counts_until_the_chain_has_agreed_with_it() {
        let all = "[a] [b] [c]";
        let two = "[a] [b]";
        #[rustfmt::skip]
        let table: [(&[&str], &str, &str); 14] = [
            (&[all, two],                                           "c=0", ""),
            (&[all, two, all],                                      "",    ""),
            (&[two],                                                "",    "add `[c]`"),
            (&[all, "elect e=1"],                                   "",    "add `[e]`"),
            (&[all, "elect e=1", two],                              "c=0", "add `[e]`"),
            (&[all, "elect e=1", "[a] [b] [c] [e]", all],           "e=0", ""),
            (&[all, two, "elect c=0", "elect c=1"],                 "",    "add `[c]`"),
            (&[all, "elect c=0"],                                   "",    "has removed c"),
            (&["[a] [b] [c] OLD", "elect c'=1"],                    "",    "`member_key` of c"),
            (&["elect c'=1", "[a] [b] [c] OLD"],                    "",    "`member_key` of c"),
            (&["[a] [b] [c] OLD", "elect c'=1", "[a] [b] [c] OLD power=2"], "c=2", "`member_key` of c"),
            (&["[a] [b] [c] NEW", "elect c'=1", "[a] [b] [c] OLD"], "c=1", ""),
            (&[all, "[a] [b] [c] power=2", "elect c=2", "elect c=3"], "",  "`power` of c"),
            (&[all, "elect c=2", "[a] [b] [c] power=1"],            "c=1", ""),
        ];
        for (script, expected, words) in table {
            let (changes, outdated) = run(script);
            assert_eq!(changes, expected, "{script:?}");
            assert_eq!(outdated.is_empty(), words.is_empty(), "{script:?}: {outdated}");
            assert!(outdated.contains(words), "{script:?}: {outdated}");
        }
    }
}
