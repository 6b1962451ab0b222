//! The index on real blocks: what movements mean, and when the index is rebuilt.

mod costs;
#[cfg(target_os = "linux")]
mod priority;
mod random_chains;

use std::{fs, path::Path};

use cairn_ledger::{
    condition::Condition,
    execution::Outcome,
    ids::{Hash, PublicKey},
    limits::AMOUNT_MAX,
    terms::{ClassReference, Declares, Escrow, Subject},
    transaction::build::{self, Share, Spend},
};
use cairn_store::{
    DamagedBlocks, Store,
    embedded::Embedded,
    memory::MemoryStore,
    snapshot_parts,
    testing::{Draft, Federation, Signed, create, key},
};
use serde_json::{Value, json};

use super::*;
use crate::{
    rows::{FORMAT, Family, LastBlock},
    table::{Check, Table},
    writer::LAST_BLOCK,
};

const TIMEOUT: Duration = Duration::from_secs(20);

/// A chain in memory, whose block `n` has the time of `n` seconds, and a directory for its index.
struct Chain {
    federation: Federation,
    store: Arc<MemoryStore>,
    directory: PathBuf,
}

impl Chain {
    fn new() -> Self {
        let federation = Federation::newest(1);
        let store = Arc::new(MemoryStore::new(&federation.genesis));
        let name = format!("cairn-accounts-{}", Hash(cairn_base::clock::random()));
        Self { federation, store, directory: std::env::temp_dir().join(name) }
    }

    #[track_caller]
    fn commit(&self, signed: Signed) -> Signed {
        let block = self.federation.commit(&*self.store, &[Arc::clone(&signed.bytes)]);
        assert_eq!(block.outcomes, [Outcome::Committed]);
        signed
    }

    fn open(&self) -> Accounts {
        let settings =
            AccountsSettings { directory: Some(self.directory.clone()), always_current: false };
        Accounts::open(settings, self.store.clone(), Arc::default()).unwrap()
    }

    async fn now(&self, accounts: &Accounts) -> AccountsAt {
        accounts.at(self.store.tip().height, TIMEOUT).await.unwrap()
    }

    /// Commits a new asset for key 1.
    fn give(&self, amount: u64) -> Signed {
        self.commit(create(&key(0), "", &[(&[public(1)], amount)]))
    }

    /// Opens the index, reads the balances of key 1, and closes it.
    async fn amounts(&self) -> Vec<i128> {
        let accounts = self.open();
        let balances = self.now(&accounts).await.balances(&public(1), 0, 10).unwrap();
        balances.items.iter().map(|it| it.amounts.own).collect()
    }
}

impl Drop for Chain {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.directory);
    }
}

fn public(number: u32) -> PublicKey {
    key(number).public()
}

fn share(owners: &[u32], amount: u64) -> Share {
    Share {
        amount,
        condition: Condition::all_of(&owners.iter().copied().map(public).collect::<Vec<_>>()),
    }
}

fn all_of(owner: PublicKey) -> MovementRange {
    MovementRange {
        owner,
        asset: None,
        opening: Height(0),
        newest_first: false,
        from: None,
        most: 100,
    }
}

fn files_below(path: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(path) else { return vec![path.to_owned()] };
    let mut files: Vec<_> = entries.flat_map(|it| files_below(&it.unwrap().path())).collect();
    files.sort();
    files
}

