//! Changes one key again and again, in four round trips instead of seven: the read, a one-phase commit, PD's time, and
//! the read that proves the commit.
//!
//! Each call *prepares* the transaction of the next call: it begins it during its own last step. The read of a
//! prepared transaction may be out of date. So it counts only if the commit succeeds, which proves that nobody has
//! written the key since. In all other cases the call starts over as [`Client::update`].

use std::{sync::Arc, time::Duration};

use tikv_client::{Transaction, TransactionClient};
use tokio::time::Instant;

use crate::{
    CallError, Client, Write,
    call::CallKind,
    commit::{CommitProof, Phases, begin_transaction, commit_transaction, read_back},
    error::AttemptError,
    limits::{check_key, check_pair},
    ranges::single_key_range,
    writes::{DecideFn, update_once},
};

/// An older prepared transaction is not used. The limit is far below the age at which garbage collection drops the
/// versions that such a transaction reads.
const PREPARED_AGE_MAX: Duration = Duration::from_secs(30);

/// A transaction that has read and written nothing, so TiKV does not know it.
pub(crate) struct PreparedTransaction {
    transaction: Transaction,
    begun_at: Instant,
    /// The generation of the connection on which it was begun.
    generation: u64,
}

impl Client {
    /// Does [`Client::update`] for one key, and is faster if this client is its only writer. `decide` gets the
    /// key's value and returns the new one; `None` leaves it unchanged.
    ///
    /// # Errors
    /// As [`Client::update`].
    pub async fn replace<E: Send + 'static>(
        &self,
        key: Vec<u8>,
        decide: impl Fn(Option<&[u8]>) -> Result<Option<Vec<u8>>, E> + Send + Sync + 'static,
    ) -> Result<Result<(), E>, CallError> {
        let call = self.begin_call(CallKind::Update, 0, Some(single_key_range(&key))).await?;
        let decide = Arc::new(decide);
        let replacing = async {
            check_key(&key)?;
            // The attempt below prepares the next transaction. Its age and its connection are noted before that, so
            // they can only make it count as outdated too early.
            let begun_at = Instant::now();
            let generation = self.shared.connection.generation();
            let prepared = self.take_prepared(generation);
            let decide_once = Arc::clone(&decide);
            // The value may be out of date, so neither an error of `decide` nor "unchanged" is final. Both lead to
            // the update below, which decides again.
            let new_value = move |value: Option<&[u8]>| decide_once(value).ok().flatten();
            let fast_path = |client| replace_once(client, prepared, key.clone(), new_value);
            if let Ok(ReplaceOutcome::Written { next }) = call.attempt(fast_path).await {
                let next = next.map(|transaction| PreparedTransaction {
                    transaction: *transaction,
                    begun_at,
                    generation,
                });
                *self.shared.prepared.lock() = next;
                return Ok(Ok(()));
            }
            // The fast path is tried only once, and its error is dropped. If it has committed without an answer,
            // `decide` now sees its own value, as after any lost answer.
            let written_key = key.clone();
            let decide: Arc<DecideFn<(), E>> = Arc::new(move |values: &[Option<Vec<u8>>]| {
                let writes = match decide(values.first().and_then(Option::as_deref))? {
                    Some(value) => vec![Write::Put(written_key.clone(), value)],
                    None => vec![],
                };
                Ok((writes, ()))
            });
            call.retry(|client| update_once(client, vec![key.clone()], Arc::clone(&decide))).await
        };
        let replaced = replacing.await;
        call.report(replaced)
    }

    /// The prepared transaction, unless it is too old or belongs to an earlier connection.
    fn take_prepared(&self, generation: u64) -> Option<Transaction> {
        let prepared = self.shared.prepared.lock().take()?;
        let is_usable =
            prepared.generation == generation && prepared.begun_at.elapsed() < PREPARED_AGE_MAX;
        is_usable.then_some(prepared.transaction)
    }
}

enum ReplaceOutcome {
    /// The value is written and was read back.
    Written {
        /// The transaction for the next call, if PD gave it a timestamp.
        next: Option<Box<Transaction>>,
    },
    /// Nothing was sent, so the value that was read is not proven to be the newest.
    NotAttempted,
}

