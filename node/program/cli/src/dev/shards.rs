//! The ledgers of a directory. The first is the directory itself, so one without shards grows in place.
//!
//! ```text
//! DIR/shard-1/ ...    each further shard, laid out like DIR
//! DIR/shards.json     the list for clients; it names a shard once that is linked
//! ```

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use cairn_base::exit::{ExitCode, Failure};
use cairn_client::{ShardEntry, ShardList};
use cairn_ledger::{ids::ChainId, protocol::Protocol};
use cairn_server::History;

use crate::dev::{
    genesis,
    layout::{self, DevOptions, ValidatorHome},
};

/// The first ports of two shards differ by a multiple of this.
const PORT_STEP: u16 = 100;

/// One federation: a shard, or the only ledger.
#[derive(Debug)]
pub(super) struct Ledger {
    pub(super) directory: PathBuf,
    pub(super) plan: DevOptions<'static>,
    pub(super) homes: Vec<ValidatorHome>,
}

impl Ledger {
    pub(super) fn name(&self) -> String {
        name(self.plan.shard.unwrap_or(0))
    }

    pub(super) fn chain(&self) -> Result<ChainId, Failure> {
        Ok(genesis::read(&layout::genesis_file(&self.directory))?.chain())
    }

    /// The APIs of its first validators. Clients take a limited number of URLs.
    pub(super) fn urls(&self) -> Vec<String> {
        let validators = self.homes.iter().filter(|home| !home.is_observer).take(8);
        validators.map(|home| format!("http://127.0.0.1:{}", home.ports()[0].1)).collect()
    }
}

pub(super) fn name(index: u16) -> String {
    format!("shard-{index}")
}

pub(super) fn directory_of(directory: &Path, index: u16) -> PathBuf {
    if index == 0 { directory.to_owned() } else { directory.join(name(index)) }
}

pub(super) fn list_file(directory: &Path) -> PathBuf {
    directory.join("shards.json")
}

/// The ledgers to run: as many shards as were asked for, or as the directory has. It writes nothing.
pub(super) fn plan(
    directory: &Path,
    asked: Option<u16>,
    first: &DevOptions<'static>,
) -> Result<Vec<Ledger>, Failure> {
    let validators = layout::count(directory, first)?;
    layout::check(validators, first)?;
    let shards = count(directory, asked)?;
    if first.observers > 0 || shards.is_some() {
        let flag = if shards.is_some() { "--shards" } else { "--observers" };
        layout::require_protocol_3(directory, first, flag)?;
    }
    let step = layout::port_span(validators, first).next_multiple_of(PORT_STEP);
    let of_new_shards = present_rules(directory).map(Protocol::number).or(first.protocol);
    let ledger = |index: u16| {
        let is_new = !layout::genesis_file(&directory_of(directory, index)).exists();
        let plan = DevOptions {
            shard: shards.map(|_| index),
            validators: Some(validators),
            protocol: if index == 0 { first.protocol } else { of_new_shards.filter(|_| is_new) },
            base_port: first.base_port.saturating_add(step * index),
            ..*first
        };
        layout::check(validators, &plan).map_err(|_| {
            let port = first.base_port;
            let name = name(index);
            let why = format!("--base-port {port}: the ports of {name} would be above 65535");
            Failure::new(ExitCode::Usage, why)
        })?;
        let directory = directory_of(directory, index);
        Ok(Ledger { homes: layout::all_homes(&directory, validators, &plan), directory, plan })
    };
    (0..shards.unwrap_or(1)).map(ledger).collect()
}

/// The protocol of the ledger in a directory, for a new shard: one with other rules would refuse its classes.
fn present_rules(directory: &Path) -> Option<Protocol> {
    let genesis = genesis::read(&layout::genesis_file(directory)).ok()?;
    let upgraded = History::last_rules(&genesis, &directory.join("validator-0/data"));
    // Earlier protocols have no links.
    Some(upgraded.unwrap_or(genesis.rules()).max(Protocol::V3))
}

/// The list without the chains, which may not exist yet. Idempotency keys keep their shards when it grows.
pub(super) fn list(directory: &Path, ledgers: &[Ledger]) -> Result<ShardList, Failure> {
    let keyed_shards = read_list(directory)?.map_or(ledgers.len(), |list| list.keyed_shards);
    let entry =
        |ledger: &Ledger| ShardEntry { name: ledger.name(), urls: ledger.urls(), chain_id: None };
    Ok(ShardList { keyed_shards, shards: ledgers.iter().map(entry).collect() })
}

/// Writes the list with the chains.
pub(super) fn write_list(directory: &Path, ledgers: &[Ledger]) -> Result<(), Failure> {
    let mut list = list(directory, ledgers)?;
    for (entry, ledger) in list.shards.iter_mut().zip(ledgers) {
        entry.chain_id = Some(ledger.chain()?);
    }
    layout::write(&list_file(directory), &format!("{:#}\n", serde_json::json!(list)))
}

