//! Remembers the decimal places of assets, so that a payment needs no request for them.

use std::{collections::HashMap, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_client::{Client, Decimals, TransactionId};
use parking_lot::Mutex;

use crate::{call::Call, rejection::Rejection, schema::Fields};

const REMEMBERED_MAX: usize = 10_000;

/// A scale never changes. But it can be the word of one validator, so it is not believed for ever.
const REMEMBERED_FOR: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(crate) struct Scales(Mutex<HashMap<TransactionId, (Decimals, Stopwatch)>>);

impl Scales {
    pub(crate) fn of(
        &self,
        client: &Client,
        asset: &TransactionId,
    ) -> cairn_client::Result<Decimals> {
        if let Some((scale, since)) = self.0.lock().get(asset)
            && since.elapsed() < REMEMBERED_FOR
        {
            return Ok(*scale);
        }
        let scale = client.decimals(asset)?;
        let mut known = self.0.lock();
        if known.len() >= REMEMBERED_MAX {
            known.clear();
        }
        known.insert(*asset, (scale, Stopwatch::start()));
        Ok(scale)
    }
}

impl Call<'_> {
    pub(crate) fn scale(&self, asset: &TransactionId) -> Result<Decimals, Rejection> {
        Ok(self.service.scales.of(self.ledger.home(asset)?, asset)?)
    }

    /// The field `asset`, and its scale.
    pub(crate) fn asset(
        &self,
        fields: &Fields<'_>,
    ) -> Result<(TransactionId, Decimals), Rejection> {
        let asset = fields.id("asset")?;
        Ok((asset, self.scale(&asset).map_err(|it| it.blaming(&fields.path("asset")))?))
    }
}
