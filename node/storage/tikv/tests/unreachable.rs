//! The client without a reachable PD: one that does not exist, or that accepts connections and
//! never answers. These tests start no servers.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use std::{
    net::TcpListener,
    sync::{Arc, Mutex},
    thread,
    time::Duration,
};

use cairn_tikv::{CallError, Client, Inserted, Settings, Write};
use tokio::{task::JoinSet, time::timeout};

/// Time limit of everything that the tests wait for.
const DEADLINE: Duration = Duration::from_secs(60);

fn settings(pd: String) -> Settings {
    Settings {
        call_timeout: Duration::from_millis(800),
        attempt_timeout: Duration::from_millis(300),
        ..Settings::new(vec![pd])
    }
}

/// A PD that accepts connections and never answers, and a client for it.
fn hung() -> (TcpListener, Client) {
    let pd = TcpListener::bind("127.0.0.1:0").unwrap();
    let client = Client::open(settings(pd.local_addr().unwrap().to_string())).unwrap();
    (pd, client)
}

/// A client with long time limits, for calls that must end for another reason.
fn patient(pd: &TcpListener) -> Client {
    let settings = settings(pd.local_addr().unwrap().to_string());
    Client::open(Settings { call_timeout: DEADLINE * 10, attempt_timeout: DEADLINE, ..settings })
        .unwrap()
}

fn unreachable<T: std::fmt::Debug>(outcome: Result<T, CallError>) {
    assert!(matches!(outcome, Err(CallError::Unreachable(_))), "{outcome:?}");
}

#[tokio::test]
async fn every_call_ends_when_pd_hangs() {
    let (_pd, client) = hung();
    let key = || b"key".to_vec();
    let calls = async {
        unreachable(client.now_ms().await);
        unreachable(client.get(key()).await);
        unreachable(client.get_many(vec![key(); 3]).await);
        unreachable(client.scan(key()..vec![255], 9, false).await);
        unreachable(client.insert(key(), vec![1]).await);
        unreachable(client.put_each(vec![(key(), vec![1])]).await);
        unreachable(client.write(vec![Write::Delete(key())]).await);
        unreachable(client.update(vec![key()], |_| Ok::<_, ()>((vec![], ()))).await);
    };
    timeout(DEADLINE, calls).await.expect("calls end within their time limit");
}

#[tokio::test]
async fn a_timeout_says_how_long_the_call_waited() {
    let (_pd, client) = hung();
    let said = client.get(b"key".to_vec()).await.unwrap_err().to_string();
    assert!(said.contains("within") && !said.contains("within 0"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_beyond_the_concurrency_limit_end_too() {
    let (_pd, client) = hung();
    let mut callers = JoinSet::new();
    for _ in 0..500 {
        let client = client.clone();
        callers.spawn(async move { client.insert(b"key".to_vec(), vec![1; 1 << 20]).await });
    }
    while let Some(outcome) = timeout(DEADLINE, callers.join_next()).await.expect("in time") {
        unreachable::<Inserted>(outcome.unwrap());
    }
}

#[tokio::test]
async fn an_unreachable_pd_is_reported() {
    // The socket reserves the port, and does not listen.
    let reserved = tokio::net::TcpSocket::new_v4().unwrap();
    reserved.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let nobody = reserved.local_addr().unwrap();
    let client = Client::open(settings(nobody.to_string())).unwrap();
    let mut watch = client.reachability();
    assert!(watch.borrow().is_reachable(), "reachable at first");
    let why = timeout(DEADLINE, async {
        loop {
            unreachable(client.get(b"key".to_vec()).await);
            if let Some(why) = watch.borrow_and_update().why.clone() {
                return why;
            }
        }
    });
    let why = why.await.expect("reported in time");
    assert!(why.contains(&nobody.to_string()), "{why}");
}

#[test]
fn closing_ends_waiting_calls() {
    let pd = TcpListener::bind("127.0.0.1:0").unwrap();
    let client = patient(&pd);
    let waiting: Vec<_> = (0..100)
        .map(|_| {
            let client = client.clone();
            thread::spawn(move || client.wait(|client| async move { client.now_ms().await }))
        })
        .collect();
    thread::sleep(Duration::from_millis(50));
    client.close();
    for waiter in waiting {
        unreachable(waiter.join().unwrap());
    }
    unreachable(client.wait(|client| async move { client.get(b"key".to_vec()).await }));
}

#[test]
fn calls_work_from_threads_and_from_any_runtime() {
    let (_pd, client) = hung();
    let ask = |client: &Client| client.wait(|client| async move { client.now_ms().await });
    unreachable(ask(&client));
    for runtime in [
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().unwrap(),
        tokio::runtime::Builder::new_current_thread().build().unwrap(),
    ] {
        // These runtimes have no timers; calls bring their own.
        unreachable(runtime.block_on(async { ask(&client) }));
        unreachable(runtime.block_on(client.now_ms()));
    }
}

#[test]
fn a_client_may_be_dropped_anywhere_in_any_state() {
    let (_pd, client) = hung();
    drop(client);
    let (_pd, client) = hung();
    unreachable(client.wait(|client| async move { client.now_ms().await }));
    drop(client);
    for runtime in [
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap(),
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap(),
    ] {
        runtime.block_on(async {
            let (_pd, client) = hung();
            unreachable(client.now_ms().await);
            drop(client);
            // During a call, and from the last of its own tasks.
            let (_pd, client) = hung();
            let _ = timeout(Duration::from_millis(50), client.now_ms()).await;
            let last = client.clone();
            drop(client);
            last.wait(|last| async move { drop(last) });
        });
    }
}

#[test]
fn the_observer_receives_the_result_of_each_call() {
    let pd = TcpListener::bind("127.0.0.1:0").unwrap();
    let reported = Arc::new(Mutex::new(vec![]));
    let observer = {
        let reported = Arc::clone(&reported);
        Arc::new(move |call: &cairn_tikv::FinishedCall| {
            reported.lock().unwrap().push((call.kind, call.outcome));
            assert!((0.0..60.0).contains(&call.seconds));
        })
    };
    let settings = settings(pd.local_addr().unwrap().to_string());
    let client = Client::open_observed(settings, observer).unwrap();
    client.wait(|client| async move {
        unreachable(client.now_ms().await);
        client.insert(vec![], vec![1]).await.unwrap_err();
        client.close();
        unreachable(client.get(vec![1]).await);
    });
    let reported = reported.lock().unwrap().clone();
    assert_eq!(reported, [("now", "unreachable"), ("insert", "refused"), ("get", "unreachable")]);
}

#[test]
fn a_panic_in_a_call_resumes_in_the_caller_and_the_client_keeps_working() {
    let (_pd, client) = hung();
    let call = || client.wait(|_| async { panic!("on purpose") });
    assert!(std::panic::catch_unwind(std::panic::AssertUnwindSafe(call)).is_err());
    unreachable(client.wait(|client| async move { client.now_ms().await }));
}
