//! The rules for the versions of a link, and for classes on shards.

use std::rc::Rc;

use super::{Checker, SIGNERS, View};
use crate::{
    class::Class,
    ids::{ChainId, OutputReference},
    link::{Link, LinkProof, LinkState, frozen_by_key},
    refusal::{Refusal, Rule},
    transaction::Parsed,
};

const DATA: &str = "asset.data";

impl Checker<'_, '_> {
    /// The link to a chain that `field` names, if moves pass it.
    pub(super) fn open_link(
        &mut self,
        view: &View,
        chain: ChainId,
        field: &str,
    ) -> Result<Rc<Link>, Refusal> {
        let Some(link) = self.registry.link(view, chain) else {
            let why = format_args!("names the chain {chain}, to which this one has no link");
            return Err(Rule::LinkUnknown.at(field, why));
        };
        if link.is_open() { Ok(link) } else { Err(not_open(&link, field)) }
    }

    pub(super) fn check_link_vote(
        &mut self,
        view: &View,
        vote: &Parsed,
        link: &Link,
    ) -> Result<(), Refusal> {
        let member = self.voter(vote, Rule::LinkVoter)?;
        self.check_next_link(view, link)?;
        self.registry.get(view, link.vote_key(&member)).map_or(Ok(()), |by| {
            let why = format_args!("has voted for this link in transaction {by}");
            Err(Rule::LinkVoter.at(SIGNERS, why))
        })
    }

    pub(super) fn check_elected_link(
        &mut self,
        view: &View,
        link: &Link,
        index: Option<u32>,
    ) -> Result<(), Refusal> {
        self.check_next_link(view, link)?;
        let next = self.registry.link_count(view) + 1;
        if index.is_some_and(|index| index != next) {
            let why = format_args!("must be {next}, one more than the number of links");
            return Err(Rule::LinkNumber.at("asset.data.index", why));
        }
        self.check_quorum(view, Rule::LinkQuorum, |member| link.vote_key(member))
    }

    pub(super) fn check_link_proof(
        &mut self,
        view: &View,
        next: &Link,
        proof: &LinkProof,
    ) -> Result<(), Refusal> {
        let link = self.open_link(view, next.chain, DATA)?;
        check_number(next, link.number + 1)?;
        let is_used = self.registry.get(view, frozen_by_key(proof.block().header.id())).is_some();
        if is_used || link.after(proof).as_ref() != Some(next) {
            let why = "does not lead from the current version of the link to this one";
            return Err(Rule::LinkProof.at("asset.data.proof", why));
        }
        self.check_not_freezing(view, &link)
    }

    fn check_next_link(&mut self, view: &View, next: &Link) -> Result<(), Refusal> {
        let Some(link) = self.registry.link(view, next.chain) else {
            return check_number(next, 1).and_then(|()| self.check_new_link(view, next));
        };
        if link.state == LinkState::Closed {
            return Err(not_open(&link, DATA));
        }
        if next.state != LinkState::Closed || next.number > link.number {
            check_number(next, link.number + 1)?;
        }
        if link.is_open() && next.state != LinkState::Closed {
            self.check_not_freezing(view, &link)?;
        }
        if (&next.name, next.shard, next.classes) != (&link.name, link.shard, link.classes) {
            let why = format_args!("must keep `name`, `shard` and `classes` of `{}`", link.name);
            return Err(Rule::LinkMismatch.at(DATA, why));
        }
        Ok(())
    }

    fn check_new_link(&mut self, view: &View, link: &Link) -> Result<(), Refusal> {
        let why = if self.electorate.chain() == Some(link.chain) {
            "links this chain to itself"
        } else if self.registry.link_named(view, &link.name).is_some() {
            "has the name of the link to another chain"
        } else if link.classes && self.registry.class_source(view).is_some() {
            "has `classes`, and this chain takes them over another link"
        } else if link.classes && self.registry.policy(view).number > 0 {
            "has `classes`, and this chain has elected a policy of its own"
        } else {
            return Ok(());
        };
        Err(Rule::LinkMismatch.at(DATA, why))
    }

    /// Checks that this chain declares its classes and policies itself.
    pub(super) fn check_first_shard(&mut self, view: &View) -> Result<(), Refusal> {
        self.registry.class_source(view).map_or(Ok(()), |source| {
            let why =
                format_args!("must be {source}, the shard that declares classes and policies");
            Err(Rule::ClassShard.at("metadata.$cairn.chain", why))
        })
    }

    /// Checks that this chain creates assets of the version of a class that has this key.
    pub(super) fn check_shard_of(
        &mut self,
        view: &View,
        class: &Class,
        key: OutputReference,
    ) -> Result<(), Refusal> {
        let name = &class.name;
        let source = self.registry.class_source(view);
        if source.is_some() {
            self.check_shared(view, key, "metadata.$cairn.class")?;
        }
        let home = class.home.or(source).filter(|_| !class.unique.is_empty());
        home.filter(|home| Some(*home) != self.electorate.chain()).map_or(Ok(()), |home| {
            let why =
                format_args!("must be {home}, the shard that keeps the unique values of `{name}`");
            Err(Rule::ClassShard.at("metadata.$cairn.chain", why))
        })
    }

    pub(super) fn check_shared(
        &mut self,
        view: &View,
        class: OutputReference,
        field: &str,
    ) -> Result<(), Refusal> {
        let why = "names a class that has not come from the first shard";
        let is_shared = self.registry.is_shared_class(view, class);
        if is_shared { Ok(()) } else { Err(Rule::ClassShard.at(field, why)) }
    }
}

fn not_open(Link { name, state, .. }: &Link, field: &str) -> Refusal {
    Rule::LinkNotOpen.at(field, format_args!("needs the link `{name}`, which is {state}"))
}

fn check_number(Link { name, number, .. }: &Link, next: u32) -> Result<(), Refusal> {
    let why = format_args!("has version {number} of the link `{name}`, and the next one is {next}");
    if *number == next { Ok(()) } else { Err(Rule::LinkNumber.at(DATA, why)) }
}
