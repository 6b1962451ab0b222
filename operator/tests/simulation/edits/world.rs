//! Organisations with one chain, and the edits of their administrators.

use std::collections::BTreeMap;

use cairn_ledger::{genesis::Validator, ids::PublicKey};
use cairn_operator::crd::{BlockchainClusterSpec, SecretKeyRef, ValidatorSpec};
use serde_json::{Value, from_value, json};

use super::{
    chain::{Chain, address},
    organisation::{Organisation, Volume},
};

/// Where a member key is.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum KeySource {
    OnVolume,
    NewSecret,
    MissingSecret,
    /// Another Secret with the key that the chain knows.
    CopiedSecret,
}

/// An action on one validator. It has no effect where it makes no sense.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Edit {
    Add(KeySource),
    Remove,
    Power(u32),
    Key(KeySource),
    /// Writes a new key into its Secret.
    OverwriteSecret,
    LoseVolume,
    DeletePod,
    Fence,
    /// Its organisation restarts all validators.
    RestartAll,
    /// The other organisation takes it out of its list.
    Expel,
    /// The other organisation lists it at a wrong address.
    MistypeAddress,
    /// Each organisation whose conditions name a time for `spec.readmit` writes it there.
    Readmit,
    /// The manifest of its organisation lacks `spec.federation`.
    DropFederation,
}

pub(super) struct World {
    pub(super) chain: Chain,
    pub(super) organisations: Vec<Organisation>,
    /// The last entry of each validator that was removed from a spec.
    pub(super) removed: BTreeMap<String, ValidatorSpec>,
    /// The edits and the steps after them, for the message of a failure.
    pub(super) history: Vec<String>,
    made_secrets: usize,
}

impl World {
    /// A running chain. The first letter of a name, `a` or `b`, is that of its organisation.
    pub(super) fn found(founders: &[(&str, KeySource)]) -> Self {
        let has_founder = |it: &&str| founders.iter().any(|(name, _)| name.starts_with(it));
        let mut world = Self {
            chain: Chain::default(),
            organisations: ["a", "b"]
                .into_iter()
                .filter(has_founder)
                .map(Organisation::new)
                .collect(),
            removed: BTreeMap::new(),
            history: vec![format!("{founders:?}")],
            made_secrets: 0,
        };
        let founders = founders.iter().map(|(name, source)| world.founder(name, *source)).collect();
        let genesis = world.chain.found(founders);
        for organisation in &mut world.organisations {
            organisation.simulation.reference = Some(genesis.to_json());
            let others =
                genesis.validators().iter().filter(|it| it.name[..1] != organisation.namespace);
            let keys =
                |it: &Validator| [it.consensus_key, it.member_key].map(|key| key.to_string());
            let members: Vec<_> = others.map(|it| member(&it.name, 1, &keys(it))).collect();
            set_members(organisation, &members);
        }
        world.settle();
        assert!(world.is_ready(), "{}", world.describe());
        world
    }

    pub(super) fn owner(&mut self, name: &str) -> &mut Organisation {
        self.organisations.iter_mut().find(|it| name.starts_with(&it.namespace)).unwrap()
    }

    pub(super) fn entry(&mut self, name: &str) -> Option<&mut ValidatorSpec> {
        self.owner(name).edit().validators.iter_mut().find(|it| it.name == name)
    }

    pub(super) fn edit(&mut self, name: &str, edit: Edit) {
        self.history.push(format!("{name}: {edit:?}"));
        let Some(entry) = self.entry(name).cloned() else {
            if let Edit::Add(source) = edit {
                self.add(name, source);
            }
            return;
        };
        match edit {
            Edit::Remove if self.owner(name).spec().validators.len() > 1 => {
                let spec = self.owner(name).edit();
                spec.validators.retain(|it| it.name != name);
                spec.fenced_validators.retain(|it| it != name);
                self.removed.insert(name.to_owned(), entry);
            }
            Edit::Power(power) => self.entry(name).unwrap().power = power,
            Edit::Key(source) => {
                self.entry(name).unwrap().member_key_secret = self.secret(name, source)
            }
            Edit::OverwriteSecret => {
                let content = entry.member_key_secret.map(|it| (it.name, self.chain.new_key()));
                self.owner(name).secrets.extend(content);
            }
            Edit::LoseVolume if self.survives_loss(name) => self.owner(name).lose_volume(name),
            Edit::DeletePod => drop(self.owner(name).simulation.pods.remove(name)),
            Edit::Fence => self.owner(name).edit().fenced_validators = vec![name.to_owned()],
            Edit::RestartAll => {
                self.owner(name).edit().restarted_at = Some(self.history.len().to_string())
            }
            Edit::Expel | Edit::MistypeAddress => {
                for federation in
                    self.organisations.iter_mut().flat_map(|it| &mut it.edit().federation)
                {
                    let Some(members) = &mut federation.members else { continue };
                    members.retain(|it| it.name != name || edit != Edit::Expel);
                    for member in members.iter_mut().filter(|it| it.name == name) {
                        member.endpoint = "typo.example:9987".into();
                    }
                }
            }
            Edit::Readmit => assert!(self.readmit(name), "{}", self.describe()),
            Edit::DropFederation => self.owner(name).edit().federation = None,
            Edit::Add(_) | Edit::Remove | Edit::LoseVolume => {}
        }
        self.publish();
    }

