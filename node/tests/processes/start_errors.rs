//! Causes that prevent a start: the validator logs one sentence, exits with a stable code and
//! damages no file. After the cause is removed, it starts and continues.

use std::{
    collections::BTreeMap,
    fs,
    io::Read,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
};

use cairn_base::clock;
use cairn_ledger::genesis::Genesis;

use super::federation::{Federation, NEWEST, Node, free_ports, until};

/// A checksum of each file, except the query index, which is rebuilt from the blocks, and the second segment. That has
/// no blocks here, and each start goes on filling it with zeros until it is complete.
fn checksums(directory: &Path) -> BTreeMap<PathBuf, u32> {
    let mut found = BTreeMap::new();
    let mut directories = vec![directory.to_owned()];
    let mut buffer = vec![0; 1 << 20];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() && !path.ends_with("data/index") {
                directories.push(path);
            } else if path.is_file() && !path.with_extension("").ends_with("blocks/00000001") {
                let mut hasher = crc32fast::Hasher::new();
                let mut file = fs::File::open(&path).unwrap();
                loop {
                    match file.read(&mut buffer).unwrap() {
                        0 => break,
                        read => hasher.update(&buffer[..read]),
                    }
                }
                found.insert(path, hasher.finalize());
            }
        }
    }
    found
}

/// Restores the content of a file when dropped.
struct Undo(PathBuf, Vec<u8>);

impl Undo {
    fn of(path: &Path) -> Self {
        Self(path.to_owned(), fs::read(path).unwrap())
    }
}

impl Drop for Undo {
    fn drop(&mut self) {
        fs::write(&self.0, &self.1).unwrap();
    }
}

/// Creates a cause that can be undone.
type StartFailure<'a> = Box<dyn FnOnce() -> Undo + 'a>;

/// Edits a text file.
fn edit(path: &Path, from: &str, to: &str) -> Undo {
    let undo = Undo::of(path);
    let text = String::from_utf8(undo.1.clone()).unwrap();
    assert!(text.contains(from), "{from} is not in {text}");
    fs::write(&undo.0, text.replace(from, to)).unwrap();
    undo
}

/// Edits the bytes of a file.
fn damage(path: &Path, change: impl FnOnce(&mut Vec<u8>)) -> Undo {
    let undo = Undo::of(path);
    let mut bytes = undo.1.clone();
    change(&mut bytes);
    assert!(bytes != undo.1, "nothing changed");
    fs::write(&undo.0, bytes).unwrap();
    undo
}

fn removed(path: &Path) -> Undo {
    let undo = Undo::of(path);
    fs::remove_file(&undo.0).unwrap();
    undo
}

fn replaced(path: &Path, by: &Path) -> Undo {
    let bytes = fs::read(by).unwrap();
    damage(path, |own| *own = bytes)
}

/// Flips a bit in a block of a segment. `at` is an offset from the start, or from the end if
/// negative.
fn flip_in_block(bytes: &mut [u8], at: isize) {
    let begins = |at: &usize| bytes[*at..].starts_with(b"CRNb");
    let blocks: Vec<_> = (0..bytes.len()).step_by(512).filter(begins).collect();
    let block = at.rem_euclid(blocks.len().try_into().unwrap());
    bytes[blocks[usize::try_from(block).unwrap()] + 100] ^= 1;
}

/// Gives a federation of one validator a few blocks, and stops it.
fn stopped(mut federation: Federation) -> Federation {
    for _ in 0..4 {
        federation.nodes[0].commits();
    }
    assert!(federation.nodes[0].stop().success(), "SIGTERM is the ordinary way to end");
    federation
}

/// The node starts with the same chain and commits a transaction.
fn starts_and_commits(node: &mut Node, height: u64, after: &str) -> u64 {
    node.start_and_serve();
    assert!(node.end().unwrap() >= height, "after {after} blocks are missing");
    assert_eq!(node.status().unwrap()["voting"], true, "after {after}");
    node.commits();
    let end = node.end().unwrap();
    assert!(node.stop().success());
    end
}

