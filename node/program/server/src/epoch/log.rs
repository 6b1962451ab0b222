//! Opens the ordered log that the configuration names.

use std::{
    fs,
    io::{self, ErrorKind},
    path::Path,
    sync::Arc,
    time::Duration,
};

use cairn_base::{
    exit::{ExitCode, Failure},
    files::{in_file, sync_directory},
};
use cairn_chain::{deterministic::PathKind, role::Role};
use cairn_history::{Epoch, History};
use cairn_ledger::{
    ids::{ChainId, Height, Position},
    protocol::Protocol,
    validator_set::ValidatorSet,
};
use cairn_mesh::{Channel, Mesh, Peer};
use cairn_order::{
    Order,
    absent::Absent,
    continued::Continued,
    forward::MeshTransport,
    memory::Memory,
    raft::{OrderOpenError, Raft, RaftConfig},
};
use sha2::{Digest, Sha256};
use tokio::sync::watch;

use super::{Node, signing::Signing};
use crate::{
    LOG_TARGET,
    config::{Config, OrderKind},
};

/// What opening the log needs.
pub(super) struct LogOpener<'a> {
    pub(super) node: &'a Node,
    pub(super) history: &'a History,
    pub(super) path: PathKind,
    pub(super) me: Peer,
    pub(super) mesh: &'a Arc<Mesh>,
}

/// Why a log cannot go on.
#[derive(Clone, Debug)]
pub(crate) enum LogEnd {
    /// Its files are damaged. Opening it again repairs them.
    Damaged(String),
    /// The process has to end.
    Failed(Failure),
}

pub(super) struct OpenedLog {
    pub(super) order: Arc<dyn Order>,
    /// Has the reason once the log cannot go on.
    pub(super) ended: watch::Receiver<Option<LogEnd>>,
}

/// What distinguishes the Raft log of one epoch from those of the others.
pub(crate) struct RaftIdentity {
    /// The name of its directory in the data directory.
    pub(crate) directory: String,
    /// The id in its files and messages, so that those of other epochs are rejected.
    pub(crate) chain: ChainId,
}

impl RaftIdentity {
    pub(crate) fn for_current_epoch(history: &History) -> Self {
        let Epoch { made, set, .. } = history.epoch();
        if *made == Height(0) {
            return Self { directory: "raft".to_owned(), chain: set.chain() };
        }
        let directory = format!("raft-{made}");
        let hash = Sha256::new().chain_update(set.chain().0).chain_update(&directory).finalize();
        Self { directory, chain: ChainId(hash.into()) }
    }
}

/// Refuses `order = "direct"` for a validator of `set` whose protocol needs a log. A process without a
/// consensus key of `set` only fetches blocks, and a later one may upgrade the chain.
pub(crate) fn check_order(
    config: &Config,
    protocol: Protocol,
    set: &ValidatorSet,
) -> Result<(), Failure> {
    if config.order != OrderKind::Direct || protocol.has_direct_path() {
        return Ok(());
    }
    let key = cairn_keys::read(&config.data.join("consensus.key"));
    if key.is_ok_and(|key| set.index_of(&key.public()).is_some()) {
        let why = format!(
            "order \"direct\" needs protocol 3, and this chain has protocol {protocol}: keep the log until the chain is upgraded"
        );
        return Err(Failure::new(ExitCode::Config, why));
    }
    Ok(())
}

