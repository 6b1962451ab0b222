//! A connection, its transactions and the time limits of its requests.

use std::{
    ops::{Deref, DerefMut},
    time::Duration,
};

use tokio::task::AbortHandle;
use tokio_postgres::{Client, Row, types::Type};

use crate::sql::{Database, Error};

/// The longest wait for an answer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The server gives up before the client does, so that abandoned requests do not queue behind a lock. It also ends
/// the transaction of a client that is frozen or gone, whose locks would hold up another sink.
const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL lock_timeout = '5s'; \
    SET LOCAL statement_timeout = '25s'; SET LOCAL idle_in_transaction_session_timeout = '30s'; \
    SET LOCAL tcp_keepalives_idle = 15; SET LOCAL tcp_keepalives_interval = 2; \
    SET LOCAL jit = off; SET LOCAL client_min_messages = warning";

/// A connection. Dropping it closes the socket, and so rolls back an open transaction.
pub struct Connection {
    pub(crate) client: Client,
    pub(crate) driver: AbortHandle,
    pub(crate) database: Database,
}

/// Ends a request after 30 seconds with [`Error::Timeout`].
pub async fn timed<T, E: Into<Error>>(
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, Error> {
    let result = tokio::time::timeout(REQUEST_TIMEOUT, work).await;
    result.map_err(|_| Error::Timeout)?.map_err(Into::into)
}

impl Connection {
    pub(crate) async fn begin(&self) -> Result<(), Error> {
        self.script(BEGIN).await
    }

    pub(crate) async fn commit(&self) -> Result<(), Error> {
        self.script("COMMIT").await
    }

    pub(crate) async fn script(&self, statements: &str) -> Result<(), Error> {
        timed(self.batch_execute(statements)).await
    }

    pub(crate) async fn rows(&self, query: &str) -> Result<Vec<Row>, Error> {
        timed(self.query_typed(query, &[])).await
    }

    /// The first column of each row.
    pub(crate) async fn texts(&self, query: &str) -> Result<Vec<String>, Error> {
        self.rows(query).await?.iter().map(|row| Ok(row.try_get(0)?)).collect()
    }

    /// Runs one request as a transaction, in one round trip: each of the three is sent when it is first polled.
    pub(crate) async fn pipelined<T>(
        &self,
        request: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let (begun, result, committed) =
            futures_util::future::join3(self.begin(), request, self.commit()).await;
        let value = begun.and(result)?;
        committed.map(|()| value)
    }

    /// Runs a request of the open transaction whose time grows with the ledger. It may take as long as a second
    /// connection finds the server at work on it.
    pub(crate) async fn watched<T>(
        &self,
        request: impl Future<Output = Result<T, tokio_postgres::Error>>,
    ) -> Result<T, Error> {
        let query = "SELECT pg_backend_pid(), set_config('statement_timeout', '0', true)";
        let process = timed(self.query_typed_one(query, &[])).await?.try_get(0)?;
        let watch = async {
            let mut misses = 0;
            while misses < 2 {
                tokio::time::sleep(REQUEST_TIMEOUT / 2).await;
                // A server that refuses a further connection is alive.
                let is_active =
                    self.is_active(process).await.unwrap_or_else(|it| it.is_of_class(&["53"]));
                misses = if is_active { 0 } else { misses + 1 };
            }
        };
        tokio::select! {
            result = request => Ok(result?),
            () = watch => Err(Error::Timeout),
        }
    }

    async fn is_active(&self, process: i32) -> Result<bool, Error> {
        let other = self.database.connect().await?;
        let query =
            "SELECT FROM pg_stat_activity WHERE pid = $1 AND coalesce(state, '') NOT LIKE 'idle%'";
        Ok(!timed(other.query_typed(query, &[(&process, Type::INT4)])).await?.is_empty())
    }
}

impl Deref for Connection {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

impl DerefMut for Connection {
    fn deref_mut(&mut self) -> &mut Client {
        &mut self.client
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}
