//! Publishes each event exactly once, and in order, to a stream of NATS JetStream.
//!
//! Each message has its cursor in a header, and is stored only at the sequence that the sink expects. So the last
//! message is the position, and neither a repeated write nor a second sink can add a duplicate. `checkpoint` keeps
//! the position when that message is purged, expired or consumed.

mod checkpoint;
mod message;
mod settings;

use std::{collections::VecDeque, fmt::Display, time::Duration};

use async_nats::jetstream::{
    self, ErrorCode,
    context::{CreateStreamErrorKind, PublishAckFuture, PublishErrorKind},
};
use cairn_base::clock::Stopwatch;
use cairn_feed::{Context, SinkError};
use checkpoint::{Checkpoints, Mark};
use message::Outgoing;
pub use settings::Settings;

use crate::events::{cursor::Cursor, event::Event, reader::EventReader, selection::EventFilter};

/// The number of messages that may wait for their acknowledgement.
const IN_FLIGHT_MAX: usize = 256;
/// Progress through blocks without a selected event is stored this often.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(5);
/// A sink leaves the stream to another one for this long.
const CONFLICT_PAUSE: Duration = Duration::from_secs(1);

/// Publishes events until the feed ends.
///
/// # Errors
/// If NATS fails, the position in the stream is unknown, or the chain was restored.
pub async fn run(settings: &Settings, context: &Context) -> Result<(), SinkError> {
    let filter = &settings.filter.filter()?;
    let client = settings.connect().await?;
    while !context.is_stopping() {
        match Publisher::open(&client, settings, filter, context).await?.run().await {
            Ok(()) => break,
            Err(Interruption::Conflict) => tokio::time::sleep(CONFLICT_PAUSE).await,
            Err(Interruption::Failed(error)) => return Err(error),
        }
    }
    Ok(())
}

enum Interruption {
    /// Another process has written. The position must be read again.
    Conflict,
    Failed(SinkError),
}

impl From<SinkError> for Interruption {
    fn from(error: SinkError) -> Self {
        Self::Failed(error)
    }
}

struct Publisher<'a> {
    settings: &'a Settings,
    filter: &'a EventFilter,
    context: &'a Context,
    jetstream: jetstream::Context,
    checkpoints: Checkpoints,
    /// The end of the stream.
    end: Mark,
    message_bytes_max: usize,
}

impl<'a> Publisher<'a> {
    async fn open(
        client: &async_nats::Client,
        settings: &'a Settings,
        filter: &'a EventFilter,
        context: &'a Context,
    ) -> Result<Self, SinkError> {
        let jetstream = jetstream::new(client.clone());
        // In this order the stream is never behind the checkpoint, also while another sink writes.
        let checkpoints = Checkpoints::open(&jetstream, settings, filter).await?;
        let stream = open_stream(&jetstream, settings.event_stream()).await?;
        let cursor = match checkpoints.cursor_at_end(&stream, filter, context).await? {
            Some(cursor) => cursor,
            None => settings.from.cursor(&context.ledger).await?,
        };
        let info = stream.cached_info();
        let end = Mark { sequence: info.state.last_sequence, cursor };
        let limit = usize::try_from(info.config.max_message_size).ok().filter(|it| *it > 0);
        let message_bytes_max = client.max_payload().min(limit.unwrap_or(usize::MAX));
        Ok(Self { settings, filter, context, jetstream, checkpoints, end, message_bytes_max })
    }

    async fn run(mut self) -> Result<(), Interruption> {
        match self.follow().await {
            Err(Interruption::Failed(SinkError::Restored { .. })) if self.context.rewind => {}
            ended => return ended,
        }
        let notice = Event::restored(self.end.cursor, &self.context.ledger).await?;
        self.publish(vec![notice]).await?;
        self.checkpoints.forget_plan();
        self.checkpoints.write(self.end, self.end).await?;
        self.follow().await
    }

