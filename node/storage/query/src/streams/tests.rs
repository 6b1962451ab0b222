//! A stream returns every selected event once and in order, from every position.

use cairn_ledger::ids::TransactionId;
use proptest::prelude::*;
use serde_json::Value;

use super::*;
use cairn_store::testing::{Federation, Signed, create, key, transfer};
use cairn_store::{StoreReader, memory::MemoryStore};

struct Chain {
    federation: Federation,
    store: Arc<MemoryStore>,
    streams: Arc<Streams>,
}

impl Chain {
    /// A stream that returns at once when there is no event left.
    fn new() -> Self {
        Self::with(StreamLimits { quiet: Duration::ZERO, ..StreamLimits::default() })
    }

    fn with(limits: StreamLimits) -> Self {
        let federation = Federation::new(4);
        let genesis = Arc::clone(&federation.genesis);
        let store = Arc::new(MemoryStore::new(&genesis));
        let query = Arc::new(Query::new(Arc::clone(&store) as Arc<dyn StoreReader>, genesis));
        let streams = Streams::new(query, Arc::new(Metrics::new()), limits);
        Self { federation, store, streams }
    }

    fn commit(&self, transactions: &[&Signed]) {
        let bytes: Vec<_> = transactions.iter().map(|signed| Arc::clone(&signed.bytes)).collect();
        self.federation.commit(&*self.store, &bytes);
    }

    fn follow(&self, next: StreamPosition, filter: &Filter) -> EventStream {
        self.streams
            .follow(StreamKind::Sse, Some(next), filter.clone())
            .expect("the limit is not reached")
    }

    /// All events up to the last block.
    async fn events(&self, next: StreamPosition, filter: &Filter) -> Vec<Value> {
        remaining(&mut self.follow(next, filter)).await
    }
}

async fn remaining(event_stream: &mut EventStream) -> Vec<Value> {
    let mut events = Vec::new();
    while let StreamUpdate::Events(portion) = event_stream.next_update().await.unwrap() {
        let more = portion.json().map(|json| serde_json::from_slice(&json).unwrap());
        events.extend(more);
    }
    events
}

fn ids(events: &[Value]) -> Vec<&str> {
    events.iter().map(|event| event["event_id"].as_str().unwrap()).collect()
}

/// A CREATE of one token, from key 1 to key 1.
fn asset(note: &str) -> Signed {
    create(&key(1), note, &[(&[key(1).public()], 1)])
}

fn given(asset: &Signed, to: u32) -> Signed {
    transfer(asset.id, &[(&key(1), asset.output(0))], &[(&[key(to).public()], 1)])
}

/// Stores three blocks: two assets; two transfers of one of them, of which one is refused, and a
/// malformed transaction; one more asset.
fn store_blocks(chain: &Chain) -> [Signed; 5] {
    let a = asset("a");
    let b = asset("b");
    let c = asset("c");
    let moved = given(&a, 2);
    let again = given(&a, 3);
    let nonsense = Signed { id: TransactionId::default(), bytes: Arc::from(&b"{\"id\": 7"[..]) };
    chain.commit(&[&a, &b]);
    chain.commit(&[&moved, &again, &nonsense]);
    chain.commit(&[&c]);
    [a, b, moved, again, c]
}

#[tokio::test]
async fn a_stream_has_every_transaction_followed_by_its_block() {
    let chain = Chain::new();
    let [a, _, moved, again, _] = store_blocks(&chain);
    let events = chain.events(StreamPosition::start_of(Height(0)), &Filter::default()).await;
    assert_eq!(ids(&events), ["1:0", "1:1", "1", "2:0", "2", "3:0", "3"]);
    let block = chain.store.block(Height(2)).unwrap().unwrap();
    let expected = serde_json::json!([
        {"event": "transaction", "event_id": "1:0", "height": 1, "index": 0, "id": a.id,
            "asset_id": a.id, "operation": "CREATE", "status": "committed", "time_ms": 1000},
        {"event": "transaction", "event_id": "2:0", "height": 2, "index": 0, "id": moved.id,
            "asset_id": a.id, "operation": "TRANSFER", "status": "committed", "time_ms": 2000},
        {"event": "block", "event_id": "2", "height": 2, "id": block.header.id(),
            "time_ms": block.header.time_ms, "transactions": 3, "committed": 1},
    ]);
    assert_eq!(
        Value::from([&events[0], &events[3], &events[4]].map(Value::clone).to_vec()),
        expected
    );

    let all = Filter { refused: true, ..Filter::default() };
    let events = chain.events(StreamPosition::start_of(Height(2)), &all).await;
    assert_eq!(ids(&events), ["2:0", "2:1", "2:2", "2", "3:0", "3"]);
    assert_eq!(events[1]["id"], again.id.to_string());
    assert_eq!(
        (&events[1]["status"], &events[1]["reason"]["code"]),
        (&"refused".into(), &"DOUBLE_SPEND".into())
    );
    assert_eq!(
        (&events[2]["id"], &events[2]["operation"]),
        (&Value::Null, &Value::Null),
        "{}",
        events[2]
    );
}

