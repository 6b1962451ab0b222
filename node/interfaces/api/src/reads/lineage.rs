//! The *lineage* of an asset: its *descendants*, which were made from it by splits and merges, and its *ancestors*, from
//! which it was made. Both lists have each asset once, and a page continues after the place of its last asset.

use std::collections::{BTreeMap, HashMap};

use cairn_api_types::{Holder, Reference, registers::Relative};
use cairn_ledger::{
    block::Place,
    ids::{Height, TransactionId},
};
use cairn_query::{OutputPlace, Query, StoreError};
use cairn_search::{Label, PageToken, Rows, Search, Selection};

use super::{
    assets::creation_place,
    records::present_asset,
    state::StateReader,
    stored::StoredTransaction,
    unspent::{self, AssetOutputs, Unspent},
};
use crate::error::ApiError;

/// Maximum number of assets that are read for one page.
const READ_MAX: usize = 100_000;

/// Maximum number of unspent outputs of a [`Relative`].
const HOLDERS_MAX: usize = 100;

/// An asset of a lineage.
#[derive(Clone, Debug)]
pub struct Member {
    /// Its id.
    pub id: TransactionId,
    /// The place of its creation.
    pub place: Place,
    /// The assets from which it was made.
    pub parents: Vec<TransactionId>,
}

/// Walks the lineage of one asset, the *root*.
pub struct Lineage<'q> {
    query: &'q Query,
    as_of: Height,
    root: Member,
    members: HashMap<TransactionId, Member>,
    /// Whether each asset that was examined is the root or descends from it.
    descends: HashMap<TransactionId, bool>,
}

fn in_chain(place: Place) -> (Height, u32) {
    (place.height, place.index)
}

impl<'q> Lineage<'q> {
    /// `None` if there is no such asset.
    pub fn of(
        query: &'q Query,
        root: TransactionId,
        as_of: Height,
    ) -> Result<Option<Self>, StoreError> {
        let Some(place) = creation_place(query, &root, as_of)? else { return Ok(None) };
        let root = read_member(query, place)?;
        let descends = HashMap::from([(root.id, true)]);
        Ok(Some(Self { query, as_of, root, members: HashMap::new(), descends }))
    }

    /// Up to `most` ancestors before a place, the newest first. A part is always newer than its parents.
    pub fn ancestors(
        &mut self,
        after: Option<Place>,
        most: usize,
    ) -> Result<Vec<Member>, ApiError> {
        let mut unvisited = BTreeMap::new();
        let mut found = Vec::new();
        let mut parents = self.root.parents.clone();
        while found.len() < most {
            for parent in parents {
                let member = self.member(parent)?;
                unvisited.insert(in_chain(member.place), member);
            }
            let Some((place, member)) = unvisited.pop_last() else { break };
            parents = member.parents.clone();
            if after.is_none_or(|after| place < in_chain(after)) {
                found.push(member);
            }
        }
        Ok(found)
    }

    /// Up to `most` descendants after the one at a place. Each is followed by its own descendants, and stands under the
    /// first of its parents that is in the lineage. So a page costs what it returns, however many came before it.
    pub fn descendants(
        &mut self,
        search: &Search,
        after: Option<Place>,
        most: usize,
    ) -> Result<Vec<Member>, ApiError> {
        let mut current = match after {
            Some(place) => read_member(self.query, place)?,
            None => self.root.clone(),
        };
        let mut found = Vec::new();
        let mut last_child = None;
        while found.len() < most {
            if let Some(child) = self.next_child(search, current.id, last_child)? {
                found.push(child.clone());
                (current, last_child) = (child, None);
            } else if current.id == self.root.id {
                break;
            } else {
                let parent = self.parent_in_lineage(&current, None)?.ok_or(ApiError::Cursor)?;
                (current, last_child) = (self.member(parent)?, Some(current.place));
            }
        }
        Ok(found)
    }

