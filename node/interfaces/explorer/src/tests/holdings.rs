//! Sums and counts are exact, or the page says that it does not show them.

use std::{collections::BTreeMap, sync::atomic::Ordering::Relaxed, time::Duration};

use cairn_ledger::{
    condition::Condition,
    ids::PublicKey,
    transaction::{
        self,
        build::{self, Share},
    },
};
use serde_json::{Value, json};

use super::*;

/// Amounts by asset and owners.
type Holdings = BTreeMap<(String, String), u64>;

fn public(number: u32) -> PublicKey {
    key(number).public()
}

fn store(world: &World, transactions: &[Signed]) {
    let body: Vec<_> = transactions.iter().map(|signed| Arc::clone(&signed.bytes)).collect();
    world.federation.commit(&*world.store, &body);
}

/// The text between `start` and the next quotation mark.
fn after<'a>(text: &'a str, start: &str) -> Option<&'a str> {
    text.split_once(start)?.1.split('"').next()
}

/// The holdings of a page and its continuations.
async fn shown(world: &World, path: &str) -> Holdings {
    let mut holdings = Holdings::new();
    let mut path = path.to_owned();
    loop {
        let reply = browse(world, &format!("/explorer/{path}"), HTML).await;
        assert_eq!(reply.status, StatusCode::OK, "{}", reply.text);
        for item in reply.text.split("<li data-").skip(1) {
            let [asset, owners, amount] =
                ["asset=\"", "owners=\"", "amount=\""].map(|name| after(item, name).unwrap());
            let known = holdings.insert((asset.into(), owners.into()), amount.parse().unwrap());
            assert_eq!(known, None, "{owners} are listed once");
        }
        let Some(more) = after(&reply.text, "class=\"more\" href=\"") else {
            return holdings;
        };
        path = format!("{}{}", path.split('?').next().unwrap(), more.replace("&amp;", "&"));
    }
}

fn holdings(asset: &Signed, rows: impl IntoIterator<Item = (u32, u64)>) -> Holdings {
    let row = |(owner, amount)| ((asset.id.to_string(), public(owner).to_string()), amount);
    rows.into_iter().map(row).collect()
}

/// Key 1 pays one share to key 2 so many times, from 1,000. Key 2 has 455 from the start.
fn paid(world: &World, payments: u64) -> Signed {
    let made = create(&key(1), "coin", &[(&[public(1)], 1000), (&[public(2)], 455)]);
    let mut all = vec![Signed { id: made.id, bytes: Arc::clone(&made.bytes) }];
    for count in 1..=payments {
        let input = [(&key(1), all.last().unwrap().output(0))];
        all.push(transfer(made.id, &input, &[(&[public(1)], 1000 - count), (&[public(2)], 1)]));
    }
    store(world, &all);
    made
}

#[tokio::test]
async fn sums_are_exact_for_a_history_of_any_length() {
    // Payments, and whether the asset's outputs are found without the index.
    for (payments, of_asset) in [(1, true), (200, true), (600, false)] {
        let world = world();
        let made = paid(&world, payments);
        let payer = (1, 1000 - payments);
        let payee = (2, 455 + payments);
        for (path, rows) in [
            (format!("assets/{}", made.id), vec![payer, payee]),
            (format!("keys/{}", public(1)), vec![payer]),
            (format!("keys/{}", public(2)), vec![payee]),
        ] {
            let wanted = holdings(&made, rows);
            assert_eq!(shown(&world, &path).await, wanted, "{payments} payments: {path}");
        }
        let state = world.get(&format!("/api/v2/assets/{}?holders=20000", made.id)).await.json();
        let amount = |held: &Value| held["amount"].as_str().unwrap().parse::<u64>().unwrap();
        let sum: u64 = state["holders"].as_array().unwrap().iter().map(amount).sum();
        assert_eq!((&state["holders_complete"], sum == 1455), (&json!(of_asset), of_asset));
    }
}

