use std::{fs, path::PathBuf, sync::Arc};

use cairn_keys as keys;
use cairn_ledger::{
    block::Block, federation::FederationTip, json::Strictness, signature::SigningKey, transaction,
};
use cairn_store::{
    Store,
    testing::{Federation, key},
};
use cairn_testing::openssl;

use super::*;
use crate::config::Overrides;

/// The files of a stopped validator, which is the first of two.
struct Stopped {
    federation: Federation,
    home: PathBuf,
}

impl Stopped {
    /// A validator with an empty ledger, and a consensus key that has signed nothing.
    fn new(test: &str) -> Self {
        let home = std::env::temp_dir().join(format!("cairn-doctor-{test}-{}", std::process::id()));
        let stopped = Self { federation: Federation::newest(2), home };
        let Self { federation, home } = &stopped;
        keys::make_directory(&home.join("data")).unwrap();
        fs::write(home.join("genesis.json"), federation.genesis.to_json()).unwrap();
        keys::write_new(&home.join("member.key"), &federation.member(0)).unwrap();
        stopped.set_unused_key(&federation.keys[0]);
        stopped.with_store(|_| ());
        stopped
    }

    fn set_unused_key(&self, key: &SigningKey) {
        let path = self.home.join("data/consensus.key");
        let _ = fs::remove_file(&path);
        keys::write_new(&path, key).unwrap();
    }

    fn config(&self, sections: &str) -> Config {
        let text = format!(
            "name = 'validator-000'\ndata = 'data'\ngenesis = 'genesis.json'\nmember_key = 'member.key'\n\
             [peers]\nvalidator-001 = '127.0.0.1:9987'\n{sections}"
        );
        let path = self.home.join("cairn.toml");
        fs::write(&path, text).unwrap();
        Config::load(&path, &Overrides::default()).unwrap()
    }

    /// Opens the store, which creates it, and passes it to `change`.
    fn with_store(&self, change: impl FnOnce(&dyn Store)) {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let _within = runtime.enter();
        let opened = OpenedNode::open(&self.config(""), None, &Findings::ignored()).unwrap();
        change(&*opened.store);
        opened.store.stop();
    }

    /// Stores a first block, in which a validator registers a consensus key.
    fn register(&self, validator: u8, key: &SigningKey) {
        let founded = FederationTip::founded(&self.federation.genesis);
        let member = self.federation.member(validator);
        let bytes = founded.record().registration(&key.public(), Height(0), &member).unwrap();
        let bytes: Arc<[u8]> = bytes.into();
        let parsed = transaction::parse(Arc::clone(&bytes), Strictness::Strict).unwrap();
        self.with_store(|store| {
            let (block, changes) = self.federation.decide(store, &[bytes]);
            let mut block = Block::clone(&block);
            block.header.federation = founded.after(Height(1), [&parsed]).1;
            block.certificate = self.federation.certify(&block.header);
            store.commit(&Arc::new(block), &changes).unwrap();
        });
    }

    /// The findings besides those of the store and the search index: the problem, the file below the
    /// home directory, and whether it was repaired.
    fn findings(&self, sections: &str) -> Vec<(Problem, PathBuf, bool)> {
        let Examination { mut findings, outcome } = examine(&self.config(sections));
        outcome.unwrap();
        findings.retain(|it| !matches!(it.problem, Problem::Store(_) | Problem::Search(_)));
        let row = |it: Finding<Problem>| {
            (it.problem, it.path.strip_prefix(&self.home).unwrap().to_owned(), it.is_repaired)
        };
        findings.into_iter().map(row).collect()
    }

    /// Asserts that the examination sets the consensus key `old` aside for this reason, and only once.
    fn assert_sets_aside(&self, old: &SigningKey, problem: Problem) {
        let cannot_sign = (Problem::CannotSign, PathBuf::from("data"), false);
        let set_aside = (problem, "data/consensus.key".into(), true);
        assert_eq!(self.findings(""), [set_aside, cannot_sign.clone()]);
        let kept = keys::read(&self.home.join("data/consensus.key.old")).unwrap();
        assert_eq!(kept.public(), old.public());
        assert_eq!(self.findings(""), [cannot_sign]);
    }
}

impl Drop for Stopped {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.home);
    }
}

#[test]
fn a_key_that_the_chain_has_replaced_is_found_and_set_aside() {
    let stopped = Stopped::new("replaced");
    stopped.register(0, &key(1));
    stopped.assert_sets_aside(&stopped.federation.keys[0], Problem::ReplacedKey);
}

#[test]
fn an_unused_key_that_another_validator_has_registered_is_found_and_set_aside() {
    let stopped = Stopped::new("taken");
    stopped.set_unused_key(&key(1));
    stopped.register(1, &key(1));
    stopped.assert_sets_aside(&key(1), Problem::TakenKey);
}

#[test]
fn a_damaged_slot_of_the_journal_is_found() {
    /// The second page of a journal.
    const FIRST_SLOT: std::ops::Range<usize> = 4096..8192;

    let stopped = Stopped::new("journal");
    assert_eq!(stopped.findings(""), []);
    let journal = stopped.home.join("data/journal");
    let mut bytes = fs::read(&journal).unwrap();
    bytes[FIRST_SLOT].fill(0xff);
    fs::write(&journal, bytes).unwrap();
    assert_eq!(stopped.findings(""), [(Problem::ChangedJournal, "data/journal".into(), false)]);
}

#[test]
fn a_certificate_is_found_only_if_it_expires_soon() {
    let stopped = Stopped::new("certificate");
    let findings_with = |days: &str| {
        let path = |file: &str| stopped.home.join(file).display().to_string();
        #[rustfmt::skip]
        openssl(&[
            "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
            "-days", days, "-subj", "/CN=localhost", "-out", &path("tls.crt"), "-keyout", &path("tls.key"),
        ]);
        stopped.findings("[api.tls]\ncertificates = 'tls.crt'\nkey = 'tls.key'\n")
    };
    assert_eq!(findings_with("30"), []);
    let found = findings_with("3");
    // Three whole days are left only during the second in which the certificate was made.
    let expected = |days| [(Problem::Certificate(Expiry::InDays(days)), "tls.crt".into(), false)];
    assert!(found == expected(2) || found == expected(3), "{found:?}");
}