#[tokio::test]
async fn movements_name_their_kind_and_counterparties_and_change_is_none() {
    let chain = Chain::new();
    let made = chain.give(100);
    let spend = |signer, at, outputs: &[Share]| Draft {
        outputs: outputs.to_vec(),
        ..Draft::transfer(&Arc::new(key(signer)), made.id, at)
    };
    let commit = |draft: Draft| chain.commit(draft.sign());
    let paid = commit(spend(1, made.output(0), &[share(&[1], 70), share(&[2], 30)]));
    let split = commit(spend(1, paid.output(0), &[share(&[1], 50), share(&[1], 20)]));
    let escrows =
        [(0, 99_000), (1, 1)].map(|(output, until)| Escrow { output, receiver: public(2), until });
    let held = commit(
        spend(1, split.output(1), &[share(&[1, 2], 15), share(&[2, 1], 5)])
            .with(|it| it.escrow = escrows.into()),
    );
    commit(spend(2, held.output(0), &[share(&[2], 11), share(&[3], 4)]));
    commit(spend(1, held.output(1), &[share(&[1], 5)]));
    commit(spend(1, split.output(0), &[share(&[1, 3], 50)]));
    commit(
        spend(2, paid.output(1), &[share(&[3], 12), share(&[2], 18)])
            .with(|it| it.retire = Some(0)),
    );
    #[rustfmt::skip]
    let table: [(u32, &str, [i128; 4], &[u32]); 13] = [
        (1, "issued",   [100, 0, 0, 0],  &[0]),
        (1, "sent",     [-30, 0, 0, 0],  &[2]),
        (1, "escrowed", [-20, 0, 0, 20], &[2]),
        (1, "claimed",  [0, 0, 0, -15],  &[2]),
        (1, "refunded", [5, 0, 0, -5],   &[2]),
        (1, "moved",    [-50, 50, 0, 0], &[3]),
        (2, "received", [30, 0, 0, 0],   &[1]),
        (2, "escrowed", [0, 0, 20, 0],   &[1]),
        (2, "claimed",  [11, 0, -15, 0], &[1, 3]),
        (2, "refunded", [0, 0, -5, 0],   &[1]),
        (2, "retired",  [-12, 0, 0, 0],  &[]),
        (3, "received", [4, 0, 0, 0],    &[2]),
        (3, "received", [0, 50, 0, 0],   &[1]),
    ];
    let now = chain.now(&chain.open()).await;
    let found = (0..4).flat_map(|owner| {
        let movements = now.movements(&all_of(public(owner))).unwrap().items.into_iter();
        movements.map(move |it| (owner, it.kind.name(), it.net, it.counterparties))
    });
    let expected = table.map(|(owner, kind, net, others)| {
        (owner, kind, net.into(), others.iter().copied().map(public).collect())
    });
    assert_eq!(found.collect::<Vec<_>>(), expected);
}

#[test]
fn only_transfers_of_simple_outputs_without_terms_are_not_parsed() {
    let chain = Chain::new();
    let owner = Arc::new(key(1));
    let commit = |draft: Draft| {
        let signed = chain.commit(draft.sign());
        let block = chain.store.block_to_follow(chain.store.tip().height).unwrap();
        (signed, source::outlines(&*chain.store, &block).unwrap()[0].is_plain)
    };
    let (made, create) = commit(Draft::create(&owner, Value::Null).to(&owner, 3));
    let spend = |at, outputs: &[Share]| Draft {
        outputs: outputs.to_vec(),
        ..Draft::transfer(&owner, made.id, at)
    };
    let (split, payment) = commit(spend(made.output(0), &[share(&[1], 2), share(&[1], 1)]));
    let (_, joint) = commit(spend(split.output(0), &[share(&[1, 2], 2)]));
    let (_, retirement) =
        commit(spend(split.output(1), &[share(&[1], 1)]).with(|it| it.retire = Some(0)));
    assert_eq!([create, payment, joint, retirement], [false, true, false, false]);
}

