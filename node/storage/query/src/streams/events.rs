//! Converts a block to events. Each block is converted once, and all readers share the result.
//!
//! The text of all events is one buffer in the form of Server-Sent Events. A reader gets slices of
//! it; a WebSocket reader gets the JSON inside.

use std::{collections::HashMap, fmt::Write as _, ops::Range, sync::OnceLock};

use bytes::Bytes;
use cairn_api_types::{
    Action, AssetOrigin, BlockEvent, EventId, EventKind, EventTransaction, ProgressEvent, Reason,
    RegisterChange, TransactionEvent, TransactionStatus, WholeTransactionEvent, operation_named,
};
use cairn_ledger::{
    block::{Block, Header},
    execution::Outcome,
    ids::{Height, PublicKey, TransactionId},
    json::{self, Strictness, Value},
    terms::Subject,
    transaction::Operation,
};
use serde::Serialize;
use serde_json::value::RawValue;

use super::filter::Details;
use crate::{
    Query, StoreError,
    origin::{origin_of, register_terms_in, signers_in, terms_in},
};

/// The properties of a transaction that filters use.
#[derive(Clone, Debug)]
pub struct TransactionFields {
    pub(super) id: Option<TransactionId>,
    pub(super) asset: Option<TransactionId>,
    pub(super) operation: Option<Operation>,
    pub(super) committed: bool,
    /// Public keys in inputs and outputs, and those that its change of a register names, each once.
    pub(super) owners: Vec<PublicKey>,
    action: Option<Action>,
    /// Only committed transactions have it, and only if it is needed.
    pub origin: Option<Box<AssetOrigin>>,
    /// Only a committed transaction changes a register.
    change: Option<Box<RegisterChange>>,
    /// The class of a freeze. That of a handover is there only together with `origin`.
    pub class_about: Option<String>,
}

/// Reads the origins of the assets of a block, each once.
struct Origins<'q> {
    query: &'q Query,
    known: HashMap<TransactionId, Option<AssetOrigin>>,
}

impl Origins<'_> {
    fn of(&mut self, asset: TransactionId) -> Result<Option<AssetOrigin>, StoreError> {
        if let Some(known) = self.known.get(&asset) {
            return Ok(known.clone());
        }
        let origin = self.query.origin(&asset)?;
        self.known.insert(asset, origin.clone());
        Ok(origin)
    }
}

impl TransactionFields {
    /// The properties that follow from the transaction alone.
    pub fn without_origin(bytes: &[u8], committed: bool) -> Self {
        Self::of(bytes, committed, None).expect("only origins are read from the store")
    }

    /// The asset that it freezes, unfreezes or hands over.
    pub(super) fn asset_about(&self) -> Option<TransactionId> {
        match self.change.as_ref()?.about? {
            Subject::Asset(asset) => Some(asset),
            Subject::Key(_) => None,
        }
    }

    /// The asset of a handover, which does not name its class.
    pub fn handed_over(&self) -> Option<TransactionId> {
        self.change.as_ref()?.custody.and(self.asset_about())
    }

    /// The event of the transaction at `index`. `text` is the transaction, if the event includes it.
    pub fn event(
        &self,
        header: &Header,
        index: u32,
        reason: Option<Reason>,
        text: Option<&[u8]>,
    ) -> WholeTransactionEvent {
        let decision = TransactionEvent {
            event: EventKind::Transaction,
            event_id: EventId { height: header.height, index: Some(index) },
            height: header.height,
            index,
            id: self.id,
            asset_id: self.asset,
            operation: self.operation.map(Into::into),
            status: if self.committed {
                TransactionStatus::Committed
            } else {
                TransactionStatus::Refused
            },
            reason,
            time_ms: Some(header.time_ms),
            action: self.action,
            asset: self.origin.clone(),
            transaction: text.and_then(in_one_line),
        };
        let register = self.change.as_deref().cloned().unwrap_or_default();
        WholeTransactionEvent { decision, register }
    }

