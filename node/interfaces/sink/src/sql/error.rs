//! The failures of work with PostgreSQL, and which of them are retried.

use std::{error::Error as _, io};

use cairn_feed::{Context, SinkError};
use tokio_postgres::error::SqlState;

use crate::sql::database::tls;

/// Why work with PostgreSQL has failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The server has refused a request, or the connection has failed.
    #[error("PostgreSQL: {}", describe(.0))]
    Postgres(#[from] tokio_postgres::Error),
    /// The server has not answered. The request may have taken effect.
    #[error("PostgreSQL does not answer in time")]
    Timeout,
    /// Another error, with the work that it has ended.
    #[error("{what}: {cause}")]
    Context {
        /// What has failed.
        what: String,
        /// Why it has failed.
        cause: Box<Error>,
    },
    /// A file that the connection needs cannot be used.
    #[error("{0}")]
    File(String),
    /// The settings are invalid, or name a database that this program cannot use.
    #[error("{0}")]
    Config(String),
    /// The ledger cannot be read, or does not continue the tables.
    #[error("{0}")]
    Sink(SinkError),
}

impl Error {
    /// The server's code of the error.
    pub fn code(&self) -> Option<&SqlState> {
        match self {
            Self::Postgres(error) => error.code(),
            Self::Context { cause, .. } => cause.code(),
            _ => None,
        }
    }

    /// Whether the error can end without a change by an administrator.
    pub fn is_transient(&self) -> bool {
        /// Connection, transaction state (a standby), rollback, resources, locks, shutdown, system.
        const CLASSES: [&str; 7] = ["08", "25", "40", "53", "55", "57", "58"];
        match self {
            Self::Postgres(_) if self.code().is_some() => self.is_of_class(&CLASSES),
            Self::Postgres(error) => {
                let cause = error.source().and_then(|it| it.downcast_ref::<io::Error>());
                // TLS reports a certificate that it does not accept as invalid data.
                error.is_closed() || cause.is_some_and(|it| it.kind() != io::ErrorKind::InvalidData)
            }
            Self::Context { cause, .. } => cause.is_transient(),
            Self::Timeout | Self::Sink(SinkError::Retry(_)) => true,
            Self::File(_) | Self::Config(_) | Self::Sink(_) => false,
        }
    }

    pub(crate) fn is_of_class(&self, classes: &[&str]) -> bool {
        self.code().is_some_and(|code| classes.iter().any(|it| code.code().starts_with(it)))
    }

    pub(crate) fn context(self, what: String) -> Self {
        Self::Context { what, cause: Box::new(self) }
    }

    /// A service waits until a password or an index is corrected. A single run ends at once.
    pub(crate) fn in_run(self, context: &Context) -> SinkError {
        let is_final = context.once && !self.is_transient();
        match self.into() {
            SinkError::Retry(why) if is_final => SinkError::stop(why),
            other => other,
        }
    }
}

impl From<SinkError> for Error {
    fn from(error: SinkError) -> Self {
        Self::Sink(error)
    }
}

impl From<Error> for SinkError {
    fn from(error: Error) -> Self {
        match error {
            Error::Sink(error) => error,
            Error::Config(why) => Self::config(why),
            other => Self::retry(other),
        }
    }
}

/// A message of the server can quote the data of a transaction, so it is cut and has no control characters.
fn describe(error: &tokio_postgres::Error) -> String {
    match (error.as_db_error(), error.source()) {
        (Some(error), _) => {
            let message: String =
                error.message().chars().filter(|it| !it.is_control()).take(300).collect();
            let remedy = match *error.code() {
                SqlState::INSUFFICIENT_PRIVILEGE => "; GRANT it to the role of `database`",
                SqlState::UNDEFINED_TABLE => {
                    "; if it was dropped, restore the database, or load the ledger into another `schema`"
                }
                _ => "",
            };
            format!("{message} (SQLSTATE {}){remedy}", error.code().code())
        }
        (None, Some(cause)) => {
            let inner = cause.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
            match inner.and_then(|it| it.downcast_ref::<rustls::Error>()).and_then(tls::explain) {
                Some(explained) => format!("{error}: {explained}"),
                None => format!("{error}: {cause}"),
            }
        }
        (None, None) => error.to_string(),
    }
}
