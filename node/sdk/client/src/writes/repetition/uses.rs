//! Reads the transactions of many idempotency keys or ids in few requests.

use std::{cmp::Reverse, collections::HashMap, time::Duration};

use cairn_api_types::{
    Output, Page, Report,
    lookup::{LOOKUP_MAX, Lookup, LookupKey},
};
use cairn_ledger::{
    block::Place,
    idempotency::IdempotencyKey,
    json::Strictness,
    limits::GROUP_MEMBERS_MAX,
    transaction::{self, Admitted},
};
use serde::Deserialize;

use super::{NamedRequest, has_request, step_key};
use crate::{
    Client, Difference, Error, Fault, Height, OutputReference, Parsed, PaymentError, PublicKey,
    Query, Result, Sent, TransactionId, Transient, idempotency::Earlier, reads::transferred_asset,
    writes::closing::CLOSING_REQUEST,
};

/// The time of one of several validators for its word on a key.
const WORD_WITHIN: Duration = Duration::from_secs(5);

const CONFIRMED_SUBJECT: &str = "the transaction of the idempotency key";

/// An idempotency key to look for.
#[derive(Clone, Copy)]
pub(crate) struct WantedKey {
    pub(crate) key: IdempotencyKey,
    /// The key that a closing has used with it. It tells a closing that can no longer be read.
    pub(crate) closing_mark: IdempotencyKey,
}

/// What has used an idempotency key.
pub(crate) enum KeyUse {
    /// A transaction that is validly signed, or erased and confirmed.
    Stored(Box<Earlier>),
    /// A transaction whose block no validator has. Two of several confirm its id and its place.
    Pruned(Pruned),
    /// A closing.
    Closed(Committed),
}

/// A transaction that a validator reports as committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Committed {
    pub(crate) id: TransactionId,
    pub(crate) place: Place,
}

/// What the state has of a pruned transaction.
pub(crate) struct Pruned {
    pub(crate) committed: Committed,
    pub(crate) unspent: Vec<Output>,
}

/// What one validator shows of a committed transaction.
struct Shown {
    committed: Committed,
    /// Its id is that of its bytes. `None` if it is erased or pruned, or the validator is too old to show it.
    transaction: Option<Parsed>,
    /// Those of a pruned transaction.
    unspent: Vec<Output>,
}

#[derive(Deserialize)]
struct PrunedOutputs {
    #[serde(default)]
    pruned_outputs: Vec<Output>,
}

#[derive(Deserialize)]
struct Member {
    id: TransactionId,
}

impl KeyUse {
    pub(crate) fn id(&self) -> TransactionId {
        match self {
            Self::Stored(earlier) => earlier.sent.id,
            Self::Pruned(Pruned { committed, .. }) | Self::Closed(committed) => committed.id,
        }
    }

    pub(crate) fn place(&self) -> Place {
        match self {
            Self::Stored(earlier) => Place {
                height: earlier.sent.height.unwrap_or(Height(0)),
                index: earlier.sent.index.unwrap_or(0),
            },
            Self::Pruned(Pruned { committed, .. }) | Self::Closed(committed) => committed.place,
        }
    }

    /// The error for a request that did not make this use.
    pub(crate) fn error(&self) -> Error {
        match self {
            Self::Closed(closing) => PaymentError::IdempotencyKeyClosed(closing.id).into(),
            Self::Stored(_) | Self::Pruned(_) => {
                let difference = Difference::Request;
                PaymentError::IdempotencyKeyUsed { id: self.id(), difference }.into()
            }
        }
    }

    fn of(earlier: Earlier) -> Self {
        let is_closing = has_request(&earlier.transaction, CLOSING_REQUEST);
        let stored = Self::Stored(Box::new(earlier));
        if is_closing { stored.into_closing() } else { stored }
    }

    fn into_closing(self) -> Self {
        Self::Closed(Committed { id: self.id(), place: self.place() })
    }

    /// Whether it has lost the term that says for which request it was made.
    pub(super) fn is_unreadable(&self) -> bool {
        match self {
            Self::Stored(earlier) => earlier.transaction.mark().is_some(),
            Self::Pruned(_) => true,
            Self::Closed(_) => false,
        }
    }
}

impl Committed {
    fn of(report: &Report) -> Option<Self> {
        Some(Self { id: report.id?, place: Place { height: report.height?, index: report.index? } })
    }

