//! The addresses of validators that change while the process runs: those in the member's file, and those that the
//! peers announce.

use std::{
    fs,
    io::Write,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use cairn_base::{files, text, toml_text::parse_toml};
use cairn_history::History;
use cairn_ledger::validator_set::ValidatorSet;
use cairn_mesh::{Addresses, Mesh, Peer};
use cairn_observer::ObserverPort;
use tokio::{task::block_in_place, time::sleep};

use crate::{
    LOG_TARGET,
    config::{Config, check_host_port},
    epoch::OpenedEpoch,
};

/// The file in the data directory with the last address that each peer has announced.
const REMEMBERED_FILE: &str = "peers.json";

const READ_EVERY: Duration = Duration::from_secs(1);

/// Reads [`Config::addresses_file`], which has the format of `[peers]`. Its addresses cause no election.
///
/// # Errors
/// A sentence that names the file and what is wrong. A missing file has no addresses.
pub(crate) fn listed_addresses(path: &Path) -> Result<Addresses, String> {
    let read = || -> Result<Addresses, String> {
        if !files::exists(path).map_err(|error| error.to_string())? {
            return Ok(Addresses::new());
        }
        let text = text::read(path).map_err(|error| error.to_string())?;
        let listed: Addresses = parse_toml(&text)?;
        listed.iter().try_for_each(|(name, address)| check_host_port(name, address))?;
        Ok(listed)
    };
    read().map_err(|why| format!("{}: {why}", path.display()))
}

/// The member's file of addresses. While it is invalid, its last valid content holds.
pub(crate) struct AddressFile {
    path: PathBuf,
    listed: Addresses,
    logged_problem: Option<String>,
}

impl AddressFile {
    pub(crate) fn new(config: &Config) -> Self {
        Self { path: config.addresses_file(), listed: Addresses::new(), logged_problem: None }
    }

    pub(crate) fn read(&mut self) -> &Addresses {
        match listed_addresses(&self.path) {
            Ok(listed) => {
                self.listed = listed;
                self.logged_problem = None;
            }
            Err(why) => {
                if self.logged_problem.as_ref() != Some(&why) {
                    tracing::warn!(target: LOG_TARGET, why, "the file of addresses is ignored");
                }
                self.logged_problem = Some(why);
            }
        }
        &self.listed
    }
}

/// Keeps the addresses of one epoch's mesh current, and those that are sent to observers.
pub(crate) struct AddressUpdater {
    file: AddressFile,
    configured: Addresses,
    remembered: Addresses,
    remembered_file: PathBuf,
    history: Arc<History>,
    mesh: Arc<Mesh>,
    observers: Arc<ObserverPort>,
}

impl AddressUpdater {
    /// Gives the mesh its first addresses.
    pub(crate) fn open(config: &Config, epoch: &OpenedEpoch, observers: Arc<ObserverPort>) -> Self {
        let remembered_file = config.data.join(REMEMBERED_FILE);
        let remembered = serde_json::from_slice(&fs::read(&remembered_file).unwrap_or_default());
        let mut updater = Self {
            file: AddressFile::new(config),
            configured: config.peers.clone(),
            remembered: remembered.unwrap_or_default(),
            remembered_file,
            history: Arc::clone(&epoch.history),
            mesh: Arc::clone(&epoch.mesh),
            observers,
        };
        updater.update();
        updater
    }

    pub(crate) async fn run(mut self) {
        loop {
            sleep(READ_EVERY).await;
            block_in_place(|| self.update());
        }
    }

    fn update(&mut self) {
        let listed = self.file.read();
        self.mesh.update_addresses(listed, &self.remembered);
        let set = &self.history.epoch().set;
        self.mesh.confirm_addresses(|peers| is_at_least_a_third(set, peers));
        let announced = self.mesh.announced_addresses();
        let mut newest = self.configured.clone();
        newest.extend(listed.clone());
        newest.extend(announced.clone());
        self.observers.set_addresses(&newest);
        if announced != self.remembered {
            let text = serde_json::to_vec(&announced).expect("texts are JSON");
            // Ignore errors: the peers announce their addresses again with each connection.
            let _ = cairn_store::replace(&self.remembered_file, |file| file.write_all(&text));
            self.remembered = announced;
        }
    }
}

/// Whether these peers have at least a third of the voting power, which tolerated liars never have. So one of three
/// equal members can introduce the other two.
fn is_at_least_a_third(set: &ValidatorSet, peers: &[Peer]) -> bool {
    let validators = peers.iter().filter_map(|peer| set.validators().get(usize::from(*peer)));
    validators.map(|validator| validator.power).sum::<u64>() >= set.total_power().div_ceil(3)
}
