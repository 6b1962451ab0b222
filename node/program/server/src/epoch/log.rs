//! Opens the ordered log that the configuration names.

use std::{
    fs,
    io::{self, ErrorKind},
    path::Path,
    sync::Arc,
};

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
use tokio::sync::watch;

use sha2::{Digest, Sha256};

use super::{Node, signing::Signing};
use crate::{
    LOG_TARGET,
    config::{Config, OrderKind},
};
use cairn_base::{
    exit::{ExitCode, Failure},
    files::{in_file, sync_directory},
};
use cairn_chain::{deterministic::PathKind, role::Role};
use cairn_history::{Epoch, History};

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

/// A log, and a watch that has the reason once it cannot go on.
pub(super) type OpenedOrder = (Arc<dyn Order>, watch::Receiver<Option<LogEnd>>);

/// The directory of the Raft log of the validators that vote now, and its chain.
pub(crate) fn raft_of(history: &History) -> (String, ChainId) {
    let Epoch { made, set, .. } = history.epoch();
    if *made == Height(0) {
        return ("raft".to_owned(), set.chain());
    }
    let name = format!("raft-{made}");
    let chain = Sha256::new().chain_update(set.chain().0).chain_update(&name).finalize();
    (name, ChainId(chain.into()))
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

/// Removes the Raft logs of the sets of validators before a height, their records and their damaged copies.
pub(crate) fn remove_logs_before(data: &Path, made: Height) -> io::Result<()> {
    for entry in fs::read_dir(data)? {
        let name = entry?.file_name();
        let path = data.join(&name);
        let name = name.to_string_lossy();
        let stem = name.split('.').next().unwrap_or_default();
        let of = match stem.strip_prefix("raft-") {
            Some(height) => height.parse().ok(),
            None => (stem == "raft").then_some(0),
        };
        if of.is_some_and(|of: u64| of < made.0) {
            let removed =
                if path.is_dir() { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
            removed.and_then(|()| sync_directory(data)).map_err(in_file(&path))?;
        }
    }
    Ok(())
}

impl LogOpener<'_> {
    /// `tip` is the position of the log in the last block.
    pub(super) async fn order(
        &self,
        signing: &Signing,
        tip: Position,
    ) -> Result<OpenedOrder, Failure> {
        let config = &self.node.config;
        let protocol = self.history.rules();
        let set = &self.history.epoch().set;
        let validators = set.validators().len();
        check_order(config, protocol, set)?;
        let blocks = match self.path {
            PathKind::Direct => None,
            PathKind::Log => Some(tip),
        };
        let order: Arc<dyn Order> = match config.order {
            OrderKind::Raft => return self.raft_of_epoch(signing, blocks).await,
            OrderKind::Direct => {
                if blocks.is_some() {
                    tracing::warn!(target: LOG_TARGET, protocol = self.history.protocol(), "order \"direct\" needs protocol 3: only fetches blocks until one upgrades the chain");
                }
                Arc::new(Absent::default())
            }
            OrderKind::Tikv => {
                let tikv = self.node.tikv.as_ref().expect("the configuration was checked");
                tikv.order(set, self.me, blocks, self.mesh)?
            }
            OrderKind::Memory if validators > 1 => {
                let why = format!(
                    "order \"memory\" is for a chain of one validator, and this one has {validators}: set order = \"raft\""
                );
                return Err(Failure::new(ExitCode::Config, why));
            }
            OrderKind::Memory => Arc::new(Memory::after(blocks.unwrap_or_default())),
        };
        if blocks.is_none() {
            // A later Raft log begins empty.
            self.remove_logs_before(Height(u64::MAX));
        }
        Ok((order, watch::channel(None).1))
    }

    /// Opens the Raft log of this set of validators. Without `blocks`, it is independent of them.
    async fn raft_of_epoch(
        &self,
        signing: &Signing,
        blocks: Option<Position>,
    ) -> Result<OpenedOrder, Failure> {
        let Epoch { made, order_to: before, .. } = *self.history.epoch();
        // A validator that lost its volume is no member of the log either, because it lost
        // entries that it had acknowledged.
        let (member, has_journal) = match signing.role {
            Role::Voter(..) => (true, true),
            Role::WithoutJournal(_) => (true, false),
            Role::WithoutKey(_) | Role::Removed | Role::Guest => (false, false),
        };
        let opened = match blocks {
            None => self.raft(member, false, None).await?,
            Some(tip) if made == Height(0) => {
                let expected =
                    tip > Position(0) || signing.highest_stored_height > made || !has_journal;
                self.raft(member, expected, blocks).await?
            }
            // The log begins after the last block of the set before it.
            Some(tip) => {
                let blocks = Position(tip.0.saturating_sub(before.0));
                let expected = blocks > Position(0) || signing.highest_stored_height > made;
                let (raft, ended) = self.raft(member, expected, Some(blocks)).await?;
                (Arc::new(Continued::after(before, raft)) as Arc<dyn Order>, ended)
            }
        };
        self.remove_logs_before(made);
        Ok(opened)
    }

    fn remove_logs_before(&self, made: Height) {
        // Ignore errors: a leftover log only wastes space, and an erasure tries again.
        let _ = remove_logs_before(&self.node.config.data, made);
    }

    async fn raft(
        &self,
        member: bool,
        expected: bool,
        blocks: Option<Position>,
    ) -> Result<OpenedOrder, Failure> {
        let (directory, chain) = raft_of(self.history);
        let set = &self.history.epoch().set;
        let config = RaftConfig {
            directory: self.node.config.data.join(directory),
            chain,
            me: self.me,
            validators: u16::try_from(set.validators().len())
                .expect("a chain has at most 128 validators"),
            is_member: member,
            was_member: expected,
            in_blocks: blocks,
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
        let (ended, has_ended) = watch::channel(None);
        let watched = Arc::clone(&raft);
        let period = self.node.config.scrub_every;
        tokio::spawn(async move {
            let end = tokio::select! {
                damage = watched.wait_for_damage(period) => LogEnd::Damaged(damage),
                () = watched.wait_for_divergence() => LogEnd::Damaged("the leader has another log, or raft has stopped".to_owned()),
                error = watched.wait_for_failure() => match error.kind() {
                    ErrorKind::InvalidData => LogEnd::Damaged(error.to_string()),
                    _ => LogEnd::Failed(Failure::new(ExitCode::StorageFailed.or_full(&error), error)),
                },
            };
            ended.send_replace(Some(end));
        });
        Ok((raft, has_ended))
    }
}
