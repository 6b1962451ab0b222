//! `POST /api/v2/transactions?certify=true`: lets an expired or duplicate transaction into a block, which
//! refuses it, and responds with the receipt of that refusal.

use std::{sync::Arc, time::Duration};

use axum::response::Response;
use cairn_api_types::ErrorCode;
use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    execution::{Candidate, candidates},
    ids::Height,
    refusal::{Refusal, Rule},
    rules,
    transaction::{Admitted, RESERVED},
};
use cairn_mempool::SubmitOutcome;
use cairn_query::Query;

use super::{erasures::ErasureServices, receipts::respond_with_receipt};
use crate::{
    Api,
    access::{Buckets, Rate},
    error::ApiError,
    heights::wait_for_federation,
    submission_trace::SubmissionTrace,
    submit::{check_accepts_transactions, wait_for_outcomes},
};

/// The rate for all clients together. It is low, because each request can cause a block, and anybody can repeat it with
/// any old transaction, without signing anything.
const RATE: Rate = Rate { per_second: 5, burst: 20 };

/// How long a request waits until the eraser has scanned the stored blocks.
const ERASER_TIMEOUT: Duration = Duration::from_secs(1);

// The reasons of `ApiError::NotCertifiable`. They continue "the transaction".
const NOT_EXPIRED: &str = "is not committed, and its deadline has not passed; ask again after it";
const NO_DEADLINE: &str = "is not committed, and it has no deadline, so it never expires";
const ERASED: &str = "is erased, and a block that refuses it would have its data again";

/// Limits the transactions that are let into blocks to be refused there.
#[derive(Debug)]
pub(crate) struct CertifyLimit {
    /// All clients share one bucket, whose key is `()`.
    bucket: Buckets<()>,
    uptime: Stopwatch,
}

impl Default for CertifyLimit {
    fn default() -> Self {
        Self { bucket: Buckets::new(1), uptime: Stopwatch::start() }
    }
}

impl CertifyLimit {
    /// Takes one token for each transaction, or fails if [`RATE`] is exceeded.
    pub(crate) fn take(&self, tokens: u32) -> Result<(), ApiError> {
        self.bucket
            .take((), tokens, RATE, self.uptime.elapsed())
            .map_err(|wait| ApiError::RateLimited { retry_after_s: wait.as_secs() + 1 })
    }
}

/// A transaction that a block will refuse for good.
struct Certifiable {
    admitted: Arc<Admitted>,
    expected_refusal: Refusal,
}

/// Responds with the receipt of the refusal, for a trust file with this checkpoint.
pub(super) async fn certify(
    api: &Arc<Api>,
    bytes: Arc<[u8]>,
    checkpoint: Height,
    submission: &SubmissionTrace,
) -> Result<Response, ApiError> {
    check_accepts_transactions(api)?;
    let Certifiable { admitted, expected_refusal } = admit(api, bytes).await?;
    // The block would store the transaction's bytes again, so an erased transaction is rejected.
    if let Some(ErasureServices { eraser, .. }) = api.erasures.get() {
        // Ignore a timeout: a damaged block can hold the eraser's scan up for long. If an erased transaction gets into
        // a block that way, the eraser removes that copy too.
        let _ = eraser.reaches(api.query.height(), ERASER_TIMEOUT).await;
        if eraser.covers_refused(&admitted, &expected_refusal) {
            return Err(ApiError::NotCertifiable(ERASED));
        }
    }
    api.certify_limit.take(1)?;

    let id = admitted.id();
    let timeout = api.settings.commit_timeout;
    submission.set_transactions(id, 1);
    let trace = submission.transaction_trace();
    let receiver =
        api.mempool.certify(submission.client, admitted, trace).map_err(ApiError::Busy)?;
    let outcomes = wait_for_outcomes(api, vec![receiver], timeout).await;
    submission.log_decided(&outcomes);
    let place = match &outcomes[0] {
        SubmitOutcome::Refused(place, refusal) if ErrorCode::named(refusal.code()).is_final() => {
            *place
        }
        // In the next two cases the deadline had passed by this validator's clock, but not by the time of the block. So
        // the block has committed the transaction, or refused it for a reason that is not final.
        SubmitOutcome::Committed(place) => *place,
        SubmitOutcome::Refused(..) => return Err(ApiError::NotCertifiable(NOT_EXPIRED)),
        SubmitOutcome::Unknown => return Err(ApiError::undecided(api, id, timeout)),
    };
    respond_with_receipt(api, checkpoint, place).await
}

/// Checks the transaction, and checks it again at the quorum's height if a later block could change the result.
async fn admit(api: &Arc<Api>, bytes: Arc<[u8]>) -> Result<Certifiable, ApiError> {
    let first_bytes = Arc::clone(&bytes);
    let first_result = api.read_blocking(move |query| check(query, first_bytes)).await;
    // A block that is not here yet may have committed the transaction, or upgraded the chain to a protocol with terms.
    // Before that upgrade, the name `$cairn` (`RESERVED`) is refused.
    let may_change = match &first_result {
        Err(ApiError::NotCertifiable(_)) => true,
        Err(ApiError::Refused(Refusal::KeyName { key, .. })) => key == RESERVED,
        _ => false,
    };
    if !may_change {
        return first_result;
    }
    if let Some(behind) = api.admission.catch_up().await? {
        return Err(ApiError::NotCurrent(behind.to_string()));
    }
    wait_for_federation(api).await?;
    api.read_blocking(move |query| check(query, bytes)).await
}

/// Admits a transaction only if the next block would refuse it for good: as a duplicate, or as expired by this
/// validator's clock.
fn check(query: &Query, bytes: Arc<[u8]>) -> Result<Certifiable, ApiError> {
    // `|_| None` offers no transaction that was admitted earlier, so the bytes are parsed and the signatures verified.
    let admitted = match candidates(&[bytes], |_| None).remove(0) {
        Candidate::Admitted(admitted) => admitted,
        Candidate::Refused { bytes, refusal, .. } => {
            let refusal = rules::refusal_of(&bytes, refusal, &query.electorate());
            return Err(ApiError::Refused(refusal));
        }
    };
    let metered_result = query.with_checks([&**admitted], |view, checks| {
        // Normally a transaction expires only once the time of the chain has passed its deadline. This check uses the
        // time that is expected for the next block instead. So its `EXPIRED` is only a prediction, and the client gets
        // the block's decision.
        checks.rules.time.reached_ms = checks.rules.time.expected_ms;
        let metered_result = checks.within_steps(|rules| rules.check(view, &admitted));
        // Steps measure the work of the check. The mempool needs them to limit its batches.
        admitted.note_steps(checks.steps());
        metered_result
    })?;
    // The outer error says that the transaction takes too many steps.
    let result = metered_result.map_err(ApiError::Refused)?;
    let has_deadline = admitted.terms().is_some_and(|terms| terms.until.is_some());
    match result {
        Err(refusal) if ErrorCode::named(refusal.code()).is_final() => {
            Ok(Certifiable { admitted, expected_refusal: refusal })
        }
        // The rules refuse the name of a key in the JSON, or the chain id. Waiting for a deadline would not help, so
        // the client gets the refusal instead of the advice below.
        Err(refusal @ (Refusal::KeyName { .. } | Refusal::Rule { rule: Rule::Chain, .. })) => {
            Err(ApiError::Refused(refusal))
        }
        _ if has_deadline => Err(ApiError::NotCertifiable(NOT_EXPIRED)),
        _ => Err(ApiError::NotCertifiable(NO_DEADLINE)),
    }
}