    /// Returns whether a condition has asked for it.
    pub(super) fn readmit(&mut self, name: &str) -> bool {
        let words = format!("spec.readmit.{name} to \"");
        let mut was_asked = false;
        for organisation in &mut self.organisations {
            let asked = organisation
                .conditions()
                .find_map(|condition| condition.message.split_once(&words));
            let Some((_, rest)) = asked else { continue };
            let mut spec = json!(organisation.spec());
            spec["readmit"][name] = rest.split('"').next().into();
            *organisation.edit() = from_value(spec).unwrap();
            was_asked = true;
        }
        was_asked
    }

    pub(super) fn specs(&self) -> Vec<BlockchainClusterSpec> {
        self.organisations.iter().map(|it| it.spec().clone()).collect()
    }

    pub(super) fn put_back(&mut self, specs: Vec<BlockchainClusterSpec>) {
        self.history.push("the old specs".into());
        for (organisation, spec) in self.organisations.iter_mut().zip(specs) {
            let before = std::mem::replace(organisation.edit(), spec).validators;
            self.removed.extend(before.into_iter().map(|it| (it.name.clone(), it)));
        }
    }

    /// Each organisation lists the validators of the other one, with the keys of its status or else of the chain.
    /// Returns whether a list has changed.
    pub(super) fn agree(&mut self) -> bool {
        let mut has_changed = false;
        for (from, to) in [(0, 1), (1, 0)].into_iter().take(2 * (self.organisations.len() - 1)) {
            let cluster = &self.organisations[from].simulation.cluster;
            let shown = |name: &str| {
                let it = cluster.status.as_ref()?.members.iter().find(|it| it.name == name)?;
                Some([it.consensus_key.clone()?, it.member_key.clone()?])
            };
            let elected = |name: &str| {
                let it = self.chain.validator(name)?;
                Some([it.consensus_key.to_string(), it.member_key.to_string()])
            };
            let members = cluster.spec.validators.iter().filter_map(
                |ValidatorSpec { name, power, .. }| {
                    Some(member(name, *power, &shown(name).or_else(|| elected(name))?))
                },
            );
            let members: Vec<_> = members.collect();
            has_changed |= set_members(&mut self.organisations[to], &members);
        }
        self.history.extend(has_changed.then(|| "they agree".into()));
        has_changed
    }

    /// Writes a validator into all specs as it is elected, and lets the operators see that. Its own organisation
    /// gets its power back afterwards, which is then an edit.
    pub(super) fn follow_election(&mut self, name: &str) {
        let elected = self.chain.validator(name).cloned();
        let power = elected.as_ref().map(|it| u32::try_from(it.power).unwrap());
        for organisation in &mut self.organisations {
            if name.starts_with(&organisation.namespace) {
                continue;
            }
            let members = organisation
                .edit()
                .federation
                .get_or_insert_default()
                .members
                .get_or_insert_default();
            members.retain(|it| it.name != name);
            if let Some((it, power)) = elected.as_ref().zip(power) {
                let keys = [it.consensus_key, it.member_key].map(|key| key.to_string());
                members.push(from_value(member(name, power, &keys)).unwrap());
            }
        }
        let own = self.entry(name).zip(power);
        let wanted = own.map(|(entry, power)| std::mem::replace(&mut entry.power, power));
        self.settle();
        if let Some(wanted) = wanted {
            self.entry(name).unwrap().power = wanted;
        }
    }

    /// Runs operators, kubelets and validators once. Returns whether anything has changed.
    pub(super) fn round(&mut self) -> bool {
        let seen = |world: &Self| -> Vec<_> {
            let all = world.organisations.iter().map(|it| &it.simulation);
            all.map(|it| (it.pods.clone(), it.reports.clone(), it.refused.clone())).collect()
        };
        self.publish();
        let before = seen(self);
        let mut wrote = false;
        for organisation in &mut self.organisations {
            wrote |= organisation.run_operator();
            organisation.run_kubelet(&mut self.chain);
        }
        let validators: Vec<_> = self.chain.tip().members().map(|it| it.validator.name).collect();
        self.chain.run();
        self.publish();
        for (namespace, leaving) in self.chain.removal_votes.clone() {
            // An entry of another organisation's validator that has left replaces nobody.
            let has_left = |name: &String| {
                let mut records = self.chain.records.iter();
                !name.starts_with(&namespace)
                    && records.any(|it| it.members().any(|it| it.validator.name == *name))
            };
            let voter = self.organisations.iter().find(|it| it.namespace == namespace).unwrap();
            let waiting =
                voter.wanted().into_keys().find(|it| !validators.contains(it) && !has_left(it));
            assert_eq!(
                waiting,
                None,
                "a vote removes {leaving} before its replacement votes\n{}",
                self.describe()
            );
        }
        wrote || before != seen(self)
    }

