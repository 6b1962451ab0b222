//! Sends many signed transactions in few requests.

use cairn_api_types::Report;
use cairn_ledger::{json::Strictness, terms::GroupMember, transaction};
use serde::de::DeserializeOwned;

use crate::{Client, Fault, Height, Result, Wait, http::BodyKind};

/// Most transactions of one request; a limit of the API.
pub const BATCH_MAX: usize = 1000;

/// Largest request body, in bytes; below the limit of the API.
pub const BATCH_BYTES_MAX: usize = 3 << 20;

impl Client {
    /// Sends any number of signed transactions, and returns the report on each, in their order. A
    /// refused transaction does not affect the others.
    ///
    /// # Errors
    /// After any error some transactions may be committed. Sending all again is safe.
    pub fn send_all(&self, transactions: &[impl AsRef<[u8]>], wait: Wait) -> Result<Vec<Report>> {
        let mut reports = Vec::with_capacity(transactions.len());
        for batch in batches(transactions) {
            reports.extend(self.send_batch(batch, wait)?);
        }
        Ok(reports)
    }

    /// The same for one of the [`batches`], with reports of any type.
    #[doc(hidden)]
    pub fn send_batch<R: DeserializeOwned>(
        &self,
        batch: &[impl AsRef<[u8]>],
        wait: Wait,
    ) -> Result<Vec<R>> {
        let answer = self.post(wait.path(), BodyKind::Lines, &lines(batch))?.success()?;
        let reports: Vec<R> = answer.json()?;
        if reports.len() != batch.len() {
            let fault = Fault::ReportCount { sent: batch.len(), reports: reports.len() };
            return Err(answer.invalid(fault));
        }
        self.advance_to(Height(answer.height.unwrap_or(0)));
        Ok(reports)
    }
}

/// Divides transactions into requests. No group is divided.
pub fn batches<T: AsRef<[u8]>>(transactions: &[T]) -> Vec<&[T]> {
    let mut batches = Vec::new();
    let mut from = 0;
    let mut bytes = 0;
    for (at, line) in transactions.iter().map(T::as_ref).enumerate() {
        if at - from == BATCH_MAX || (bytes + line.len() > BATCH_BYTES_MAX && at > from) {
            let before = group_member(line).map(|it| it.index).filter(|index| *index < at - from);
            let cut = at - before.unwrap_or(0);
            batches.push(&transactions[from..cut]);
            from = cut;
            bytes = transactions[cut..at].iter().map(|it| it.as_ref().len() + 1).sum();
        }
        bytes += line.len() + 1;
    }
    if from < transactions.len() {
        batches.push(&transactions[from..]);
    }
    batches
}

/// The body of a request with one transaction a line.
pub(crate) fn lines(transactions: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let mut body = Vec::new();
    for transaction in transactions {
        // JSON has line breaks only as white space, which the id does not cover.
        let in_line = |byte: &u8| if *byte == b'\n' { b' ' } else { *byte };
        body.extend(transaction.as_ref().trim_ascii_end().iter().map(in_line));
        body.push(b'\n');
    }
    body
}

/// The position of a signed transaction in its group.
pub fn group_member(transaction: &[u8]) -> Option<GroupMember> {
    transaction::parse(transaction.into(), Strictness::Strict).ok()?.group()
}

#[cfg(test)]
mod tests {
    use cairn_testing::stub::Stub;

    use super::*;
    use crate::{ErrorCode, client_of};

    #[test]
    fn transactions_are_divided_by_number_and_size() {
        let of = |sizes: &[usize]| -> Vec<usize> {
            let lines: Vec<_> = sizes.iter().map(|size| vec![b'x'; *size]).collect();
            batches(&lines).iter().map(|batch| batch.len()).collect()
        };
        let half = BATCH_BYTES_MAX / 2;
        assert_eq!(of(&[]), [0_usize; 0]);
        assert_eq!(of(&[1; 2001]), [1000, 1000, 1]);
        assert_eq!(of(&[half, half, 1, 4 * half, 1]), [1, 2, 1, 1]);
    }

    #[test]
    fn a_batch_passes_over_each_full_disk_once() {
        let full = || Stub::start(vec![(507, r#"{"status":507,"code":"STORAGE_FULL"}"#); 2]);
        let send = |client: Client| client.send_batch::<u8>(&["{}"], Wait::Committed);
        let stubs = [full(), full(), Stub::start(vec![(200, "[7]")])];
        assert_eq!(send(client_of(&stubs.each_ref())).unwrap(), [7]);
        let stubs = [full(), full()];
        let error = send(client_of(&stubs.each_ref())).unwrap_err();
        assert_eq!(error.code(), Some(&ErrorCode::StorageFull));
        assert_eq!(stubs.map(|it| it.asked().len()), [1, 1]);
    }
}