#[tokio::test]
async fn the_owners_of_many_outputs_come_from_the_index_with_the_largest_first() {
    let mut rows = Vec::new();
    for payments in [300, 450] {
        let world = world();
        let path = format!("/explorer/assets/{}", paid(&world, payments).id);
        browse(&world, &path, HTML).await;
        let before = world.store.counts.rows.load(Relaxed);
        let page = browse(&world, &path, HTML).await.text;
        rows.push(world.store.counts.rows.load(Relaxed) - before);
        assert_eq!(after(&page, "data-amount=\""), Some((455 + payments).to_string().as_str()));
    }
    assert_eq!(rows[0], rows[1]);
}

#[tokio::test]
async fn a_key_with_many_outputs_has_its_joint_total_from_the_index() {
    let mut rows = Vec::new();
    for payments in [300, 450] {
        let world = world();
        paid(&world, payments);
        store(&world, &[create(&key(1), "house", &[(&[public(1), public(2)], 5)])]);
        let path = format!("/explorer/keys/{}", public(2));
        browse(&world, &path, HTML).await;
        let before = world.store.counts.rows.load(Relaxed);
        let page = browse(&world, &path, HTML).await.text;
        rows.push(world.store.counts.rows.load(Relaxed) - before);
        assert!(page.contains("with others</span>"), "{page}");
    }
    assert_eq!(rows[0], rows[1]);
}

#[tokio::test]
async fn a_statement_has_pages_and_its_download_is_whole_or_refused() {
    let world = world();
    let made = paid(&world, 149);
    let path = format!("/explorer/keys/{}/statement", public(2));
    let first = browse(&world, &path, HTML).await.text;
    let next = after(&first, "<a rel=\"next\" href=\"").unwrap().replace("&amp;", "&");
    store(&world, &[transfer(made.id, &[(&key(2), made.output(1))], &[(&[public(3)], 455)])]);
    let second = browse(&world, &format!("{path}{next}"), HTML).await.text;
    assert_eq!([&first, &second].map(|page| page.matches("Received from").count()), [99, 50]);
    assert!(!second.contains("Sent to"), "all pages have one height");
    let file = browse(&world, &format!("{path}.csv?as_of=1"), HTML).await.text;
    let closing = format!(",1,closing,(no class),{},,,,,604,0,0,0,,,,,,,,,,", made.id);
    assert_eq!((file.lines().count(), file.lines().last()), (152, Some(closing.as_str())));
    let refused = browse(&world, &format!("{path}.csv"), HTML).await;
    assert!(refused.status.is_client_error() && refused.text.contains("cairn statement"));
}

#[tokio::test]
async fn pages_say_what_they_lack_while_the_index_is_behind() {
    let settings = ApiSettings { height_timeout: Duration::ZERO, ..ApiSettings::default() };
    let world = World::with_pages(&Explorer, settings);
    world.stop_accounts();
    let made = paid(&world, 1);
    let key = format!("/explorer/keys/{}", public(2));
    for path in [format!("/explorer/assets/{}", made.id), format!("{key}/statement"), key.clone()] {
        let Reply { status, text, .. } = browse(&world, &path, HTML).await;
        assert!(status == StatusCode::OK && text.contains("has built its index"), "{text}");
        assert!(!text.contains("nothing"), "{text}");
    }
    let file = browse(&world, &format!("{key}/statement.csv"), HTML).await;
    assert_eq!(file.status, StatusCode::SERVICE_UNAVAILABLE);
}

