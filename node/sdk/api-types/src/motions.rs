//! The votes for a motion.

use cairn_ledger::{
    ids::{Height, TransactionId},
    motion::Motion,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{PolicyVoter, VoteCount, schema};

/// The votes of the current members to close a class or to freeze a link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct MotionVotes {
    /// The term `motion` of the votes. docs/reference/terms.md has its fields.
    #[schema(value_type = Object)]
    pub motion: Motion,
    /// Each current member, with its vote if it has cast one.
    pub voters: Vec<PolicyVoter>,
    /// The voting power of the votes.
    pub power: u64,
    /// The voting power that elects the motion.
    pub needed_power: u64,
    /// The declaration that has carried it out; null until then.
    #[schema(value_type = Option<schema::Id>)]
    pub result: Option<TransactionId>,
    /// The height at which this is valid.
    #[schema(value_type = u64)]
    pub as_of: Height,
}

#[doc(hidden)]
impl MotionVotes {
    /// Counts the votes.
    pub fn new(
        motion: Motion,
        voters: Vec<PolicyVoter>,
        result: Option<TransactionId>,
        as_of: Height,
    ) -> Self {
        let count = VoteCount::of(&voters);
        Self { power: count.power(), needed_power: count.needed(), motion, voters, result, as_of }
    }
}
