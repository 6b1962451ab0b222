//! Prints lists about accounts as a table, as JSON or as CSV.

use std::collections::HashMap;

use cairn_accounts::csv;
use cairn_base::exit::Failure;
use cairn_client::{Error, Origin, Pages, TransactionId};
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
    },
};

/// The cells of a row, and its JSON.
pub(super) type Line<J> = (Vec<String>, J);

/// So many rows are aligned with each other.
const ROWS_HELD: usize = 1000;

/// One list. A short one is printed by [`Sheet::flush`] alone, so a failure prints no part of it.
pub(super) struct Sheet<'a> {
    client: &'a Client,
    context: &'a Context,
    rows: Rows,
    held: Vec<Line<String>>,
    asset_names: HashMap<TransactionId, String>,
    /// Whether stdout still has a reader.
    is_read: bool,
}

impl<'a> Sheet<'a> {
    pub(super) fn new(client: &'a Client, context: &'a Context, head: &[&str]) -> Self {
        let rows = Rows::new(context.output, head);
        let head = (head.iter().map(|it| (*it).to_owned()).collect(), String::new());
        let held = if context.is_csv { vec![head] } else { Vec::new() };
        Self { client, context, rows, held, asset_names: HashMap::new(), is_read: true }
    }

    /// Adds a row for each item of all pages.
    pub(super) fn add<T: DeserializeOwned, J: ToString>(
        &mut self,
        pages: impl Fn() -> Pages<T>,
        mut line: impl FnMut(&mut Self, &T) -> Result<Line<J>, Failure>,
    ) -> Result<(), Failure> {
        let mut items = when_indexed(|| {
            let mut items = pages().items();
            Ok(items.next().transpose()?.map(Ok).into_iter().chain(items))
        })?;
        while self.is_read
            && let Some(item) = items.next()
        {
            let line = line(self, &item.map_err(failure)?)?;
            self.push(line)?;
        }
        Ok(())
    }

    pub(super) fn push(&mut self, (cells, json): Line<impl ToString>) -> Result<(), Failure> {
        self.held.push((cells, json.to_string()));
        if self.held.len() >= ROWS_HELD { self.flush() } else { Ok(()) }
    }

    pub(super) fn flush(&mut self) -> Result<(), Failure> {
        let held = self.held.drain(..);
        self.is_read = match self.context.is_csv {
            true => print::out_csv(&held.map(|(cells, _)| csv::line(&cells)).collect::<String>())?,
            false => {
                self.rows.print(held.map(|(cells, json)| Row::line(cells, &json)).collect())?
            }
        };
        self.asset_names.clear();
        Ok(())
    }

    /// The name of an asset. JSON has no names.
    pub(super) fn asset_name(&mut self, id: &TransactionId) -> Result<String, Failure> {
        if self.context.output == Output::Json {
            return Ok(String::new());
        }
        if let Some(name) = self.asset_names.get(id) {
            return Ok(name.clone());
        }
        let (home, at_home) = self.client.find_home(*id)?;
        // The home of a voucher can be down.
        let name = name_on(&home, &at_home)
            .or_else(|error| if at_home == *id { Err(error) } else { name_on(self.client, id) })?;
        self.asset_names.insert(*id, name.clone());
        Ok(name)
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
        Err(error) if error.is_unconfirmed_erasure() => "(erased)".to_owned(),
        creation => csv::asset_name(creation.map_err(failure)?.bytes()),
    })
}