#[tokio::test]
async fn a_key_that_has_not_signed_is_not_named_as_a_payer() {
    let chain = Chain::new();
    let forger = Arc::new(key(1));
    let issue = |output| Draft { outputs: vec![output], ..Draft::create(&forger, Value::Null) };
    let mut either = share(&[1, 2], 1);
    let Condition::Threshold { threshold, .. } = &mut either.condition else { unreachable!() };
    *threshold = 1;
    let made = chain.commit(issue(either.clone()).sign());
    let spend = Spend {
        output: made.output(0),
        owners: either.condition.keys(),
        condition: either.condition,
    };
    let mut paid = build::prepare(made.id, "null", &[spend], &[share(&[3], 1)]).unwrap();
    paid.sign(&[&*forger]);
    chain.federation.commit(&*chain.store, &[paid.signed().unwrap().into()]);
    let movements = chain.now(&chain.open()).await.movements(&all_of(public(3))).unwrap().items;
    let payers: Vec<_> = movements.into_iter().map(|it| it.counterparties).collect();
    assert_eq!(payers, [[public(1)]]);
}

#[tokio::test]
async fn an_act_of_the_authority_is_a_loss_of_the_owners_and_nothing_for_the_authority() {
    let chain = Chain::new();
    let [issuer, authority] = [1, 7].map(|it| Arc::new(key(it)));
    let commit = |draft: Draft| {
        chain.commit(draft.with(|it| it.chain = Some(chain.federation.genesis.chain())).sign())
    };
    let class = json!({"name": "a", "version": 1, "administrators": [public(1)], "issuers": [public(1)],
        "authority": {"keys": [public(7)], "may": ["reassign", "withdraw"]}});
    commit(Draft::create(&issuer, class).with(|it| it.declares = Some(Declares::Class)));
    let class = ClassReference { name: "a".to_owned(), version: 1, unique: Vec::new() };
    let made = commit(
        Draft::create(&issuer, Value::Null).to(&issuer, 30).with(|it| it.class = Some(class)),
    );
    let spend = |signer, at, outputs: &[Share]| Draft {
        outputs: outputs.to_vec(),
        ..Draft::transfer(signer, made.id, at)
    };
    let escrow = Escrow { output: 1, receiver: public(2), until: 99_000 };
    let held = commit(
        spend(&issuer, made.output(0), &[share(&[1], 20), share(&[1, 2], 10)])
            .with(|it| it.escrow = vec![escrow]),
    );
    let act = |act: &str, from: &[u32], at, outputs: &[Share]| {
        let from = Vec::from_iter(from.iter().copied().map(public));
        let retire = (act == "withdraw").then_some(0);
        let metadata =
            json!({"reason": "order", "$cairn": {"authority": {"act": act, "from": from}}});
        commit(Draft { metadata, ..spend(&authority, at, outputs) }.with(|it| it.retire = retire))
    };
    let rest = act("reassign", &[1], held.output(0), &[share(&[3], 5), share(&[1], 15)]);
    act("withdraw", &[1], rest.output(1), &[share(&[1], 4), share(&[1], 11)]);
    act("reassign", &[1, 2], held.output(1), &[share(&[3], 10)]);
    #[rustfmt::skip]
    let table: [(u32, &str, [i128; 4], &[u32]); 6] = [
        (1, "sent",     [-5, 0, 0, 0],  &[3]),
        (1, "retired",  [-4, 0, 0, 0],  &[]),
        (1, "sent",     [0, 0, 0, -10], &[2, 3]),
        (2, "sent",     [0, 0, -10, 0], &[1, 3]),
        (3, "received", [5, 0, 0, 0],   &[]),
        (3, "received", [10, 0, 0, 0],  &[]),
    ];
    let now = chain.now(&chain.open()).await;
    let found = [1, 2, 3, 7].into_iter().flat_map(|owner| {
        let range = MovementRange { opening: Height(3), ..all_of(public(owner)) };
        let movements = now.movements(&range).unwrap().items.into_iter();
        movements.map(move |it| (owner, it.kind.name(), it.net, it.counterparties))
    });
    let expected = table.map(|(owner, kind, net, others)| {
        (owner, kind, net.into(), others.iter().copied().map(public).collect())
    });
    assert_eq!(found.collect::<Vec<_>>(), expected);
    let supply = now.supply(&made.id).unwrap().unwrap();
    assert_eq!((supply.retired, supply.circulating, supply.holders), (4, 26, 2));
    assert_eq!(now.escrows(&public(2), 0, 10).unwrap().items, []);
}

