//! Labels, dates and counts on a ledger with every kind of term.

use cairn_api_types::AssetKind;
use cairn_ledger::terms::{ClassReference, Declares, Subject};
use cairn_store::testing::{Draft, TermsScenario};

use super::*;
use crate::{IdPrefix, Label};

#[test]
fn labels_and_heights_select_and_count_as_a_scan_does() {
    let federation = Federation::newest(1);
    let scenario = TermsScenario::new(federation.genesis.chain(), vec![federation.member(0)]);
    let store = Arc::new(MemoryStore::new(&federation.genesis));
    let ledger = Ledger { federation, store, ..Ledger::new() };
    let scratch = Scratch::absent();
    let steps: Vec<_> = scenario.setup().into_iter().chain(scenario.continuation()).collect();
    for step in &steps {
        let block: Vec<_> = step.iter().map(|(signed, _)| Arc::clone(&signed.bytes)).collect();
        ledger.federation.commit(&*ledger.store, &block);
    }
    let search = ledger.search(&scratch);
    let naive = Search::without_index(ledger.store.clone());
    wait(&search, ledger.tip());
    let rough = steps[1][0].0.id;
    let polished = steps[8][1].0.id;
    let prefix =
        |rest| Label::Id(IdPrefix::parse(&format!("{:.8}{rest}", rough.to_string())).unwrap());
    // Each label with the number of its assets and of its transactions.
    let table = [
        (Label::Kind(AssetKind::Asset), 5, 13),
        (Label::Kind(AssetKind::Statement), 2, 3),
        (Label::Class("energy".to_owned()), 1, 7),
        (Label::Issuer(key(902).public()), 2, 3),
        (Label::Issuer(scenario.seller.public()), 0, 0),
        (Label::About(Subject::Asset(polished)), 2, 2),
        (Label::Parent(rough), 1, 1),
        (Label::NewClass, 2, 2),
        (Label::Vote(1), 1, 1),
        (prefix(""), 1, 1),
        (prefix("00000000"), 0, 0),
    ];
    let by_serial = SortBy::Field(Path::parse("asset.serial").unwrap());
    for (label, assets, transactions) in table {
        let of = |rows| Selection { rows, labels: vec![label.clone()], most: 2, ..everything() };
        let counts = [Rows::Assets, Rows::Transactions].map(|it| search.count(&of(it)).unwrap());
        assert_eq!(counts, [assets, transactions], "{label:?}");
        for selection in [
            of(Rows::Assets),
            of(Rows::Outputs),
            Selection {
                heights: Height(3)..=Height(16),
                sort: by_serial.clone(),
                ..of(Rows::Transactions)
            },
            Selection {
                owner: Some(scenario.seller.public()),
                spent: Some(false),
                ..of(Rows::Outputs)
            },
        ] {
            assert_eq!(pages(&search, &selection), pages(&naive, &selection), "{selection:?}");
        }
    }
}

#[test]
fn the_unspent_outputs_of_other_classes_cost_no_transaction() {
    for assets in [2, 20] {
        let federation = Federation::newest(1);
        let store = Arc::new(MemoryStore::new(&federation.genesis));
        let owner = Arc::new(key(1));
        let commit = |draft: Draft| {
            let signed = draft.with(|it| it.chain = Some(federation.genesis.chain())).sign();
            assert_eq!(federation.commit(&*store, &[signed.bytes]).header.committed, 1);
        };
        for (name, count) in [("ore", assets), ("gem", 1)] {
            let class = serde_json::json!({
                "name": name, "version": 1, "administrators": [], "issuers": [owner.public()],
            });
            let declaration = Draft::create(&owner, class);
            commit(declaration.with(|it| it.declares = Some(Declares::Class)));
            for number in 0..count {
                let class =
                    ClassReference { name: name.to_owned(), version: 1, unique: Vec::new() };
                let draft = Draft::create(&owner, serde_json::json!({"number": number}));
                commit(draft.with(|it| it.class = Some(class)));
            }
        }
        let ledger = Ledger { federation, store, ..Ledger::new() };
        let scratch = Scratch::absent();
        let selection = Selection {
            owner: Some(owner.public()),
            spent: Some(false),
            labels: vec![Label::Class("gem".to_owned())],
            ..Selection::all(Rows::Outputs, ledger.tip())
        };
        let page = ledger.search(&scratch).select(&selection).unwrap().found;
        // The two declarations have no class, and are read too.
        assert_eq!((page.rows.len(), page.explanation.examined), (1, 3), "{assets} other assets");
    }
}

#[test]
fn revoked_statements_cost_no_transaction_of_the_others() {
    let examined = [10, 60].map(|count| {
        let federation = Federation::newest(1);
        let store = Arc::new(MemoryStore::new(&federation.genesis));
        let issuer = Arc::new(key(1));
        let commit = |draft: Draft| {
            let signed = draft.with(|it| it.chain = Some(federation.genesis.chain())).sign();
            let block = federation.commit(&*store, &[Arc::clone(&signed.bytes)]);
            assert_eq!(block.header.committed, 1);
            signed
        };
        let statements = Vec::from_iter((0..count).map(|number| {
            let draft = Draft::create(&issuer, serde_json::json!({"number": number}));
            commit(draft.with(|it| it.about = Some(Subject::Key(issuer.public()))))
        }));
        for revoked in [7, 1, 4].map(|at| &statements[at]) {
            let draft = Draft::transfer(&issuer, revoked.id, revoked.output(0));
            commit(draft.with(|it| it.retire = Some(0)));
        }
        let ledger = Ledger { federation, store, ..Ledger::new() };
        let scratch = Scratch::absent();
        let search = ledger.search(&scratch);
        let naive = Search::without_index(ledger.store.clone());
        wait(&search, ledger.tip());
        let revoked = Selection {
            spent: Some(true),
            labels: vec![Label::Kind(AssetKind::Statement), Label::Creation],
            ..Selection::all(Rows::Outputs, ledger.tip())
        };
        for selection in [
            Selection { most: 2, ..revoked.clone() },
            Selection { most: 2, descending: true, ..revoked.clone() },
            Selection { as_of: Height(ledger.tip().0 - 1), ..revoked.clone() },
            Selection { heights: Height(3)..=Height(6), ..revoked.clone() },
        ] {
            assert_eq!(pages(&search, &selection), pages(&naive, &selection), "{selection:?}");
        }
        let page = search.select(&revoked).unwrap().found;
        assert_eq!(page.rows.len(), 3);
        page.explanation.examined
    });
    assert_eq!(examined, [6, 6], "three revocations and their statements");
}
