//! A member's part in closing a class or freezing a link, from protocol 4 on.

use std::collections::BTreeMap;

use cairn_api_types::{MotionVotes, VoteCount};
use cairn_ledger::{
    ids::ChainId,
    link::{Link, LinkState},
    motion::Motion,
    signature::Sign,
};
use serde_json::value::{RawValue, to_raw_value};

use crate::{Client, Error, Fault, PaymentError, Query, Result, TermsError, ballot::Ballot};

impl Client {
    /// Which members have voted to close a class.
    ///
    /// # Errors
    /// [`TermsError::NoMotions`] before protocol 4, and [`TermsError::UnknownClass`].
    pub fn closing_votes(&self, class: &str) -> Result<MotionVotes> {
        self.await_motions()?;
        self.class(class)?.ok_or_else(|| TermsError::UnknownClass(class.to_owned()))?;
        self.motion_votes(&Motion::CloseClass { name: class.to_owned() })
    }

    /// Which members have voted to freeze the link to a chain. If their votes have frozen it, `result` is set.
    ///
    /// # Errors
    /// [`TermsError::NoMotions`] before protocol 4.
    pub fn freezing_votes(&self, chain: ChainId) -> Result<MotionVotes> {
        self.await_motions()?;
        self.motion_votes(&Motion::FreezeLink { chain, number: 0 })
    }

    /// Votes with a member key to close a class for ever, and closes it if the votes are a quorum. Returns the votes,
    /// unless the class is closed now. After an error, call it again.
    pub fn vote_to_close_class(
        &self,
        name: &str,
        member: &dyn Sign,
    ) -> Result<Option<MotionVotes>> {
        self.closing_votes(name)?;
        let motion = Motion::CloseClass { name: name.to_owned() };
        let version = || self.last_version(name);
        let is_done = || Ok(self.current_class(name)?.is_closed());
        self.vote_for(&MotionBallot { motion, version: &version }, member, is_done)
    }

    /// The same to freeze a link. It returns no votes if the link is frozen or closed.
    pub fn vote_to_freeze_link(
        &self,
        name: &str,
        member: &dyn Sign,
    ) -> Result<Option<MotionVotes>> {
        let chain = self.confirmed_link(name)?.chain;
        // A validator could keep a vote with a later number until that is due.
        let motion = self.agreed("the motion", |it| Ok(it.freezing_votes(chain)?.motion))?;
        let version = || {
            let link = self.confirmed_link(name)?;
            let number = link.number.saturating_add(1);
            Ok(Link { number, state: LinkState::Frozen, ..link }.to_json())
        };
        let is_done = || Ok(!self.confirmed_link(name)?.is_open());
        self.vote_for(&MotionBallot { motion, version: &version }, member, is_done)
    }

    fn vote_for(
        &self,
        ballot: &MotionBallot<'_>,
        member: &dyn Sign,
        is_done: impl Fn() -> Result<bool>,
    ) -> Result<Option<MotionVotes>> {
        if is_done()? {
            return Ok(None);
        }
        // Another member may have carried it out meanwhile.
        self.cast(ballot, member).or_else(|error| {
            match self.current_height().and_then(|_| is_done()) {
                Ok(true) => Ok(None),
                Ok(false) | Err(_) => Err(error),
            }
        })
    }

    fn await_motions(&self) -> Result<()> {
        self.current_height()?;
        let rules = self.status()?.rules();
        if rules.has_motions() { Ok(()) } else { Err(TermsError::NoMotions(rules).into()) }
    }

    /// For a link, the validator chooses the number.
    fn motion_votes(&self, motion: &Motion) -> Result<MotionVotes> {
        let query = match motion {
            Motion::CloseClass { name } => Query::new().parameter("close_class", name),
            Motion::FreezeLink { chain, .. } => Query::new().parameter("freeze_link", chain),
            _ => Query::new(),
        };
        let votes: MotionVotes = self.read_object(PATH, query)?;
        match (&votes.motion, motion) {
            (Motion::FreezeLink { chain, .. }, Motion::FreezeLink { chain: asked, .. })
                if chain == asked =>
            {
                Ok(votes)
            }
            (found, asked) if found == asked => Ok(votes),
            _ => Err(Error::invalid(self.url(), Fault::OtherMotion)),
        }
    }

    /// The rules compare it with the current version, so its other fields keep their text.
    fn last_version(&self, name: &str) -> Result<String> {
        let (version, text) = self.agreed("the class", |client| {
            let class = client.class(name)?.ok_or_else(|| TermsError::UnknownClass(name.into()))?;
            Ok((class.version, class.definition.get().to_owned()))
        })?;
        let changed = || {
            let mut fields: BTreeMap<String, Box<RawValue>> = serde_json::from_str(&text)?;
            fields.remove("threshold");
            fields.insert("version".into(), to_raw_value(&version.saturating_add(1))?);
            for keys in ["issuers", "administrators"] {
                fields.insert(keys.into(), RawValue::from_string("[]".into())?);
            }
            serde_json::to_string(&fields)
        };
        changed().map_err(|error| Error::invalid(self.url(), Fault::Json(error)))
    }
}

const PATH: &str = "/api/v2/motion-votes";

struct MotionBallot<'a> {
    motion: Motion,
    /// Makes the version that carries it out. The other party can change the current one until the votes are a quorum.
    version: &'a dyn Fn() -> Result<String>,
}

impl Ballot for MotionBallot<'_> {
    type Votes = MotionVotes;

    fn read_votes(&self, client: &Client) -> Result<MotionVotes> {
        client.motion_votes(&self.motion)
    }

    fn count(votes: &MotionVotes) -> VoteCount<'_> {
        VoteCount::of(&votes.voters)
    }

    fn signed_vote(&self, client: &Client, member: &dyn Sign) -> Result<Vec<u8>> {
        Ok(self.motion.vote(client.chain_for_terms()?, member).map_err(PaymentError::Build)?)
    }

    fn signed_result(&self, client: &Client, member: &dyn Sign) -> Result<Vec<u8>> {
        let (chain, version) = (client.chain_for_terms()?, (self.version)()?);
        Ok(self.motion.declaration(chain, &version, member).map_err(PaymentError::Build)?)
    }
}

#[cfg(test)]
mod tests {
    use cairn_testing::stub::Stub;

    use super::*;
    use crate::client_of;

    #[test]
    fn the_votes_for_another_motion_are_an_invalid_answer() {
        let answer = |motion: &Motion| {
            let votes = MotionVotes::new(motion.clone(), Vec::new(), None, crate::Height(1));
            serde_json::to_string(&votes).unwrap()
        };
        let close = |name: &str| Motion::CloseClass { name: name.to_owned() };
        let freeze = |chain, number| Motion::FreezeLink { chain: ChainId([chain; 32]), number };
        for (asked, found, is_valid) in [
            (close("spam"), close("spam"), true),
            (close("spam"), close("diamond"), false),
            (freeze(1, 0), freeze(1, 3), true),
            (freeze(1, 0), freeze(2, 3), false),
            (freeze(1, 0), close("diamond"), false),
        ] {
            let stub = Stub::start(vec![(200, &*answer(&found))]);
            assert_eq!(client_of(&[&stub]).motion_votes(&asked).is_ok(), is_valid, "{found}");
        }
    }
}
