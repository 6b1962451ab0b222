//! A read costs what it returns. Each test counts the reads of the store at two sizes.

use std::sync::atomic::Ordering::Relaxed;

use cairn_ledger::{
    signature::SigningKey,
    terms::{ClassReference, Declares, Subject},
    transaction::build::Share,
};
use cairn_store::testing::Draft;

use super::*;

/// A ledger with the class `ore`, whose authority may freeze and withdraw.
struct Mine {
    world: World,
    office: Arc<SigningKey>,
}

/// An answer, and what was read for it.
struct Cost {
    answer: Value,
    rows: usize,
    blocks: usize,
}

impl Mine {
    fn new(description: &str) -> Self {
        let mut mine = Self { world: World::newest(&NoPages), office: Arc::new(key(1)) };
        mine.world.set_timeout(Duration::from_secs(60));
        let class = json!({
            "name": "ore", "version": 1, "administrators": [], "issuers": [public(1)], "description": description,
            "authority": {"keys": [public(1)], "may": ["freeze", "withdraw"]},
        });
        let declaration = Draft::create(&mine.office, class);
        mine.commit(vec![declaration.with(|it| it.declares = Some(Declares::Class))]);
        mine
    }

    /// Commits a transaction or a group, and returns its members.
    fn commit(&self, mut drafts: Vec<Draft>) -> Vec<Signed> {
        for draft in &mut drafts {
            draft.terms.chain = Some(self.world.federation.genesis.chain());
        }
        if drafts.len() > 1 {
            drafts.iter_mut().for_each(|draft| draft.terms.until = Some(10_000_000_000_000));
            Draft::bind(&mut drafts);
        }
        let signed = Vec::from_iter(drafts.iter().map(Draft::sign));
        let body = Vec::from_iter(signed.iter().map(|it| Arc::clone(&it.bytes)));
        let block = self.world.federation.commit(&*self.world.store, &body);
        assert_eq!(block.header.committed as usize, body.len(), "{:?}", block.outcomes);
        signed
    }

    fn ore(&self, number: usize) -> Draft {
        let class = ClassReference { name: "ore".to_owned(), version: 1, unique: Vec::new() };
        Draft::create(&self.office, json!({"number": number})).with(|it| it.class = Some(class))
    }

    /// An asset with so many outputs of the office.
    fn create(&self, outputs: usize) -> Signed {
        let outputs = (0..outputs).map(|_| Share::to(public(1), 1)).collect();
        self.commit(vec![Draft { outputs, ..self.ore(0) }]).remove(0)
    }

    /// Retires one output of a parent, and makes so many parts of it.
    fn split(&self, parent: &Signed, output: u32, parts: usize) -> Vec<Signed> {
        let retirement = Draft::transfer(&self.office, parent.id, parent.output(output));
        let mut drafts = vec![retirement.with(|it| it.retire = Some(0))];
        let part = |number| self.ore(number).with(|it| it.parents = vec![parent.id]);
        drafts.extend((0..parts).map(part));
        self.commit(drafts).split_off(1)
    }

    fn freeze(&self, asset: TransactionId) -> Signed {
        let metadata = json!({"$cairn": {"freeze": {"class": "ore", "number": 1, "frozen": true}}});
        let freeze = Draft { metadata, ..Draft::create(&self.office, json!({"reason": "stolen"})) };
        self.commit(vec![freeze.with(|it| it.about = Some(Subject::Asset(asset)))]).remove(0)
    }

    /// The cost of a read on a node that has answered it before.
    async fn cost(&self, path: &str) -> Cost {
        let path = format!("/api/v2{path}");
        let counts = &self.world.store.counts;
        self.world.get(&path).await;
        let (rows, blocks) = (counts.rows.load(Relaxed), counts.blocks.load(Relaxed));
        let reply = self.world.get(&path).await;
        assert_eq!(reply.status, StatusCode::OK, "{path}: {}", reply.text);
        Cost {
            answer: reply.json(),
            rows: counts.rows.load(Relaxed) - rows,
            blocks: counts.blocks.load(Relaxed) - blocks,
        }
    }
}

/// A thread reads a class once, and any thread may answer. That takes up to so many rows for the class of [`Mine`].
const CLASS_ROWS: usize = 32;

#[tokio::test]
async fn an_asset_has_a_hundred_holders_unless_more_are_requested() {
    for outputs in [101, 150] {
        let mine = Mine::new("ore");
        let path = format!("/assets/{}", mine.create(outputs).id);
        let holders = |of: &Cost| {
            (of.answer["holders"].as_array().unwrap().len(), of.answer["holders_complete"] == true)
        };
        let cut = mine.cost(&path).await;
        assert_eq!(holders(&cut), (100, false));
        assert!(cut.rows <= 120 + CLASS_ROWS, "{outputs} outputs: {} rows", cut.rows);
        assert_eq!(holders(&mine.cost(&format!("{path}?holders=20000")).await), (outputs, true));
    }
}

