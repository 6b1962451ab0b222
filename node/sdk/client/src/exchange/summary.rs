//! Shows the members of a reviewed group.

use super::{Member, Review};
use crate::{Condition, PublicKey, Share, TransactionId, classes::make_set};

/// One member, as its signatures cover it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct MemberSummary {
    /// Whether it is a CREATE, and no TRANSFER.
    pub is_creation: bool,
    /// `None` if it creates an asset, a statement or a declaration.
    pub asset: Option<TransactionId>,
    /// The class of a CREATE.
    pub class: Option<String>,
    /// The keys that its inputs name.
    pub signers: Vec<PublicKey>,
    /// Its outputs.
    pub outputs: Vec<Share>,
    /// The index of the output that it retires.
    pub retired: Option<u32>,
    /// The names of its terms, without those that every member has.
    pub terms: Vec<String>,
    /// The JSON text of the data of a CREATE.
    pub data: Option<String>,
    /// The JSON text of its metadata, with the terms.
    pub metadata: String,
}

#[doc(hidden)]
impl Review {
    /// The members in their order.
    pub fn summaries(&self) -> Vec<MemberSummary> {
        self.group.members.iter().map(summary).collect()
    }
}

fn summary(member: &Member) -> MemberSummary {
    let mut signers = member.signers.iter().flat_map(Condition::keys).collect();
    make_set(&mut signers);
    MemberSummary {
        is_creation: member.spends.is_empty(),
        asset: member.asset,
        class: member.terms.class.as_ref().map(|class| class.name.clone()),
        signers,
        outputs: member.outputs.clone(),
        retired: member.terms.retire,
        terms: member.further_terms.clone(),
        data: member.data.clone(),
        metadata: member.metadata.clone(),
    }
}
