//! The erasure that `cairn erasure status` checks on one ledger, and the confirmations of its validators.

use cairn_base::exit::Failure;
use cairn_client::{
    Height, TransactionId,
    api::erasures::{ErasureEntry, ErasureStatus},
};

use super::{
    copies::{CopyRow, Evidence, Finding, Need},
    status_of, unknown,
};
use crate::context::client::{Client, failure};

/// The only ledger, or a shard.
pub(super) struct Ledger {
    pub client: Client,
    /// `None` for a shard without erasures.
    pub status: Result<Option<ErasureStatus>, Failure>,
    /// The erasure of the last answer. Later erasures do not prolong a wait.
    pub erasure: Option<TransactionId>,
    /// Whether that is only the newest erasure of a shard, and not one that the user has named.
    is_newest: bool,
    chain: Option<String>,
}

impl Ledger {
    pub(super) fn new(client: Client) -> Self {
        Self { client, status: Ok(None), erasure: None, is_newest: false, chain: None }
    }

    /// Asks each shard for the erasure of `id`, or else for its newest one.
    pub(super) fn ask_shards(all: &mut [Self], id: Option<TransactionId>) -> Result<(), Failure> {
        let mut may_exist = false;
        for ledger in &mut *all {
            let client = ledger.client.library();
            let named = id.map_or(Ok(None), |id| status_of(client, Some(id)));
            let lacks_named = matches!(named, Ok(None));
            let status = if lacks_named { status_of(client, ledger.erasure) } else { named };
            may_exist |= if id.is_some() { !lacks_named } else { !matches!(status, Ok(None)) };
            ledger.is_newest = lacks_named;
            ledger.record(status.map_err(failure));
        }
        let clients = Vec::from_iter(all.iter().map(|it| &it.client));
        may_exist.then_some(()).ok_or_else(|| unknown(&clients, id))
    }

    pub(super) fn record(&mut self, status: Result<Option<ErasureStatus>, Failure>) {
        if let Ok(found) = &status {
            self.erasure = found.as_ref().map(|it| it.erasure.id);
        }
        if let Ok(Some(found)) = &status {
            self.chain = Some(found.chain_id.to_string());
        } else if self.chain.is_none() {
            self.chain = self.client.library().chain_for_terms().ok().map(|it| it.to_string());
        }
        self.status = status;
    }

    pub(super) fn shard(&self) -> Option<&str> {
        self.client.library().shard_name()
    }

    pub(super) fn has_chain(&self, chain: &str) -> bool {
        if let Some(own) = &self.chain {
            return own == chain;
        }
        // The list may name the chain of a shard that does not answer.
        let (Some(shards), Ok(chain)) =
            (self.client.library().shards(), serde_json::from_value(chain.into()))
        else {
            return false;
        };
        shards.of_chain(chain).is_ok_and(|it| it.shard_name() == self.shard())
    }

    /// The height of the ledger. It asks again if a copy has a later block than the last answer.
    pub(super) fn tip_for(&self, copy: Height) -> Result<Height, String> {
        match &self.status {
            Ok(Some(status)) if copy <= status.as_of => Ok(status.as_of),
            _ => self.client.library().current_height().map_err(|error| failure(error).message),
        }
    }

    /// Compares a copy of this ledger with its erasure.
    pub(super) fn judge(&self, check: impl FnOnce(&ErasureEntry) -> Finding) -> Finding {
        match &self.status {
            Ok(Some(status)) => {
                let done = check(&status.erasure)?;
                match self.client.library().has_erasure(&status.erasure) {
                    Ok(true) => Ok(self.with_basis(done)),
                    Ok(false) => {
                        Err("other validators have this erasure in another block".to_owned())
                    }
                    Err(error) => Err(failure(error).message),
                }
            }
            Ok(None) => Ok("this shard has no erasure".to_owned()),
            Err(error) => Err(error.message.clone()),
        }
    }

    fn with_basis(&self, done: String) -> String {
        if self.is_newest { format!("for this shard's newest erasure: {done}") } else { done }
    }

    /// A row for each validator, or one for a shard that has no erasure or does not answer.
    pub(super) fn rows(&self) -> Vec<CopyRow> {
        let status = match &self.status {
            Ok(Some(status)) if !status.validators.is_empty() => status,
            _ => {
                let finding = self.judge(|_| Err("the node lists no validators".to_owned()));
                let row = CopyRow::checked("validator", "all", finding, Evidence::Word);
                return vec![row.on(self.shard())];
            }
        };
        let rows = status.validators.iter().map(|it| {
            let finding = match &it.confirmation {
                Some(signed) => Ok(self.with_basis(format!("up to block {}", signed.height))),
                None => Err(it.reason.clone().unwrap_or_default()),
            };
            CopyRow::checked("validator", &it.name, finding, Evidence::Signature).on(self.shard())
        });
        rows.collect()
    }
}

/// The row of a named place that belongs to none of the ledgers.
pub(super) fn of_other_chain(kind: &'static str, name: &str, chain: &str) -> CopyRow {
    let detail = format!("it is of chain {chain}, which no ledger of this command has reported");
    CopyRow::unchecked(kind, name, &detail, Need::Always)
}
