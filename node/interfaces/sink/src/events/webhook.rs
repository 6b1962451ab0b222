//! Sends each event to a URL: in order, at least once, and signed as Standard Webhooks specifies.
//!
//! An event is repeated until the receiver accepts it. It becomes a dead letter only if the receiver keeps rejecting
//! it and accepts a ping meanwhile, because many receivers also answer a wrong signature with status 400.

mod command;
mod dead_letters;
mod endpoint;
mod files;
mod headers;
mod movements;
mod position_file;
mod settings;
mod signature;

use std::time::Duration;

use cairn_base::backoff::{Backoff, jitter};
use cairn_feed::{Context, SinkError};
pub use command::{DeadLetterCommand, DeadLetterReport};
use dead_letters::{DeadLetter, DeadLetters};
use endpoint::Endpoint;
pub(crate) use movements::Movements;
use position_file::PositionFile;
pub use settings::Settings;
use tokio::time::sleep;

use crate::events::{
    LOG_TARGET,
    cursor::Cursor,
    event::{Event, EventData},
    reader::EventReader,
    selection::EventFilter,
};

const BACKOFF: Backoff = Backoff::from_millis(250, 60_000);
/// Dead letters are counted this often, because a command can remove them.
const COUNT_INTERVAL: Duration = Duration::from_secs(2);
/// The status with which a receiver asks for no more events.
const GONE: u16 = 410;

/// Sends events until the feed ends.
///
/// # Errors
/// If settings or state directory are unusable, or the chain was restored. With `--once` also if an event was not
/// delivered.
pub async fn run(settings: &Settings, context: &Context) -> Result<(), SinkError> {
    settings.check()?;
    let filter = settings.filter.filter()?;
    let target = settings.target()?;
    let endpoint = Endpoint::new(target.clone())?;
    let directory =
        settings.state_dir.as_ref().or(context.directory.as_ref()).ok_or_else(|| {
            SinkError::config(
                "a webhook keeps its position in a directory: name one with --state-dir",
            )
        })?;
    let position = PositionFile::open(directory, settings.from, &context.ledger).await?;
    // The dead letters of another chain must not get this endpoint.
    position.cursor().check_chain(&context.ledger)?;
    let letters = &DeadLetters::create(directory, &target).await?;
    let mut sender = WebhookSender { settings, context, endpoint, position, letters };
    let ended = tokio::select! {
        ended = sender.run(&filter) => ended,
        failed = report_dead_letters(letters, context) => failed,
    };
    sender.position.sync().await?;
    ended?;
    if context.once && !letters.paths()?.is_empty() {
        return Err(SinkError::stop(format!(
            "the receiver has rejected events: see `cairn sink dead-letters list {}`",
            directory.display()
        )));
    }
    Ok(())
}

async fn report_dead_letters(letters: &DeadLetters, context: &Context) -> Result<(), SinkError> {
    loop {
        context.reporter.dead_letters(letters.paths()?.len() as u64);
        sleep(COUNT_INTERVAL).await;
    }
}

struct WebhookSender<'a> {
    settings: &'a Settings,
    context: &'a Context,
    endpoint: Endpoint,
    position: PositionFile,
    letters: &'a DeadLetters,
}

impl WebhookSender<'_> {
    async fn run(&mut self, filter: &EventFilter) -> Result<(), SinkError> {
        match self.follow(filter).await {
            Err(SinkError::Restored { .. }) if self.context.rewind => {}
            ended => return ended,
        }
        let notice = Event::restored(self.position.cursor(), &self.context.ledger).await?;
        self.letters.void_above(notice.cursor.height)?;
        if self.deliver(&notice).await? {
            self.position.sync().await?;
            self.follow(filter).await?;
        }
        Ok(())
    }

    async fn follow(&mut self, filter: &EventFilter) -> Result<(), SinkError> {
        let mut reader = EventReader::open(self.position.cursor(), filter, self.context).await?;
        while let Some(blocks) = reader.next().await? {
            let erasures: Vec<_> = blocks.iter().flat_map(|it| &it.erasures).collect();
            self.letters.erase(&erasures).await?;
            for block in blocks {
                let end = Cursor::after(&block.position);
                // The file names a block before the receiver learns of it, so that its loss is always noticed.
                if !block.events.is_empty() && self.position.cursor().height < end.height {
                    self.position.write(Cursor { next: Some(0), ..end }).await?;
                }
                for event in &block.events {
                    if !self.deliver(event).await? {
                        return Ok(());
                    }
                }
                self.position.write(end).await?;
                self.context.reporter.reached(&block.position);
            }
        }
        Ok(())
    }

    /// Moves the position past an event, once it is accepted or a dead letter. `false` if the sink stops before.
    async fn deliver(&mut self, event: &Event) -> Result<bool, SinkError> {
        let Self { settings, context, .. } = *self;
        let body = event.to_json();
        let mut failures = 0;
        let mut rejections = 0;
        let mut is_last_attempt = false;
        loop {
            if context.is_stopping() {
                return Ok(false);
            }
            let Err(failure) = self.endpoint.post(&event.id, &body).await else {
                context.reporter.delivered(1);
                break;
            };
            let is_rejection =
                failure.status.is_some_and(|it| settings.reject_status.contains(&it));
            failures += 1;
            rejections = if is_rejection { rejections + 1 } else { 0 };
            let mut why = format!("event {} is not delivered: {}", event.id, failure.why);
            if std::mem::take(&mut is_last_attempt) {
                if is_rejection {
                    self.letters.add(&DeadLetter::new(event, &failure.why)).await?;
                    tracing::warn!(target: LOG_TARGET, sink = %context.name, error = %why, "an event became a dead letter");
                    break;
                }
            } else if rejections >= settings.attempts {
                let Some(obstacle) = self.obstacle_to_dead_letter(event).await? else {
                    // The receiver may have been repaired just before the ping.
                    is_last_attempt = true;
                    continue;
                };
                why = format!("{why}; {obstacle}");
            }
            if failure.status == Some(GONE) || (context.once && failures >= settings.attempts) {
                return Err(SinkError::stop(why));
            }
            context.reporter.trouble(why);
            let pause = jitter(BACKOFF.after_failures(failures), 0.75..1.0);
            tokio::select! {
                () = sleep(pause.max(failure.retry_after)) => {}
                () = context.stopping() => {}
            }
        }
        context.reporter.working();
        self.position.write(event.cursor).await?;
        Ok(true)
    }

    /// Why a rejected event must still be repeated.
    async fn obstacle_to_dead_letter(
        &self,
        event: &Event,
    ) -> Result<Option<&'static str>, SinkError> {
        if matches!(event.data, EventData::Restored { .. }) {
            return Ok(Some("the receiver must accept that the chain was restored"));
        }
        if self.letters.paths()?.len() >= self.settings.dead_letters_max {
            return Ok(Some("`dead_letters_max` is reached: resend or discard dead letters"));
        }
        let ping = Event::new(event.cursor, EventData::Ping {});
        let refused = self.endpoint.post(&ping.id, &ping.to_json()).await.is_err();
        Ok(refused.then_some("it accepts no `io.cairndb.ping` either: check the secret"))
    }
}