#[tokio::test]
async fn the_status_of_a_part_reads_no_transaction_of_its_ancestors_again() {
    let mut blocks = Vec::new();
    for depth in [3, 30] {
        let mine = Mine::new("ore");
        let root = mine.create(1);
        let leaf = (0..depth).fold(root.clone(), |parent, _| mine.split(&parent, 0, 1).remove(0));
        let path = format!("/assets/{}", leaf.id);
        let cost = mine.cost(&path).await;
        assert_eq!(cost.answer["status"], "in_force");
        assert!(cost.rows <= 20 + CLASS_ROWS + depth, "depth {depth}: {} rows", cost.rows);
        blocks.push(cost.blocks);

        let freeze = mine.freeze(root.id);
        let frozen = json!([{"asset_id": root.id, "frozen_by": freeze.id}]);
        assert_eq!(mine.cost(&path).await.answer["state"]["frozen_parents"], frozen);
    }
    assert_eq!(blocks[0], blocks[1]);
}

#[tokio::test]
async fn a_withdrawal_taints_a_part_whose_ancestors_were_read_before() {
    let mine = Mine::new("ore");
    let root = mine.create(2);
    let path = format!("/assets/{}", mine.split(&root, 0, 1)[0].id);
    assert_eq!(mine.cost(&path).await.answer["status"], "in_force");
    let act = json!({"authority": {"act": "withdraw", "from": [public(1)]}, "retire": 0});
    let metadata = json!({"reason": "forged", "$cairn": act});
    mine.commit(vec![Draft { metadata, ..Draft::transfer(&mine.office, root.id, root.output(1)) }]);
    assert_eq!(mine.cost(&path).await.answer["state"]["withdrawn_parents"], json!([root.id]));
    assert_eq!(mine.cost(&format!("{path}?as_of=3")).await.answer["status"], "in_force");
}

#[tokio::test]
async fn a_trace_searches_for_many_parts_at_once_and_in_the_same_order_on_all_pages() {
    for splits in [1, 4] {
        let mine = Mine::new("ore");
        let root = mine.create(splits);
        let mut expected = Vec::new();
        for output in 0..splits as u32 {
            let parts = mine.split(&root, output, 10);
            let mut ids = Vec::from_iter(parts.iter().map(|part| part.id));
            ids.insert(5, mine.split(&parts[4], 0, 1)[0].id);
            expected.extend(ids);
        }
        let path = format!("/assets/{}/descendants", root.id);
        // A search without an index reads each block once, and a row reads a few transactions.
        let height = mine.world.store.tip().height.0 as usize;
        let blocks = mine.cost(&path).await.blocks;
        let searches = 3 + splits;
        assert!(blocks <= searches * height + 4 * expected.len(), "{splits} splits: {blocks}");

        for limit in [3, 100] {
            let mut ids = Vec::new();
            let mut cursor = Some(String::new());
            while let Some(after) = cursor {
                let page =
                    mine.world.get(&format!("/api/v2{path}?limit={limit}{after}")).await.json();
                let items = page["items"].as_array().unwrap();
                ids.extend(items.iter().map(|item| item["asset"]["id"].clone()));
                cursor = page["next_cursor"].as_str().map(|next| format!("&cursor={next}"));
            }
            assert_eq!(json!(ids), json!(expected), "pages of {limit}");
        }
    }
}

#[tokio::test]
async fn a_balance_reads_its_class_at_most_once() {
    for length in [1, 600] {
        let mine = Mine::new(&"o".repeat(length));
        mine.create(1);
        let cost = mine.cost(&format!("/accounts/{}/balances?class=ore", public(1))).await;
        assert_eq!(cost.answer["items"][0]["own"], "1");
        assert!(cost.rows <= 30 + CLASS_ROWS, "a description of {length}: {} rows", cost.rows);
    }
}

#[tokio::test]
async fn a_present_balance_of_few_outputs_does_not_wake_the_index_of_accounts() {
    for (outputs, wakes) in [(100, false), (150, true)] {
        let mine = Mine::new("ore");
        let asset = mine.create(outputs).id;
        let cost = mine.cost(&format!("/accounts/{}/balances?asset_id={asset}", public(1))).await;
        assert_eq!(cost.answer["items"][0]["own"], outputs.to_string());
        assert_eq!(mine.world.api.metrics.accounts_height.get() > 0, wakes, "{outputs} outputs");
    }
}