    async fn follow(&mut self) -> Result<(), Interruption> {
        let mut reader = EventReader::open(self.end.cursor, self.filter, self.context).await?;
        if self.checkpoints.is_empty() {
            self.checkpoints.write(self.end, self.end).await?;
        }
        let mut written = Stopwatch::start();
        while let Some(blocks) = reader.next().await? {
            let position = blocks.last().expect("a batch has a block").position.clone();
            let cursor = Cursor::after(&position);
            let events: Vec<_> = blocks.into_iter().flat_map(|it| it.events).collect();
            let count = events.len() as u64;
            if count > 0 {
                let planned = Mark { sequence: self.end.sequence + count, cursor };
                self.checkpoints.write(self.end, planned).await?;
                self.publish(events).await?;
            }
            self.end.cursor = cursor;
            if count > 0 || self.context.once || written.elapsed() >= CHECKPOINT_INTERVAL {
                self.checkpoints.write(self.end, self.end).await?;
                written = Stopwatch::start();
            }
            self.context.reporter.reached(&position);
        }
        Ok(())
    }

    async fn publish(&mut self, events: Vec<Event>) -> Result<(), Interruption> {
        let mut in_flight = VecDeque::new();
        let last = self.end.sequence + events.len() as u64;
        let mut previous = None;
        for (sequence, mut event) in (self.end.sequence..).zip(events) {
            let Outgoing { subject, headers } =
                Outgoing::new(&event, self.settings, sequence, previous.as_deref());
            let body = message::body(&mut event, self.message_bytes_max)?;
            let sent = self.jetstream.publish_with_headers(subject, headers, body.into()).await;
            in_flight.push_back((
                sent.map_err(transient("publish", &self.settings.stream))?,
                event.cursor,
            ));
            previous = Some(event.id);
            let allowed = if sequence + 1 == last { 0 } else { IN_FLIGHT_MAX };
            while in_flight.len() > allowed
                && let Some((ack, cursor)) = in_flight.pop_front()
            {
                self.end =
                    Mark { sequence: acknowledged(ack, &self.settings.stream).await?, cursor };
                self.context.reporter.delivered(1);
            }
        }
        Ok(())
    }
}

/// The sequence at which the message was stored.
async fn acknowledged(ack: PublishAckFuture, stream: &str) -> Result<u64, Interruption> {
    use PublishErrorKind::{WrongLastMessageId, WrongLastSequence};
    match ack.await {
        Ok(ack) if ack.duplicate => Err(Interruption::Conflict),
        Ok(ack) => Ok(ack.sequence),
        Err(error) if matches!(error.kind(), WrongLastMessageId | WrongLastSequence) => {
            Err(Interruption::Conflict)
        }
        Err(error) => Err(transient("publish", stream)(error).into()),
    }
}

/// An existing stream keeps its configuration.
async fn open_stream(
    jetstream: &jetstream::Context,
    wanted: jetstream::stream::Config,
) -> Result<jetstream::stream::Stream, SinkError> {
    let name = &wanted.name;
    let subject = &wanted.subjects[0];
    let stream = jetstream.get_or_create_stream(wanted.clone()).await.map_err(|why| {
        if matches!(why.kind(), CreateStreamErrorKind::JetStream(it) if it.error_code() == ErrorCode::STREAM_MAX_BYTES_REQUIRED) {
            return SinkError::retry(format!("the account at NATS requires a size limit for the stream {name}: set `max_bytes`"));
        }
        SinkError::retry(format!("cannot open the stream {name}: {why}; it needs JetStream, the right to use it, and a `subject` that no other stream has"))
    })?;
    let subjects = &stream.cached_info().config.subjects;
    if !subjects.contains(subject) {
        return Err(SinkError::config(format!(
            "the stream {name} has the subjects {subjects:?}, and not {subject}; change `subject` or `stream`"
        )));
    }
    Ok(stream)
}

fn transient<E: Display>(action: &str, stream: &str) -> impl Fn(E) -> SinkError {
    move |why| SinkError::retry(format!("cannot {action} a message of the stream {stream}: {why}"))
}