#[tokio::test]
async fn issues_add_up_beyond_64_bits_and_declarations_and_statements_are_no_holdings() {
    let chain = Chain::new();
    let issuer = Arc::new(key(1));
    let draft = |data| {
        Draft::create(&issuer, data).with(|it| it.chain = Some(chain.federation.genesis.chain()))
    };
    let class = json!({"name": "kwh", "version": 1, "administrators": [public(1)], "issuers": [public(1)], "reissuable": true});
    chain.commit(draft(class).with(|it| it.declares = Some(Declares::Class)).sign());
    let class = ClassReference { name: "kwh".to_owned(), version: 1, unique: Vec::new() };
    let issue = |asset, amount| {
        let draft = draft(Value::Null).to(&issuer, amount);
        chain.commit(draft.with(|it| (it.class, it.issue) = (Some(class.clone()), asset)).sign())
    };
    let asset = issue(None, AMOUNT_MAX).id;
    issue(Some(asset), AMOUNT_MAX);
    issue(Some(asset), AMOUNT_MAX - 1);
    let said = chain
        .commit(draft(json!({"a": 1})).with(|it| it.about = Some(Subject::Asset(asset))).sign());
    let total = 3 * i128::from(AMOUNT_MAX) - 1;
    assert_eq!(chain.amounts().await, [total]);
    let unindexed =
        chain.open().unindexed(public(1), chain.store.tip().height, SumLimits::LARGE).unwrap();
    let amounts = unindexed.balances(0, 10).unwrap().items.into_iter().map(|row| row.amounts.own);
    assert_eq!(Vec::from_iter(amounts), [total]);
    chain.commit(
        Draft::transfer(&issuer, said.id, said.output(0)).with(|it| it.retire = Some(0)).sign(),
    );
    let now = chain.now(&chain.open()).await;
    assert_eq!(now.movements(&all_of(public(1))).unwrap().items.len(), 3);
    assert_eq!(now.supply(&asset).unwrap().unwrap().issued, total.unsigned_abs());
    assert_eq!(now.supply(&said.id).unwrap(), None);
}

#[tokio::test]
async fn the_index_works_only_on_demand_unless_it_is_always_current() {
    let chain = Chain::new();
    chain.give(1);
    let idle = chain.open();
    let settings = AccountsSettings { directory: None, always_current: true };
    let eager = Accounts::open(settings, chain.store.clone(), Arc::default()).unwrap();
    let mut progress = eager.shared.progress.subscribe();
    drop(
        tokio::time::timeout(TIMEOUT, progress.wait_for(|it| it.at(Height(1)).is_ok()))
            .await
            .unwrap(),
    );
    drop(idle);
    assert!(!chain.directory.exists());
    assert_eq!(
        eager.at(Height(2), Duration::ZERO).await.err(),
        Some(NotIndexed::Behind(Height(1)))
    );
}

#[tokio::test]
async fn an_index_of_another_branch_or_format_is_rebuilt() {
    let mut chain = Chain::new();
    for branch in [&[1, 2][..], &[1, 3], &[1], &[4, 5, 6]] {
        chain.store = Arc::new(MemoryStore::new(&chain.federation.genesis));
        for amount in branch {
            chain.give(u64::try_from(*amount).unwrap());
        }
        assert_eq!(chain.amounts().await, branch);
    }
    let check = || remove_if_unusable(&chain.directory, &*chain.store).unwrap();
    assert_eq!(check(), None);
    let table = Table::open(Some(&chain.directory), Check::Full).unwrap();
    table.put(LAST_BLOCK, &LastBlock { format: FORMAT + 1, ..table.required(LAST_BLOCK).unwrap() });
    table.flush().unwrap();
    drop(table);
    assert!(check().unwrap().contains("format"));
    assert!(!chain.directory.exists());
}