    fn resubmitted(self, asset: TransactionId) -> Sent {
        let Self { id, place: Place { height, index } } = self;
        let (height, index) = (Some(height), Some(index));
        Sent { id, asset, is_committed: true, height, index, resubmitted: true }
    }

    fn earlier(self, transaction: Parsed) -> Earlier {
        let sent = self.resubmitted(transferred_asset(transaction.bytes()).unwrap_or(self.id));
        Earlier { transaction, sent }
    }
}

impl Pruned {
    /// Its asset, while it has an unspent output.
    pub(crate) fn asset(&self) -> Option<TransactionId> {
        self.unspent.first().map(|output| output.asset_id)
    }

    /// See [`Sent::is_pruned`].
    pub(crate) fn sent(&self, asset: Option<TransactionId>) -> Sent {
        Sent { index: None, ..self.committed.resubmitted(asset.unwrap_or_default()) }
    }
}

impl Client {
    /// Those of these committed transactions that few requests can read: none that is erased or pruned, and none for a
    /// certified client. Their bytes are checked against their ids. The caller reads the others one by one.
    pub(crate) fn transactions_in_bulk(
        &self,
        ids: &[TransactionId],
    ) -> HashMap<TransactionId, Parsed> {
        if self.is_certified() {
            return HashMap::new();
        }
        // After an error the reads of single transactions say more.
        let shown = self.shown(ids, lookup_of_ids).unwrap_or_default();
        let read = ids.iter().zip(shown).filter_map(|(id, shown)| Some((*id, shown?.transaction?)));
        read.filter(|(id, transaction)| transaction.id() == *id).collect()
    }

    /// What has used each key, at `min_height` or later. The outer error is one that every key would get.
    pub(crate) fn key_uses(
        &self,
        wanted: &[WantedKey],
        min_height: Height,
    ) -> Result<Vec<Result<Option<KeyUse>>>> {
        self.advance_to(min_height);
        let keys = Vec::from_iter(wanted.iter().map(|wanted| wanted.key));
        let mut uses = Vec::from_iter(keys.iter().map(|_| Ok(None)));
        // The keys that need a read of their own, with what the lookup has shown.
        let mut unread: Vec<(usize, Option<Shown>)> = Vec::new();
        match (!self.is_certified()).then(|| self.shown(&keys, lookup_of_keys)) {
            Some(Ok(shown)) => {
                let mut signed = signed_by_id(self, &shown);
                for (at, shown) in shown.into_iter().enumerate() {
                    let Some(shown) = shown else { continue };
                    let transaction = signed.remove(&shown.committed.id);
                    match transaction.filter(|signed| signed.idempotency_key() == Some(&keys[at])) {
                        Some(signed) => {
                            let earlier = shown.committed.earlier(Parsed::clone(&signed));
                            uses[at] = Ok(Some(KeyUse::of(earlier)));
                        }
                        None => unread.push((at, Some(shown))),
                    }
                }
            }
            Some(Err(error @ Error::Transient(Transient::NoAnswer(_)))) => return Err(error),
            // A lookup is no certified read, and an older validator lacks the route.
            Some(Err(_)) | None => unread.extend((0..keys.len()).map(|at| (at, None))),
        }
        // Pruning takes the oldest blocks, so the first pruned transaction in this order ends the reads.
        unread.sort_by_key(|(_, shown)| {
            Reverse(shown.as_ref().map(|shown| shown.committed.place.height))
        });
        let mut is_pruned = false;
        for (at, shown) in unread {
            let found = (!is_pruned).then(|| Earlier::find(self, &keys[at], min_height));
            uses[at] = match (found, shown) {
                (Some(Ok(earlier)), _) => Ok(earlier.map(KeyUse::of)),
                (Some(Err(error)), _) if error.for_other_calls().is_some() => return Err(error),
                (Some(Err(error)), shown) if !error.is_pruned() || shown.is_none() => Err(error),
                (_, shown) => {
                    is_pruned = true;
                    let pruned = |Shown { committed, unspent, .. }| Pruned { committed, unspent };
                    Ok(shown.map(pruned).map(KeyUse::Pruned))
                }
            };
        }
        self.confirm_unreadable(wanted, &mut uses)?;
        Ok(uses)
    }

    /// Fails unless two validators, or the only one, have this transaction for a key.
    pub(crate) fn confirm_use(&self, key: IdempotencyKey, key_use: &KeyUse) -> Result<()> {
        let confirmed = self.confirmed_commits(&[key])?.pop().flatten();
        if confirmed == Some(Committed { id: key_use.id(), place: key_use.place() }) {
            Ok(())
        } else {
            Err(unconfirmed())
        }
    }

