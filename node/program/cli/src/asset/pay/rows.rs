//! The payment of each row, and its line in the output.

use std::{
    collections::{BTreeSet, HashMap},
    rc::Rc,
};

use cairn_base::exit::Failure;
use cairn_client::{
    Condition, Difference, Height, TransactionId, ledger::signature::is_sound, seal::Sealed,
};
use cairn_tables::{Payout, json::Json, references};
use serde_json::{Value, json};

use super::review::{Asset, Committed, Ledger, Review};
use crate::{
    asset::{recipient::Recipient, show::signers_of, table::shares_in},
    console::{
        Output,
        print::{Row, Rows, harmless},
    },
    context::{known_keys::TypedKey, names},
};

const HEAD: [&str; 9] = [
    "row",
    "reference",
    "amount",
    "asset",
    "status",
    "recipient",
    "transaction",
    "block",
    "reason",
];

/// The index in [`HEAD`] of the column that only `--asset-column` shows.
const ASSET_COLUMN: usize = 3;

/// What a row asks for, and what has become of it.
pub(super) struct Payment {
    pub(super) row: u64,
    pub(super) reference: String,
    /// Its idempotency key.
    pub(super) key: String,
    /// The row that must be committed before this one is sent.
    pub(super) follows: Option<u64>,
    pub(super) recipient: Condition,
    /// The keys of the recipient, as the file has them.
    pub(super) recipient_keys: Vec<TypedKey>,
    pub(super) asset: Rc<Asset>,
    pub(super) amount: u64,
    /// What another `--amount-column` would pay.
    pub(super) other_amounts: Vec<u64>,
    pub(super) metadata: String,
    pub(super) status: Status,
    pub(super) id: Option<TransactionId>,
    pub(super) height: Option<Height>,
    pub(super) reason: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Status {
    Due,
    Paid,
    PaidEarlier,
    Refused,
    /// It was sent, and no validator has told its outcome.
    Unknown,
}

/// Prints the payments.
pub(super) struct Lines {
    rows: Rows,
    shows_assets: bool,
    /// The totals of each asset before anything is paid.
    totals: HashMap<TransactionId, Value>,
}

/// What is wrong with a row that differs from the transaction of its idempotency key.
pub(super) fn conflict(
    payment: &Payment,
    committed: Committed,
    difference: Difference,
    ledger: &impl Ledger,
) -> String {
    if difference == Difference::Metadata {
        let own = Json::parse(payment.metadata.as_bytes()).unwrap_or_default();
        let field = ledger.metadata_of(committed).and_then(|earlier| other_field(&own, &earlier));
        let which = field.map_or_else(
            || "such as another spelling of the reference".to_owned(),
            |name| format!("in `{}`", harmless(&name)),
        );
        return format!("this is paid already, but with other metadata, {which}");
    }
    let id = committed.id;
    format!(
        "the reference was paid by transaction {id}, which has {difference}; a further payment needs a new reference"
    )
}

/// The first field of the metadata that differs, and is not sealed.
fn other_field(own: &Json, earlier: &Json) -> Option<String> {
    let mut names = BTreeSet::<&str>::new();
    for metadata in [own, earlier] {
        if let Json::Object(members) = metadata {
            names.extend(members.iter().map(|(name, _)| name.as_str()));
        }
    }
    names.remove("$cairn");
    names.retain(|name| own[*name] != earlier[*name]);
    names.retain(|name| Sealed::readers_in(&earlier[*name].to_string()).is_empty());
    names.first().map(|name| (*name).to_owned())
}

impl Payment {
    pub(super) fn of(
        row: &cairn_tables::Asset,
        asset: Rc<Asset>,
        payout: &Payout,
    ) -> Result<Self, String> {
        let recipient = row.owner.as_deref().ok_or("there is no recipient")?;
        let Recipient { condition: recipient, keys: recipient_keys, .. } =
            Recipient::without_amount(recipient)
                .map_err(|why| format!("the recipient is invalid: {why}"))?;
        if let Some(key) = recipient.keys().iter().find(|key| !is_sound(key)) {
            return Err(format!(
                "the recipient is invalid: {key} is no key that anybody can own, so it is mistyped"
            ));
        }
        let amount = row.amount.as_deref().ok_or("there is no amount")?;
        if amount.parse() == Ok(0.0) {
            return Err("the amount is 0, so there is nothing to pay".to_owned());
        }
        let amount = shares_in(amount, asset.decimals)?;
        let numbers = payout.numbers.get(&row.row).into_iter().flatten();
        let other_amounts = numbers.filter_map(|it| shares_in(it, asset.decimals).ok()).collect();
        let reference = row.reference.clone().filter(|reference| !reference.trim().is_empty());
        let reference = reference.ok_or("there is no reference")?;
        // The format has no empty metadata.
        let metadata = if row.data == "{}" { "null" } else { &row.data };
        Ok(Self {
            row: row.row,
            key: references::key(&reference),
            follows: None,
            reference,
            recipient,
            recipient_keys,
            asset,
            amount,
            other_amounts,
            metadata: metadata.to_owned(),
            status: Status::Due,
            id: None,
            height: None,
            reason: None,
        })
    }

    pub(super) fn mark_paid_earlier(&mut self, committed: Committed) {
        self.status = Status::PaidEarlier;
        self.id = Some(committed.id);
        self.height = committed.height;
    }
}

impl Lines {
    pub(super) fn new(output: Output, review: &Review, shows_assets: bool) -> Self {
        let mut head = HEAD.to_vec();
        if !shows_assets {
            head.remove(ASSET_COLUMN);
        }
        let total = |asset: &Rc<Asset>| {
            let to_pay = review.total(asset, Status::Due);
            let paid_earlier = review.total(asset, Status::PaidEarlier);
            (asset.id, json!({ "to_pay": to_pay, "paid_earlier": paid_earlier }))
        };
        let totals = review.assets.iter().map(total).collect();
        Self { rows: Rows::new(output, &head), shows_assets, totals }
    }

    /// Returns false if the reader of the output has closed it.
    pub(super) fn print(&mut self, payments: &[Payment]) -> Result<bool, Failure> {
        let lines = payments.iter().map(|payment| self.line(payment)).collect();
        self.rows.print(lines)
    }

    fn line(&self, payment: &Payment) -> Row {
        let status = match payment.status {
            Status::Due => "due",
            Status::Paid => "paid",
            Status::PaidEarlier => "paid_earlier",
            Status::Refused => "refused",
            Status::Unknown => "unknown",
        };
        let amount = payment.asset.decimals.text(payment.amount);
        let json = json!({
            "row": payment.row,
            "reference": payment.reference,
            "recipient": signers_of(&payment.recipient),
            "amount": amount,
            "asset_id": payment.asset.id,
            "status": status,
            "id": payment.id,
            "height": payment.height,
            "reason": payment.reason,
            "total": self.totals[&payment.asset.id],
        });
        let recipient = match &payment.recipient {
            Condition::Ed25519(key) => names::shown(key),
            joint @ Condition::Threshold { .. } => signers_of(joint),
        };
        let mut cells = vec![
            payment.row.to_string(),
            harmless(&payment.reference),
            amount,
            harmless(payment.asset.name()),
            status.replace('_', " "),
            recipient,
            payment.id.map_or("-".to_owned(), |id| id.to_string()),
            payment.height.map_or("-".to_owned(), |height| height.to_string()),
            payment.reason.as_deref().map(harmless).unwrap_or_default(),
        ];
        if !self.shows_assets {
            cells.remove(ASSET_COLUMN);
        }
        Row::line(cells, &json)
    }
}
