//! The rows of the feed, and their references.

use std::collections::{BTreeMap, BTreeSet};

use cairn_client::{
    Decimals, Parsed, PublicKey, ReaderKeys, TransactionId,
    api::accounts::{Amounts, Movement, MovementKind},
    ledger::json::{self, Strictness, Value},
    seal::{Sealed, in_clear, may_be_sealed},
};
use serde::{Deserialize, Serialize};

use super::{blocks::receivers, index::Tag};
use crate::schema::text_of;

/// What one transaction has moved between an account and its counterparties. It has nothing that can be erased, apart
/// from the tag of the reference.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) account: PublicKey,
    /// See [`super::index::Account::named`].
    pub(super) named: u64,
    pub(crate) transaction: TransactionId,
    /// Its id at home.
    pub(crate) asset: TransactionId,
    pub(crate) height: u64,
    pub(crate) kind: String,
    pub(crate) decimals: Decimals,
    pub(crate) net: Amounts,
    /// All of them, sorted.
    pub(crate) counterparties: Vec<PublicKey>,
    pub(crate) refund_of: Option<TransactionId>,
    /// See [`super::origins::chain`]. The reference is that of the last one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) origins: Vec<TransactionId>,
    pub(super) reference: Option<Tag>,
    pub(crate) is_sealed: bool,
}

/// The metadata of a transaction, without its terms.
#[derive(Debug, Default)]
pub(crate) struct Metadata {
    /// `None` if it has no members.
    pub(crate) json: Option<String>,
    /// Its member `reference`, if that is a string or a number.
    pub(crate) reference: Option<String>,
    /// Whether that member is an envelope.
    pub(super) is_sealed: bool,
}

impl Metadata {
    pub(super) fn parse(text: &str) -> Self {
        Self::of_value(json::parse(text.as_bytes(), Strictness::Lenient).ok().as_ref())
    }

    /// With the fields that these keys open.
    pub(crate) fn opened(transaction: &Parsed, keys: Option<&ReaderKeys>) -> Self {
        let bytes = transaction.bytes();
        let clear = keys.map(|keys| in_clear(bytes, &Sealed::read(bytes).open(keys, &[])));
        let whole =
            json::parse(clear.as_ref().map_or(&**bytes, String::as_bytes), Strictness::Lenient);
        Self::of_value(whole.as_ref().ok().and_then(|whole| whole.get("metadata")))
    }

    fn of_value(metadata: Option<&Value<'_>>) -> Self {
        let mut members = metadata.and_then(Value::as_object).unwrap_or_default().to_vec();
        members.retain(|(name, _)| name != "$cairn");
        let reference = metadata.and_then(|metadata| metadata.get("reference"));
        Self {
            json: (!members.is_empty()).then(|| text_of(&Value::Object(members))),
            reference: match reference {
                Some(Value::Number(text)) => Some((*text).to_owned()),
                other => other.and_then(Value::as_str).map(str::to_owned),
            },
            is_sealed: reference.is_some_and(|it| {
                it.as_object().is_some() && !Sealed::readers_in(&text_of(it)).is_empty()
            }),
        }
    }
}

/// The keys for which a field of a transaction's metadata is sealed.
pub(crate) fn readers_in(transaction: &Parsed) -> BTreeSet<PublicKey> {
    if !may_be_sealed(transaction.bytes()) {
        return BTreeSet::new();
    }
    let fields = Sealed::read(transaction.bytes()).open(&ReaderKeys::default(), &[]).into_iter();
    fields.filter(|field| field.path.starts_with("metadata.")).flat_map(|it| it.readers).collect()
}

/// One row for each payee, if the account alone has paid them. Otherwise nothing says who has paid whom, and one row has
/// all counterparties.
pub(super) fn split(mut row: Row, movement: &Movement, transaction: &Parsed) -> Vec<Row> {
    let signers = || transaction.inputs().iter().flat_map(|it| it.owners_before.iter().copied());
    if !movement.counterparties_complete {
        let mut all = BTreeSet::from_iter(row.counterparties);
        if row.net.own >= 0 && row.net.joint >= 0 {
            all.extend(signers())
        } else {
            all.extend(receivers(transaction))
        }
        all.remove(&row.account);
        row.counterparties = Vec::from_iter(all);
    }
    let is_only_payer = movement.kind == MovementKind::Sent
        && row.net == Amounts { own: row.net.own, ..Amounts::default() }
        && signers().all(|signer| signer == row.account);
    let kept_back = [transaction.retired(), transaction.locked()];
    let mut paid = BTreeMap::<Vec<PublicKey>, i128>::new();
    for (index, output) in (0..).zip(transaction.outputs()) {
        let mut payees = Vec::from_iter(BTreeSet::from_iter(output.condition.keys()));
        if kept_back.iter().flatten().any(|it| it.index == index) {
            payees.clear();
        }
        if payees != [row.account] {
            *paid.entry(payees).or_default() -= i128::from(output.amount);
        }
    }
    if !is_only_payer || paid.values().sum::<i128>() != row.net.own {
        return vec![row];
    }
    row.counterparties.clear();
    let part = |(counterparties, own)| Row {
        counterparties,
        net: Amounts { own, ..row.net },
        ..row.clone()
    };
    paid.into_iter().map(part).collect()
}
