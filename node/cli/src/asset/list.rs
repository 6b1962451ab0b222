//! `cairn asset list`: what a key owns of each asset, alone and with others.

use std::collections::BTreeMap;

use cairn_client::{Condition, PublicKey, TransactionId, Unspent};
use clap::Args;
use serde_json::json;

use super::{show::signers_of, signers};
use crate::{
    Context,
    client::{Client, failure},
    names,
    print::{Printed, Row, Rows},
    profile::{Connection, Signer},
};
use cairn_base::exit::Failure;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Public key of the owner [default: that of --key]
    #[arg(long, value_name = "PUBLICKEY", value_parser = names::key)]
    owner: Option<PublicKey>,
    #[command(flatten)]
    signer: Signer,
    #[command(flatten)]
    connection: Connection,
}

/// The sum and the number of some outputs.
#[derive(Clone, Copy, Default)]
struct Total {
    amount: u64,
    outputs: u64,
}

/// The unspent outputs of one asset that list a key.
#[derive(Default)]
struct Holding {
    own: Total,
    /// By the description of the condition.
    joint: BTreeMap<String, (Condition, Total)>,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let client = Client::new(&arguments.connection, context)?;
    let owners = match arguments.owner {
        Some(owner) => vec![owner],
        None => signers(&arguments.signer, context)?.iter().map(|key| key.public()).collect(),
    };
    let mut rows = Rows::new(context.output, &["asset", "owner", "amount", "outputs"]);
    for owner in owners {
        let mut held = BTreeMap::<TransactionId, Holding>::new();
        for output in client.library().unspent(&owner, None) {
            let output = output.map_err(failure)?;
            held.entry(output.asset).or_default().add(output);
        }
        if !rows.print(held.iter().map(|(asset, holding)| holding.row(asset, &owner)).collect())? {
            break;
        }
    }
    Ok(Printed::nothing())
}

impl Holding {
    fn add(&mut self, Unspent { amount, spend, .. }: Unspent) {
        let total = if spend.owners.len() == 1 {
            &mut self.own
        } else {
            let entry = self.joint.entry(signers_of(&spend.condition));
            &mut entry.or_insert((spend.condition, Total::default())).1
        };
        total.amount = total.amount.saturating_add(amount);
        total.outputs += 1;
    }

    fn row(&self, asset: &TransactionId, owner: &PublicKey) -> Row {
        let line = |owner: &str, Total { amount, outputs }: Total| {
            vec![asset.to_string(), owner.to_owned(), amount.to_string(), outputs.to_string()]
        };
        let own = (self.own.outputs > 0).then(|| line(&owner.to_string(), self.own));
        let joint = self.joint.iter().map(|(owners, (_, total))| line(owners, *total));
        let lines = own.into_iter().chain(joint).collect();
        let joint = self.joint.values().map(|(condition, total)| {
            json!({
                "public_keys": condition.keys(), "signatures": condition.signatures_needed(),
                "amount": total.amount.to_string(), "outputs": total.outputs,
            })
        });
        let json = json!({
            "asset_id": asset, "owner": owner, "amount": self.own.amount.to_string(),
            "outputs": self.own.outputs, "joint": joint.collect::<Vec<_>>(),
        });
        Row::lines(lines, &json)
    }
}