async fn replace_once(
    client: TransactionClient,
    prepared: Option<Transaction>,
    key: Vec<u8>,
    new_value: impl FnOnce(Option<&[u8]>) -> Option<Vec<u8>>,
) -> Result<ReplaceOutcome, AttemptError> {
    let mut transaction = match prepared {
        Some(transaction) => transaction,
        None => begin_transaction(&client, Phases::One).await?,
    };
    let old_value = transaction.get(key.clone()).await?;
    let value = match new_value(old_value.as_deref()) {
        Some(value) if check_pair(&key, &value).is_ok() => value,
        // The update that follows decides again, and reports an invalid value.
        _ => return Ok(ReplaceOutcome::NotAttempted),
    };
    transaction.put(key.clone(), value.clone()).await?;
    let commit_time = commit_transaction(&client, transaction, 1).await?;
    let proof = CommitProof::AllValues(vec![Write::Put(key, value)]);
    let (proven, next) = tokio::join!(
        read_back(&client, commit_time, proof),
        begin_transaction(&client, Phases::One)
    );
    proven?;
    Ok(ReplaceOutcome::Written { next: next.ok().map(Box::new) })
}

#[cfg(test)]
mod tests {
    use cairn_testing::{
        Scratch,
        tikv::{Servers, skipped},
    };

    use super::*;
    use crate::Settings;

    /// The requests for keys and for timestamps that `tikv-client` has sent in this process. No other test may send
    /// any.
    fn requests() -> [u64; 2] {
        let families = prometheus_of_tikv::gather();
        let count = |name: &str, kind: &str| {
            let family = families.iter().filter(|family| family.get_name() == name);
            let series = family.flat_map(|family| family.get_metric());
            let of_kind = series.filter(|it| it.get_label()[0].get_value().starts_with(kind));
            of_kind.map(|it| it.get_counter().get_value()).sum::<f64>() as u64
        };
        [count("tikv_request_total", "kv_"), count("pd_request_total", "get_timestamp")]
    }

    /// The fewest requests that a call needs. A busy server makes it repeat some.
    async fn fewest_requests(mut call: impl AsyncFnMut(u8)) -> [u64; 2] {
        let mut fewest = [u64::MAX; 2];
        for number in 0..20 {
            let before = requests();
            call(number).await;
            let after = requests();
            fewest = fewest.min([after[0] - before[0], after[1] - before[1]]);
        }
        fewest
    }

    /// Compares and sets. The error is the value that was found instead.
    async fn advance(client: &Client, from: u8) -> Result<(), Option<Vec<u8>>> {
        let decide = move |value: Option<&[u8]>| match value {
            Some([found]) if *found == from => Ok(Some(vec![from + 1])),
            Some([found]) if *found == from + 1 => Ok(None),
            other => Err(other.map(<[u8]>::to_vec)),
        };
        client.replace(b"tip".to_vec(), decide).await.unwrap()
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_key_is_replaced_in_four_round_trips_and_other_writers_are_noticed() {
        if skipped() {
            return;
        }
        let scratch = Scratch::new("replace");
        let servers = Servers::with_one_store(&scratch.0, &[]);
        let within = Duration::from_secs(60);
        let open = || {
            Client::open(Settings { call_timeout: within, ..Settings::new(servers.endpoints()) })
        };
        let client = open().unwrap();
        let other = open().unwrap();
        let put = |value: u8| Write::Put(b"tip".to_vec(), vec![value]);

        let update = async |_: u8| {
            let decide = move |_: &[Option<Vec<u8>>]| Ok::<_, ()>((vec![put(0)], ()));
            client.update(vec![b"tip".to_vec()], decide).await.unwrap().unwrap();
        };
        assert_eq!(fewest_requests(update).await, [4, 3], "one after the other");
        let replace = async |number: u8| advance(&client, number).await.unwrap();
        assert_eq!(fewest_requests(replace).await, [3, 2], "the last two at the same time");

        // A call that succeeds on the fast path prepares the next call's transaction. If `other` writes in between,
        // that transaction reads a value that is out of date.
        other.write(vec![put(7)]).await.unwrap();
        assert_eq!(advance(&client, 20).await, Err(Some(vec![7])));
        assert_eq!(advance(&client, 7).await, Ok(()));
        other.write(vec![put(50)]).await.unwrap();
        assert_eq!(advance(&client, 50).await, Ok(()), "an old value refuses nothing");
        assert_eq!(advance(&client, 51).await, Ok(()));
        other.write(vec![Write::Delete(b"tip".to_vec())]).await.unwrap();
        assert_eq!(advance(&client, 51).await, Err(None), "an old value confirms nothing");
        other.write(vec![put(60)]).await.unwrap();
        assert_eq!(advance(&client, 60).await, Ok(()));
        other.write(vec![Write::Delete(b"tip".to_vec())]).await.unwrap();
        assert_eq!(advance(&client, 61).await, Err(None), "a removal is a write");
    }
}
