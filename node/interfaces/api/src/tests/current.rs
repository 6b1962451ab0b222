//! Reads of a validator that a quorum confirms, or does not.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::*;

#[tokio::test]
async fn without_a_quorum_only_stored_facts_and_old_data_are_served() {
    let world = World::new();
    let made = asset("made");
    world.commit(&made).await;
    let (id, absent, owner) = (made.id, asset("absent").id, key(1).public());
    #[rustfmt::skip]
    let table = [
        (format!("/api/v1/transactions/{id}"),             200, 200),
        (format!("/api/v2/transactions/{id}"),             200, 200),
        (format!("/api/v2/transactions/{id}/receipt"),     200, 200),
        ("/api/v2/headers/1".to_owned(),                   200, 200),
        ("/api/v2/blocks/1".to_owned(),                    503, 200),
        ("/api/v2/status".to_owned(),                      200, 200),
        ("/api/v2/trust".to_owned(),                       200, 200),
        (format!("/api/v1/transactions/{absent}"),         503, 404),
        (format!("/api/v2/transactions/{absent}"),         503, 404),
        (format!("/api/v2/transactions/{absent}/receipt"), 503, 404),
        ("/api/v1/blocks/2".to_owned(),                    503, 404),
        (format!("/api/v1/outputs?public_key={owner}"),    503, 200),
        (format!("/api/v2/assets/{id}"),                   503, 200),
        ("/api/v2/blocks?limit=1".to_owned(),              503, 200),
        ("/api/v2/status?current=true".to_owned(),         503, 503),
    ];
    for others in [None, Some(Height(99))] {
        *world.others.0.lock() = others;
        for (path, plain, stale) in &table {
            let reply = world.get(path).await;
            assert_eq!(reply.status, *plain, "{path}: {}", reply.text);
            assert!(*plain != 503 || reply.json()["code"] == "NOT_CURRENT", "{}", reply.text);
            let separator = if path.contains('?') { '&' } else { '?' };
            let reply = world.get(&format!("{path}{separator}stale=true")).await;
            assert_eq!(reply.status, *stale, "{path}: {}", reply.text);
        }
        assert_eq!(world.get("/api/v2/stream").await.status, 503);
        for path in ["/api/v2/lookups", "/api/v2/funds"] {
            assert_eq!(world.post(path, "{}".to_owned()).await.status, 503);
        }
    }
    *world.others.0.lock() = Some(Height(1));
    assert_eq!(world.get(&format!("/api/v2/transactions/{absent}")).await.status, 404);
}

/// A quorum that answers the first question only.
#[derive(Debug, Default)]
struct AnswersOnce(AtomicUsize);

#[async_trait::async_trait]
impl QuorumHeight for AnswersOnce {
    async fn highest(&self) -> Option<Height> {
        (self.0.fetch_add(1, Relaxed) == 0).then_some(Height(0))
    }
}

#[tokio::test]
async fn a_confirmation_is_asked_for_by_reads_alone_and_expires() {
    let mut world = World::new();
    let quorum = Arc::new(AnswersOnce::default());
    world.reopen(Duration::from_secs(1), Arc::clone(&quorum) as _);
    world.commit(&asset("made")).await;
    assert_eq!(quorum.0.load(Relaxed), 0);
    assert_eq!(world.get("/api/v2/blocks").await.status, 200);
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(quorum.0.load(Relaxed), 1, "an idle validator asks nothing");
    assert_eq!(world.get("/api/v2/blocks").await.status, 503);
}
