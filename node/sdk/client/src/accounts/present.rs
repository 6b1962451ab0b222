//! The present balances and open escrows of a key, also from validators that prune. Those keep no index of accounts,
//! but list the unspent outputs.

use std::collections::{BTreeMap, BTreeSet};

use cairn_api_types::{
    Output,
    accounts::{Amounts, Balance, BalanceEntry, OpenEscrow},
};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::account_path;
use crate::{
    Client, Error, Fault, Height, Page, Power, PublicKey, Query, Result, Subject, TransactionId,
    terms_in,
};

/// Begins the cursor of a list that the client has sorted. The rest names the last row. No cursor of a validator has a `.`.
const AFTER: &str = "after.";

#[doc(hidden)]
impl Client {
    /// A page of the balances of a key.
    pub fn balance_page(&self, owner: &PublicKey, query: Query) -> Result<Page<BalanceEntry>> {
        if let Some(page) = self.unless_pruned(&account_path(owner, "balances"), &query)? {
            return Ok(page);
        }
        let (as_of, balances) = self.summed_balances(owner, query.asset_id())?;
        let page = sorted_page(as_of, balances, &query, |row| row.asset_id.to_string());
        let items =
            page.items.into_iter().map(|row| self.with_rules(owner, row)).collect::<Result<_>>()?;
        Ok(Page::new(as_of, items, page.next_cursor))
    }

    /// The open escrows of a key in one asset, the oldest first. They are among its escrows, and among its unspent
    /// outputs of the asset. Both lists are read in turns, so the cost follows the shorter one.
    pub fn escrows_of_asset(
        &self,
        party: &PublicKey,
        asset: &TransactionId,
    ) -> Result<Vec<OpenEscrow>> {
        let mut outputs = self.outputs(Query::new().owner(party).asset(asset).spent(false));
        let mut listed = Vec::new();
        let mut unspent = Vec::new();
        for page in self.escrows(party, Query::new()) {
            let page = page?;
            listed.extend(page.items.into_iter().filter(|escrow| escrow.asset_id == *asset));
            // The rows of a certified list have one height. If the outputs fail, the escrows give the answer.
            if page.next_cursor.is_some()
                && !self.is_certified()
                && let Some(Ok(page)) = outputs.next()
            {
                for output in &page.items {
                    unspent.extend(escrow_in(output, self.amount_of(output)?));
                }
                if page.next_cursor.is_none() {
                    return self.escrows_with_rules(&unspent);
                }
            }
        }
        Ok(listed)
    }

    /// All open escrows of a key, without their rules. `at` may select a block. A key with few unspent outputs needs no
    /// index of accounts, just as for its balances.
    pub fn all_escrows(&self, party: &PublicKey, at: &Query) -> Result<Vec<OpenEscrow>> {
        let mut escrows = Vec::new();
        if at.value("until").is_none() {
            let unspent = at.clone().owner(party).spent(false).page_size(100);
            let page = self.first_page::<Output>("/api/v2/outputs", unspent)?;
            if page.next_cursor.is_none() {
                for output in &page.items {
                    escrows.extend(escrow_in(output, self.amount_of(output)?));
                }
                return Ok(escrows);
            }
        }
        let query = at.clone().page_size(1000);
        let mut next = Some(query.clone());
        while let Some(asked) = next {
            let page = self.list_page::<OpenEscrow>(&account_path(party, "escrows"), asked)?;
            escrows.extend(page.items);
            next = page.next_cursor.map(|cursor| query.clone().cursor(&cursor));
        }
        Ok(escrows)
    }

    /// A page of any list.
    pub fn list_page<T: DeserializeOwned>(&self, path: &str, query: Query) -> Result<Page<T>> {
        let party =
            path.strip_prefix("/api/v2/accounts/").and_then(|rest| rest.strip_suffix("/escrows"));
        match party.and_then(|key| key.parse().ok()) {
            Some(party) => self
                .unless_pruned(path, &query)?
                .map_or_else(|| self.escrow_page(&party, &query), Ok),
            None => self.first_page(path, query),
        }
    }
}

impl Client {
    pub(crate) fn first_page<T: DeserializeOwned>(
        &self,
        path: &str,
        query: Query,
    ) -> Result<Page<T>> {
        self.pages(path, query).next().expect("every list has a page")
    }

    /// The balances that are not zero, or that of one asset.
    pub(crate) fn summed_balances(
        &self,
        owner: &PublicKey,
        asset: Option<TransactionId>,
    ) -> Result<(Height, Vec<Balance>)> {
        let zero = |asset_id| Balance { asset_id, home: None, amounts: Amounts::default() };
        let mut balances = BTreeMap::from_iter(asset.map(|id| (id, zero(id))));
        let as_of = self.visit_unspent(owner, asset, |output, amount| {
            let balance = balances.entry(output.asset_id).or_insert(zero(output.asset_id));
            balance.home = output.home;
            let Amounts { own, joint, escrow_in, escrow_out } = &mut balance.amounts;
            let part = match &output.escrow {
                Some(escrow) if escrow.receiver == *owner => escrow_in,
                Some(_) => escrow_out,
                None if output.public_keys.len() == 1 => own,
                None => joint,
            };
            *part += i128::from(amount);
        })?;
        Ok((as_of, balances.into_values().collect()))
    }