    /// The members of the group of a transaction, in their order, or the transaction alone.
    pub(crate) fn group_of(&self, earlier: &Earlier) -> Result<Vec<Earlier>> {
        let Some(group) = earlier.transaction.group() else {
            return Ok(vec![Earlier {
                transaction: earlier.transaction.clone(),
                sent: earlier.sent,
            }]);
        };
        let path = format!("/api/v2/transactions/{}/group", earlier.sent.id);
        let answer = self.read(&path, Query::new(), Height(0))?.success()?;
        let listed = answer.json::<Page<Member>>()?.items;
        if listed.len() != group.size {
            return Err(
                answer.invalid(Fault::ReportCount { sent: group.size, reports: listed.len() })
            );
        }
        let ids = Vec::from_iter(listed.iter().map(|member| member.id));
        let mut read = self.transactions_in_bulk(&ids);
        let height = earlier.sent.height.unwrap_or(Height(0));
        let first_index = earlier.sent.index.unwrap_or(0).saturating_sub(group.index as u32);
        let mut members = Vec::new();
        for (at, id) in ids.into_iter().enumerate() {
            let transaction = read.remove(&id).map_or_else(|| self.transaction(&id), Ok)?;
            if transaction.group().is_none_or(|own| own.hash != group.hash || own.index != at) {
                return Err(answer.invalid(Fault::OtherIdempotencyKey));
            }
            let place = Place { height, index: first_index.saturating_add(at as u32) };
            members.push(Committed { id, place }.earlier(transaction));
        }
        Ok(members)
    }

    /// A pruned transaction with its neighbours that have the keys of further steps under this name.
    pub(crate) fn pruned_group(
        &self,
        pruned: &Pruned,
        name: &NamedRequest,
        payers: &[PublicKey],
    ) -> Result<Vec<Sent>> {
        for text in &name.spellings {
            let keys_of =
                |payer| (0..GROUP_MEMBERS_MAX).map(move |before| step_key(payer, text, before));
            let keys = payers.iter().copied().flat_map(keys_of);
            let keys = Vec::from_iter(keys.map(|key| name.wanted(key)));
            let mut members = Vec::new();
            for key_use in self.key_uses(&keys, Height(0))? {
                if let Some(KeyUse::Pruned(member)) = key_use? {
                    members.push(member);
                }
            }
            members.retain(|member| member.committed.place.height == pruned.committed.place.height);
            members.sort_by_key(|member| member.committed.place.index);
            if members.iter().any(|member| member.committed == pruned.committed) {
                return Ok(members.iter().map(|member| member.sent(member.asset())).collect());
            }
        }
        Ok(vec![pruned.sent(pruned.asset())])
    }

    /// Whether a pruned transaction can have spent these outputs: each is older, and none is unspent.
    pub(crate) fn may_have_spent(
        &self,
        pruned: &Pruned,
        outputs: &[OutputReference],
    ) -> Result<bool> {
        let ids = Vec::from_iter(outputs.iter().map(|output| output.transaction));
        let makers = self.shown(&ids, lookup_of_ids)?;
        Ok(outputs.iter().zip(makers).all(|(output, maker)| {
            maker.is_some_and(|Shown { committed, unspent, .. }| {
                committed.place.height <= pruned.committed.place.height
                    && unspent.iter().all(|open| open.output.output_index != output.index)
            })
        }))
    }

    /// Nothing proves an id without its transaction, or that an unreadable transaction is no closing. So two of several
    /// validators have to say both.
    fn confirm_unreadable(
        &self,
        wanted: &[WantedKey],
        uses: &mut [Result<Option<KeyUse>>],
    ) -> Result<()> {
        let is_unreadable =
            |at: &usize| matches!(&uses[*at], Ok(Some(key_use)) if key_use.is_unreadable());
        let unreadable = Vec::from_iter((0..uses.len()).filter(is_unreadable));
        if unreadable.is_empty() {
            return Ok(());
        }
        let keys = unreadable.iter().flat_map(|at| [wanted[*at].key, wanted[*at].closing_mark]);
        let confirmed = match self.confirmed_commits(&Vec::from_iter(keys)) {
            Err(error) if error.for_other_calls().is_some() => return Err(error),
            Err(_) => vec![None; 2 * unreadable.len()],
            Ok(confirmed) => confirmed,
        };
        for (at, [own, closing_mark]) in unreadable.into_iter().zip(confirmed.as_chunks().0) {
            let Ok(Some(key_use)) = std::mem::replace(&mut uses[at], Err(unconfirmed())) else {
                continue;
            };
            if *own == Some(Committed { id: key_use.id(), place: key_use.place() }) {
                let is_closing = closing_mark.is_some();
                uses[at] = Ok(Some(if is_closing { key_use.into_closing() } else { key_use }));
            }
        }
        Ok(())
    }