    pub(super) fn settle(&mut self) {
        assert!((0..300).any(|_| !self.round()), "it does not settle\n{}", self.describe());
    }

    /// Whether each object is Ready, and is right about it.
    pub(super) fn is_ready(&self) -> bool {
        let elected = self.chain.tip().members().map(|it| (it.validator.name, it.validator.power));
        let elected: BTreeMap<_, _> = elected.collect();
        let is_ready =
            |it: &Organisation| it.condition("Ready").status == "True" && it.wanted() == elected;
        self.organisations.iter().all(is_ready) && elected.keys().all(|it| self.chain.votes(it))
    }

    pub(super) fn describe(&self) -> String {
        let mut lines = vec![self.history.join("; ")];
        let validators = self.chain.tip().set().validators().iter();
        let validators: Vec<_> =
            validators.map(|it| (&it.name, it.power, self.chain.votes(&it.name))).collect();
        lines.push(format!("name, power, votes: {validators:?}"));
        for organisation in &self.organisations {
            for name in ["Ready", "Progressing", "Degraded", "MembershipChangePending"] {
                let it = organisation.condition(name);
                lines.push(format!(
                    "  {} {name}: {}: {}",
                    organisation.namespace, it.reason, it.message
                ));
            }
        }
        lines.join("\n")
    }

    /// Whether the blocks and enough member keys are left without a volume. Otherwise only a backup helps.
    fn survives_loss(&self, name: &str) -> bool {
        let has_blocks = |it: &Validator| {
            let process = self.chain.processes.get(&it.name).filter(|_| it.name != name);
            process.is_some_and(|it| it.record + 1 == self.chain.records.len())
        };
        let mut secrets = self.organisations.iter().flat_map(|it| it.secrets.values());
        self.chain.is_quorum(|it| it != name && self.chain.votes(it))
            || secrets.any(|it| Some(*it) == self.elected_key(name))
                && self.chain.tip().set().validators().iter().any(has_blocks)
    }

    /// The member key that the chain knows, unless it was lost with its volume.
    pub(super) fn copy_of_key(&mut self, name: &str) -> Option<PublicKey> {
        self.elected_key(name).filter(|key| !self.owner(name).lost_keys.contains(key))
    }

    pub(super) fn elected_key(&self, name: &str) -> Option<PublicKey> {
        self.chain.validator(name).map(|it| it.member_key)
    }

    fn publish(&mut self) {
        self.organisations.iter_mut().for_each(|it| it.end_processes(&mut self.chain));
        self.organisations.iter_mut().for_each(|it| it.publish(&self.chain));
    }

    fn add(&mut self, name: &str, source: KeySource) -> Option<SecretKeyRef> {
        let secret = self.secret(name, source);
        let entry = from_value(json!({ "name": name, "memberKeySecret": secret })).unwrap();
        self.owner(name).edit().validators.push(entry);
        secret
    }

    fn founder(&mut self, name: &str, source: KeySource) -> Validator {
        let in_secret = self.add(name, source).map(|it| self.owner(name).secrets[&it.name]);
        let consensus_key = self.chain.new_key();
        let on_volume = self.chain.new_key();
        let member_key = in_secret.is_none().then_some(on_volume);
        let volume = Volume { consensus_key: Some(consensus_key), member_key, record: 0 };
        self.owner(name).volumes.insert(name.to_owned(), volume);
        Validator {
            name: name.to_owned(),
            consensus_key,
            member_key: in_secret.unwrap_or(on_volume),
            power: 1,
        }
    }

    fn secret(&mut self, validator: &str, source: KeySource) -> Option<SecretKeyRef> {
        let content = match source {
            KeySource::OnVolume => return None,
            KeySource::NewSecret => Some(self.chain.new_key()),
            KeySource::MissingSecret => None,
            KeySource::CopiedSecret => self.copy_of_key(validator),
        };
        self.made_secrets += 1;
        let name = format!("secret-{}", self.made_secrets);
        self.owner(validator).secrets.extend(content.map(|key| (name.clone(), key)));
        Some(secret_named(name))
    }
}

pub(super) fn secret_named(name: String) -> SecretKeyRef {
    SecretKeyRef { name, key: "member.key".into() }
}

fn member(name: &str, power: u32, [consensus_key, member_key]: &[String; 2]) -> Value {
    json!({
        "name": name, "power": power, "consensusKey": consensus_key, "memberKey": member_key,
        "endpoint": address(&name[..1], name), "adminDomain": name[..1],
    })
}

/// Returns whether the list has changed.
fn set_members(organisation: &mut Organisation, members: &[Value]) -> bool {
    let federation =
        from_value(json!({ "adminDomain": organisation.namespace, "members": members }));
    let federation = Some(federation.unwrap());
    let has_changed = organisation.spec().federation != federation;
    if has_changed {
        organisation.edit().federation = federation;
    }
    has_changed
}
