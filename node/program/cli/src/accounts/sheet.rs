//! Prints lists about accounts as a table, as JSON or as CSV.

use std::{
    cell::OnceCell,
    collections::{BTreeSet, HashMap},
};

use cairn_accounts::csv;
use cairn_base::exit::Failure;
use cairn_client::{
    Error, ErrorCode, Origin, Pages, TransactionId,
    api::{AssetHome, ClassVersion, PruningStatus},
    ledger::transaction::Parsed,
};
use serde::de::DeserializeOwned;

use super::when_indexed;
use crate::{
    console::{
        Output,
        print::{self, Row, Rows},
    },
    context::{
        Context,
        client::{Client, failure},
        scales,
    },
};

/// The cells of a row, and its JSON.
pub(super) type Line<J> = (Vec<String>, J);

/// So many rows are aligned with each other, and have their assets named in one request.
const ROWS_HELD: usize = 1000;

/// One list. A short one is printed by [`Sheet::flush`] alone, so a failure prints no part of it.
pub(super) struct Sheet<'a> {
    client: &'a Client,
    context: &'a Context,
    rows: Rows,
    held: Vec<Line<String>>,
    asset_names: HashMap<TransactionId, String>,
    /// `None` if the node keeps all blocks.
    pruning: OnceCell<Option<PruningStatus>>,
    /// Whether a read of an old block has failed. Each further one would wait for all its retries.
    is_backup_away: bool,
    /// Whether stdout still has a reader.
    is_read: bool,
}

impl<'a> Sheet<'a> {
    pub(super) fn new(client: &'a Client, context: &'a Context, head: &[&str]) -> Self {
        let rows = Rows::new(context.output, head);
        let head = (head.iter().map(|it| (*it).to_owned()).collect(), String::new());
        let held = if context.is_csv { vec![head] } else { Vec::new() };
        Self {
            client,
            context,
            rows,
            held,
            asset_names: HashMap::new(),
            pruning: OnceCell::new(),
            is_backup_away: false,
            is_read: true,
        }
    }

    /// Adds a row for each item of all pages. `named_asset` is the asset whose name `line` asks for.
    pub(super) fn add<T: DeserializeOwned, J: ToString>(
        &mut self,
        pages: impl Fn() -> Pages<T>,
        named_asset: impl Fn(&T) -> Option<TransactionId>,
        mut line: impl FnMut(&mut Self, &T) -> Result<Line<J>, Failure>,
    ) -> Result<(), Failure> {
        let mut items = when_indexed(|| {
            let mut items = pages().items();
            Ok(items.next().transpose()?.map(Ok).into_iter().chain(items))
        })?;
        while self.is_read {
            let part: Result<Vec<T>, _> = items.by_ref().take(ROWS_HELD).collect();
            let part = part.map_err(failure)?;
            self.asset_names = self.read_names(self.client, part.iter().filter_map(&named_asset));
            for item in &part {
                let line = line(self, item)?;
                self.push(line)?;
            }
            if part.len() < ROWS_HELD {
                break;
            }
        }
        Ok(())
    }

    pub(super) fn push(&mut self, (cells, json): Line<impl ToString>) -> Result<(), Failure> {
        self.held.push((cells, json.to_string()));
        if self.held.len() >= ROWS_HELD { self.flush() } else { Ok(()) }
    }

    pub(super) fn flush(&mut self) -> Result<(), Failure> {
        let held = self.held.drain(..);
        self.is_read = if self.context.is_csv {
            print::out_csv(&held.map(|(cells, _)| csv::line(&cells)).collect::<String>())?
        } else {
            self.rows.print(held.map(|(cells, json)| Row::line(cells, &json)).collect())?
        };
        Ok(())
    }

    /// The names of those assets whose CREATEs a ledger shows in bulk: no voucher, and none that is erased or pruned.
    pub(super) fn read_names(
        &self,
        client: &Client,
        ids: impl Iterator<Item = TransactionId>,
    ) -> HashMap<TransactionId, String> {
        if self.context.output == Output::Json {
            return HashMap::new();
        }
        let ids = Vec::from_iter(BTreeSet::from_iter(ids));
        // The node would fetch each old block from its backup, although few names need their CREATE.
        if ids.is_empty() || self.pruning().is_some_and(|pruning| pruning.history.backup) {
            return HashMap::new();
        }
        let creations = client.library().signed_transactions(&ids).into_iter();
        creations.map(|(id, creation)| (id, csv::asset_name(creation.bytes()))).collect()
    }

    /// The name of an asset, which has a `voucher` home if it is from another ledger. JSON has no names.
    pub(super) fn asset_name(
        &mut self,
        id: &TransactionId,
        voucher: Option<AssetHome>,
    ) -> Result<String, Failure> {
        if self.context.output == Output::Json {
            return Ok(String::new());
        }
        if let Some(name) = self.asset_names.get(id) {
            return Ok(name.clone());
        }
        let (home, at_home) = self.client.find_home(*id)?;
        if voucher.is_some() && at_home == *id && !self.client.has_class(id) {
            note!("asset {id} is from another ledger, and {}", scales::UNIT_OF_VOUCHER);
        }
        // The home of a voucher can be down.
        let name = if voucher.is_none() && self.pruning().is_some() {
            self.name_from_state(&home, &at_home)
        } else {
            name_on(&home, &at_home)
        };
        let name = name
            .or_else(|error| if at_home == *id { Err(error) } else { name_on(self.client, id) })?;
        self.asset_names.insert(*id, name.clone());
        Ok(name)
    }

    fn pruning(&self) -> Option<&PruningStatus> {
        let ask = || self.client.library().status().ok()?.pruning;
        self.pruning.get_or_init(ask).as_ref()
    }

    /// The name of an asset whose CREATE may be in a backup. Only a unique value needs that, and is left out while the
    /// backup is away.
    fn name_from_state(&mut self, client: &Client, id: &TransactionId) -> Result<String, Failure> {
        let Some(answer) = client.find(&format!("/api/v2/classes/{id}"))? else {
            return Ok(csv::NO_CLASS.to_owned());
        };
        let class = answer.typed::<ClassVersion>()?;
        let is_of_records = class.register_rules().is_ok_and(|it| it.records);
        let has_no_value = is_of_records || class.parse().is_ok_and(|it| it.unique.is_empty());
        if has_no_value || self.is_backup_away {
            return Ok(class.name);
        }
        match client.library().transaction(id) {
            Err(error) if error.code() == Some(&ErrorCode::StoreUnavailable) => {
                note!("old blocks cannot be read now, so assets are named by their class alone");
                self.is_backup_away = true;
                Ok(class.name)
            }
            creation => name_of(creation),
        }
    }
}

/// The name of an asset or a voucher on one ledger.
pub(super) fn name_on(client: &Client, id: &TransactionId) -> Result<String, Failure> {
    Ok(match client.library().transaction(id) {
        Err(Error::NotFound(_)) => {
            let Origin { class, home, .. } = client.library().origin(id).map_err(failure)?;
            let link = home.and_then(|it| client.link_names().remove(&it.chain_id.to_string()));
            csv::voucher_name(class.as_ref().map(|it| it.name.as_str()))
                + &link.map(|name| format!(" from {name}")).unwrap_or_default()
        }
        creation => name_of(creation)?,
    })
}

fn name_of(creation: cairn_client::Result<Parsed>) -> Result<String, Failure> {
    match creation {
        Err(error) if error.is_unconfirmed_erasure() => Ok("(erased)".to_owned()),
        creation => Ok(csv::asset_name(creation.map_err(failure)?.bytes())),
    }
}
