//! The reported results of writes are correct, also with concurrent writers.

use std::{
    fmt::Debug,
    net::TcpListener,
    sync::{
        Arc, Barrier,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    thread,
    time::Duration,
};

use cairn_tikv::{CallError, Client, Inserted, Settings, Write};

use super::common::{DEADLINE, client, key, shared_pd, until};

#[tokio::test(flavor = "multi_thread")]
async fn of_fifty_concurrent_inserts_of_one_key_one_succeeds() {
    let client = client().await;
    let inserting: Vec<_> = (0..50u8)
        .map(|number| {
            let client = client.clone();
            tokio::spawn(
                async move { (number, client.insert(key("race", 0), vec![number + 1]).await) },
            )
        })
        .collect();
    let mut winners = vec![];
    let mut others = vec![];
    for task in inserting {
        let (number, inserted) = task.await.unwrap();
        match inserted.unwrap() {
            Inserted::Written => winners.push(vec![number + 1]),
            Inserted::Taken(there) => others.push(there),
        }
    }
    assert_eq!(winners.len(), 1);
    assert!(others.iter().all(|there| *there == winners[0]), "{others:?}");
    assert_eq!(client.get(key("race", 0)).await.unwrap().as_ref(), Some(&winners[0]));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_insert_may_be_repeated() {
    let client = client().await;
    for value in [vec![7; 10], vec![7; 100_000]] {
        let key = key("again", value.len());
        for _ in 0..3 {
            assert_eq!(client.insert(key.clone(), value.clone()).await.unwrap(), Inserted::Written);
        }
        assert_eq!(client.insert(key, vec![8]).await.unwrap(), Inserted::Taken(value));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_updates_are_not_lost() {
    const WRITERS: u8 = 6;
    const EACH: u8 = 15;
    let client = client().await;
    let counting: Vec<_> = (0..WRITERS)
        .map(|writer| {
            let client = client.clone();
            tokio::spawn(async move {
                for number in writer * EACH..(writer + 1) * EACH {
                    let decide = move |values: &[_]| append(values, number);
                    client.update(vec![key("counter", 0)], decide).await.unwrap().unwrap();
                }
            })
        })
        .collect();
    for task in counting {
        task.await.unwrap();
    }
    let list = client.get(key("counter", 0)).await.unwrap().unwrap();
    assert_eq!(list.len(), usize::from(WRITERS * EACH));
}

/// Adds a number to a list. It is there already if the answer to an earlier attempt was lost.
fn append(values: &[Option<Vec<u8>>], number: u8) -> Result<(Vec<Write>, ()), ()> {
    let mut list = values[0].clone().unwrap_or_default();
    if !list.contains(&number) {
        list.push(number);
    }
    Ok((vec![Write::Put(key("counter", 0), list)], ()))
}

/// Each of two updates writes its key only if the other key has no value. Write skew would let both
/// succeed, although no key is written twice.
#[tokio::test(flavor = "multi_thread")]
async fn an_update_notices_changes_of_keys_that_it_only_reads() {
    let one = client().await;
    let other = client().await;
    let both_have_read = Arc::new(Barrier::new(2));
    let update = |client: Client, own: usize| {
        let first = AtomicUsize::new(0);
        let meet = Arc::clone(&both_have_read);
        tokio::spawn(async move {
            let decide = move |values: &[Option<Vec<u8>>]| {
                if first.fetch_add(1, Ordering::SeqCst) == 0 {
                    meet.wait();
                }
                if values[1 - own].is_some() {
                    return Err("the other was first");
                }
                Ok((vec![Write::Put(key("skew", own), vec![1])], ()))
            };
            client.update(vec![key("skew", 0), key("skew", 1)], decide).await.unwrap()
        })
    };
    let one = update(one, 0);
    let other = update(other, 1);
    let written = [one.await.unwrap(), other.await.unwrap()];
    assert_eq!(written.iter().filter(|outcome| outcome.is_ok()).count(), 1, "{written:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn large_writes_and_deletes_are_complete() {
    // Unoptimised code on a busy machine needs more than a usual attempt's time for 4 MB, and an abandoned attempt
    // keeps its keys locked for 12 s.
    let pd = tokio::task::spawn_blocking(shared_pd).await.unwrap();
    let settings =
        Settings { call_timeout: DEADLINE, attempt_timeout: DEADLINE, ..Settings::new(vec![pd]) };
    let client = Client::open(settings).unwrap();
    let writes = |from: usize, to: usize, bytes: usize| -> Vec<Write> {
        (from..to).map(|number| Write::Put(key("write", number), vec![1; bytes])).collect()
    };
    // More than one request, and almost the maximum size.
    client.write(writes(0, 400, 10_000)).await.unwrap();
    let keys: Vec<_> = (0..400).map(|number| key("write", number)).collect();
    assert_eq!(client.get_many(keys.clone()).await.unwrap().len(), 400);
    client.write(keys[..100].iter().cloned().map(Write::Delete).collect()).await.unwrap();
    assert_eq!(client.get_many(keys).await.unwrap().len(), 300);
    let refused = client.write(writes(0, 5, 1 << 20)).await.unwrap_err();
    assert!(matches!(refused, CallError::Refused(_)), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_of_several_writes_to_one_key_counts() {
    let client = client().await;
    let put = |number, value| Write::Put(key("twice", number), vec![value]);
    let delete = |number| Write::Delete(key("twice", number));
    client
        .write(vec![put(0, 1), put(1, 1), put(0, 2), delete(1), delete(2), put(2, 3)])
        .await
        .unwrap();
    let found = client.get_many((0..3).map(|number| key("twice", number)).collect()).await.unwrap();
    assert_eq!(found, [(key("twice", 0), vec![2]), (key("twice", 2), vec![3])].into());
}

/// The regions end at m, n, t and u. Groups of rows around these letters span two regions, for
/// which one-phase commit is not possible.
#[tokio::test(flavor = "multi_thread")]
async fn rows_are_written_across_regions() {
    let client = client().await;
    let rows: Vec<_> = (0..600u32)
        .map(|number| {
            let letter = [b'l', b'm', b'n', b's', b't', b'u'][number as usize % 6];
            ([&[letter][..], b"-row", &number.to_be_bytes()].concat(), vec![letter; 150])
        })
        .collect();
    for _ in 0..2 {
        client.put_each(rows.clone()).await.unwrap();
    }
    let keys = rows.iter().map(|(key, _)| key.clone()).collect();
    let found = client.get_many(keys).await.unwrap();
    assert!(rows.iter().all(|(key, value)| found.get(key) == Some(value)));
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_beyond_the_size_limits_are_refused() {
    let client = client().await;
    let refused = |error: CallError| assert!(matches!(error, CallError::Refused(_)), "{error:?}");
    refused(client.insert(key("refused", 0), vec![]).await.unwrap_err());
    refused(client.insert(vec![1; 5000], vec![1]).await.unwrap_err());
    refused(client.insert(key("refused", 0), vec![1; 7 << 20]).await.unwrap_err());
    refused(client.put_each(vec![(key("refused", 0), vec![])]).await.unwrap_err());
    refused(client.get(vec![]).await.unwrap_err());
    let large = |_: &[Option<Vec<u8>>]| {
        Ok::<_, ()>((vec![Write::Put(key("refused", 1), vec![1; 5 << 20])], ()))
    };
    refused(client.update(vec![key("refused", 1)], large).await.unwrap_err());
    // The maximum size of a value.
    assert_eq!(
        client.insert(key("largest", 0), vec![1; 6 << 20]).await.unwrap(),
        Inserted::Written
    );
    assert_eq!(client.get(key("largest", 0)).await.unwrap().unwrap().len(), 6 << 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_panic_in_decide_fails_only_its_own_call() {
    let client = brief_client().await;
    let decide = |_: &[Option<Vec<u8>>]| -> Result<(Vec<Write>, ()), ()> { panic!("on purpose") };
    let outcome = client.update(vec![key("panic", 0)], decide).await;
    assert_met(outcome, "on purpose");
    client.write(vec![Write::Put(key("panic", 0), vec![1])]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_error_before_a_timeout_is_reported() {
    let client = brief_client().await;
    let hangs = AtomicBool::new(false);
    let decide = move |_: &[Option<Vec<u8>>]| -> Result<(Vec<Write>, ()), ()> {
        if hangs.swap(true, Ordering::Relaxed) {
            thread::sleep(BRIEF);
        }
        panic!("on purpose")
    };
    assert_met(client.update(vec![key("panic", 1)], decide).await, "on purpose");
}

/// The time limit of calls that have to reach it. Their first read must end before, on servers that
/// other tests keep busy.
const BRIEF: Duration = Duration::from_secs(5);

/// A client with that limit which is connected already.
async fn brief_client() -> Client {
    client().await;
    let client =
        Client::open(Settings { call_timeout: BRIEF, ..Settings::new(vec![shared_pd()]) }).unwrap();
    until("it is connected", async || client.get(key("panic", 0)).await.ok()).await;
    client
}

fn assert_met<T: Debug>(outcome: Result<T, CallError>, what: &str) {
    let met = matches!(&outcome, Err(CallError::Unreachable(why)) if why.contains(what));
    assert!(met, "{outcome:?}");
}

/// `tikv-client` asks one endpoint after the other without a time limit.
#[tokio::test(flavor = "multi_thread")]
async fn an_endpoint_that_hangs_is_skipped() {
    client().await;
    let hung = TcpListener::bind("127.0.0.1:0").unwrap();
    let there = shared_pd().replace("127.0.0.1", "localhost");
    let client = Client::open(Settings::new(vec![hung.local_addr().unwrap().to_string(), there]));
    assert_eq!(client.unwrap().get(key("absent", 0)).await.unwrap(), None);
}
