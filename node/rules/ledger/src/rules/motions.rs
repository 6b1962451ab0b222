//! The rules for motions: the votes, the declaration that carries one out, and the versions that an elected one stops.

use super::{Checker, SIGNERS, View, creation::unknown_class};
use crate::{
    class::{Authority, Class},
    ids::ChainId,
    link::{Link, LinkState},
    motion::Motion,
    refusal::{Refusal, RegisterRule, Rule},
    registry,
    transaction::{Declaration, Parsed},
};

const FIELD: &str = "metadata.$cairn.motion";

/// The rules by which a vote is refused for its signer, and a declaration for its votes.
fn rules_of(motion: &Motion) -> (Rule, Rule) {
    match motion {
        Motion::CloseClass { .. } | Motion::ReplaceAuthority { .. } => {
            (Rule::PolicyVoter, Rule::PolicyQuorum)
        }
        Motion::FreezeLink { .. } => (Rule::LinkVoter, Rule::LinkQuorum),
    }
}

impl Checker<'_, '_> {
    /// Checks a CREATE with the term `motion`. Only members sign one, so no stranger writes into a class.
    pub(super) fn check_motion(
        &mut self,
        view: &View,
        transaction: &Parsed,
        motion: &Motion,
    ) -> Result<(), Refusal> {
        let (voter, quorum) = rules_of(motion);
        let member = self.voter(transaction, voter)?;
        match motion {
            Motion::CloseClass { name } => self.check_closing(view, transaction, name)?,
            Motion::FreezeLink { chain, number } => {
                self.check_freezing(view, transaction, *chain, *number)?;
            }
            Motion::ReplaceAuthority { name, keys, threshold } => {
                let elected = Authority {
                    keys: keys.clone(),
                    threshold: Some(*threshold),
                    ..Authority::default()
                };
                self.check_replacing(view, transaction, name, &elected)?;
                // Otherwise old votes could bring these keys back after the authority has replaced them.
                if let Some(by) = self.registry.get(view, motion.result_key()) {
                    let why =
                        format_args!("was carried out in transaction {by}: choose other keys");
                    return Err(Rule::ClassVersion.at(FIELD, why));
                }
            }
        }
        if transaction.declaration().is_some() {
            let elected = self.check_quorum(view, quorum, |it| motion.vote_key(it));
            return if planted!(MotionWithoutQuorum) { Ok(()) } else { elected };
        }
        if let Some(by) = self.registry.get(view, motion.vote_key(&member)) {
            let why = format_args!("has voted for this motion in transaction {by}");
            return Err(voter.at(SIGNERS, why));
        }
        self.check_subject(view, transaction)
    }

    fn check_closing(&mut self, view: &View, sent: &Parsed, name: &str) -> Result<(), Refusal> {
        self.check_first_shard(view)?;
        let version = self.registry.version(view, name);
        let current = self.registry.class(view, registry::class_key(name, version));
        let current = current.ok_or_else(|| unknown_class(FIELD, name))?;
        if current.is_closed() {
            let why = format_args!("names the class `{name}`, which is closed already");
            return Err(Rule::ClassVersion.at(FIELD, why));
        }
        let issuers = Vec::new();
        let administrators = Vec::new();
        let version = version + 1;
        let last = Class { version, issuers, administrators, threshold: 1, ..(*current).clone() };
        let rules = self
            .registry
            .rules_at(view, registry::class_key(name, version - 1))
            .unwrap_or_default();
        match sent.declaration() {
            None => Ok(()),
            Some(Declaration::Class(it)) if **it == last && sent.declared_rules() == Some(&rules) => Ok(()),
            Some(_) => Err(Rule::ClassMismatch.at(
                "asset.data",
                format_args!(
                    "must be version {version} of `{name}`: the current one without issuers, administrators and threshold"
                ),
            )),
        }
    }

    fn check_replacing(
        &mut self,
        view: &View,
        sent: &Parsed,
        name: &str,
        elected: &Authority,
    ) -> Result<(), Refusal> {
        self.check_first_shard(view)?;
        let current = self.current_version(view, name).ok_or_else(|| unknown_class(FIELD, name))?;
        if current.authority().is_none() {
            let why = format_args!("names the class `{name}`, which has no authority with a power");
            return Err(RegisterRule::AuthorityPower.at(FIELD, why));
        }
        if sent.declaration().is_none()
            || current.replaced_authority(sent).is_some_and(|it| it.has_signers_of(elected))
        {
            return Ok(());
        }
        let version = current.class.version + 1;
        let why = format_args!(
            "must be version {version} of `{name}`: the current one, with the elected keys and threshold in `authority`"
        );
        Err(Rule::ClassMismatch.at("asset.data", why))
    }

    fn check_freezing(
        &mut self,
        view: &View,
        sent: &Parsed,
        chain: ChainId,
        number: u32,
    ) -> Result<(), Refusal> {
        let current = self.open_link(view, chain, FIELD)?;
        let next = self.registry.freezes(view, chain) + 1;
        if number != next && !planted!(MotionTwice) {
            let why = format_args!("must have {next}, the number of the next motion for this link");
            return Err(Rule::LinkNumber.at(FIELD, why));
        }
        let name = &current.name;
        let number = current.number + 1;
        let frozen = Link { number, state: LinkState::Frozen, ..(*current).clone() };
        match sent.declaration() {
            None => Ok(()),
            Some(Declaration::Link(it, _)) if **it == frozen => Ok(()),
            Some(_) => Err(Rule::LinkMismatch.at(
                "asset.data",
                format_args!("must have version {number} of `{name}`: the current one, frozen"),
            )),
        }
    }

    /// Otherwise its administrators could always take the number of the last version first.
    pub(super) fn check_not_closing(&mut self, view: &View, name: &str) -> Result<(), Refusal> {
        if !self.is_elected(view, &Motion::CloseClass { name: name.to_owned() }) {
            return Ok(());
        }
        let why = format_args!("is `{name}`, and the members have voted to close this class");
        Err(Rule::ClassAdministrator.at("asset.data.name", why))
    }

    /// Otherwise the other ledger could always take the number of the frozen version first. A freeze in another way waits
    /// too, or the motion would still be elected when the link is reopened.
    pub(super) fn check_not_freezing(&mut self, view: &View, link: &Link) -> Result<(), Refusal> {
        let name = &link.name;
        let chain = link.chain;
        let number = self.registry.freezes(view, chain) + 1;
        if !self.is_elected(view, &Motion::FreezeLink { chain, number }) {
            return Ok(());
        }
        let why = format_args!(
            "changes the link `{name}`, which the members have voted to freeze: one of them finishes that with cairn link freeze"
        );
        Err(Rule::LinkNotOpen.at("asset.data", why))
    }

    fn is_elected(&mut self, view: &View, motion: &Motion) -> bool {
        self.electorate.rules().has_motions()
            && !planted!(MotionStopsNothing)
            && self.check_quorum(view, rules_of(motion).1, |it| motion.vote_key(it)).is_ok()
    }
}