#[test]
fn a_failed_start_has_a_reason_and_damages_nothing() {
    let mut federation = stopped(Federation::start("trouble", 1));
    let other = stopped(Federation::start("other", 1));
    let scratch = federation.scratch.0.clone();
    let foreign = other.nodes[0].directory.clone();
    let validators = federation.genesis.validators().to_vec();
    let sibling =
        Genesis::of_protocol(NEWEST, "sibling".to_owned(), clock::random(), validators).unwrap();
    let sibling_file = other.scratch.0.join("sibling.json");
    fs::write(&sibling_file, sibling.to_json()).unwrap();

    let node = &mut federation.nodes[0];
    let data = node.data();
    let config = node.config();
    let genesis = scratch.join("genesis.json");
    let chain = format!("\"{}", &federation.genesis.chain().to_string()[..8]);
    let other_data = format!("data = \"{}\"", foreign.join("data").display());
    let segment = data.join("blocks/00000000.seg");
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let busy = listener.local_addr().unwrap().to_string();
    let own_api = format!("127.0.0.1:{}", node.api);

    let label = data.join("store.json");
    let member = node.directory.join("member.key");
    let journal = data.join("journal");
    let foreign_genesis = other.scratch.0.join("genesis.json");
    let foreign_journal = foreign.join("data/journal");
    #[rustfmt::skip]
    let table: Vec<(i32, &str, &str, StartFailure<'_>)> = vec![
        (10, "colour",         "a field that is none",          Box::new(|| edit(&config, "order =", "colour ="))),
        (11, "chain_id",       "a genesis that was edited",     Box::new(|| edit(&genesis, &chain, "\"00000000"))),
        (11, "genesis",        "no genesis",                    Box::new(|| removed(&genesis))),
        (12, "belongs to",     "the genesis of others",         Box::new(|| replaced(&genesis, &foreign_genesis))),
        (12, "belongs to",     "another chain of the same members", Box::new(|| replaced(&genesis, &sibling_file))),
        (12, "belongs to",     "a directory of others",         Box::new(|| edit(&config, "data = \"data\"", &other_data))),
        (13, "in use",         "a busy port",                   Box::new(|| edit(&config, &own_api, &busy))),
        (15, "cairn import",   "a bit flipped in the last block", Box::new(|| damage(&segment, |bytes| flip_in_block(bytes, -1)))),
        (16, "FORMAT_TOO_NEW", "blocks of a later version",     Box::new(|| edit(&label, "\"format\":", "\"format\":9"))),
        (16, "FORMAT_TOO_NEW", "a journal of a later version",  Box::new(|| damage(&journal, |bytes| bytes[11] = 9))),
        (12, "SIGN_STATE_FOREIGN_CHAIN", "the journal of another chain", Box::new(|| replaced(&journal, &foreign_journal))),
        (18, "key file",       "no member key",                 Box::new(|| removed(&member))),
    ];
    let mut height = 4;
    for (code, word, what, make) in table {
        let undo = make();
        let before = (checksums(&data), checksums(&foreign));
        let ended = node.fails();
        assert_eq!(ended.code, Some(code), "{what}: {ended:?}");
        let said: Vec<_> = ended.said.lines().filter(|line| line.starts_with("cairn: ")).collect();
        assert!(said.len() == 1 && said[0].contains(word), "{what}: {ended:?}");
        assert!(!ended.said.contains("panicked"), "{what}: {ended:?}");
        let after = (checksums(&data), checksums(&foreign));
        let differ: Vec<_> =
            before.0.iter().filter(|(path, sum)| after.0.get(*path) != Some(sum)).collect();
        assert!(before == after, "{what} changed files: {differ:?}");
        drop(undo);
        height = starts_and_commits(node, height, what);
    }
}