    /// Reads the properties of a transaction as far as possible: a refused one may be malformed.
    fn of(
        bytes: &[u8],
        committed: bool,
        origins: Option<&mut Origins<'_>>,
    ) -> Result<Self, StoreError> {
        let read = json::parse(bytes, Strictness::Lenient).unwrap_or(Value::Null);
        let id = read.get("id").and_then(Value::as_str).and_then(|text| text.parse().ok());
        let operation = read.get("operation").and_then(Value::as_str).and_then(operation_named);
        let terms = terms_in(read.get("metadata"));
        let asset = match read.get("asset").and_then(|asset| asset.get("id")) {
            Some(named) => named.as_str().and_then(|text| text.parse().ok()),
            None => terms.paid_asset().or(id),
        };
        let register = register_terms_in(read.get("metadata"));
        let editor = register.edit.as_ref().and_then(|_| only_signer(&read));
        let mut change = RegisterChange::of(register, terms.about);
        change.edited_by = editor;
        let change = (committed && change != RegisterChange::default()).then(|| Box::new(change));
        let class_about = change.as_ref().and_then(|it| Some(it.freeze.as_ref()?.class.clone()));
        let owners = owners(&read, change.as_deref());
        let action = Action::of(&terms);
        let mut fields = Self {
            id,
            asset,
            operation,
            committed,
            owners,
            action,
            origin: None,
            change,
            class_about,
        };
        if let (true, Some(origins), Some(asset)) = (committed, origins, asset) {
            let earlier = if id == Some(asset) { None } else { origins.of(asset)? };
            fields.origin = Some(Box::new(origin_of(&read, &terms, earlier)));
            if let Some(asset) = fields.handed_over() {
                fields.class_about = origins.of(asset)?.and_then(|it| Some(it.class?.name));
            }
        }
        Ok(fields)
    }
}

/// The event that follows those of a block's transactions.
pub fn block_event(header: &Header) -> BlockEvent {
    BlockEvent {
        event: EventKind::Block,
        event_id: EventId::block(header.height),
        height: header.height,
        id: header.id(),
        time_ms: header.time_ms,
        transactions: header.transactions,
        committed: header.committed,
    }
}

/// A transaction for the one `data` line of an event. In JSON a line break can only be white space.
fn in_one_line(bytes: &[u8]) -> Option<EventTransaction> {
    let text: &RawValue = serde_json::from_slice(bytes).ok()?;
    RawValue::from_string(text.get().replace(['\n', '\r'], " ")).ok().map(EventTransaction)
}

fn only_signer(transaction: &Value<'_>) -> Option<PublicKey> {
    let input = transaction.get("inputs")?.as_array()?.first()?;
    signers_in(input.get("fulfillment")?.as_str()?).next()
}

fn owners(transaction: &Value<'_>, change: Option<&RegisterChange>) -> Vec<PublicKey> {
    let lists = [("inputs", "owners_before"), ("outputs", "public_keys")];
    let keys = lists.into_iter().flat_map(|(list, field)| {
        let members = transaction.get(list).and_then(Value::as_array).unwrap_or_default();
        members.iter().filter_map(move |member| member.get(field)?.as_array()).flatten()
    });
    let keys = keys.filter_map(|key| key.as_str()?.parse().ok());
    let mut keys: Vec<PublicKey> = keys.collect();
    if let Some(RegisterChange { authority, custody, about, .. }) = change {
        // The inputs of an act have the keys of the authority, and not those of the owners.
        keys.extend(authority.iter().flat_map(|it| &it.from));
        keys.extend(custody.map(|it| it.custodian));
        if let Some(Subject::Key(frozen)) = about {
            keys.push(*frozen);
        }
    }
    keys.sort_unstable();
    keys.dedup();
    keys
}

/// Position of an event in the buffer.
#[derive(Clone, Copy, Debug)]
struct EventText {
    /// Start of the JSON, after the lines with the event's name and id.
    json: usize,
    /// End of the event, including its empty line.
    end: usize,
}

/// All events of a block, in order: one for each transaction, then one for the block.
#[derive(Debug)]
pub struct BlockEvents {
    height: Height,
    fields: Vec<TransactionFields>,
    text: Bytes,
    /// One for each transaction and one for the block.
    texts: Vec<EventText>,
    /// The committed transactions in BigchainDB's format, made when first requested.
    frames: OnceLock<Vec<Bytes>>,
}

