//! What became of an escrow, and the return of those that have expired.

use cairn_ledger::json::Value;

use crate::{
    Client, Escrowed, PublicKey, Query, Result, Seals, TransactionId, api::Output, writes::Change,
};

impl Client {
    /// The refunds of a payer's open escrows of one asset whose deadline has passed.
    pub fn expired_holds(&self, payer: PublicKey, asset: &TransactionId) -> Result<Vec<Change>> {
        let mut listed = self.listed_escrows(&payer, asset)?;
        listed.retain(|escrow| escrow.sender == payer);
        if listed.is_empty() {
            return Ok(Vec::new());
        }
        let now_ms = self.ledger_time_ms()?;
        listed.retain(|escrow| escrow.until <= now_ms);
        let expired = self.confirmed_escrows(listed)?;
        if expired.is_empty() {
            return Ok(Vec::new());
        }
        let metadata = self.least_metadata(asset)?;
        let refunds = expired.iter().map(|escrow| escrow.refund_draft(&metadata));
        Ok(refunds.map(|refund| Change::EscrowEnd(refund, Seals::default())).collect())
    }

    /// The open escrows of one asset with this party, as the word of one validator.
    fn listed_escrows(&self, party: &PublicKey, asset: &TransactionId) -> Result<Vec<Escrowed>> {
        let query = Query::new().owner(party).asset(asset).spent(false).page_size(1000);
        let mut escrows = Vec::new();
        for output in self.outputs(query).items() {
            escrows.extend(escrow_in(&output?).filter(|escrow| escrow.asset == *asset));
        }
        Ok(escrows)
    }

    /// The listed escrows of one sender and asset that their transactions confirm, or after pruning a second validator.
    /// With the parties exchanged, a refund would be a claim.
    fn confirmed_escrows(&self, listed: Vec<Escrowed>) -> Result<Vec<Escrowed>> {
        let mut confirmed = Vec::new();
        let mut pruned = Vec::new();
        for escrow in listed {
            match self.escrowed_by(&escrow.output.transaction) {
                Ok(made) => confirmed.extend(made.contains(&escrow).then_some(escrow)),
                Err(error) if error.allows_state() => pruned.push(escrow),
                Err(error) => return Err(error),
            }
        }
        if let Some(&Escrowed { sender, asset, .. }) = pruned.first()
            && self.urls().len() > 1
        {
            let lists =
                self.each_alone().filter_map(|node| node.listed_escrows(&sender, &asset).ok());
            let lists = Vec::from_iter(lists);
            pruned.retain(|escrow| lists.iter().filter(|list| list.contains(escrow)).count() > 1);
        }
        confirmed.extend(pruned);
        Ok(confirmed)
    }

    /// No metadata, or blank metadata if the class of the asset requires some.
    fn least_metadata(&self, asset: &TransactionId) -> Result<String> {
        let schema = self.class_of_asset(asset)?.and_then(|class| class.metadata_schema);
        if schema.is_none_or(|schema| schema.check(&Value::Object(Vec::new()), "metadata").is_ok())
        {
            return Ok("null".to_owned());
        }
        Ok(self.blank_metadata(asset, &Seals::default())?.0)
    }
}

fn escrow_in(output: &Output) -> Option<Escrowed> {
    let escrow = output.escrow.as_ref()?;
    Some(Escrowed {
        output: output.output.into(),
        asset: output.asset_id,
        amount: output.amount.parse().ok()?,
        sender: escrow.sender,
        receiver: escrow.receiver,
        until: escrow.until_ms,
    })
}
