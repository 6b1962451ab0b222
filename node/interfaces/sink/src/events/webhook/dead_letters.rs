//! Events that the receiver has rejected, one file each. A command can remove them while the sink adds others.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    path::{Path, PathBuf},
};

use cairn_base::{clock, files::sync_directory};
use cairn_feed::SinkError;
use cairn_ledger::{
    erasure::{CommittedErasure, Erasable},
    ids::{Height, TransactionId},
};
use serde::{Deserialize, Serialize};
use serde_json::{
    Value,
    value::{RawValue, to_raw_value},
};

use super::{
    endpoint::WebhookTarget,
    files::{self, failed},
};
use crate::events::{
    cursor::Cursor,
    event::{Event, rfc3339},
};

const FOLDER: &str = "dead-letters";
/// The settings of the sink's last run, with which dead letters are sent again.
const TARGET: &str = "endpoint.json";

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct DeadLetter {
    pub(super) id: String,
    pub(super) rejected_at: String,
    pub(super) reason: String,
    position: Cursor,
    /// For a refused transaction, the targets of an erasure that cover it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    erasable_as: Vec<TransactionId>,
    /// The asset that a refused transaction claims.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    claimed_asset: Option<TransactionId>,
    pub(super) event: Box<RawValue>,
}

impl DeadLetter {
    pub(super) fn new(event: &Event, reason: &str) -> Self {
        let (erasable_as, claimed_asset) = match &event.erasable {
            Some(Erasable::Refused { names, asset }) => (names.clone(), *asset),
            _ => (Vec::new(), None),
        };
        Self {
            id: event.id.clone(),
            rejected_at: rfc3339(clock::unix_ms()).unwrap_or_default(),
            reason: reason.to_owned(),
            position: event.cursor,
            erasable_as,
            claimed_asset,
            event: RawValue::from_string(event.to_json()).expect("an event is JSON"),
        }
    }

    /// The letter without its transaction, if an erasure covers that.
    fn erased(self, erasures: &[&CommittedErasure]) -> Option<Self> {
        // A transaction can have numbers and depths that `Value` does not take.
        type Members<'a> = BTreeMap<&'a str, &'a RawValue>;
        let mut event: Members<'_> = serde_json::from_str(self.event.get()).ok()?;
        let mut data: Members<'_> = serde_json::from_str(event.remove("data")?.get()).ok()?;
        data.remove("transaction");
        let mut event = serde_json::to_value(event).ok()?;
        let mut data = serde_json::to_value(data).ok()?;
        let id = |name: &str| TransactionId::deserialize(&data[name]).ok();
        let erasable = if data["reason"].is_object() {
            Erasable::Refused {
                names: self.erasable_as.iter().copied().chain(id("id")).collect(),
                asset: self.claimed_asset,
            }
        } else {
            Erasable::Committed {
                id: id("id")?,
                asset: id("asset_id")?,
                time_ms: self.position.time_ms,
            }
        };
        erasures.iter().find(|it| it.erasure.covers(&erasable).is_ok())?;
        if let Some(Value::Object(reason)) = data.get_mut("reason") {
            reason.insert("message".to_owned(), "".into());
            reason.remove("field");
        }
        (event["data"], event["truncated"]) = (data, true.into());
        // The receiver's answer may quote the data.
        Some(Self { reason: "erased".to_owned(), event: to_raw_value(&event).ok()?, ..self })
    }
}

pub(super) struct DeadLetters {
    folder: PathBuf,
}

impl DeadLetters {
    pub(super) async fn create(state: &Path, target: &WebhookTarget) -> Result<Self, SinkError> {
        let folder = state.join(FOLDER);
        fs::create_dir_all(&folder).map_err(failed(&folder))?;
        let target = serde_json::to_string(target).map_err(SinkError::config)?;
        files::replace(&state.join(TARGET), target).await?;
        Ok(Self { folder })
    }

    pub(super) fn open(state: &Path) -> Result<Self, SinkError> {
        let folder = state.join(FOLDER);
        if !folder.try_exists().map_err(failed(&folder))? {
            return Err(SinkError::stop(format!(
                "{} is no state directory of a webhook; name its --state-dir, or sinks/webhook.NAME in the data directory of its node",
                state.display()
            )));
        }
        Ok(Self { folder })
    }

    pub(super) fn target(&self) -> Result<WebhookTarget, SinkError> {
        files::read_json(&self.folder.with_file_name(TARGET))
    }

    /// Keeps a second command from sending the same events.
    pub(super) fn lock(&self) -> Result<File, SinkError> {
        files::lock(&self.folder.with_extension("lock"))
    }

    pub(super) fn paths(&self) -> Result<Vec<PathBuf>, SinkError> {
        self.files("json")
    }

    fn files(&self, extension: &str) -> Result<Vec<PathBuf>, SinkError> {
        let listed =
            fs::read_dir(&self.folder).and_then(|all| all.map(|it| Ok(it?.path())).collect());
        let mut paths: Vec<PathBuf> = listed.map_err(failed(&self.folder))?;
        paths.retain(|path| path.extension().is_some_and(|it| it == extension));
        Ok(paths)
    }

    /// In the order of the chain.
    pub(super) fn all(&self) -> Result<Vec<DeadLetter>, SinkError> {
        let mut all: Vec<DeadLetter> =
            self.paths()?.iter().map(|it| files::read_json(it)).collect::<Result<_, _>>()?;
        all.sort_by_key(|it| (it.position.height, it.position.next.unwrap_or(u32::MAX)));
        Ok(all)
    }

    pub(super) async fn add(&self, letter: &DeadLetter) -> Result<(), SinkError> {
        let text = serde_json::to_string(letter).expect("all keys are texts");
        files::replace(&self.path(letter), text).await
    }

    pub(super) fn remove(&self, letter: &DeadLetter) -> Result<(), SinkError> {
        let path = self.path(letter);
        fs::remove_file(&path).and_then(|()| sync_directory(&self.folder)).map_err(failed(&path))
    }

    /// Removes the data that erasures cover, and the drafts that a crash has left.
    pub(super) async fn erase(&self, erasures: &[&CommittedErasure]) -> Result<(), SinkError> {
        if erasures.is_empty() {
            return Ok(());
        }
        let _lock = self.lock().map_err(SinkError::retry)?;
        for draft in self.files("new")? {
            fs::remove_file(&draft).map_err(failed(&draft))?;
        }
        for letter in self.all()? {
            if let Some(erased) = letter.erased(erasures) {
                self.add(&erased).await?;
            }
        }
        Ok(())
    }

    /// Removes the events of blocks that a restore has taken back.
    pub(super) fn void_above(&self, height: Height) -> Result<(), SinkError> {
        self.all()?
            .iter()
            .filter(|it| it.position.height > height)
            .try_for_each(|it| self.remove(it))
    }

    fn path(&self, letter: &DeadLetter) -> PathBuf {
        self.folder.join(format!("{}.json", letter.id))
    }
}