#[test]
fn a_lost_signing_state_is_not_replaced() {
    let mut federation = stopped(Federation::start("lost-state", 1));
    let node = &mut federation.nodes[0];
    let journal = node.data().join("journal");
    let key = node.data().join("consensus.key");
    #[rustfmt::skip]
    let table: Vec<(&str, StartFailure<'_>)> = vec![
        ("SIGN_STATE_MISSING", Box::new(|| removed(&journal))),
        ("SIGN_STATE_CORRUPT", Box::new(|| damage(&journal, |bytes| bytes[4096..12288].fill(7)))),
        ("the chain knows",    Box::new(|| removed(&key))),
    ];
    let mut height = 4;
    for (word, make) in table {
        let before = fs::read(&journal).unwrap();
        let undo = make();
        // Twice: files of the first start must not change the result of the second.
        for _ in 0..2 {
            node.start_and_serve();
            let status = node.status().unwrap();
            assert_eq!(status["voting"], false, "{status}");
            let why = status["not_voting_because"].as_str().unwrap();
            assert!(why.contains(word), "{word}: {status}");
            assert!(node.end().unwrap() >= height, "what it has can be read");
            node.kill();
        }
        drop(undo);
        fs::write(&journal, before).unwrap();
        height = starts_and_commits(node, height, word);
    }
}

/// A start verifies only the last block, to be fast. Older blocks are verified when they are read,
/// or when the state has to be computed again.
#[test]
fn a_damaged_older_block_is_not_served_and_affects_nothing_else() {
    let mut federation = stopped(Federation::start("older-block", 1));
    let node = &mut federation.nodes[0];
    let undo = damage(&node.data().join("blocks/00000000.seg"), |bytes| flip_in_block(bytes, 1));
    node.start_and_serve();
    let (status, text) = node.asks(node.api, "/api/v2/headers/2").expect("it answers");
    assert!(status == 503 && text.contains("BLOCK_DAMAGED"), "{text}");
    assert_eq!(node.block(2), None, "what is damaged is not shown");
    until("what is not damaged is shown", || node.block(1).and(node.block(3)));
    assert!(node.stop().success());
    drop(undo);
    let height = starts_and_commits(node, 4, "an older block was damaged");

    // Without the index, the state has to be computed from all blocks.
    fs::remove_dir_all(node.data().join("index")).unwrap();
    let undo = damage(&node.data().join("blocks/00000000.seg"), |bytes| flip_in_block(bytes, 1));
    let ended = node.fails();
    assert_eq!(ended.code, Some(15), "{ended:?}");
    assert!(ended.said.contains("blocks 1, 3 to "), "{ended:?}");
    drop(undo);
    starts_and_commits(node, height, "an older block was damaged");
}

#[test]
fn a_damaged_log_is_kept_for_analysis() {
    let mut federation = stopped(Federation::start("damaged-log", 1));
    let node = &mut federation.nodes[0];
    let log = node.data().join("raft/0000000000000001.log");
    let mut damaged = fs::read(&log).unwrap();
    damaged[130] ^= 1;
    fs::write(&log, &damaged).unwrap();
    starts_and_commits(node, 4, "the log was damaged");
    assert!(node.logged().contains("RAFT_LOG_CORRUPT"), "{}", node.logged());
    assert!(damaged == fs::read(node.data().join("raft.damaged/0000000000000001.log")).unwrap());
}

#[test]
fn a_second_process_on_a_data_directory_exits() {
    let mut federation = stopped(Federation::start("second", 1));
    let node = &mut federation.nodes[0];
    node.start_and_serve();
    node.excludes_a_second_process();
    node.commits();
    assert!(node.stop().success());
    starts_and_commits(node, 5, "a second process");
}

/// The limit on the size of files is met when a file is created, and while the validator runs. A full
/// disk has the same exit code, see `full_disk`.
#[test]
fn a_file_size_limit_ends_the_process_with_a_remedy() {
    for kilobytes in [64, 4096] {
        let mut federation = Federation::found(&format!("limit-{kilobytes}"), 1);
        let node = &mut federation.nodes[0];
        limited(node, kilobytes);
        names_the_limit(node);
        starts_and_commits(node, 0, "no room for the first files");
    }

    let mut federation = stopped(Federation::start("limit-later", 1));
    let node = &mut federation.nodes[0];
    limited(node, 64);
    node.serves();
    let mut acknowledged = Vec::new();
    until("the limit is reached", || {
        if !node.is_running() {
            return Some(());
        }
        let id = node.tries_to_commit();
        acknowledged.extend(id);
        None
    });
    names_the_limit(node);
    assert!(!acknowledged.is_empty(), "some had room");
    node.start_and_serve();
    for id in &acknowledged {
        assert!(node.has(id), "acknowledged and lost: {id}");
    }
    assert!(node.stop().success());
    starts_and_commits(node, 4, "the limit was reached");
}

