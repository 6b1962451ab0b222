//! Writes that are the same each time. They are looked up before they are sent, so that a repetition gives no
//! validator data that it has erased.

use cairn_api_types::{
    Report,
    lookup::{LOOKUP_MAX, Lookup, LookupKey, LookupResult},
};
use cairn_keys::former_keys;
use cairn_ledger::{
    idempotency::IdempotencyKey, ids::Hash, json::Value, terms::Terms, transaction::claimed_id,
};
use cairn_seal::{Derived, Fields, has_data, protect, with_terms};

use super::{Protection, Salting};
use crate::{
    Client, Fault, Height, PaymentError, Prepared, PublicKey, Query, Result, SigningKey,
    TransactionId,
    http::{BodyKind, Response},
    idempotency::{Earlier, keys_of},
    terms::{terms_in, text_of, value_of},
};

type Reports = Vec<Option<Report>>;

/// A write with derived salt, and all forms in which the ledger may have it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Repeatable {
    /// The signed transaction.
    pub signed: Vec<u8>,
    /// The ids that count as this write.
    pub ids: Vec<TransactionId>,
    /// The idempotency keys that count as this write.
    pub keys: Vec<IdempotencyKey>,
    pub(crate) prepared: Prepared,
    /// The draft in clear.
    draft: Vec<u8>,
}

impl Repeatable {
    /// Lets the same write by a former key count as this one.
    #[doc(hidden)]
    pub fn include(&mut self, former: Self) {
        if former.ids.is_empty() || !has_data(&former.draft) {
            self.ids.extend(claimed_id(&former.signed));
        }
        self.ids.extend(former.ids);
        self.keys.extend(former.keys);
    }
}

impl Protection {
    /// Salts, seals and signs a draft. The secret is that of the first key that signs. `copy` tells equal writes
    /// apart, from 0.
    pub fn repeatable(
        &self,
        draft: &Prepared,
        keys: &[&SigningKey],
        copy: u64,
    ) -> Result<Repeatable> {
        let mut write = self.repeatable_with_key(draft, keys, copy, &|derived| derived)?;
        // A write of several keys spends named outputs, so it cannot be made twice.
        let [key] = keys else { return Ok(write) };
        for former in former_keys(key) {
            write.include(self.repeatable_with_key(draft, &[&*former], copy, &|derived| derived)?);
        }
        Ok(write)
    }

    /// The same with the idempotency key that `key_of` makes of the derived one. Both count as this write.
    #[doc(hidden)]
    pub fn repeatable_with_key(
        &self,
        draft: &Prepared,
        keys: &[&SigningKey],
        copy: u64,
        key_of: &dyn Fn(Hash) -> Hash,
    ) -> Result<Repeatable> {
        let mut write = self.one_form(draft, keys, copy, key_of)?;
        // The ledger may have it from before protocol 3, or from a release that named no chain.
        if let Some(draft) = without_chain(&write.draft) {
            let earlier = self.one_form(&draft, keys, copy, &|derived| derived)?;
            if earlier.ids.is_empty() {
                write.ids.extend(claimed_id(&earlier.signed));
            }
            write.ids.extend(earlier.ids);
        }
        Ok(write)
    }

    fn one_form(
        &self,
        draft: &Prepared,
        keys: &[&SigningKey],
        copy: u64,
        key_of: &dyn Fn(Hash) -> Hash,
    ) -> Result<Repeatable> {
        let sign = |prepared: &Prepared| {
            let mut prepared = prepared.clone();
            prepared.try_sign(keys)?;
            Result::<_>::Ok(prepared.signed().ok_or(PaymentError::SignatureMissing)?)
        };
        let signed = sign(draft)?;
        let prepared = draft.clone();
        let clear = draft.to_json();
        let unsalted =
            Repeatable { signed, ids: Vec::new(), keys: Vec::new(), prepared, draft: clear };
        let clear = &unsalted.draft;
        if self.salting != Salting::On || !has_data(clear) {
            return Ok(unsalted);
        }
        let signer = keys.iter().find(|key| keys.len() == 1 || draft.clone().sign(&[key]) > 0);
        let signer = *signer.ok_or(PaymentError::NoKey)?;
        let Derived { salt, idempotency_key } = Derived::of(clear, signer, copy);
        let derived = IdempotencyKey { payer: signer.public(), hash: idempotency_key };
        let key = IdempotencyKey { hash: key_of(idempotency_key), ..derived };
        let is_sealed = self.seals(clear);
        let keyed = if is_sealed || creates_with_terms(clear) {
            with_terms(draft, &key.add_to("null"))?
        } else {
            draft.clone()
        };
        let prepared = self.with_salt(keyed, salt, Some(signer))?;
        let signed = sign(&prepared)?;
        // A validator could guess a sealed value from the id without salt.
        let ids = if is_sealed {
            [None, claimed_id(&sign(&protect(draft, salt, &Fields::new(), None)?)?)]
        } else {
            [claimed_id(&unsalted.signed), claimed_id(&signed)]
        };
        let ids = ids.into_iter().flatten().collect();
        let mut keys = vec![key, derived];
        keys.dedup();
        Ok(Repeatable { signed, ids, keys, prepared, ..unsalted })
    }
}