#[tokio::test]
async fn an_index_that_cannot_be_opened_now_is_kept() {
    let chain = Chain::new();
    chain.give(7);
    chain.amounts().await;
    let _holder = Table::open(Some(&chain.directory), Check::Full).unwrap();
    assert_eq!(remove_if_unusable(&chain.directory, &*chain.store).unwrap(), None);
    assert!(chain.directory.exists());
}

#[tokio::test]
async fn no_changed_cut_or_missing_file_changes_an_answer() {
    let harms: [fn(&Path); 3] = [
        |file| fs::remove_file(file).unwrap(),
        |file| fs::write(file, b"").unwrap(),
        |file| {
            use std::os::unix::fs::FileExt;
            let file = fs::OpenOptions::new().write(true).open(file).unwrap();
            file.write_all_at(b"\xa5\x5a", file.metadata().unwrap().len().min(4096) / 3).unwrap();
        },
    ];
    let chain = Chain::new();
    chain.give(7);
    for (kind, harm) in harms.iter().enumerate() {
        for number in 0.. {
            let _ = fs::remove_dir_all(&chain.directory);
            chain.amounts().await;
            let Some(file) = files_below(&chain.directory).into_iter().nth(number) else {
                assert!(number > 4);
                break;
            };
            harm(&file);
            assert_eq!(chain.amounts().await, [7], "harm {kind} to {}", file.display());
        }
    }
}

#[tokio::test]
async fn a_read_that_meets_damage_fails_and_starts_a_rebuild() {
    let chain = Chain::new();
    let asset = chain.give(7).id;
    let accounts = chain.open();
    let now = chain.now(&accounts).await;
    let number = |name: [u8; 32]| names::number_of(&now.table, &name).unwrap().unwrap();
    now.table.put(&Family::Account.key(&(number(public(1).0), number(asset.0))), &0_u8);
    assert!(matches!(now.balance(&public(1), &asset), Err(StoreError::Unreachable(_))));
    drop(now);
    assert_eq!(chain.now(&accounts).await.balance(&public(1), &asset).unwrap().own, 7);
}

#[tokio::test]
async fn after_a_join_from_a_snapshot_it_waits_for_the_earlier_blocks_and_says_so() {
    let chain = Chain::new();
    let [source, joined] = ["source", "joined"].map(|name| -> Arc<dyn Store> {
        let path = chain.directory.join(name);
        let genesis = Arc::clone(&chain.federation.genesis);
        fs::create_dir_all(&path).unwrap();
        Arc::new(Embedded::open(&path, genesis, DamagedBlocks::Fetch).unwrap())
    });
    let blocks =
        [1, 2, 3].map(|amount| chain.federation.commit(&*source, &[chain.give(amount).bytes]));
    let mut parts = snapshot_parts(source.snapshots().unwrap(), Height(2)).map(Result::unwrap);
    joined.block_tree().copy_from(&*source).unwrap();
    joined
        .snapshots()
        .unwrap()
        .install(&blocks[1], blocks[2].header.state_root, &mut parts)
        .unwrap();
    let accounts =
        Accounts::open(AccountsSettings::default(), joined.clone(), Arc::default()).unwrap();
    let why = loop {
        if let NotIndexed::Blocked(why) =
            accounts.at(Height(2), Duration::from_millis(10)).await.err().unwrap()
        {
            break why;
        }
    };
    assert!(why.contains("needs all blocks"), "{why}");
    joined.repair(&blocks[0]).unwrap();
    let then = accounts.at(Height(2), TIMEOUT).await.unwrap();
    assert_eq!(then.balances(&public(1), 0, 10).unwrap().items.len(), 2);
    source.stop();
    joined.stop();
}