/// Removes the Raft logs of the epochs that began before a height, with their records and their damaged copies.
pub(crate) fn remove_logs_before(data: &Path, height: Height) -> io::Result<()> {
    for entry in fs::read_dir(data)? {
        let name = entry?.file_name();
        let path = data.join(&name);
        if parse_epoch_height(&name.to_string_lossy()).is_some_and(|began| began < height) {
            let removed =
                if path.is_dir() { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
            removed.and_then(|()| sync_directory(data)).map_err(in_file(&path))?;
        }
    }
    Ok(())
}

/// The height at which the epoch of a Raft log began, from the name of one of its files. `None` for other files.
fn parse_epoch_height(file_name: &str) -> Option<Height> {
    let stem = file_name.split('.').next()?;
    if stem == "raft" {
        return Some(Height(0));
    }
    stem.strip_prefix("raft-")?.parse().ok().map(Height)
}

impl LogOpener<'_> {
    /// `tip` is the position of the log in the last block.
    pub(super) async fn open(
        &self,
        signing: &Signing,
        tip: Position,
    ) -> Result<OpenedLog, Failure> {
        let config = &self.node.config;
        let protocol = self.history.rules();
        let set = &self.history.epoch().set;
        let validators = set.validators().len();
        check_order(config, protocol, set)?;
        let in_blocks = match self.path {
            PathKind::Direct => None,
            PathKind::Log => Some(tip),
        };
        let order: Arc<dyn Order> = match config.order {
            OrderKind::Raft => return self.open_raft_of_epoch(signing, in_blocks).await,
            OrderKind::Direct => {
                if in_blocks.is_some() {
                    tracing::warn!(target: LOG_TARGET, protocol = self.history.protocol(), "order \"direct\" needs protocol 3: only fetches blocks until one upgrades the chain");
                }
                Arc::new(Absent::default())
            }
            OrderKind::Tikv => {
                let tikv = self.node.tikv.as_ref().expect("the configuration was checked");
                tikv.open_log(set, self.me, in_blocks, self.mesh)?
            }
            OrderKind::Memory if validators > 1 => {
                let why = format!(
                    "order \"memory\" is for a chain of one validator, and this one has {validators}: set order = \"raft\""
                );
                return Err(Failure::new(ExitCode::Config, why));
            }
            OrderKind::Memory => Arc::new(Memory::after(in_blocks.unwrap_or_default())),
        };
        if in_blocks.is_none() {
            // A later Raft log begins empty.
            self.remove_logs_before(Height(u64::MAX));
        }
        // Only a Raft log ends by itself.
        let (_, ended) = watch::channel(None);
        Ok(OpenedLog { order, ended })
    }

    /// Opens the Raft log of this set of validators. Without `in_blocks`, the log is independent of blocks.
    async fn open_raft_of_epoch(
        &self,
        signing: &Signing,
        in_blocks: Option<Position>,
    ) -> Result<OpenedLog, Failure> {
        let Epoch { made, order_to: earlier_log_end, .. } = *self.history.epoch();
        // A validator that lost its volume is no member of the log either, because it lost
        // entries that it had acknowledged.
        let is_member = match signing.role {
            Role::Voter(..) | Role::WithoutJournal(_) => true,
            Role::WithoutKey(_) | Role::Removed | Role::Guest => false,
        };
        let has_journal = matches!(signing.role, Role::Voter(..));
        let has_stored_in_epoch = signing.highest_stored_height > made;
        let opened = match in_blocks {
            None => self.open_raft(is_member, false, None).await?,
            Some(tip) if made == Height(0) => {
                let was_member = tip > Position(0) || has_stored_in_epoch || !has_journal;
                self.open_raft(is_member, was_member, in_blocks).await?
            }
            // The log begins after the last block of the set before it.
            Some(tip) => {
                let in_own_log = Position(tip.0.saturating_sub(earlier_log_end.0));
                let was_member = in_own_log > Position(0) || has_stored_in_epoch;
                let OpenedLog { order, ended } =
                    self.open_raft(is_member, was_member, Some(in_own_log)).await?;
                OpenedLog { order: Arc::new(Continued::after(earlier_log_end, order)), ended }
            }
        };
        self.remove_logs_before(made);
        Ok(opened)
    }

    fn remove_logs_before(&self, height: Height) {
        // Ignore errors: a leftover log only wastes space, and an erasure tries again.
        let _ = remove_logs_before(&self.node.config.data, height);
    }

    /// The parameters are those of [`RaftConfig`].
    async fn open_raft(
        &self,
        is_member: bool,
        was_member: bool,
        in_blocks: Option<Position>,
    ) -> Result<OpenedLog, Failure> {
        let RaftIdentity { directory, chain } = RaftIdentity::for_current_epoch(self.history);
        let set = &self.history.epoch().set;
        let config = RaftConfig {
            directory: self.node.config.data.join(directory),
            chain,
            me: self.me,
            validators: u16::try_from(set.validators().len())
                .expect("a chain has at most 128 validators"),
            is_member,
            was_member,
            in_blocks,
            transport: Arc::new(MeshTransport {
                mesh: Arc::clone(self.mesh),
                set: Arc::clone(set),
            }),
            recoveries: self.node.metrics.log_recoveries.clone(),
        };
        let (raft, service) = Raft::open(config).await.map_err(|error| match &error {
            OrderOpenError::Io(cause) => {
                Failure::new(ExitCode::StorageFailed.or_full(cause), &error)
            }
            OrderOpenError::Raft(_) => Failure::new(ExitCode::StorageFailed, &error),
        })?;
        raft.observe_syncs(self.node.metrics.fsync.with_label_values(&["raft"]));
        self.mesh.serve(Channel::Order, service);
        let (end_sender, ended) = watch::channel(None);
        let watched = Arc::clone(&raft);
        let scrub_every = self.node.config.scrub_every;
        tokio::spawn(async move {
            end_sender.send_replace(Some(wait_for_end(&watched, scrub_every).await));
        });
        Ok(OpenedLog { order: raft, ended })
    }
}

async fn wait_for_end(raft: &Raft, scrub_every: Duration) -> LogEnd {
    tokio::select! {
        damage = raft.wait_for_damage(scrub_every) => LogEnd::Damaged(damage),
        () = raft.wait_for_divergence() => {
            LogEnd::Damaged("the leader has another log, or raft has stopped".to_owned())
        }
        error = raft.wait_for_failure() => match error.kind() {
            ErrorKind::InvalidData => LogEnd::Damaged(error.to_string()),
            _ => LogEnd::Failed(Failure::new(ExitCode::StorageFailed.or_full(&error), error)),
        },
    }
}