#[tokio::test]
async fn filters_select_events() {
    let chain = Chain::new();
    let [a, b, ..] = store_blocks(&chain);
    let operation = |name| cairn_api_types::operation_named(name).unwrap();
    let none = || Filter { blocks: false, ..Filter::default() };
    #[rustfmt::skip]
    let table = [
        (none(), "1:0 1:1 2:0 3:0", "no blocks"),
        (Filter { transactions: false, ..Filter::default() }, "1 2 3", "blocks only"),
        (Filter { refused: true, ..none() }, "1:0 1:1 2:0 2:1 2:2 3:0", "refused ones too"),
        (Filter { assets: vec![a.id], ..none() }, "1:0 2:0", "an asset: its CREATE and its TRANSFERs"),
        (Filter { assets: vec![a.id, b.id], ..none() }, "1:0 1:1 2:0", "one of two assets"),
        (Filter { assets: vec![a.id], ..Filter::default() }, "1:0 1 2:0 2 3", "blocks come all the same"),
        (Filter { operations: vec![operation("TRANSFER")], ..none() }, "2:0", "an operation"),
        (Filter { operations: vec![operation("VOTE")], ..none() }, "", "an operation without transactions"),
        (Filter { owners: vec![key(2).public()], ..none() }, "2:0", "who was given it"),
        (Filter { owners: vec![key(3).public()], ..none() }, "", "who was given it in vain"),
        (Filter { owners: vec![key(3).public()], refused: true, ..none() }, "2:1", "and is told so"),
        (Filter { owners: vec![key(1).public()], ..none() }, "1:0 1:1 2:0 3:0", "who gave it, or made it"),
        (Filter { assets: vec![a.id], operations: vec![operation("CREATE")], ..none() }, "1:0", "both must hold"),
    ];
    for (filter, wanted, why) in table {
        let events = chain.events(StreamPosition::start_of(Height(0)), &filter).await;
        assert_eq!(ids(&events).join(" "), wanted, "{why}");
    }
}

#[tokio::test]
async fn a_stream_waits_for_a_position_above_the_last_block() {
    let chain = Chain::new();
    store_blocks(&chain);
    for next in [StreamPosition::start_of(Height(5)), StreamPosition::after("4".parse().unwrap())] {
        assert!(chain.events(next, &Filter::default()).await.is_empty());
    }
    let mut waiting =
        chain.follow(StreamPosition::after("4:0".parse().unwrap()), &Filter::default());
    for note in ["d", "e"] {
        chain.commit(&[&asset(note)]);
    }
    assert_eq!(
        ids(&remaining(&mut waiting).await),
        ["4", "5:0", "5"],
        "what is behind that event, once it is there"
    );
    let now = chain.streams.follow(StreamKind::Sse, None, Filter::default());
    let mut now = now.expect("the limit is not reached");
    chain.commit(&[&asset("f")]);
    assert_eq!(ids(&remaining(&mut now).await), ["6:0", "6"], "from now on");
}

