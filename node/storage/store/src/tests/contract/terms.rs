//! What terms add to a store: entries of the registry, further issues and retired outputs.

use cairn_ledger::execution::Outcome;

use super::*;
use crate::{
    rows::Rows,
    testing::{Step, TermsScenario},
};

pub(super) fn terms_are_enforced_after_reopening_and_a_scrub(make: Make<'_>) {
    let chain = TermsChain::new();
    let (store, reopen) = make(&chain.federation.genesis);
    chain.set_up(&*store);
    chain.check(&*store);
    store.stop();
    let store = reopen(store);
    chain.check(&*store);
    chain.commit(&*store, &chain.scenario.continuation());
    store.scrub().unwrap();
    assert_eq!(store.damage_counts().damaged, 0);
    chain.check(&*store);
}

/// Runs the [`TermsScenario`] on stores.
pub(crate) struct TermsChain {
    pub(crate) federation: Federation,
    pub(crate) scenario: TermsScenario,
}

impl TermsChain {
    pub(crate) fn new() -> Self {
        let federation = Federation::newest(4);
        let members = (0..3).map(|at| federation.member(at)).collect();
        Self { scenario: TermsScenario::new(federation.genesis.chain(), members), federation }
    }

    pub(crate) fn set_up(&self, store: &dyn Store) {
        self.commit(store, &self.scenario.setup());
    }

    /// Commits steps in blocks that fit the small segments of tests.
    pub(crate) fn commit(&self, store: &dyn Store, steps: &[Step]) -> Vec<Arc<Block>> {
        steps.chunks(3).map(|steps| self.commit_block(store, steps)).collect()
    }

    /// Checks the outcomes, and that a replay gives the same rows.
    fn commit_block(&self, store: &dyn Store, steps: &[Step]) -> Arc<Block> {
        let (body, expected): (Vec<_>, Vec<_>) =
            steps.concat().into_iter().map(|(signed, code)| (signed.bytes, code)).unzip();
        let (block, changes) = self.federation.decide(store, &body);
        let codes = block.outcomes.iter().map(|outcome| match outcome {
            Outcome::Committed => None,
            Outcome::Refused(why) => Some(why.code()),
        });
        assert_eq!(codes.collect::<Vec<_>>(), expected, "{:?}", block.outcomes);
        assert_eq!(Rows::from_block(&block), Ok(Rows::from_changes(&block, &changes)));
        store.commit(&block, &changes).unwrap();
        block
    }

    /// Checks the refusals and the reads of a store that has the setup.
    pub(crate) fn check(&self, store: &dyn Store) {
        let scenario = &self.scenario;
        self.commit(store, &scenario.refusals());
        let [energy, issue, retirement] =
            [scenario.energy(), scenario.issue(50), scenario.retirement()].map(|it| it.sign());
        let places = store.transactions_of(&energy.id, 3).unwrap().into_iter();
        let history: Vec<_> = places.map(|it| store.transaction(it).unwrap().unwrap()).collect();
        assert_eq!(history, [&energy, &issue, &retirement].map(|it| Arc::clone(&it.bytes)));
        assert_eq!(store.last_transaction_of(&issue.id).unwrap(), None, "an issue is no asset");
        for (spent, is_listed) in [(Spent::Yes, true), (Spent::No, false)] {
            let outputs = store.outputs_of(&scenario.seller.public(), spent, 99).unwrap();
            assert_eq!(outputs.contains(&retirement.output(0)), is_listed, "{spent:?}");
        }
    }
}
