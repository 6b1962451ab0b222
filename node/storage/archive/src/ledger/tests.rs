//! An exported ledger can be imported again. One that is damaged, truncated or of another chain is
//! rejected with the height of the error.

use std::{fs, path::Path, sync::Arc};

use cairn_ledger::{
    ids::Height,
    trust::{Checkpoint, Trust},
};
use cairn_testing::Scratch;

use super::{
    EmbeddedDestination, Export, LedgerReader, ScratchState, Visitor, certificates_of, verify, walk,
};
use crate::{Error, Trusted, Unattended, error::DirectoryFault};
use cairn_history::History;
use cairn_store::testing::{Federation, TermsScenario, create, key, transfer};
use cairn_store::{DamagedBlocks, Store, StoreReader, embedded::Embedded, memory::MemoryStore};

fn names(scratch: &Scratch) -> Vec<String> {
    let entries = fs::read_dir(&scratch.0).unwrap();
    let mut names: Vec<_> =
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

/// A chain of three blocks: an asset, its transfer, another asset.
fn chain() -> (Federation, MemoryStore) {
    let federation = Federation::new(1);
    let store = MemoryStore::new(&federation.genesis);
    let alice = key(1);
    let bob = key(2);
    let asset = create(&alice, "a", &[(&[alice.public()], 1)]);
    federation.commit(&store, std::slice::from_ref(&asset.bytes));
    let spends = [(&alice, asset.output(0))];
    let to_bob = transfer(asset.id, &spends, &[(&[bob.public()], 1)]);
    federation.commit(&store, &[to_bob.bytes]);
    federation.commit(&store, &[create(&bob, "b", &[(&[bob.public()], 1)]).bytes]);
    (federation, store)
}

fn blocks<'a>(store: &'a dyn Store, federation: &'a Federation) -> Export<'a> {
    Export { store, genesis: &federation.genesis, history: History::founded(&federation.genesis) }
}

/// Verifies a file as `verify ledger` does. Returns the number of blocks.
fn check(path: &Path, federation: &Federation) -> Result<u64, Error> {
    let mut source = LedgerReader::open(path, &federation.genesis)?;
    let trusted = Trusted::of(Arc::clone(&federation.genesis));
    let audit = verify(&mut source, &trusted, None, &Unattended)?;
    Ok(audit.tip().height.0)
}

fn import(path: &Path, federation: &Federation, data: &Path) -> Result<u64, Error> {
    let mut source = LedgerReader::open(path, &federation.genesis)?;
    let trusted = Trusted::of(Arc::clone(&federation.genesis));
    let audit = super::import(&mut source, &trusted, &EmbeddedDestination(data), &Unattended)?;
    Ok(audit.tip().height.0)
}

#[test]
fn an_exported_ledger_is_imported_byte_for_byte() {
    let scratch = Scratch::new("round");
    let (federation, store) = chain();
    let out = scratch.0.join("ledger");
    blocks(&store, &federation).to_files(&out, &Unattended).unwrap();
    let mut stream = Vec::new();
    blocks(&store, &federation).to_stream(&mut stream, &Unattended).unwrap();
    fs::write(scratch.0.join("stream"), stream).unwrap();
    assert_eq!(names(&scratch), ["ledger", "ledger.certificates", "stream"], "no drafts are left");

    for (name, file) in [("one", "ledger"), ("two", "stream")] {
        let data = scratch.0.join(name);
        assert_eq!(import(&scratch.0.join(file), &federation, &data).unwrap(), 3);
        let imported =
            Embedded::open(&data, Arc::clone(&federation.genesis), DamagedBlocks::Refuse).unwrap();
        assert_eq!(imported.tip_and_state(), store.tip_and_state());
        for height in (1..=3).map(Height) {
            assert_eq!(imported.block(height).unwrap(), store.block(height).unwrap());
        }
        let again = scratch.0.join(format!("{name}-again"));
        blocks(&imported, &federation).to_files(&again, &Unattended).unwrap();
        assert_eq!(fs::read(&again).unwrap(), fs::read(&out).unwrap());
        imported.stop();
    }
}

#[test]
fn a_state_on_disk_gives_the_outcomes_of_one_in_memory() {
    let scratch = Scratch::new("spilled");
    let federation = Federation::newest(1);
    let store = MemoryStore::new(&federation.genesis);
    let alice = key(1);
    let terms = TermsScenario::new(federation.genesis.chain(), vec![federation.member(0)]);
    // The first block has several shares. A duplicate and a double spend follow it.
    let assets: Vec<_> =
        (0..300).map(|it| create(&alice, &it.to_string(), &[(&[alice.public()], 1)])).collect();
    federation.commit(&store, &Vec::from_iter(assets.iter().map(|it| it.bytes.clone())));
    for to in [2, 2, 3] {
        let spent =
            transfer(assets[0].id, &[(&alice, assets[0].output(0))], &[(&[key(to).public()], 1)]);
        federation.commit(&store, &[spent.bytes]);
    }
    for step in [terms.setup(), terms.refusals(), terms.continuation()].concat() {
        federation.commit(&store, &Vec::from_iter(step.into_iter().map(|(it, _)| it.bytes)));
    }
    let out = scratch.0.join("ledger");
    blocks(&store, &federation).to_files(&out, &Unattended).unwrap();

    let mut state = ScratchState::new(Some(&scratch.0)).unwrap();
    state.recent_bytes_max = 0;
    let mut visitor = Visitor { state, monitor: &Unattended, each: |_| Ok(()) };
    let mut source = LedgerReader::open(&out, &federation.genesis).unwrap();
    let audit =
        walk(&mut source, &Trusted::of(federation.genesis), &Unattended, &mut visitor).unwrap();
    assert_eq!(*audit.tip(), store.tip());
    assert!(audit.totals().refused > 2);
    assert!(scratch.0.join(&names(&scratch)[0]).join("rows").exists());
    drop(visitor);
    assert_eq!(names(&scratch), ["ledger", "ledger.certificates"]);
    assert!(matches!(ScratchState::new(Some(&out)), Err(Error::Scratch(_))));
}

#[test]
fn existing_files_and_directories_are_not_overwritten() {
    let scratch = Scratch::new("there");
    let (federation, store) = chain();
    let out = scratch.0.join("ledger");
    for there in [out.clone(), certificates_of(&out)] {
        fs::write(&there, "mine").unwrap();
        let error = blocks(&store, &federation).to_files(&out, &Unattended).unwrap_err();
        assert!(error.to_string().contains("not overwritten"), "{error}");
        assert_eq!(fs::read_to_string(&there).unwrap(), "mine");
        assert_eq!(names(&scratch).len(), 1, "no drafts are left");
        fs::remove_file(&there).unwrap();
    }
    blocks(&store, &federation).to_files(&out, &Unattended).unwrap();
    let data = scratch.0.join("data");
    fs::create_dir(&data).unwrap();
    fs::write(data.join("file"), "mine").unwrap();
    let error = import(&out, &federation, &data).unwrap_err();
    assert!(matches!(error, Error::Directory(DirectoryFault::NotEmpty(_))), "{error}");
    fs::remove_file(data.join("file")).unwrap();
    // An empty directory is filled, because it may be a volume.
    assert_eq!(import(&out, &federation, &data).unwrap(), 3);
    fs::remove_dir_all(&data).unwrap();

    // The path of the draft is in use by something else.
    let draft = scratch.0.join("data.importing");
    fs::create_dir(&draft).unwrap();
    fs::write(draft.join("half"), "").unwrap();
    let error = import(&out, &federation, &data).unwrap_err();
    assert!(matches!(error, Error::Directory(DirectoryFault::ForeignDraft(_))), "{error}");
    // The draft of an import that was killed is replaced.
    fs::write(draft.join("importing"), "").unwrap();
    assert_eq!(import(&out, &federation, &data).unwrap(), 3);
    assert_eq!(names(&scratch), ["data", "ledger", "ledger.certificates"]);
    assert!(!data.join("importing").exists() && !data.join("half").exists());
}

#[test]
fn a_rejected_ledger_leaves_no_files_and_names_the_height() {
    let scratch = Scratch::new("refused");
    let (federation, store) = chain();
    let out = scratch.0.join("ledger");
    blocks(&store, &federation).to_files(&out, &Unattended).unwrap();
    let mut damaged = fs::read(&out).unwrap();
    *damaged.last_mut().unwrap() ^= 1;
    fs::write(&out, damaged).unwrap();
    let data = scratch.0.join("data");
    let error = import(&out, &federation, &data).unwrap_err();
    assert!(error.to_string().contains("block 3"), "{error}");
    assert!(error.to_string().contains("nothing was imported"), "{error}");
    assert_eq!(names(&scratch), ["ledger", "ledger.certificates"]);

    let stranger = Federation::named("another", 1);
    let error = import(&out, &stranger, &data).unwrap_err();
    assert!(error.to_string().contains(&stranger.genesis.chain().to_string()), "{error}");
    assert_eq!(names(&scratch), ["ledger", "ledger.certificates"]);
}

/// The end of each block's record in a stream, after the header.
fn ends(stream: &[u8]) -> Vec<usize> {
    let mut at = 22 + 32;
    let mut ends = Vec::new();
    loop {
        for _ in 0..2 {
            let length = u32::from_be_bytes(stream[at..at + 4].try_into().unwrap()) as usize;
            if length == 0 {
                return ends;
            }
            at += 4 + length;
        }
        ends.push(at);
    }
}

#[test]
fn a_truncated_or_changed_stream_is_rejected_with_the_height() {
    let scratch = Scratch::new("stream");
    let (federation, store) = chain();
    let mut stream = Vec::new();
    blocks(&store, &federation).to_stream(&mut stream, &Unattended).unwrap();
    let path = scratch.0.join("stream");
    let ends = ends(&stream);
    let height = |at: usize| 1 + ends.iter().filter(|end| **end <= at).count();
    let refused = |bytes: &[u8], at: usize, what: &str| {
        fs::write(&path, bytes).unwrap();
        let error = match check(&path, &federation) {
            Ok(blocks) => panic!("{what} at byte {at}: {blocks} blocks were taken"),
            Err(error) => error.to_string(),
        };
        let height = height(at);
        let named = at < 54
            || error.contains(&format!("block {height}"))
            || error.contains(&format!("after block {}", height - 1));
        assert!(named, "{what} at byte {at}, block {height}: {error}");
    };
    for at in 0..stream.len() {
        refused(&stream[..at], at, "cut");
        // The test of the audit changes every byte of every block.
        if at % 5 == 0 {
            let mut changed = stream.clone();
            changed[at] ^= 1;
            refused(&changed, at, "changed");
        }
    }
    let longer = [&stream[..], b"x"].concat();
    refused(&longer, stream.len(), "longer");
    // Complete blocks in the wrong order.
    let block = |at: usize| &stream[if at == 0 { 54 } else { ends[at - 1] }..ends[at]];
    let head = &stream[..54];
    let tail = &stream[ends[2]..];
    for (order, fault) in
        [(&[0, 2][..], ends[0]), (&[0, 0, 1, 2], ends[0]), (&[1, 2], 54), (&[0, 1], ends[1])]
    {
        let body: Vec<u8> = order.iter().flat_map(|at| block(*at).to_vec()).collect();
        refused(&[head, &body, tail].concat(), fault, "out of order");
    }
}

#[test]
fn two_files_must_belong_together() {
    let scratch = Scratch::new("apart");
    let (federation, store) = chain();
    let out = scratch.0.join("ledger");
    blocks(&store, &federation).to_files(&out, &Unattended).unwrap();
    assert_eq!(check(&out, &federation).unwrap(), 3);
    let files = [out.clone(), certificates_of(&out)];
    let sound = files.each_ref().map(|file| fs::read(file).unwrap());
    for (file, bytes) in files.iter().zip(&sound) {
        // Every fifth byte; the test of streams above covers each.
        for at in (0..bytes.len()).step_by(5) {
            fs::write(file, &bytes[..at]).unwrap();
            assert!(check(&out, &federation).is_err(), "{} cut at {at}", file.display());
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            fs::write(file, changed).unwrap();
            assert!(check(&out, &federation).is_err(), "{} changed at {at}", file.display());
        }
        fs::write(file, bytes).unwrap();
    }
    fs::remove_file(&files[1]).unwrap();
    let error = check(&out, &federation).unwrap_err();
    assert!(error.to_string().contains(".certificates"), "{error}");
}

#[test]
fn a_checkpoint_with_other_validators_is_refused_as_a_validator_refuses_it() {
    let scratch = Scratch::new("checkpoint");
    let (federation, store) = chain();
    let out = scratch.0.join("ledger");
    let genesis = &federation.genesis;
    blocks(&store, &federation).to_files(&out, &Unattended).unwrap();
    let block = store.header(Height(2)).unwrap().unwrap().reference();
    for (power, is_trusted) in [(1, true), (2, false)] {
        let mut trust = Trust::of(Arc::clone(genesis));
        let mut named = genesis.validators().to_vec();
        named[0].power = power;
        let validators = Arc::new(genesis.set().with(named).unwrap());
        trust.set_checkpoint(Checkpoint { block, validators }).unwrap();
        assert_eq!(History::founded(genesis).trusting(trust.clone(), &store).is_ok(), is_trusted);
        let mut source = LedgerReader::open(&out, genesis).unwrap();
        let verified = verify(&mut source, &Trusted::strictly(trust), None, &Unattended);
        assert_eq!(verified.is_ok(), is_trusted);
    }
}
