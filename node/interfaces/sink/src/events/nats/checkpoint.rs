//! Finds the cursor at the end of a stream whose messages may be gone.
//!
//! A second stream has one message, the checkpoint, which is written before and after each batch. A filter always
//! selects the same events, and NATS keeps the last sequence of an empty stream. So the events between the checkpoint
//! and that sequence can be counted off the chain.

use async_nats::jetstream::{
    self,
    message::StreamMessage,
    stream::{RawMessageErrorKind, Stream},
};
use cairn_feed::{Context, SinkError};
use serde::{Deserialize, Serialize};

use super::{
    Interruption, Settings, acknowledged,
    message::{POSITION_HEADER, expecting},
    open_stream, transient,
};
use crate::events::{
    cursor::Cursor,
    reader::EventReader,
    selection::{EventFilter, canonical},
};

/// The search for the last event passes this many messages of other programs.
const FOREIGN_MESSAGES_MAX: usize = 1000;

/// The events up to `cursor` are the messages up to `sequence`.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Mark {
    pub(super) sequence: u64,
    pub(super) cursor: Cursor,
}

#[derive(Serialize, Deserialize)]
struct StreamCheckpoint {
    filter: String,
    stored: Mark,
    /// No sink has sent an event beyond it.
    planned: Mark,
}

pub(super) struct Checkpoints {
    jetstream: jetstream::Context,
    stream: String,
    subject: String,
    filter: String,
    /// The sequence of `last` in its own stream.
    revision: u64,
    last: Option<StreamCheckpoint>,
}

impl Checkpoints {
    pub(super) async fn open(
        jetstream: &jetstream::Context,
        settings: &Settings,
        filter: &EventFilter,
    ) -> Result<Self, SinkError> {
        let config = settings.position_stream();
        let stream = config.name.clone();
        let subject = config.subjects[0].clone();
        let opened = open_stream(jetstream, config).await?;
        let found = existing(opened.get_last_raw_message_by_subject(&subject).await, &stream)?;
        let revision =
            found.as_ref().map_or(opened.cached_info().state.last_sequence, |it| it.sequence);
        let last = found.map(|it| serde_json::from_slice::<StreamCheckpoint>(&it.payload));
        let last = last.transpose().map_err(|why| {
            SinkError::stop(format!(
                "the message in the stream {stream} is no position ({why}); delete that stream"
            ))
        })?;
        let filter = canonical(filter);
        if let Some(other) = last.as_ref().filter(|it| it.filter != filter) {
            return Err(SinkError::config(format!(
                "the stream {} has the events of the filter {:?}; name another `stream` and `subject`, or stop its sinks and delete the stream {stream} to change the filter",
                settings.stream, other.filter
            )));
        }
        Ok(Self { jetstream: jetstream.clone(), stream, subject, filter, revision, last })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.last.is_none()
    }

    /// After a restore, the planned events no longer exist.
    pub(super) fn forget_plan(&mut self) {
        self.last = None;
    }

    /// Fails if another sink has written a checkpoint meanwhile.
    pub(super) async fn write(&mut self, stored: Mark, planned: Mark) -> Result<(), Interruption> {
        // The messages of another sink's longer batch may still arrive.
        let earlier = self.last.as_ref().map(|it| it.planned);
        let planned = earlier.filter(|it| it.sequence > planned.sequence).unwrap_or(planned);
        let checkpoint = StreamCheckpoint { filter: self.filter.clone(), stored, planned };
        let body = serde_json::to_vec(&checkpoint).expect("all keys are texts");
        let headers = expecting(&self.stream, self.revision);
        let sent = self.jetstream.publish_with_headers(self.subject.clone(), headers, body.into());
        let ack = sent.await.map_err(transient("publish", &self.stream))?;
        self.revision = acknowledged(ack, &self.stream).await?;
        self.last = Some(checkpoint);
        Ok(())
    }

    /// The cursor after the last event that `events` has stored. `None` if it never had one.
    pub(super) async fn cursor_at_end(
        &self,
        events: &Stream,
        filter: &EventFilter,
        context: &Context,
    ) -> Result<Option<Cursor>, SinkError> {
        let name = &events.cached_info().config.name;
        let mut sequence = events.cached_info().state.last_sequence;
        for _ in 0..FOREIGN_MESSAGES_MAX {
            match &self.last {
                Some(last) if last.stored.sequence == sequence => {
                    return Ok(Some(last.stored.cursor));
                }
                None if sequence == 0 => return Ok(None),
                Some(_) if sequence == 0 => break,
                _ => {}
            }
            match (existing(events.get_raw_message(sequence).await, name)?, &self.last) {
                (Some(message), _) => match message.headers.get(POSITION_HEADER) {
                    Some(text) => match serde_json::from_str(text.as_str()) {
                        Ok(cursor) => return Ok(Some(cursor)),
                        Err(_) => break,
                    },
                    None => sequence -= 1,
                },
                (None, Some(last)) if sequence > last.planned.sequence => {
                    sequence = last.planned.sequence
                }
                (None, Some(last)) if sequence > last.stored.sequence => {
                    return last.count_to(sequence, filter, context).await.map(Some);
                }
                (None, _) => break,
            }
        }
        let reached = self
            .last
            .as_ref()
            .map(|it| format!(" (it had reached block {})", it.stored.cursor.height));
        Err(SinkError::stop(format!(
            "the last event of the stream {name} is unknown{}: a stream was deleted, or another program writes to it; delete the streams {name} and {}, and choose the beginning with `from`",
            reached.unwrap_or_default(),
            self.stream
        )))
    }
}

impl StreamCheckpoint {
    /// The cursor of the event that was planned for `sequence`. If a restore has taken it back, a cursor that is lost too.
    async fn count_to(
        &self,
        sequence: u64,
        filter: &EventFilter,
        context: &Context,
    ) -> Result<Cursor, SinkError> {
        // After a restore, only the events of the blocks that the chain has kept can be counted.
        let kept = match self.planned.cursor.verify(&context.ledger).await {
            Err(SinkError::Restored { common: Some(kept), .. }) => kept,
            verified => verified.map(|_| self.planned.cursor.height)?,
        };
        if kept < self.stored.cursor.height {
            return Ok(self.planned.cursor);
        }
        let mut reader = EventReader::open(self.stored.cursor, filter, context).await?;
        let mut reached = self.stored.sequence;
        while let Some(blocks) = reader.next().await? {
            for event in
                blocks.iter().filter(|it| it.position.height <= kept).flat_map(|it| &it.events)
            {
                reached += 1;
                if reached == sequence {
                    return Ok(event.cursor);
                }
            }
            if blocks.iter().any(|it| it.position.height >= kept) {
                return Ok(self.planned.cursor);
            }
        }
        Err(SinkError::retry("the blocks ended before the last event of the stream"))
    }
}

fn existing(
    read: Result<StreamMessage, jetstream::stream::RawMessageError>,
    stream: &str,
) -> Result<Option<StreamMessage>, SinkError> {
    match read {
        Err(error) if error.kind() == RawMessageErrorKind::NoMessageFound => Ok(None),
        read => read.map(Some).map_err(transient("read", stream)),
    }
}