    /// Adds the scale, and what stops the shares.
    pub(crate) fn with_rules(&self, owner: &PublicKey, balance: Balance) -> Result<BalanceEntry> {
        let standing = self.standing(&balance.asset_id)?;
        let mut entry = BalanceEntry::from(balance);
        entry.decimals = standing.rules.decimals;
        entry.expires_ms = standing.expires_ms;
        entry.frozen_by = standing.frozen_by;
        let may_freeze = standing.rules.grants(Power::Freeze) && entry.frozen_by.is_none();
        if let Some(class) = standing.class.filter(|_| may_freeze) {
            let freezes = self.freezes(&class.name, Subject::Key(*owner))?;
            entry.frozen_by = freezes.id.filter(|_| freezes.frozen);
        }
        Ok(entry)
    }

    /// The page from the index of accounts; `None` if the unspent outputs have to give it.
    fn unless_pruned<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &Query,
    ) -> Result<Option<Page<T>>> {
        let is_present = query.value("until").or(query.value("as_of")).is_none();
        let cursor = query.value("cursor");
        if is_present && cursor.is_some_and(|cursor| cursor.starts_with(AFTER)) {
            return Ok(None);
        }
        match self.first_page(path, query.clone()) {
            Err(error) if error.is_pruned() && is_present && cursor.is_none() => Ok(None),
            page => page.map(Some),
        }
    }

    fn escrow_page<T: DeserializeOwned>(
        &self,
        party: &PublicKey,
        query: &Query,
    ) -> Result<Page<T>> {
        let mut escrows = Vec::new();
        let as_of = self.visit_unspent(party, query.asset_id(), |output, amount| {
            escrows.extend(escrow_in(output, amount));
        })?;
        let name =
            |row: &OpenEscrow| format!("{}.{}", row.output.transaction_id, row.output.output_index);
        let page = sorted_page(as_of, escrows, query, name);
        let mut items = Vec::new();
        for escrow in self.escrows_with_rules(&page.items)? {
            let item = serde_json::from_str(&json!(escrow).to_string());
            items.push(item.map_err(|error| Error::invalid(self.url(), Fault::Page(error)))?);
        }
        Ok(Page::new(as_of, items, page.next_cursor))
    }

    /// Adds the scale, and what stops the claim.
    fn escrows_with_rules(&self, escrows: &[OpenEscrow]) -> Result<Vec<OpenEscrow>> {
        let parties =
            escrows.iter().flat_map(|it| [it.sender, it.receiver].map(|key| (it.asset_id, key)));
        let parties = Vec::from_iter(BTreeSet::from_iter(parties));
        let entries = self.read_each(&parties, |client, &(asset_id, key)| {
            client.with_rules(&key, Balance { asset_id, home: None, amounts: Amounts::default() })
        });
        let entries = entries.into_iter().collect::<Result<Vec<_>>>()?;
        let rules = BTreeMap::from_iter(parties.into_iter().zip(entries));
        let complete = |mut escrow: OpenEscrow| {
            let [sender, receiver] =
                [escrow.sender, escrow.receiver].map(|key| &rules[&(escrow.asset_id, key)]);
            escrow.decimals = sender.decimals;
            escrow.expires_ms = sender.expires_ms;
            escrow.frozen_by = sender.frozen_by.or(receiver.frozen_by);
            escrow
        };
        Ok(escrows.iter().copied().map(complete).collect())
    }

    /// Calls `visit` for each unspent output with shares that lists a key, and returns the height of that list.
    fn visit_unspent(
        &self,
        owner: &PublicKey,
        asset: Option<TransactionId>,
        mut visit: impl FnMut(&Output, u64),
    ) -> Result<Height> {
        let query = Query::new().owner(owner).spent(false).page_size(1000);
        let mut as_of = Height(0);
        for page in self.outputs(asset.iter().fold(query, Query::asset)) {
            let page = page?;
            as_of = page.as_of;
            for output in &page.items {
                let terms = output.metadata.as_ref().and_then(|metadata| terms_in(metadata.get()));
                if terms.is_none_or(|terms| terms.has_shares()) {
                    visit(output, self.amount_of(output)?);
                }
            }
        }
        Ok(as_of)
    }

    fn amount_of(&self, output: &Output) -> Result<u64> {
        output.amount.parse().map_err(|_| Error::invalid(self.url(), Fault::InvalidOutput))
    }
}

fn escrow_in(output: &Output, amount: u64) -> Option<OpenEscrow> {
    let escrow = output.escrow.as_ref()?;
    let parties = [escrow.sender, escrow.receiver];
    Some(OpenEscrow::new(
        output.output,
        output.asset_id,
        output.home,
        amount,
        parties,
        escrow.until_ms,
    ))
}

/// The page of a query, from all rows of a list in the order of their names.
pub(crate) fn sorted_page<T>(
    as_of: Height,
    rows: Vec<T>,
    query: &Query,
    name: impl Fn(&T) -> String,
) -> Page<T> {
    let last =
        query.value("cursor").and_then(|cursor| cursor.strip_prefix(AFTER)).unwrap_or_default();
    let mut rows = BTreeMap::from_iter(rows.into_iter().map(|row| (name(&row), row)));
    rows.retain(|name, _| name.as_str() > last);
    let limit = query.rows_max();
    let next_cursor = rows
        .keys()
        .nth(limit - 1)
        .filter(|_| rows.len() > limit)
        .map(|last| format!("{AFTER}{last}"));
    Page::new(as_of, rows.into_values().take(limit).collect(), next_cursor)
}