#[tokio::test]
async fn a_stream_without_selected_events_reports_its_position() {
    let chain = Chain::with(StreamLimits::default());
    for number in 0..PROGRESS_BLOCKS + 3 {
        chain.commit(&[&asset(&number.to_string())]);
    }
    let nothing = Filter {
        operations: cairn_api_types::operation_named("VOTE").into_iter().collect(),
        ..Filter::committed()
    };
    let mut event_stream = chain.follow(StreamPosition::start_of(Height(1)), &nothing);
    let StreamUpdate::Progress(at) = event_stream.next_update().await.unwrap() else {
        panic!("nothing is wanted")
    };
    assert_eq!(
        at,
        EventId::block(Height(PROGRESS_BLOCKS as u64)),
        "long before it is quiet for long"
    );
}

#[tokio::test]
async fn portions_are_limited_and_consecutive() {
    let chain = Chain::new();
    let many: Vec<_> = (0..400).map(|number| asset(&number.to_string())).collect();
    chain.commit(&many.iter().collect::<Vec<_>>());
    let mut event_stream = chain.follow(StreamPosition::start_of(Height(0)), &Filter::default());
    let mut lines = Vec::new();
    let mut portions = 0;
    while let StreamUpdate::Events(portion) = event_stream.next_update().await.unwrap() {
        assert!(portion.lines().len() <= PORTION_BYTES + 1024, "{}", portion.lines().len());
        lines.extend_from_slice(&portion.lines());
        portions += 1;
    }
    assert!(portions > 2, "{portions}");
    let whole = chain.streams.events_at(Height(1), Details::default()).await.unwrap();
    let events = (0..400).map(|index| format!("1:{index}")).chain(["1".to_owned()]);
    let said = String::from_utf8(lines).unwrap();
    assert_eq!(said.matches("\n\n").count(), whole.count());
    for (event, id) in said.split_terminator("\n\n").zip(events) {
        assert!(event.starts_with(&format!("id: {id}\nevent: ")), "{event}");
        assert_eq!(event.lines().count(), 3, "{event}");
    }
}

#[tokio::test]
async fn a_block_is_read_once_for_all_streams() {
    let chain = Chain::new();
    store_blocks(&chain);
    let (one, two) = tokio::join!(
        chain.streams.events_at(Height(2), Details::default()),
        chain.streams.events_at(Height(2), Details::default())
    );
    assert!(Arc::ptr_eq(&one.unwrap(), &two.unwrap()));
    for _ in 0..2 * CACHED_BLOCKS_MAX {
        chain.commit(&[]);
    }
    for height in 1..=2 * CACHED_BLOCKS_MAX as u64 {
        chain.streams.events_at(Height(height), Details::default()).await.unwrap();
    }
    assert_eq!(chain.streams.recent.lock().len(), CACHED_BLOCKS_MAX);
}

#[tokio::test]
async fn the_number_of_streams_is_limited() {
    let chain = Chain::with(StreamLimits { streams: 2, ..StreamLimits::default() });
    let follow = || chain.streams.follow(StreamKind::V1, None, Filter::committed());
    let first = follow().unwrap();
    let second = follow().unwrap();
    assert!(follow().is_none());
    let open = chain.streams.metrics.streams.with_label_values(&["v1"]);
    assert_eq!(open.get(), 2);
    drop(first);
    assert_eq!(open.get(), 1);
    let third = follow();
    assert!(third.is_some() && follow().is_none());
    drop((second, third));
    assert_eq!(open.get(), 0);
}

#[tokio::test]
async fn a_client_that_disconnects_with_unread_events_counts_as_slow() {
    let chain = Chain::with(StreamLimits {
        write_timeout: Duration::ZERO,
        quiet: Duration::ZERO,
        ..StreamLimits::default()
    });
    store_blocks(&chain);
    let slow = chain.streams.metrics.stream_readers_dropped.with_label_values(&["slow"]);
    let mut waits = chain.follow(StreamPosition::start_of(Height(9)), &Filter::default());
    waits.quiet_until += Duration::from_secs(3600);
    tokio::select! {
        biased;
        _ = waits.next_update() => panic!("there are no events"),
        () = tokio::task::yield_now() => {}
    }
    drop(waits);
    assert_eq!(slow.get(), 0);
    let mut handed = chain.follow(StreamPosition::start_of(Height(1)), &Filter::default());
    handed.next_update().await.unwrap();
    drop(handed);
    assert_eq!(slow.get(), 1);
}