impl BlockEvents {
    /// Converts a block.
    pub(super) fn of(block: &Block, details: Details, query: &Query) -> Result<Self, StoreError> {
        let mut origins = details.asset.then(|| Origins { query, known: HashMap::new() });
        let header = &block.header;
        let mut text = String::new();
        let mut texts = Vec::with_capacity(block.body.len() + 1);
        let mut fields = Vec::with_capacity(block.body.len());
        for (index, (bytes, outcome)) in (0..).zip(block.body.iter().zip(&block.outcomes)) {
            let reason = match outcome {
                Outcome::Committed => None,
                Outcome::Refused(why) => Some(Reason::of(why)),
            };
            let read = TransactionFields::of(bytes, reason.is_none(), origins.as_mut())?;
            let event = read.event(header, index, reason, details.transaction.then_some(bytes));
            texts.push(write(&mut text, event.decision.event, event.decision.event_id, &event));
            fields.push(read);
        }
        let event = block_event(header);
        texts.push(write(&mut text, event.event, event.event_id, &event));
        let frames = OnceLock::new();
        Ok(Self { height: header.height, fields, text: text.into(), texts, frames })
    }

    /// The block's height.
    pub fn height(&self) -> Height {
        self.height
    }

    /// Number of events.
    pub(super) fn count(&self) -> usize {
        self.texts.len()
    }

    /// The properties of the transaction of an event; `None` for the last event, which is the
    /// block's.
    pub(super) fn fields(&self, event: usize) -> Option<&TransactionFields> {
        self.fields.get(event)
    }

    /// Size of an event in the form of Server-Sent Events, in bytes.
    pub(super) fn bytes(&self, event: usize) -> usize {
        self.texts[event].end - self.start(event)
    }

    fn start(&self, event: usize) -> usize {
        event.checked_sub(1).map_or(0, |before| self.texts[before].end)
    }

    /// A range of events in the form of Server-Sent Events.
    fn lines(&self, events: Range<usize>) -> Bytes {
        let end = events.end.checked_sub(1).map_or(0, |last| self.texts[last].end);
        self.text.slice(self.start(events.start).min(end)..end)
    }

    /// An event as JSON.
    fn json(&self, event: usize) -> Bytes {
        let EventText { json, end } = self.texts[event];
        self.text.slice(json..end - "\n\n".len())
    }

    /// A transaction in the format of BigchainDB's stream, with the same spaces and order of keys.
    /// Empty for a refused transaction, for which BigchainDB has no event.
    fn frame(&self, event: usize) -> Bytes {
        let frames = self.frames.get_or_init(|| {
            let frames = self.fields.iter().map(|fields| {
                match (fields.committed, fields.id, fields.asset) {
                    (true, Some(id), Some(asset)) => Bytes::from(format!(
                        r#"{{"height": {}, "asset_id": "{asset}", "transaction_id": "{id}"}}"#,
                        self.height
                    )),
                    _ => Bytes::new(),
                }
            });
            frames.collect()
        });
        frames.get(event).cloned().unwrap_or_default()
    }
}

/// Appends an event. The JSON contains no line breaks, so it is one `data` line.
fn write(text: &mut String, name: EventKind, id: EventId, event: &impl Serialize) -> EventText {
    let json = serde_json::to_string(event).expect("its keys are text, and nothing else fails");
    write!(text, "id: {id}\nevent: {name}\ndata: ").expect("a string takes all that fits memory");
    let at = text.len();
    text.push_str(&json);
    text.push_str("\n\n");
    EventText { json: at, end: text.len() }
}

/// Consecutive events of one block that a reader's filter selects.
#[derive(Clone, Debug)]
pub struct Portion {
    pub(super) block: std::sync::Arc<BlockEvents>,
    pub(super) events: Range<usize>,
}

impl Portion {
    /// Number of events, at least one.
    pub fn count(&self) -> u64 {
        self.events.len() as u64
    }

    /// The height of the block.
    pub fn height(&self) -> Height {
        self.block.height()
    }

    /// The events in the form of Server-Sent Events.
    pub fn lines(&self) -> Bytes {
        self.block.lines(self.events.clone())
    }

    /// Each event as JSON.
    pub fn json(&self) -> impl Iterator<Item = Bytes> {
        self.events.clone().map(|event| self.block.json(event))
    }

    /// Each event in BigchainDB's format.
    pub fn frames(&self) -> impl Iterator<Item = Bytes> {
        self.events.clone().map(|event| self.block.frame(event))
    }
}

/// A reader's position in the form of Server-Sent Events: a comment, which keeps the connection
/// alive, and an id without an event, which browsers store as the last event id.
pub fn progress_lines(at: EventId) -> Bytes {
    format!(": still here\nid: {at}\n\n").into()
}

/// A reader's position as JSON.
pub fn progress_json(at: EventId) -> Bytes {
    let event = ProgressEvent { event: EventKind::Progress, event_id: at };
    serde_json::to_vec(&event).expect("its keys are text, and nothing else fails").into()
}
