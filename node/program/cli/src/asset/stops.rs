//! Marks the rows of lists whose asset is withdrawn, deleted, expired or frozen.

use std::collections::HashMap;

use cairn_base::{clock, exit::Failure};
use cairn_client::{
    Error, PublicKey, Query, TransactionId,
    api::{
        accounts::BalanceEntry,
        registers::{AssetState, AssetStatus},
    },
};
use cairn_tables::json::Json;

use crate::context::{
    client::{Client, failure, json_of},
    pages::Item,
    scales::has_registers,
};

/// For so many assets, a request each costs no more than the list of their owner's balances.
const SINGLE_READS_MAX: usize = 16;

/// Reads the states for a list whose items have none. Each asset takes a request, unless a balance has shown its status.
pub(crate) struct Stops<'a> {
    client: &'a Client,
    /// Whether a class of the ledger may stop an asset. It is read for the first row.
    is_possible: Option<bool>,
    known: HashMap<TransactionId, Vec<&'static str>>,
}

impl<'a> Stops<'a> {
    pub(crate) fn on(client: &'a Client) -> Self {
        Self { client, is_possible: None, known: HashMap::new() }
    }

    /// Whether anything can stop an asset here. It is known after [`Self::of`].
    pub(crate) fn is_possible(&self) -> bool {
        self.is_possible == Some(true)
    }

    /// Prepares [`Self::of`] for so many assets of an owner: those whose balance is in force then take no request.
    pub(crate) fn prepare(&mut self, owner: &PublicKey, assets: usize) -> Result<(), Failure> {
        if assets <= SINGLE_READS_MAX || !self.read_is_possible()? {
            return Ok(());
        }
        let path = format!("/api/v2/accounts/{owner}/balances");
        let pages =
            self.client.library().pages::<BalanceEntry>(&path, Query::new().page_size(1000));
        // The owner may have far more assets than the list. Without balances, as after pruning, each asset is read.
        for page in pages.take(assets.div_ceil(100)).map_while(Result::ok) {
            let in_force = page.items.iter().filter(|it| it.status == Some(AssetStatus::InForce));
            self.known.extend(in_force.map(|it| (it.balance.asset_id, Vec::new())));
        }
        Ok(())
    }

    fn read_is_possible(&mut self) -> Result<bool, Failure> {
        if self.is_possible.is_none() {
            self.is_possible = Some(has_stopping_class(self.client)?);
        }
        Ok(self.is_possible())
    }

    /// The [`words`] of an asset, by its id on this ledger.
    pub(crate) fn of(&mut self, id: &TransactionId) -> Result<Vec<&'static str>, Failure> {
        if !self.read_is_possible()? {
            return Ok(Vec::new());
        }
        if let Some(known) = self.known.get(id) {
            return Ok(known.clone());
        }
        let found = match self.client.library().asset_state(id) {
            // An election has outputs too.
            Err(Error::NotFound(_)) => Vec::new(),
            state => words(&state.map_err(failure)?),
        };
        self.known.insert(*id, found.clone());
        Ok(found)
    }
}

/// One word for each thing that stops an asset now.
pub(crate) fn words(state: &AssetState) -> Vec<&'static str> {
    let is_withdrawn = state.withdrawn_by.is_some();
    let all = [
        (is_withdrawn, "withdrawn"),
        (state.deleted && !is_withdrawn, "deleted"),
        (!state.retired && state.expires_ms.is_some_and(|it| it <= clock::unix_ms()), "expired"),
        (state.frozen_by.is_some(), "frozen"),
        (!state.frozen_parents.is_empty(), "parent frozen"),
        (!state.withdrawn_parents.is_empty(), "parent withdrawn"),
    ];
    all.into_iter().filter_map(|(holds, word)| holds.then_some(word)).collect()
}

/// The same for an item of the API with the member `state`.
pub(crate) fn words_in(item: &Json) -> Vec<&'static str> {
    words(&serde_json::from_str(&item["state"].to_string()).unwrap_or_default())
}

/// The status of an attestation in an item of the API. A validator that gives none knows only whether it is revoked.
pub(crate) fn attestation_status(item: &Json, is_revoked: bool) -> &'static str {
    match item["status"].as_str() {
        Some("withdrawn") => "withdrawn",
        Some("expired") => "expired",
        _ if is_revoked => "revoked",
        None if !item["class"].is_null() => "unchecked",
        _ => "in force",
    }
}

/// A cell after its marks. Free-form data begins with a brace, so it cannot imitate them.
pub(crate) fn marked(words: &[&str], cell: String) -> String {
    if words.is_empty() { cell } else { format!("({}) {cell}", words.join(", ").to_uppercase()) }
}

fn has_stopping_class(client: &Client) -> Result<bool, Failure> {
    if !has_registers(client.library())? {
        return Ok(false);
    }
    // A certified client cannot list the classes, and then each asset is read.
    let Some(Ok(page)) = client.library().pages::<Item>("/api/v2/classes", Query::new()).next()
    else {
        return Ok(true);
    };
    let may_stop = |item: &Item| {
        let class = json_of(item);
        let has = |rule: &str| !class["definition"][rule].is_null();
        // An earlier version may have had an expiry.
        class["version"].as_u64() != Some(1)
            || ["authority", "expires_field", "records"].into_iter().any(has)
    };
    Ok(page.next_cursor.is_some() || page.items.iter().any(may_stop))
}

#[cfg(test)]
mod tests {
    use cairn_testing::stub::Stub;
    use serde_json::json;

    use super::*;
    use crate::context::profile::Settings;

    #[test]
    fn the_assets_in_force_take_one_request_together() {
        for assets in [20, 200] {
            let ids = Vec::from_iter((0..assets).map(|number| TransactionId([number; 32])));
            let row = |id: &TransactionId| {
                let status = if *id == ids[0] { "tainted" } else { "in_force" };
                json!({
                    "asset_id": id, "own": "1", "joint": "0", "escrow_in": "0", "escrow_out": "0", "status": status,
                })
            };
            let items = Vec::from_iter(ids.iter().map(row));
            let page = json!({"as_of": 7, "items": items, "next_cursor": null}).to_string();
            let stub = Stub::start(vec![(200, page.as_str())]);
            let settings = Settings { urls: vec![stub.url.clone()], ca: None, api_key: None };
            let client = Client::with(settings).unwrap();
            let mut stops = Stops { is_possible: Some(true), ..Stops::on(&client) };
            stops.prepare(&PublicKey([1; 32]), ids.len()).unwrap();
            assert!(ids[1..].iter().all(|id| stops.of(id).unwrap().is_empty()));
            assert!(!stops.known.contains_key(&ids[0]));
            assert_eq!(stub.asked().len(), 1);
        }
    }
}
