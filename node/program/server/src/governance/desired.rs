//! The file in which an organisation lists the validators that it wants, and the changes that lead
//! there.

mod edits;

use std::{collections::BTreeMap, path::Path};

use cairn_base::text;
use cairn_ledger::{
    federation::{Federation, Member},
    genesis::Validator,
    ids::PublicKey,
    protocol::Protocol,
};
use serde::{
    Deserialize, Deserializer,
    de::{MapAccess, Visitor},
};

use cairn_base::toml_text::parse_toml;

pub(super) use self::edits::Timeline;
pub(crate) use self::edits::note_members;

/// Whether the file of members lists validators, and not this one.
pub(crate) fn is_left_out(members: &Path, name: &str) -> bool {
    DesiredMembers::read(members)
        .is_ok_and(|it| !it.members.is_empty() && !it.members.contains_key(name))
}

/// The content of the file.
#[derive(Debug, Default)]
pub(super) struct DesiredMembers {
    /// The protocol to which the chain should be upgraded.
    protocol: Option<Protocol>,
    /// The validators by name. Whoever is not in it after [`Self::keep_edits`] has to leave, unless it is empty.
    members: BTreeMap<String, DesiredMember>,
}

/// The value of `protocol`, which is also a valid name of a validator.
#[derive(Deserialize)]
#[serde(untagged, expecting = "`protocol` is a number, as in `protocol = 3`")]
enum ProtocolEntry {
    Number(u16),
    Member(DesiredMember),
}

// Written out, because `flatten` would lose the line numbers of errors.
impl<'de> Deserialize<'de> for DesiredMembers {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for DesiredMembers {
    type Value = Self;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a table for each validator")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(name) = map.next_key::<String>()? {
            let entry = match name.as_str() {
                "protocol" => map.next_value()?,
                _ => ProtocolEntry::Member(map.next_value()?),
            };
            match entry {
                ProtocolEntry::Number(protocol) => self.protocol = Some(Protocol::of(protocol)),
                ProtocolEntry::Member(member) => _ = self.members.insert(name, member),
            }
        }
        Ok(self)
    }
}

/// What is left out stays as it is.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct DesiredMember {
    consensus_key: Option<PublicKey>,
    member_key: Option<PublicKey>,
    address: Option<String>,
    power: Option<u64>,
}

impl DesiredMembers {
    /// # Errors
    /// A sentence that names the file and what is wrong.
    pub(super) fn read(path: &Path) -> Result<Self, String> {
        let fail = |why: String| format!("{}: {why}", path.display());
        let text = text::read(path).map_err(|error| fail(error.to_string()))?;
        Self::parse(&text).map_err(fail)
    }

    fn parse(text: &str) -> Result<Self, String> {
        let read: Self = parse_toml(text)?;
        match read.protocol {
            Some(protocol) if !protocol.is_supported() => Err(format!(
                "protocol is {protocol}: this version supports 1 to {}",
                Protocol::NEWEST
            )),
            // An empty file is one that is being written.
            None if read.members.is_empty() => Err("it has no validators".to_owned()),
            _ => Ok(read),
        }
    }

    /// Whether an upgrade to this protocol leads to the desired one.
    pub(super) fn approves(&self, next: Protocol) -> bool {
        self.protocol.is_some_and(|desired| desired.includes(next))
    }

    /// Each change that leads from the current validators to the desired ones. Removals come last, so
    /// that there are never fewer validators than necessary.
    ///
    /// # Errors
    /// A sentence that names the validator whose keys or address are missing.
    pub(super) fn changes(&self, record: &Federation) -> Result<Vec<Member>, String> {
        if self.members.is_empty() {
            return Ok(Vec::new());
        }
        let known: Vec<Member> = record.members().collect();
        let mut changes = Vec::new();
        for (name, desired) in &self.members {
            let before = known.iter().find(|member| member.validator.name == *name);
            let change = desired.member(name, before)?;
            if before != Some(&change) {
                changes.push(change);
            }
        }
        let leaving = known.into_iter().filter(|it| !self.members.contains_key(&it.validator.name));
        changes.extend(leaving.map(|Member { validator, address }| Member {
            validator: Validator { power: 0, ..validator },
            address,
        }));
        Ok(changes)
    }
}