fn count(directory: &Path, asked: Option<u16>) -> Result<Option<u16>, Failure> {
    let fail = |why: String| Err(Failure::new(ExitCode::DataDirectory, why));
    let Some(list) = read_list(directory)? else { return Ok(asked) };
    let listed = u16::try_from(list.shards.len()).unwrap_or(u16::MAX);
    let mut files = (0..listed).map(|index| layout::genesis_file(&directory_of(directory, index)));
    if let Some(lost) = files.find(|file| !file.exists()) {
        return fail(format!(
            "{} is missing, and the other shards are linked to that chain; \
             put it back, or name another place with --data-dir",
            lost.display()
        ));
    }
    match asked {
        Some(asked) if asked < listed => fail(format!(
            "{} has {listed} shards, and --shards {asked} would hide assets, which stay where they \
             were created; leave --shards out, or name another place with --data-dir",
            directory.display()
        )),
        _ => Ok(asked.or(Some(listed))),
    }
}

fn read_list(directory: &Path) -> Result<Option<ShardList>, Failure> {
    let file = list_file(directory);
    let fail = |why: String| {
        Failure::new(ExitCode::DataDirectory, format!("cannot read {}: {why}", file.display()))
    };
    match fs::read(&file) {
        Ok(text) => ShardList::read(&text).map(Some).map_err(|error| fail(error.to_string())),
        Err(error)
            if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) =>
        {
            Ok(None)
        }
        Err(error) => Err(fail(error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use cairn_server::config::{Config, Overrides, StoreKind};
    use cairn_testing::Scratch;

    use super::*;
    use crate::dev::layout::tests::PLAN;

    #[test]
    fn a_directory_grows_and_never_shrinks() {
        let scratch = Scratch::new("shards");
        let start = |asked| {
            let ledgers = plan(&scratch.0, asked, &DevOptions { observers: 1, ..PLAN })?;
            for ledger in &ledgers {
                for home in layout::create_files(&ledger.directory, &ledger.plan)? {
                    Config::load(&home.config_file(), &Overrides::default()).unwrap();
                }
            }
            if asked.is_some() {
                write_list(&scratch.0, &ledgers)?;
            }
            ledgers.iter().map(Ledger::chain).collect::<Result<Vec<_>, Failure>>()
        };
        let [one, two, three, again] = [None, Some(2), Some(3), None].map(|it| start(it).unwrap());
        assert_eq!((&three[..1], &three[..2], &three), (&one[..], &two[..], &again));
        assert_eq!(read_list(&scratch.0).unwrap().unwrap().keyed_shards, 2);
        assert!(start(Some(2)).unwrap_err().message.contains("has 3 shards"));
        fs::remove_dir_all(scratch.0.join("shard-2")).unwrap();
        assert!(start(None).unwrap_err().message.contains("shard-2/genesis.json is missing"));
    }

    #[test]
    fn a_new_shard_has_the_protocol_of_the_first() {
        for (asked, expected) in [(None, 6), (Some(3), 3), (Some(4), 4)] {
            let scratch = Scratch::new("shard-protocols");
            layout::create_files(&scratch.0, &DevOptions { protocol: asked, ..PLAN }).unwrap();
            for ledger in plan(&scratch.0, Some(2), &PLAN).unwrap() {
                layout::create_files(&ledger.directory, &ledger.plan).unwrap();
                let genesis = genesis::read(&layout::genesis_file(&ledger.directory)).unwrap();
                assert_eq!(genesis.protocol(), expected, "{}", ledger.name());
            }
        }
    }

    #[test]
    fn the_ports_of_a_shard_follow_all_that_the_one_before_needs() {
        let tikv = DevOptions { store: StoreKind::Tikv, ..PLAN };
        #[rustfmt::skip]
        let table = [
            (PLAN,                                         Ok(10_084)),
            (DevOptions { observers: 6, ..PLAN },          Ok(10_084)),
            (DevOptions { observers: 7, ..PLAN },          Ok(10_184)),
            (tikv,                                         Ok(10_184)),
            (DevOptions { observers: 7, ..tikv },          Ok(10_284)),
            (DevOptions { base_port: 65_450, ..PLAN },     Err(ExitCode::Usage)),
            (DevOptions { protocol: Some(2), ..PLAN },     Err(ExitCode::Usage)),
        ];
        for (first, expected) in table {
            let second =
                plan(Path::new("/nowhere"), Some(2), &first).map(|it| it[1].plan.base_port);
            assert_eq!(second.map_err(|failure| failure.code), expected, "{first:?}");
        }
    }
}