    /// The first asset after a place that stands under this parent.
    fn next_child(
        &mut self,
        search: &Search,
        parent: TransactionId,
        mut after: Option<Place>,
    ) -> Result<Option<Member>, ApiError> {
        self.descends.insert(parent, true);
        loop {
            let token =
                |transaction| PageToken::after_output(OutputPlace { transaction, index: 0 });
            let children = Selection {
                labels: vec![Label::Parent(parent)],
                after: after.map(token),
                most: 1,
                ..Selection::all(Rows::Assets, self.as_of)
            };
            let Some(row) = search.select(&children)?.found.rows.pop() else { return Ok(None) };
            let child = self.member(row.transaction)?;
            if self.parent_in_lineage(&child, Some(parent))? == Some(parent) {
                return Ok(Some(child));
            }
            after = Some(row.place);
        }
    }

    /// The first parent of a descendant that is the root or descends from it. `known` is one that does.
    fn parent_in_lineage(
        &mut self,
        child: &Member,
        known: Option<TransactionId>,
    ) -> Result<Option<TransactionId>, ApiError> {
        for parent in &child.parents {
            let is_only = child.parents.len() == 1;
            if is_only || Some(*parent) == known || self.descends_from_root(*parent)? {
                return Ok(Some(*parent));
            }
        }
        Ok(None)
    }

    fn descends_from_root(&mut self, asset: TransactionId) -> Result<bool, ApiError> {
        // A lineage can be thousands of merges deep, which would overflow the stack of a recursion.
        let mut pending = vec![asset];
        while let Some(&id) = pending.last() {
            if self.descends.contains_key(&id) {
                pending.pop();
                continue;
            }
            let member = self.member(id)?;
            let is_older = in_chain(member.place) < in_chain(self.root.place);
            let parents = if is_older { &[][..] } else { &member.parents };
            let descends = parents.iter().any(|parent| self.descends.get(parent) == Some(&true));
            match parents.iter().find(|parent| !descends && !self.descends.contains_key(parent)) {
                Some(parent) => pending.push(*parent),
                None => _ = self.descends.insert(id, descends),
            }
        }
        Ok(self.descends[&asset])
    }

    fn member(&mut self, id: TransactionId) -> Result<Member, ApiError> {
        if let Some(member) = self.members.get(&id) {
            return Ok(member.clone());
        }
        if self.members.len() >= READ_MAX {
            let advice =
                format!("a page of this lineage needs more than {READ_MAX} assets: use SQL");
            return Err(ApiError::TooMuch(advice));
        }
        let place = creation_place(self.query, &id, self.as_of)?;
        let place = place.ok_or_else(|| ApiError::missing("asset", id, self.as_of))?;
        let member = read_member(self.query, place)?;
        self.members.insert(id, member.clone());
        Ok(member)
    }
}

fn read_member(query: &Query, place: Place) -> Result<Member, StoreError> {
    let stored = StoredTransaction::read(query, place, None)?;
    Ok(Member { id: stored.asset(), place, parents: stored.terms.parents })
}

/// A member with its status and its holders, and the bytes that were read for it.
pub(crate) fn read_relative(
    query: &Query,
    states: &mut StateReader,
    member: &Member,
    as_of: Height,
) -> Result<(Relative, usize), StoreError> {
    let present = present_asset(query, member.place, None, as_of)?;
    let judged = states.judge(query, &present.value, as_of)?;
    let state = judged.state.unwrap_or_default();
    let status = judged.status.unwrap_or_else(|| state.status(0));
    let mut relative = Relative::new(present.value, status, state);
    let AssetOutputs { outputs, is_complete } =
        unspent::list_by_asset(query, member.id, as_of, HOLDERS_MAX)?;
    relative.holders = outputs.into_iter().map(to_holder).collect();
    relative.holders_complete = is_complete;
    if query.rules_of_asset(member.id)?.custody {
        relative.custodian = query.standing(member.id, as_of)?.custodian;
    }
    // A holder takes about so many bytes of JSON.
    let bytes = present.bytes + 200 * relative.holders.len();
    Ok((relative, bytes))
}

pub(crate) fn to_holder(output: Unspent) -> Holder {
    let Unspent { reference, public_keys, amount, escrow, .. } = output;
    Holder {
        output: Reference { transaction_id: reference.transaction, output_index: reference.index },
        public_keys,
        amount: amount.to_string(),
        escrow,
    }
}
