//! `POST /api/v2/transactions?certify=true`: lets an expired or duplicate transaction into a block, which
//! refuses it, and responds with the receipt of that refusal.

use std::sync::Arc;

use axum::{http::StatusCode, response::Response};
use cairn_api_types::ErrorCode;
use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    execution::{Candidate, candidates},
    ids::Height,
    refusal::{Refusal, Rule},
    rules,
    transaction::{Admitted, RESERVED},
};

use crate::{
    Api,
    access::{Buckets, Rate},
    error::ApiError,
    json_text,
    submission_trace::SubmissionTrace,
    submit::{check_open, outcomes},
    with_height,
};
use cairn_mempool::SubmitOutcome;
use cairn_query::{At, Query, StoreError};

/// For all clients together. Each request can cause a block, and needs no new signature.
const RATE: Rate = Rate { per_second: 5, burst: 20 };

/// Limits the transactions that are let into blocks to be refused there.
#[derive(Debug)]
pub(crate) struct CertifyLimit(Buckets<()>, Stopwatch);

impl Default for CertifyLimit {
    fn default() -> Self {
        Self(Buckets::new(1), Stopwatch::start())
    }
}

impl CertifyLimit {
    pub(crate) fn take(&self, tokens: u32) -> Result<(), ApiError> {
        let taken = self.0.take((), tokens, RATE, self.1.elapsed());
        taken.map_err(|wait| ApiError::RateLimited { retry_after_s: wait.as_secs() + 1 })
    }
}

pub(super) async fn certify(
    api: &Arc<Api>,
    bytes: Arc<[u8]>,
    checkpoint: Height,
    submission: &SubmissionTrace,
) -> Result<Response, ApiError> {
    check_open(api)?;
    let (admitted, refusal) = admit(api, bytes).await?;
    if let Some((eraser, _)) = api.erasing.get() {
        // A damaged block can hold the scan up for long. The eraser also removes a copy that gets through then.
        let _ = eraser.reaches(api.query.height(), SCAN_WITHIN).await;
        if eraser.covers_refused(&admitted, &refusal) {
            return Err(ApiError::NotCertifiable(ERASED));
        }
    }
    api.certify_limit.take(1)?;
    let id = admitted.id();
    let timeout = api.settings.commit_timeout;
    submission.set_transactions(id, 1);
    let waiting = api.mempool.certify(submission.client, admitted, submission.transaction_trace());
    let decided = outcomes(api, vec![waiting.map_err(ApiError::Busy)?], timeout).await;
    submission.log_decided(&decided);
    let place = match &decided[0] {
        SubmitOutcome::Refused(place, why) if ErrorCode::named(why.code()).is_final() => *place,
        // In these two cases the block has an earlier time than this validator's clock.
        SubmitOutcome::Committed(place) => *place,
        SubmitOutcome::Refused(..) => return Err(ApiError::NotCertifiable(NOT_EXPIRED)),
        SubmitOutcome::Unknown => return Err(ApiError::undecided(api, id, timeout)),
    };
    let answer = api.read(move |query| {
        Ok(At { found: query.receipt_at(checkpoint, place)?, height: query.height() })
    });
    let At { height, found } = answer.await?;
    Ok(with_height(height, json_text(StatusCode::OK, found.ok_or(ApiError::NotFound)?)))
}

const SCAN_WITHIN: std::time::Duration = std::time::Duration::from_secs(1);

const NOT_EXPIRED: &str = "is not committed, and its deadline has not passed; ask again after it";
const NO_DEADLINE: &str = "is not committed, and it has no deadline, so it never expires";
const ERASED: &str = "is erased, and a block that refuses it would have its data again";

/// A transaction, and why a block will refuse it.
type Certifiable = Result<(Arc<Admitted>, Refusal), ApiError>;

async fn admit(api: &Arc<Api>, bytes: Arc<[u8]>) -> Certifiable {
    let ask = |bytes| {
        api.read(move |query| Ok(At { height: query.height(), found: check(query, bytes)? }))
    };
    let first = ask(Arc::clone(&bytes)).await?.found;
    match &first {
        Err(ApiError::NotCertifiable(_)) => {}
        Err(ApiError::Refused(Refusal::KeyName { key, .. })) if key == RESERVED => {}
        _ => return first,
    }
    // A block that is not here yet may have committed it, or upgraded the chain to a protocol with terms.
    api.admission.catch_up().await?.map_err(|why| ApiError::NotCurrent(why.to_string()))?;
    super::federation::followed(api).await?;
    ask(bytes).await?.found
}

/// Admits a transaction that a block with the time of the clock would refuse for good.
fn check(query: &Query, bytes: Arc<[u8]>) -> Result<Certifiable, StoreError> {
    let admitted = match candidates(&[bytes], |_| None).remove(0) {
        Candidate::Admitted(admitted) => admitted,
        Candidate::Refused { bytes, refusal, .. } => {
            let refusal = rules::refusal_of(&bytes, refusal, &query.electorate());
            return Ok(Err(ApiError::Refused(refusal)));
        }
    };
    let checked = query.with_checks([&**admitted], |view, checks| {
        // No client sees this `EXPIRED`: the block decides.
        checks.rules.time.reached_ms = checks.rules.time.expected_ms;
        let checked = checks.within_steps(|rules| rules.check(view, &admitted));
        admitted.note_steps(checks.steps());
        checked
    })?;
    let checked = match checked {
        Ok(checked) => checked,
        Err(too_many_steps) => return Ok(Err(ApiError::Refused(too_many_steps))),
    };
    Ok(match (checked, admitted.terms().and_then(|terms| terms.until)) {
        (Err(refusal), _) if ErrorCode::named(refusal.code()).is_final() => Ok((admitted, refusal)),
        (Err(refusal @ (Refusal::KeyName { .. } | Refusal::Rule { rule: Rule::Chain, .. })), _) => {
            Err(ApiError::Refused(refusal))
        }
        (_, Some(_)) => Err(ApiError::NotCertifiable(NOT_EXPIRED)),
        (_, None) => Err(ApiError::NotCertifiable(NO_DEADLINE)),
    })
}
