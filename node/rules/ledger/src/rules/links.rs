//! The rules for the versions of a [link](crate::link) to another ledger, and for classes on shards.
//!
//! Each change of a link is a new numbered version. The members elect it, or it follows from a proof of a block of the
//! other ledger. *Shards* are linked ledgers that share their classes and their policy. Only the *first* shard declares
//! those, and the others receive them over their link with `classes`.

use std::rc::Rc;

use super::{Checker, View};
use crate::{
    class::Class,
    ids::{ChainId, OutputReference},
    link::{Link, LinkProof, LinkState, frozen_by_key},
    refusal::{Refusal, Rule},
    transaction::Parsed,
};

const DATA: &str = "asset.data";

impl Checker<'_, '_> {
    /// The link to `chain`, if it is open. A refusal names `field`.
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
        if link.is_open() { Ok(link) } else { Err(link_not_open(&link, field)) }
    }

    pub(super) fn check_link_vote(
        &mut self,
        view: &View,
        vote: &Parsed,
        link: &Link,
    ) -> Result<(), Refusal> {
        let member = self.voting_member(vote, Rule::LinkVoter)?;
        self.check_next_link(view, link)?;
        self.check_first_vote(view, link.vote_key(&member), Rule::LinkVoter, "link")
    }

    pub(super) fn check_elected_link(
        &mut self,
        view: &View,
        link: &Link,
        index: Option<u32>,
    ) -> Result<(), Refusal> {
        self.check_next_link(view, link)?;
        // Only the first version of a link has an `index`: its place in the list of all links.
        let next = self.registry.link_count(view) + 1;
        if index.is_some_and(|index| index != next) {
            let why = format_args!("must be {next}, one more than the number of links");
            return Err(Rule::LinkNumber.at("asset.data.index", why));
        }
        self.check_quorum(view, Rule::LinkQuorum, |member| link.vote_key(member))
    }

    /// Checks the version of a link that follows from a block of the other ledger, without a vote.
    pub(super) fn check_link_proof(
        &mut self,
        view: &View,
        next: &Link,
        proof: &LinkProof,
    ) -> Result<(), Refusal> {
        let link = self.open_link(view, next.chain, DATA)?;
        check_link_number(next, link.number + 1)?;
        // A recovery freezes a link only once. Otherwise anybody could repeat the proof after the members reopen the
        // link. A fork leaves no such entry: its proof counts as long as the link accepts both of its blocks.
        let is_used = self.registry.get(view, frozen_by_key(proof.block().header.id())).is_some();
        if is_used || link.after(proof).as_ref() != Some(next) {
            let why = "does not lead from the current version of the link to this one";
            return Err(Rule::LinkProof.at("asset.data.proof", why));
        }
        self.check_not_freezing(view, &link)
    }

    /// Checks that the members may elect this version of a link.
    fn check_next_link(&mut self, view: &View, next: &Link) -> Result<(), Refusal> {
        let Some(link) = self.registry.link(view, next.chain) else {
            check_link_number(next, 1)?;
            return self.check_new_link(view, next);
        };
        if link.state == LinkState::Closed {
            return Err(link_not_open(&link, DATA));
        }
        // A version that closes the link may have an outdated number. Otherwise the other ledger could void the votes
        // to close, by causing a new version. It overwrites no earlier version, because `Link::key` gives a closed link
        // the number 0.
        if next.state != LinkState::Closed || next.number > link.number {
            check_link_number(next, link.number + 1)?;
        }
        if link.is_open() && next.state != LinkState::Closed {
            self.check_not_freezing(view, &link)?;
        }
        if next.name != link.name || next.shard != link.shard || next.classes != link.classes {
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
        if let Some(source) = self.registry.class_source(view) {
            let why =
                format_args!("must be {source}, the shard that declares classes and policies");
            return Err(Rule::ClassShard.at("metadata.$cairn.chain", why));
        }
        Ok(())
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
            self.check_class_is_shared(view, key, "metadata.$cairn.class")?;
        }
        // A shard sees only its own unique values, so one shard creates all assets of such a class. That is the class's
        // `home`, by default the first shard. On the first shard itself, `source` is `None`.
        if !class.unique.is_empty()
            && let Some(home) = class.home.or(source)
            && Some(home) != self.electorate.chain()
        {
            let why =
                format_args!("must be {home}, the shard that keeps the unique values of `{name}`");
            return Err(Rule::ClassShard.at("metadata.$cairn.chain", why));
        }
        // With all admissions on one shard, a single revocation ends one.
        if let Some(first) = source
            && self.registry.rules_at(view, key).is_some_and(|rules| rules.needs_first_shard())
        {
            let why = format_args!("must be {first}, the shard that keeps the admissions of keys");
            return Err(Rule::ClassShard.at("metadata.$cairn.chain", why));
        }
        Ok(())
    }

    /// Checks that the version of a class with this key is one that all shards have. A class that was declared on a
    /// later shard before its linking is not.
    pub(super) fn check_class_is_shared(
        &mut self,
        view: &View,
        class: OutputReference,
        field: &str,
    ) -> Result<(), Refusal> {
        if !self.registry.is_shared_class(view, class) {
            let why = "names a class that has not come from the first shard";
            return Err(Rule::ClassShard.at(field, why));
        }
        Ok(())
    }
}

fn link_not_open(Link { name, state, .. }: &Link, field: &str) -> Refusal {
    Rule::LinkNotOpen.at(field, format_args!("needs the link `{name}`, which is {state}"))
}

fn check_link_number(Link { name, number, .. }: &Link, next: u32) -> Result<(), Refusal> {
    if *number != next {
        let why =
            format_args!("has version {number} of the link `{name}`, and the next one is {next}");
        return Err(Rule::LinkNumber.at(DATA, why));
    }
    Ok(())
}
