//! The *lineage* of an asset: its *descendants*, which were made from it by splits and merges, and its *ancestors*, from
//! which it was made. Both lists have each asset once, and a page continues after the place of its last asset.

use std::collections::{BTreeMap, HashMap, VecDeque};

use cairn_api_types::{Holder, Reference, registers::Relative};
use cairn_ledger::{
    block::Place,
    ids::{Height, TransactionId},
};
use cairn_query::{AssetRange, Outline, OutputPlace, Query, StoreError};
use cairn_search::{Label, PageToken, Rows, Search, Selection};

use super::{
    assets::creation_place,
    records::present_asset,
    state::StateReader,
    stored::StoredTransaction,
    unspent::{self, AssetOutputs, HOLDERS_DEFAULT, Unspent},
};
use crate::{error::ApiError, readable::Readable};

/// Maximum number of assets that are read for one page.
const READ_MAX: usize = 100_000;

/// The first search for the parts of a parent asks for so many, and each further one for so many times more. A page may
/// end among the descendants of the first part, so it does not ask for all at once.
const PARTS_STEP: usize = 4;

/// The most parts for which one search asks.
const PARTS_MAX: usize = 256;

/// Reading so many transactions of an asset costs less than a search for its parts.
const SHORT_HISTORY_MAX: usize = 4;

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
    readable: Readable,
    root: Member,
    members: HashMap<TransactionId, Member>,
    /// Whether each asset that was examined is the root or descends from it.
    descends: HashMap<TransactionId, bool>,
}

/// The parts of one parent, in the order of the chain, as far as they have been searched.
struct Parts {
    /// Those that were found, and that the walk has not reached.
    found: VecDeque<TransactionId>,
    /// The place after which the next search begins.
    after: Option<Place>,
    /// The number of parts for which the next search asks; 0 if there are no more.
    most: usize,
}

impl From<&Outline> for Member {
    fn from(creation: &Outline) -> Self {
        Self { id: creation.asset, place: creation.place, parents: creation.parents.clone() }
    }
}

fn in_chain(place: Place) -> (Height, u32) {
    (place.height, place.index)
}

impl<'q> Lineage<'q> {
    /// `None` if there is no such asset. The walk ends at each asset that is not `readable`, and no [`Member`] has such a
    /// parent.
    pub fn of(
        query: &'q Query,
        readable: Readable,
        root: TransactionId,
        as_of: Height,
    ) -> Result<Option<Self>, StoreError> {
        let Some(place) = creation_place(query, &root, as_of)? else { return Ok(None) };
        let root = Member::from(&*query.outline(place)?);
        let descends = HashMap::from([(root.id, true)]);
        let mut lineage = Self { query, as_of, readable, root, members: HashMap::new(), descends };
        lineage.root = lineage.without_hidden_parents(lineage.root.clone())?;
        Ok(Some(lineage))
    }

    fn without_hidden_parents(&self, mut member: Member) -> Result<Member, StoreError> {
        for parent in std::mem::take(&mut member.parents) {
            if self.readable.shows(self.query, &parent)? {
                member.parents.push(parent);
            }
        }
        Ok(member)
    }