#[doc(hidden)]
impl Client {
    /// The id and the block of each write that the ledger has, also if its data was erased. It sees every block
    /// that was decided before the call.
    pub fn find_repeated(&self, writes: &[Repeatable]) -> Result<Vec<Option<Report>>> {
        let ids: Vec<_> = writes.iter().flat_map(|it| &it.ids).copied().collect();
        let keys: Vec<_> = writes.iter().flat_map(|it| &it.keys).copied().collect();
        if !keys.is_empty() {
            self.current_height()?;
        }
        let (by_id, by_key) = self.look_up_all(&ids, &keys)?;
        let mut by_id = by_id.into_iter();
        let mut by_key = by_key.into_iter();
        let first = |it: &Repeatable| {
            let own = by_id.by_ref().take(it.ids.len()).chain(by_key.by_ref().take(it.keys.len()));
            own.fold(None, Option::or)
        };
        Ok(writes.iter().map(first).collect())
    }

    /// For each text, the id and the block of the payer's transaction with that idempotency key, if there is one.
    /// It sees every block that was decided before the call.
    pub fn find_idempotency_keys(
        &self,
        payer: PublicKey,
        texts: &[&str],
    ) -> Result<Vec<Option<Report>>> {
        self.find_keys(&keys_of(payer, texts))
    }

    /// The same for keys of any payers.
    pub(crate) fn find_keys(&self, keys: &[IdempotencyKey]) -> Result<Vec<Option<Report>>> {
        self.current_height()?;
        Ok(self.look_up_all(&[], keys)?.1)
    }

    /// The reports of any number of ids, and those of keys.
    fn look_up_all(
        &self,
        ids: &[TransactionId],
        keys: &[IdempotencyKey],
    ) -> Result<(Reports, Reports)> {
        let mut by_id = Vec::new();
        let mut by_key = Vec::new();
        while by_id.len() < ids.len() || by_key.len() < keys.len() {
            let keys = keys[by_key.len()..].iter().take(LOOKUP_MAX);
            let found = self.look_up(&Lookup {
                ids: ids[by_id.len()..].iter().take(LOOKUP_MAX).copied().collect(),
                idempotency_keys: keys
                    .map(|it| LookupKey { payer: it.payer, key: it.hash })
                    .collect(),
            })?;
            by_id.extend(found.ids);
            by_key.extend(found.idempotency_keys);
        }
        Ok((by_id, by_key))
    }

    /// The committed form of one write. Fails if that lacks a seal or a reader.
    pub(crate) fn repeated(
        &self,
        write: &Repeatable,
        protection: &Protection,
    ) -> Result<Option<Earlier>> {
        let found = self.find_repeated(std::slice::from_ref(write))?.pop().flatten();
        let Some(id) = found.and_then(|it| it.id) else { return Ok(None) };
        let answer = self.read(&format!("/api/v2/transactions/{id}"), Query::new(), Height(0))?;
        let earlier = Earlier::shown(self, &answer.success()?, |it| {
            write.ids.contains(&it.id())
                || it.idempotency_key().is_some_and(|it| write.keys.contains(it))
        })?;
        earlier.with_readers(&write.draft, protection).map(Some)
    }

    pub(crate) fn look_up(&self, asked: &Lookup) -> Result<LookupResult> {
        self.lookup_result(asked, &self.post_lookup(asked, Query::new())?)
    }

    pub(crate) fn post_lookup(&self, asked: &Lookup, query: Query) -> Result<Response> {
        self.post_read("/api/v2/lookups", query, asked)
    }

    /// Such a request changes nothing, so it passes over a validator that cannot serve it, as a read does.
    pub(crate) fn post_read(
        &self,
        route: &str,
        query: Query,
        asked: &impl serde::Serialize,
    ) -> Result<Response> {
        let body = serde_json::to_vec(asked).expect("it has only texts");
        let path = format!("{route}{}", query.parameter("min_height", self.seen_height()));
        let mut answer = self.post(&path, BodyKind::Json, &body)?;
        for _ in 1..self.urls().len() {
            if answer.is_unavailable() {
                self.fail_over(answer.at);
                answer = self.post(&path, BodyKind::Json, &body)?;
            }
        }
        answer.success()
    }

    pub(crate) fn lookup_result(&self, asked: &Lookup, answer: &Response) -> Result<LookupResult> {
        let found: LookupResult = answer.json()?;
        let counts = [
            (asked.ids.len(), found.ids.len()),
            (asked.idempotency_keys.len(), found.idempotency_keys.len()),
        ];
        if let Some((sent, reports)) = counts.into_iter().find(|(sent, reports)| sent != reports) {
            return Err(answer.invalid(Fault::ReportCount { sent, reports }));
        }
        self.advance_to(found.as_of);
        Ok(found)
    }
}

/// A draft without its terms, if the chain is the only one.
fn without_chain(draft: &[u8]) -> Option<Prepared> {
    let mut draft = value_of("draft", str::from_utf8(draft).ok()?).ok()?;
    let Value::Object(parts) = &mut draft else { return None };
    let (_, metadata) = parts.iter_mut().find(|(name, _)| name == "metadata")?;
    if !matches!(metadata.get("$cairn")?.as_object()?, [(name, _)] if name == "chain") {
        return None;
    }
    match metadata {
        Value::Object(members) if members.len() > 1 => members.retain(|(name, _)| name != "$cairn"),
        _ => *metadata = Value::Null,
    }
    Prepared::read(text_of(&draft).as_bytes()).ok()
}

/// Deadline and version of the class change the id of such a write.
fn creates_with_terms(draft: &[u8]) -> bool {
    let terms = || {
        let draft = value_of("draft", str::from_utf8(draft).ok()?).ok()?;
        draft.get("asset")?.get("data").and(terms_in(&text_of(draft.get("metadata")?)))
    };
    terms().is_some_and(|terms| terms != Terms::default())
}