/// The process ends with a last line that names a file, the limit and what to do.
fn names_the_limit(node: &mut Node) {
    let code = node.ended().code();
    let said = node.logged();
    assert_eq!(code, Some(14), "{said}");
    assert_eq!(said.lines().filter(|line| line.starts_with("cairn: ")).count(), 1, "{said}");
    let last = said.lines().last().unwrap();
    let data = node.data().display().to_string();
    assert!(last.contains(&data) && last.contains("`ulimit -f`"), "{last}");
}

/// Runs it with a limit on the size of its files.
fn limited(node: &mut Node, kilobytes: u32) {
    // `ulimit` counts blocks of 512 bytes.
    through(node, &format!("ulimit -f {}; exec \"$0\" \"$@\"", 2 * kilobytes));
}

/// Starts it by a shell.
fn through(node: &mut Node, script: &str) {
    let command = node.command();
    let mut shell = Command::new("sh");
    shell.args(["-c", script]).arg(command.get_program()).args(command.get_args());
    node.start_by(&mut shell);
}

#[test]
fn missing_rights_are_named_and_change_nothing() {
    let mut federation = stopped(Federation::start("rights", 1));
    let node = &mut federation.nodes[0];
    // Root may do everything, unless it gives that up.
    let script = "if [ \"$(id -u)\" = 0 ]; then exec setpriv --inh-caps=-all \
                  --bounding-set=-dac_override,-dac_read_search \"$0\" \"$@\"; else exec \"$0\" \"$@\"; fi";
    for name in ["raft", "raft/vote", "raft.newest", "journal", "blocks"] {
        let path = node.data().join(name);
        let rights = fs::metadata(&path).unwrap().permissions();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o000)).unwrap();
        let before = node.logged().len();
        through(node, script);
        let code = node.ended().code();
        fs::set_permissions(&path, rights).unwrap();
        let said = node.logged()[before..].to_owned();
        let last = said.lines().last().unwrap_or_default();
        assert_eq!(code, Some(17), "{name}: {said}");
        let wanted = ["cairn: ", "Permission denied", "runs as user "];
        assert!(wanted.iter().all(|part| last.contains(part)), "{name}: {last}");
        let place = node.data().join(name.split('/').next().unwrap()).display().to_string();
        assert!(last.contains(&place) && !said.contains("MISSING"), "{name}: {said}");
    }
    assert!(!node.data().join("raft.damaged").exists(), "the log was put aside");
    starts_and_commits(node, 4, "rights were missing");
}

#[test]
fn a_validator_leaves_an_admin_port_that_was_set_for_clients() {
    let mut federation = Federation::found("admin-variable", 1);
    let [free] = free_ports();
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let home = &federation.scratch.0;
    let node = &mut federation.nodes[0];
    let own = node.admin;
    // `CAIRN_ADMIN`; whether the validator is in a directory of `cairn dev`; its port.
    #[rustfmt::skip]
    let table = [
        (format!("127.0.0.1:{free}"),              false, free),
        (taken.local_addr().unwrap().to_string(),  false, own),
        (format!("https://localhost:{free}"),      false, own),
        (format!("127.0.0.1:{free}"),              true,  own),
    ];
    for (variable, is_dev, port) in table {
        if is_dev {
            fs::create_dir_all(home.join("members")).unwrap();
            fs::write(home.join("prometheus.json"), "[]").unwrap();
        }
        node.admin = port;
        node.start_by(node.command().env("CAIRN_ADMIN", &variable));
        node.serves();
        assert_eq!(node.logged().contains(&format!("{variable} is left to clients")), port == own);
        node.kill();
    }
}