/// Generates filters.
fn filters() -> impl Strategy<Value = Filter> {
    let owners = prop::collection::vec((1_u32..4).prop_map(|seed| key(seed).public()), 0..3);
    let operations = prop::sample::subsequence(vec!["CREATE", "TRANSFER"], 0..=2);
    let flags = (any::<bool>(), any::<bool>(), any::<bool>());
    (flags, owners, operations).prop_map(|((transactions, blocks, refused), owners, operations)| {
        let operations =
            operations.into_iter().filter_map(cairn_api_types::operation_named).collect();
        Filter { transactions, blocks, refused, owners, operations, ..Filter::default() }
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn a_stream_from_any_event_has_exactly_the_later_ones(
        blocks in prop::collection::vec(prop::collection::vec(0_u32..4, 0..5), 1..5),
        filter in filters(),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let chain = Chain::new();
        let mut assets = Vec::new();
        for (height, block) in blocks.iter().enumerate() {
            // 0 creates an asset. Other numbers transfer the first asset to that key, which
            // succeeds once.
            let transactions = block.iter().enumerate().map(|(index, what)| match (what, assets.first()) {
                (1.., Some(first)) => given(first, *what),
                _ => {
                    let made = asset(&format!("{height}:{index}"));
                    assets.push(made.clone());
                    made
                }
            });
            let transactions: Vec<_> = transactions.collect();
            chain.commit(&transactions.iter().collect::<Vec<_>>());
        }
        runtime.block_on(async {
            let everything = Filter { refused: true, ..Filter::default() };
            let all = chain.events(StreamPosition::start_of(Height(0)), &everything).await;
            let wanted = chain.events(StreamPosition::start_of(Height(0)), &filter).await;
            let place = |event: &Value| all.iter().position(|other| other["event_id"] == event["event_id"]);
            prop_assert!(wanted.iter().all(|event| place(event).is_some()));
            for (at, event) in all.iter().enumerate() {
                let id: EventId = event["event_id"].as_str().unwrap().parse().unwrap();
                let behind: Vec<_> = wanted.iter().filter(|event| place(event) > Some(at)).cloned().collect();
                prop_assert_eq!(&chain.events(StreamPosition::after(id), &filter).await, &behind, "behind {}", id);
                if id.index == Some(0) || chain.store.block(id.height).unwrap().unwrap().body.is_empty() {
                    let from: Vec<_> = wanted.iter().filter(|event| place(event) >= Some(at)).cloned().collect();
                    prop_assert_eq!(&chain.events(StreamPosition::start_of(id.height), &filter).await, &from, "from {}", id);
                }
            }
            Ok(())
        })?;
    }
}

#[test]
fn filters_select_acts_freezes_and_handovers_by_what_they_name() {
    let id = TransactionId([9; 32]);
    let named = key(2).public();
    let filters = [
        Filter { owners: vec![named], ..Filter::default() },
        Filter { assets: vec![id], ..Filter::default() },
        Filter { classes: vec!["a".to_owned()], ..Filter::default() },
    ];
    let freeze = serde_json::json!({"class": "a", "number": 1, "frozen": true});
    #[rustfmt::skip]
    let table = [
        (serde_json::json!({"authority": {"act": "reassign", "from": [named]}}),                   [true, false, false]),
        (serde_json::json!({"about": {"key": named}, "freeze": freeze}),                           [true, false, true]),
        (serde_json::json!({"about": {"asset": id}, "freeze": freeze}),                            [false, true, true]),
        (serde_json::json!({"about": {"asset": id}, "custody": {"number": 1, "custodian": named}}), [true, true, false]),
        (serde_json::json!({"about": {"asset": id}}),                                              [false, false, false]),
    ];
    for (terms, expected) in table {
        let text = serde_json::json!({"metadata": {"$cairn": terms}}).to_string();
        let fields = |committed| TransactionFields::without_origin(text.as_bytes(), committed);
        assert_eq!(filters.each_ref().map(|it| it.selects(&fields(true))), expected, "{terms}");
        let with_refused = filters.clone().map(|it| Filter { refused: true, ..it });
        assert!(!with_refused.iter().any(|it| it.selects(&fields(false))), "{terms}");
    }
}