impl DesiredMember {
    fn member(&self, name: &str, before: Option<&Member>) -> Result<Member, String> {
        let Self { consensus_key, member_key, address, power } = self;
        let what = if before.is_some() { "gets a new member key" } else { "is a new member" };
        let missing = |field: &str| format!("{name} {what}, and its `{field}` is missing");
        if *power == Some(0) {
            return Err(format!("the power of {name} is 0: to remove a validator, leave it out"));
        }
        let old = before.map(|it| &it.validator);
        let member_key = member_key.or(old.map(|it| it.member_key));
        let member_key = member_key.ok_or_else(|| missing("member_key"))?;
        // A member registers further consensus keys itself, and this file does not follow.
        let registered = old.filter(|it| it.member_key == member_key).map(|it| it.consensus_key);
        let consensus_key = registered.or(*consensus_key);
        let address = address.clone().or_else(|| before.map(|it| it.address.clone()));
        let validator = Validator {
            name: name.to_owned(),
            consensus_key: consensus_key.ok_or_else(|| missing("consensus_key"))?,
            member_key,
            power: power.or(old.map(|it| it.power)).unwrap_or(1),
        };
        Ok(Member { validator, address: address.ok_or_else(|| missing("address"))? })
    }
}

#[cfg(test)]
mod tests {
    use cairn_ledger::{genesis::Genesis, signature::SigningKey};
    use cairn_testing::chain::validator;

    use super::*;

    fn key(of: u8) -> PublicKey {
        SigningKey::from_seed([of; 32]).public()
    }

    fn founders() -> Federation {
        let founder = |at: u8| validator(&format!("v{at}"), at, 2);
        let founders = (1..=4).map(founder).collect();
        Federation::founded(&Genesis::of_protocol(2, "x".to_owned(), [0; 16], founders).unwrap())
    }

    #[test]
    fn the_file_names_what_has_to_change() {
        let new = format!("[erin]\nconsensus_key='{}'\nmember_key='{}'\n", key(9), key(109));
        let all = "[v1]\n[v2]\n[v3]\n[v4]\n";
        #[rustfmt::skip]
        let table = [
            (all.to_owned(),                                  Ok(""),                     "as it is"),
            (format!("\u{feff}{}", all.replace('\n', "\r\n")), Ok(""),                   "saved on Windows"),
            ("[v1]\n[v3]\n[v4]\n".to_owned(),                Ok("v2=0"),                 "one leaves"),
            (format!("[v4]\n[v1]\n{new}address='e:1'\n"),     Ok("erin=1 v2=0 v3=0"),     "removals come last"),
            (format!("{all}{new}address='e:1'\npower=5"),     Ok("erin=5"),               "one joins with more power"),
            (all.replace("[v3]", "[v3]\npower = 3"),          Ok("v3=3"),                 "another power"),
            (all.replace("[v3]", "[v3]\naddress = 'h:1'"),    Ok("v3=2"),                 "another address"),
            (format!("{all}consensus_key='{}'", key(9)),      Ok(""),                     "a member registers its keys itself"),
            (format!("{all}{new}"),                           Err("`address` is missing"),    "no address"),
            (format!("{all}[erin]\naddress='e:1'"),           Err("`member_key` is missing"), "no keys"),
            (format!("{all}member_key='{}'", key(9)),         Err("`consensus_key`"),         "another member needs both keys"),
            (all.replace("[v3]", "[v3]\npower = 0"),          Err("leave it out"),            "no power"),
            (format!("{all}color='red'"),                     Err("line 5"),                  "an unknown field"),
            ("protocol = 2".to_owned(),                       Ok(""),                         "only the protocol"),
            ("protocol = 2\n[v1]\n[v2]\n[v3]".to_owned(),     Ok("v4=0"),                     "protocol and validators"),
            ("protocol = 9".to_owned(),                       Err("supports 1 to 7"),         "an unknown protocol"),
            ("protocol = 'two'".to_owned(),                   Err("is a number"),             "a word for the protocol"),
            (format!("{all}[protocol]"),                      Err("protocol is a new member"), "a validator of that name"),
            (String::new(),                                   Err("no validators"),           "half written"),
        ];
        for (text, expected, why) in table {
            let text = text::decode(text.into_bytes()).unwrap();
            let changes = DesiredMembers::parse(&text).and_then(|it| it.changes(&founders()));
            let shown = changes.map(|changes| {
                let shown = changes.iter().map(|it| (&it.validator.name, it.validator.power));
                let shown: Vec<_> = shown.map(|(name, power)| format!("{name}={power}")).collect();
                shown.join(" ")
            });
            match (shown, expected) {
                (Ok(shown), Ok(expected)) => assert_eq!(shown, expected, "{why}"),
                (Err(shown), Err(expected)) => assert!(shown.contains(expected), "{why}: {shown}"),
                (shown, _) => panic!("{why}: {shown:?}"),
            }
        }
    }
}
