//! Reads a member of a group. The ledger's parser needs signatures, which a member may still lack.

use std::collections::{BTreeMap, BTreeSet};

use cairn_ledger::{
    idempotency::IdempotencyKey,
    ids::ChainId,
    json::{self, Strictness, Value},
    terms::Terms,
    transaction::prepared::PreparedError,
};
use serde_json::value::RawValue;

use crate::{
    Condition, OutputReference, PaymentError, Prepared, PublicKey, Result, Share, TermsError,
    TransactionId, condition_of,
    terms::{terms_in, text_of},
};

/// The terms that each member of a swap may have.
const USUAL_TERMS: [&str; 4] = ["chain", "until", "group", "salt"];

/// A prepared CREATE or TRANSFER, with the fields that its signatures cover.
#[derive(Clone, Debug)]
pub(super) struct Member {
    pub(super) prepared: Prepared,
    /// `None` if it creates an asset, whose id depends on the signatures.
    pub(super) asset: Option<TransactionId>,
    /// Empty for a CREATE.
    pub(super) spends: Vec<OutputReference>,
    /// The conditions that its inputs claim to fulfil.
    pub(super) signers: Vec<Condition>,
    pub(super) outputs: Vec<Share>,
    pub(super) terms: Terms,
    /// Whether each output lists the keys of its condition. Balances go by the list, and spending by the condition.
    pub(super) lists_its_owners: bool,
    /// The names of its terms, without those that each member of a swap has.
    pub(super) further_terms: Vec<String>,
    pub(super) idempotency_key: Option<IdempotencyKey>,
    pub(super) data: Option<String>,
    pub(super) metadata: String,
}

impl Member {
    pub(super) fn read(at: usize, prepared: Prepared) -> Result<Self> {
        let malformed = PreparedError::Shape("it is no well-formed CREATE or TRANSFER");
        Ok(Self::of(prepared).ok_or(TermsError::Member(at, malformed))?)
    }

    fn of(prepared: Prepared) -> Option<Self> {
        let text = prepared.to_json();
        let value = json::parse(&text, Strictness::Strict).ok()?;
        let metadata = value.get("metadata")?;
        let inputs = value.get("inputs")?.as_array()?;
        let terms = terms_in(&text_of(metadata))?;
        let spends_nothing = |input: &Value<'_>| input.get("fulfills").is_some_and(Value::is_null);
        let (asset, spends) =
            match (value.get("operation")?.as_str()?, value.get("asset")?.get("id")) {
                ("CREATE", None) if inputs.iter().all(spends_nothing) => (terms.issue, Vec::new()),
                ("TRANSFER", Some(id)) => (
                    Some(id.as_str()?.parse().ok()?),
                    inputs.iter().map(spent).collect::<Option<_>>()?,
                ),
                _ => return None,
            };
        let outputs = value.get("outputs")?.as_array()?;
        let reserved = metadata.get("$cairn");
        let members = reserved.and_then(Value::as_object).unwrap_or_default();
        let names = members.iter().map(|(name, _)| name.to_string());
        Some(Self {
            prepared,
            asset,
            spends,
            signers: inputs
                .iter()
                .map(|input| condition_of(&text_of(input.get("fulfillment")?)))
                .collect::<Option<_>>()?,
            outputs: outputs.iter().map(share).collect::<Option<_>>()?,
            terms,
            lists_its_owners: outputs.iter().all(|output| lists_its_owners(output) == Some(true)),
            further_terms: names.filter(|name| !USUAL_TERMS.contains(&name.as_str())).collect(),
            idempotency_key: reserved.and_then(idempotency_key),
            data: value.get("asset")?.get("data").filter(|data| !data.is_null()).map(text_of),
            metadata: text_of(metadata),
        })
    }
}

/// Adds the terms that every member of a group needs.
pub(super) fn with_deadline(
    at: usize,
    prepared: &Prepared,
    chain: ChainId,
    until: u64,
) -> Result<Prepared> {
    let Member { terms: own, metadata, .. } = Member::read(at, prepared.clone())?;
    if let Some(other) = own.chain.filter(|named| *named != chain) {
        return Err(TermsError::OtherChain(other).into());
    }
    let until = Some(own.until.map_or(until, |own| own.min(until)));
    let terms = Terms { chain: Some(chain), until, ..Terms::default() };
    let metadata = terms.add_to(&metadata).map_err(PaymentError::Build)?;
    let text = replace_metadata(&prepared.to_json(), metadata).map_err(TermsError::NoGroup)?;
    Prepared::read(&text).map_err(|error| match error {
        PreparedError::Signature(_) => TermsError::SignedAlone(at).into(),
        error => TermsError::Member(at, error).into(),
    })
}

fn replace_metadata(transaction: &[u8], metadata: String) -> serde_json::Result<Vec<u8>> {
    let mut fields: BTreeMap<String, Box<RawValue>> = serde_json::from_slice(transaction)?;
    fields.insert("metadata".to_owned(), RawValue::from_string(metadata)?);
    serde_json::to_vec(&fields)
}

fn spent(input: &Value<'_>) -> Option<OutputReference> {
    let output = input.get("fulfills")?;
    Some(OutputReference {
        transaction: output.get("transaction_id")?.as_str()?.parse().ok()?,
        index: text_of(output.get("output_index")?).parse().ok()?,
    })
}

/// Only the details of its condition decide who can spend an output.
fn share(output: &Value<'_>) -> Option<Share> {
    Some(Share {
        amount: output.get("amount")?.as_str()?.parse().ok()?,
        condition: condition_of(&text_of(output.get("condition")?.get("details")?))?,
    })
}

fn lists_its_owners(output: &Value<'_>) -> Option<bool> {
    let listed = output.get("public_keys")?.as_array()?.iter();
    let listed: Option<BTreeSet<PublicKey>> =
        listed.map(|key| key.as_str()?.parse().ok()).collect();
    Some(listed? == share(output)?.condition.keys().into_iter().collect())
}

fn idempotency_key(terms: &Value<'_>) -> Option<IdempotencyKey> {
    let term = terms.get("idempotency")?;
    Some(IdempotencyKey {
        payer: term.get("payer")?.as_str()?.parse().ok()?,
        hash: term.get("key")?.as_str()?.parse().ok()?,
    })
}
