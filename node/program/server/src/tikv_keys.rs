//! Lists and deletes what a chain has in TiKV, for its administrator.
//!
//! Below a prefix, `log/` has the ordered log, and `v-NAME/VOLUME/` has the blocks that a node stored
//! while it had one volume.

mod presence;

use std::time::Duration;

use cairn_base::exit::{ExitCode, Failure};
use cairn_ledger::ids::{ChainId, Height};
use cairn_order::tikv::{SlotState, delete_damaged_slot};
use cairn_store::tikv::TikvStore;
use cairn_tikv::{CallError, Client, Space};

pub(crate) use self::presence::Presence;
use crate::{config::TikvConfig, start::claim_failure};

const LOG: &str = "log";

/// The keys below a prefix.
#[derive(Debug)]
pub struct TikvKeys {
    space: Space,
    prefix: String,
    /// The chain that has claimed the prefix.
    pub chain: ChainId,
}

/// The log, or the store of one volume.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct KeyRange {
    /// The beginning of its keys, such as `gold/v-alice/1f2e3d4c/`.
    pub path: String,
    /// The last block of a store.
    pub height: Option<Height>,
    /// The time since a node has used it, if that is known.
    pub unused_for: Option<Duration>,
}

impl KeyRange {
    /// Whether a node has used it so recently that it may still run.
    pub fn is_in_use(&self) -> bool {
        self.unused_for.is_some_and(|age| age < presence::LIFETIME)
    }
}

fn client_of(config: &TikvConfig) -> Result<Client, Failure> {
    Client::open(config.settings()).map_err(|error| Failure::new(ExitCode::Config, error))
}

impl TikvKeys {
    /// The prefixes of all ledgers in the cluster and keyspace of a configuration.
    ///
    /// # Errors
    /// When TiKV does not answer.
    pub fn prefixes(config: &TikvConfig) -> Result<Vec<String>, Failure> {
        client_of(config)?.wait(Space::claimed_names).map_err(|error| claim_failure(&error.into()))
    }

    /// Opens the prefix of a configuration, and writes nothing.
    ///
    /// # Errors
    /// When TiKV does not answer, or no chain has the prefix.
    pub fn open(config: &TikvConfig) -> Result<Self, Failure> {
        let client = client_of(config)?;
        let prefix = config.prefix.clone();
        let name = config.prefix.clone();
        let found = client.wait(|client| async move { Space::inspect(client, &name).await });
        let (space, chain) = found.map_err(|error| claim_failure(&error))?.ok_or_else(|| {
            Failure::general(format!("TiKV has no ledger with the prefix {prefix:?}")).advise(
                "if it was not deleted, check the prefix, the keyspace and the endpoints of PD",
            )
        })?;
        Ok(Self { space, prefix, chain: ChainId(chain) })
    }

    fn wait<T, F>(&self, call: impl FnOnce(Space) -> F) -> Result<T, Failure>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, CallError>> + Send + 'static,
    {
        self.space.client().wait(|_| call(self.space.clone())).map_err(|error| {
            Failure::new(ExitCode::StorageFailed, error).advise("the command may be repeated")
        })
    }

    /// The log and the stores below `part` of the prefix, or all.
    ///
    /// # Errors
    /// When TiKV does not answer, or `part` has none.
    pub fn list(&self, part: Option<&str>) -> Result<Vec<KeyRange>, Failure> {
        let mut ranges = self.wait(ranges_of)?;
        let Some(part) = part else { return Ok(ranges) };
        let path = format!("{}/{part}/", self.prefix);
        ranges.retain(|range| range.path.starts_with(&path));
        if ranges.is_empty() {
            let advice = format!("`cairn tikv list {}` shows what there is", self.prefix);
            return Err(
                Failure::general(format!("TiKV has no log or store at {path}")).advise(&advice)
            );
        }
        Ok(ranges)
    }

    /// Deletes the keys below `part` of the prefix, or all, if `confirm` agrees. Returns their number.
    ///
    /// # Errors
    /// Those of [`TikvKeys::list`] and `confirm`, and when a node uses some of the keys.
    pub fn delete(
        &self,
        part: Option<&str>,
        confirm: impl FnOnce(&[KeyRange]) -> Result<(), Failure>,
    ) -> Result<usize, Failure> {
        let ranges = self.list(part)?;
        if let Some(used) = ranges.iter().find(|range| range.is_in_use()) {
            let path = &used.path;
            let age = used.unused_for.unwrap_or_default().as_secs();
            return Err(Failure::general(format!(
                "a node used {path} {age} s ago, so nothing was deleted: keys can be deleted {} s after their node has stopped",
                presence::LIFETIME.as_secs()
            )));
        }
        confirm(&ranges)?;
        let part = part.map(str::to_owned);
        self.wait(|space| async move {
            let Some(part) = part else { return space.delete_all().await };
            let count = space.subspace(&part).delete_all().await?;
            space.subspace(presence::RECORDS).subspace(&part).delete_all().await.map(|_| count)
        })
    }

    /// Deletes the slot of the log at a position, if it is damaged.
    ///
    /// # Errors
    /// When TiKV does not answer, or has no damaged slot there.
    pub fn delete_slot(&self, position: u64) -> Result<(), Failure> {
        let state = match self
            .wait(|space| delete_damaged_slot(space.subspace(LOG), self.chain, position))?
        {
            SlotState::Damaged => return Ok(()),
            SlotState::Intact => "is not damaged",
            SlotState::Missing => "does not exist",
        };
        Err(Failure::general(format!(
            "the slot {}/log/s {position} {state}, so nothing was deleted",
            self.prefix
        )))
    }
}

async fn ranges_of(space: Space) -> Result<Vec<KeyRange>, CallError> {
    let mut paths = vec![];
    for part in space.subspace_names().await? {
        if part.starts_with("v-") {
            let volumes = space.subspace(&part).subspace_names().await?;
            paths.extend(volumes.iter().map(|volume| format!("{part}/{volume}")));
        } else if part != presence::RECORDS {
            paths.push(part);
        }
    }
    let ages = presence::ages(&space).await?;
    let now = space.client().now_ms().await?;
    let mut ranges = vec![];
    for path in paths {
        let keys = space.subspace(&path);
        let tip = TikvStore::unverified_tip(&keys).await?;
        // Nodes of earlier versions record nothing. A block long after the record shows such a node,
        // and whether that still runs is known only while its blocks are new.
        let of_block =
            tip.as_ref().map(|tip| Duration::from_millis(now.saturating_sub(tip.time_ms)));
        let recorded = ages
            .get(&path)
            .copied()
            .filter(|age| of_block.is_none_or(|it| *age < it + presence::LIFETIME));
        ranges.push(KeyRange {
            unused_for: recorded
                .into_iter()
                .chain(of_block.filter(|age| *age < presence::LIFETIME))
                .min(),
            path: String::from_utf8_lossy(&keys.key(b"")).into_owned(),
            height: tip.map(|tip| tip.height),
        });
    }
    Ok(ranges)
}