    fn confirmed_commits(&self, keys: &[IdempotencyKey]) -> Result<Vec<Option<Committed>>> {
        self.agreed_within(WORD_WITHIN, CONFIRMED_SUBJECT, |validator| {
            let mut commits = Vec::new();
            for part in keys.chunks(LOOKUP_MAX) {
                let reports = validator.look_up(&lookup_of_keys(part))?.idempotency_keys;
                commits.extend(reports.iter().map(|report| Committed::of(report.as_ref()?)));
            }
            Ok(commits)
        })
    }

    /// What a validator shows for each id or key. `lookup` fills only one of its two lists.
    fn shown<T>(&self, asked: &[T], lookup: impl Fn(&[T]) -> Lookup) -> Result<Vec<Option<Shown>>> {
        let mut all = Vec::with_capacity(asked.len());
        while all.len() < asked.len() {
            let rest = &asked[all.len()..];
            let mut shown = self.shown_at_once(&lookup(&rest[..rest.len().min(LOOKUP_MAX)]))?;
            // The limit of bytes may have cut off the transactions after the last one that is shown.
            let has_content = |shown: &Option<Shown>| {
                shown
                    .as_ref()
                    .is_some_and(|shown| shown.transaction.is_some() || !shown.unspent.is_empty())
            };
            if let Some(last) = shown.iter().rposition(has_content)
                && shown[last + 1..].iter().any(Option::is_some)
            {
                shown.truncate(last + 1);
            }
            all.extend(shown);
        }
        Ok(all)
    }

    fn shown_at_once(&self, lookup: &Lookup) -> Result<Vec<Option<Shown>>> {
        let answer = self.post_lookup(lookup, Query::new().parameter("transactions", true))?;
        let found = self.lookup_result(lookup, &answer)?;
        let reports = Vec::from_iter(found.ids.into_iter().chain(found.idempotency_keys));
        let mut unspent = HashMap::<TransactionId, Vec<Output>>::new();
        if reports.iter().flatten().any(|report| report.transaction.is_none()) {
            for output in answer.json::<PrunedOutputs>()?.pruned_outputs {
                unspent.entry(output.output.transaction_id).or_default().push(output);
            }
        }
        let shown = |report: Report| {
            let committed =
                Committed::of(&report).ok_or_else(|| answer.invalid(Fault::OtherIdempotencyKey))?;
            let parsed = report
                .transaction
                .map(|text| transaction::parse_stored(text.get().as_bytes().into()));
            let transaction = parsed.and_then(Result::ok).filter(|parsed| parsed.mark().is_none());
            let unspent = unspent.get(&committed.id).cloned().unwrap_or_default();
            Ok(Shown { committed, transaction, unspent })
        };
        reports.into_iter().map(|report| report.map(shown).transpose()).collect()
    }
}

pub(crate) fn unconfirmed() -> Error {
    Transient::Unconfirmed(CONFIRMED_SUBJECT).into()
}

fn lookup_of_ids(ids: &[TransactionId]) -> Lookup {
    Lookup { ids: ids.to_vec(), idempotency_keys: Vec::new() }
}

fn lookup_of_keys(keys: &[IdempotencyKey]) -> Lookup {
    let keys = keys.iter().map(|key| LookupKey { payer: key.payer, key: key.hash });
    Lookup { ids: Vec::new(), idempotency_keys: keys.collect() }
}

/// The shown transactions whose signatures are valid.
fn signed_by_id(client: &Client, shown: &[Option<Shown>]) -> HashMap<TransactionId, Admitted> {
    let transactions = shown.iter().flatten().filter_map(|shown| shown.transaction.as_ref());
    let parsed = transactions
        .filter_map(|shown| transaction::parse(shown.bytes().clone(), Strictness::Strict).ok());
    let signed = client.self_evident(parsed.collect());
    signed.map(|signed| (signed.id(), signed)).collect()
}
