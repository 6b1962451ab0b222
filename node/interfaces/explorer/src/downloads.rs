//! CSV files. Each is made in memory, so only a few exist at a time.

use std::time::Duration;

use axum::{
    body::Bytes,
    http::header,
    response::{IntoResponse, Response},
};
use cairn_api::{
    pages::{ApiError, Readable},
    with_height,
};
use cairn_ledger::ids::Height;
use tokio::sync::{Semaphore, SemaphorePermit};

/// The turns of those who read everything.
static TURNS: Semaphore = Semaphore::const_new(4);

/// Readers of classes have their own, so that strangers cannot keep the others waiting.
static TURNS_BY_CLASS: Semaphore = Semaphore::const_new(2);

/// How long a request waits for its turn.
const WAIT_MAX: Duration = Duration::from_secs(20);

/// The right to make one file. The reading thread must own it, because that goes on after the client has left.
pub(super) struct Turn {
    _permit: SemaphorePermit<'static>,
}

impl Turn {
    pub(super) async fn wait() -> Result<Self, ApiError> {
        let turns = if Readable::current().is_everything() { &TURNS } else { &TURNS_BY_CLASS };
        match tokio::time::timeout(WAIT_MAX, turns.acquire()).await {
            Ok(Ok(permit)) => Ok(Self { _permit: permit }),
            Ok(Err(_)) | Err(_) => Err(ApiError::Overloaded),
        }
    }

    pub(super) fn into_file(self, text: String) -> CsvFile {
        CsvFile { text, _turn: self }
    }
}

/// A file keeps its turn until its last byte is sent, or its connection ends.
pub(super) struct CsvFile {
    text: String,
    _turn: Turn,
}

impl AsRef<[u8]> for CsvFile {
    fn as_ref(&self) -> &[u8] {
        self.text.as_bytes()
    }
}

/// A file to save. `name` has only characters that need no escape.
pub(super) fn csv_file(name: &str, height: Height, file: CsvFile) -> Response {
    let disposition = format!("attachment; filename=\"{name}-{height}.csv\"");
    let headers = [
        (header::CONTENT_TYPE, "text/csv; charset=utf-8"),
        (header::CONTENT_DISPOSITION, &disposition),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    with_height(height, (headers, Bytes::from_owner(file)).into_response())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_file_keeps_its_turn_while_any_of_its_bytes_wait() {
        static ONE: Semaphore = Semaphore::const_new(1);
        let turn = Turn { _permit: ONE.try_acquire().unwrap() };
        let response = csv_file("a", Height(1), turn.into_file("a,b".to_owned()));
        let bytes = axum::body::to_bytes(response.into_body(), 9).await.unwrap();
        assert_eq!((bytes.len(), ONE.available_permits()), (3, 0));
        drop(bytes);
        assert_eq!(ONE.available_permits(), 1);
    }
}
