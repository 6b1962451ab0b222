//! `cairn sink dead-letters`.

use std::{fmt, path::PathBuf};

use cairn_base::{terminal::table, text::bare};
use cairn_feed::SinkError;
use serde::Serialize;

use super::{
    dead_letters::{DeadLetter, DeadLetters},
    endpoint::Endpoint,
};

/// Commands for the events that the receiver of a webhook has rejected.
#[derive(Clone, Debug, PartialEq, Eq, clap::Subcommand)]
pub enum DeadLetterCommand {
    /// List the dead letters
    List {
        /// The state directory of the webhook
        directory: PathBuf,
    },
    /// Send dead letters again, and remove those that the receiver accepts
    Resend {
        /// The state directory of the webhook
        directory: PathBuf,
        /// The ids of the events; all by default
        ids: Vec<String>,
    },
    /// Remove dead letters without sending them
    Discard {
        /// The state directory of the webhook
        directory: PathBuf,
        /// The ids of the events
        #[arg(required_unless_present = "all")]
        ids: Vec<String>,
        /// Remove all dead letters
        #[arg(long, conflicts_with = "ids")]
        all: bool,
    },
}

/// What a command has done, and the dead letters that are left.
#[derive(Debug, Default, Serialize)]
pub struct DeadLetterReport {
    delivered: usize,
    discarded: usize,
    /// The last failure to send one.
    error: Option<String>,
    dead_letters: Vec<DeadLetter>,
}

impl DeadLetterCommand {
    /// Runs the command, also while the sink runs.
    ///
    /// # Errors
    /// If the directory is unusable, or an id is unknown.
    pub async fn run(&self) -> Result<DeadLetterReport, SinkError> {
        let (Self::List { directory }
        | Self::Resend { directory, .. }
        | Self::Discard { directory, .. }) = self;
        let letters = DeadLetters::open(directory)?;
        let mut report = DeadLetterReport::default();
        match self {
            Self::List { .. } => {}
            Self::Resend { ids, .. } => {
                let _lock = letters.lock()?;
                let endpoint = Endpoint::new(letters.target()?)?;
                let chosen = chosen(&letters, ids)?;
                for letter in &chosen {
                    match endpoint.post(&letter.id, letter.event.get()).await {
                        Ok(()) => {
                            letters.remove(letter)?;
                            report.delivered += 1;
                        }
                        Err(failure) => {
                            report.error = Some(format!("event {}: {}", letter.id, failure.why));
                            if failure.status.is_none() || !failure.retry_after.is_zero() {
                                break;
                            }
                        }
                    }
                }
            }
            Self::Discard { ids, .. } => {
                let _lock = letters.lock()?;
                for letter in chosen(&letters, ids)? {
                    letters.remove(&letter)?;
                    report.discarded += 1;
                }
            }
        }
        Ok(DeadLetterReport { dead_letters: letters.all()?, ..report })
    }
}

fn chosen(letters: &DeadLetters, ids: &[String]) -> Result<Vec<DeadLetter>, SinkError> {
    let mut all = letters.all()?;
    if let Some(id) = ids.iter().find(|id| all.iter().all(|it| it.id != bare(id))) {
        return Err(SinkError::stop(format!(
            "no dead letter has the id {id:?}; nothing was changed"
        )));
    }
    all.retain(|it| ids.is_empty() || ids.iter().any(|id| it.id == bare(id)));
    Ok(all)
}

impl DeadLetterReport {
    /// Whether the receiver has accepted every event that was to be sent.
    pub fn is_ok(&self) -> bool {
        self.error.is_none()
    }
}

impl fmt::Display for DeadLetterReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (what, count) in [("delivered", self.delivered), ("discarded", self.discarded)] {
            if count > 0 {
                writeln!(f, "{what}: {count}")?;
            }
        }
        if let Some(error) = &self.error {
            writeln!(f, "not delivered: {error}")?;
        }
        if self.dead_letters.is_empty() {
            return f.write_str("there are no dead letters");
        }
        let mut rows = vec![["ID", "REJECTED", "REASON"].map(str::to_owned).to_vec()];
        rows.extend(
            self.dead_letters
                .iter()
                .map(|it| vec![it.id.clone(), it.rejected_at.clone(), it.reason.clone()]),
        );
        f.write_str(table(&rows).trim_end())
    }
}