    /// The member with which a page has ended. A client can make a cursor for any place.
    fn member_at(&self, place: Place) -> Result<Member, ApiError> {
        let creation = match self.query.outline(place) {
            Err(_) if !self.readable.is_everything() => return Err(ApiError::Cursor),
            creation => creation?,
        };
        if !self.readable.shows(self.query, &creation.id)? {
            return Err(ApiError::Cursor);
        }
        Ok(self.without_hidden_parents(Member::from(&*creation))?)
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
            Some(place) => self.member_at(place)?,
            None => self.root.clone(),
        };
        let mut found = Vec::new();
        let mut parts = self.parts_of(current.id)?;
        // The assets above `current` through which this page has come, each with its remaining parts.
        let mut path = Vec::new();
        while found.len() < most {
            if let Some(child) = self.next_child(search, current.id, &mut parts)? {
                found.push(child.clone());
                path.push((current, parts));
                parts = self.parts_of(child.id)?;
                current = child;
            } else if let Some(above) = path.pop() {
                (current, parts) = above;
            } else if current.id == self.root.id {
                break;
            } else {
                let parent = self.parent_in_lineage(&current, None)?.ok_or(ApiError::Cursor)?;
                let after = Some(current.place);
                parts = Parts { found: VecDeque::new(), after, most: PARTS_STEP };
                current = self.member(parent)?;
            }
        }
        Ok(found)
    }

    /// The parts of an asset before the first search. A split retires shares of its parents, so an asset whose whole
    /// history retires none needs no search.
    fn parts_of(&self, asset: TransactionId) -> Result<Parts, StoreError> {
        let most = SHORT_HISTORY_MAX + 1;
        let newest = AssetRange { to: self.as_of, newest_first: true, after: None, most };
        let places = self.query.transactions_along(&asset, &newest)?;
        let mut may_have_parts = places.len() > SHORT_HISTORY_MAX;
        for place in places {
            may_have_parts = may_have_parts || self.query.outline(place)?.retires;
        }
        let most = if may_have_parts { PARTS_STEP } else { 0 };
        Ok(Parts { found: VecDeque::new(), after: None, most })
    }

    /// Takes the next of a parent's parts that stands under this parent.
    fn next_child(
        &mut self,
        search: &Search,
        parent: TransactionId,
        parts: &mut Parts,
    ) -> Result<Option<Member>, ApiError> {
        self.descends.insert(parent, true);
        loop {
            while let Some(id) = parts.found.pop_front() {
                let child = self.member(id)?;
                if self.parent_in_lineage(&child, Some(parent))? == Some(parent) {
                    return Ok(Some(child));
                }
            }
            if parts.most == 0 {
                return Ok(None);
            }
            let token =
                |transaction| PageToken::after_output(OutputPlace { transaction, index: 0 });
            let mut selection = Selection {
                labels: vec![Label::Parent(parent)],
                after: parts.after.map(token),
                most: parts.most,
                ..Selection::all(Rows::Assets, self.as_of)
            };
            self.readable.restrict(&mut selection);
            let page = search.select(&selection)?.found;
            parts.after = page.rows.last().map(|row| row.place);
            parts.found.extend(page.rows.iter().map(|row| row.transaction));
            let has_more = page.next.is_some() && parts.after.is_some();
            parts.most = if has_more { PARTS_MAX.min(parts.most * PARTS_STEP) } else { 0 };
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

    /// Whether an asset is the root, or one of its descendants.
    pub fn descends_from_root(&mut self, asset: TransactionId) -> Result<bool, ApiError> {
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
        let creation = self.query.first_outline(&id)?;
        let creation = creation.ok_or_else(|| ApiError::missing("asset", id, self.as_of))?;
        let member = self.without_hidden_parents(Member::from(&*creation))?;
        self.members.insert(id, member.clone());
        Ok(member)
    }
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
        unspent::list_by_asset(query, member.id, as_of, HOLDERS_DEFAULT)?;
    relative.holders = outputs.into_iter().map(to_holder).collect();
    relative.holders_complete = is_complete;
    if query.rules_of_asset(member.id)?.custody {
        relative.custodian = query.standing(member.id, as_of)?.custodian;
    }
    if states.is_complete() {
        add_users(query, &mut relative, as_of)?;
    }
    // A holder and a frozen ancestor each take about so many bytes of JSON.
    let entries =
        relative.holders.len() + relative.used_by.len() + relative.state.frozen_parents.len();
    let bytes = present.bytes + 200 * entries;
    Ok((relative, bytes))
}

/// Adds the owners who have retired shares. A recall concerns them too.
fn add_users(query: &Query, relative: &mut Relative, as_of: Height) -> Result<(), StoreError> {
    let mut retirements = query.retirements(relative.asset.id, as_of)?;
    retirements.retain(|retirement| !retirement.is_withdrawal);
    relative.more_used_by = retirements.len() > HOLDERS_DEFAULT;
    for retirement in retirements.iter().rev().take(HOLDERS_DEFAULT) {
        let stored = StoredTransaction::read(query, retirement.place, None)?;
        let Some(output_index) = stored.terms.retire else { continue };
        // The retired output may have any owner. The inputs have those who had the shares.
        let mut public_keys: Vec<String> = match stored.register.former_owners() {
            Some(owners) => owners.iter().map(ToString::to_string).collect(),
            None => stored.inputs.iter().flat_map(|input| input.owners_before.clone()).collect(),
        };
        public_keys.sort_unstable();
        public_keys.dedup();
        relative.used_by.push(Holder {
            output: Reference { transaction_id: stored.id, output_index },
            public_keys,
            amount: stored.outputs[output_index as usize].amount.clone(),
            escrow: None,
        });
    }
    Ok(())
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