#[tokio::test]
async fn long_lists_of_holdings_have_pages_at_one_height() {
    let world = world();
    let owners: Vec<_> = (1..=150).map(|number| [public(number)]).collect();
    let outputs: Vec<_> = owners.iter().map(|owner| (&owner[..], 2)).collect();
    let wide = create(&key(1), "wide", &outputs);
    let many: Vec<_> = (0..120).map(|number| asset(&number.to_string())).collect();
    store(&world, std::slice::from_ref(&wide));
    store(&world, &many);
    store(&world, &[transfer(wide.id, &[(&key(1), wide.output(0))], &[(&[public(2)], 2)])]);
    let all = holdings(&wide, (1..=150).map(|owner| (owner, 2)));
    assert_eq!(shown(&world, &format!("assets/{}?as_of=2", wide.id)).await, all);
    let mut own = holdings(&wide, [(1, 2)]);
    own.extend(many.iter().flat_map(|made| holdings(made, [(1, 1)])));
    assert_eq!(shown(&world, &format!("keys/{}?as_of=2", public(1))).await, own);
    assert_eq!(shown(&world, &format!("keys/{}", public(1))).await.len(), 120);
}

#[tokio::test]
async fn joint_holdings_are_not_those_of_one_key() {
    let mut keys = [1, 2, 3].map(public);
    keys.sort_by_key(ToString::to_string);
    let [a, b, c] = keys.map(|key| move || Condition::Ed25519(key));
    let of = |threshold, subconditions| Condition::Threshold { threshold, subconditions };
    #[rustfmt::skip]
    let table = [
        (vec![a(), of(1, vec![a()])],                          "A",                   2),
        (vec![of(2, vec![a(), b()]), of(2, vec![b(), a()])],   "A and B",             2),
        (vec![of(1, vec![a(), b()])],                          "any of A, B",         1),
        (vec![of(2, vec![a(), b(), c()])],                     "2 of A, B, C",        1),
        (vec![of(2, vec![a(), of(1, vec![b(), c()])])],        "A and (any of B, C)", 1),
        (vec![of(1, vec![of(2, vec![a(), b()]), c()])],        "any of C, (A and B)", 1),
    ];
    let conditions = table.iter().flat_map(|(conditions, ..)| conditions.clone());
    let shares: Vec<_> = conditions.map(|condition| Share { amount: 1, condition }).collect();
    let bytes = build::create("{\"name\":\"Escrow\"}", "null", &shares, &key(1)).unwrap();
    let made = Signed { id: transaction::claimed_id(&bytes).unwrap(), bytes: bytes.into() };
    let world = world();
    world.commit(&made).await;
    let named = |letter: char| match "ABC".find(letter) {
        Some(at) => keys[at].to_string(),
        None => letter.to_string(),
    };
    let wanted = |letter: &str| {
        let rows = table.iter().filter(|(_, owners, _)| owners.contains(letter));
        let rows = rows.map(|(_, owners, amount)| {
            ((made.id.to_string(), owners.chars().map(named).collect()), *amount)
        });
        rows.collect::<Holdings>()
    };
    assert_eq!(shown(&world, &format!("assets/{}", made.id)).await, wanted(""));
    for (letter, key) in ["A", "B", "C"].into_iter().zip(keys) {
        assert_eq!(shown(&world, &format!("keys/{key}")).await, wanted(letter), "{letter}");
    }
}

#[tokio::test]
async fn searches_say_whether_they_are_complete() {
    let world = world();
    let made: Vec<_> = (0..100).map(|number| asset(&format!("lamp {number}"))).collect();
    store(&world, &made);
    for (said, is_complete) in [("<p>100 results for", true), ("The first 100 results", false)] {
        for query in ["lamp", "exists+asset.note"] {
            let page = browse(&world, &format!("/explorer/search?q={query}"), HTML).await.text;
            assert!(page.contains(said), "{query}: {said}");
        }
        let reply = world.get("/api/v1/assets?search=lamp&limit=100").await;
        assert_eq!(reply.header("cairn-incomplete"), if is_complete { "" } else { "true" });
        store(&world, &[asset("lamp")]);
    }
}

#[tokio::test]
async fn blocks_that_commit_nothing_do_not_make_the_ledger_look_empty() {
    let world = world();
    let made = asset("a");
    store(&world, std::slice::from_ref(&made));
    for owner in 2..13 {
        store(&world, &[given(&made, owner)]);
    }
    let page = browse(&world, "/explorer", HTML).await.text;
    assert!(page.contains("The last 10 blocks committed none"), "{page}");
}
