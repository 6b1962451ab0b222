//! Several writes in one request.

use axum::http::StatusCode;
use cairn_client::ErrorCode;

use super::Answer;
use crate::{
    call::Call,
    keys::IDEMPOTENCY_KEY,
    rejection::Rejection,
    reply::{Object, Reply},
    writes::{atomic::AtomicList, each},
};

pub(crate) async fn write(call: &Call<'_>) -> Answer {
    let threads = &call.service.threads;
    if call.body.boolean("atomic") == Some(true) {
        let mut list = threads.run(|| AtomicList::of(call)).await?;
        let replies = list.commit().await?;
        return Ok(threads.run(|| results(call, replies.into_iter().map(Ok).collect())).await);
    }
    if call.idempotency_key.is_some() {
        let why =
            "cannot be given for a list that is not atomic: give each write its `idempotency_key`";
        return Err(Rejection::at(IDEMPOTENCY_KEY, ErrorCode::ParamInvalid, why));
    }
    if !call.service.accounts.later().secrets.is_empty() {
        // After a failure each element moves its own account, or says why it cannot.
        let _ = threads.run(|| call.move_writers_of_list()).await;
    }
    let mut answers = each::commit(call).await;
    call.confirm_conflicts(&mut answers).await;
    call.name_parties(&mut answers).await;
    Ok(threads.run(|| results(call, answers)).await)
}

/// The answer to a list. It counts as replayed if each element is.
pub(crate) fn results(call: &Call<'_>, answers: Vec<Answer>) -> Reply {
    let failed = answers.iter().filter(|answer| answer.is_err()).count();
    let mut sent = Vec::new();
    let mut items = Vec::new();
    for answer in answers {
        items.push(match answer {
            Ok(reply) => {
                sent.extend(&reply.sent);
                success(&reply)
            }
            Err(rejection) => failure(call, rejection),
        });
    }
    if failed > 0 {
        sent.clear();
    }
    let answer = Object::default().json("failed", &failed).list("items", items);
    Reply { sent, has_failures: failed > 0, ..Reply::of(answer) }
}

fn success(reply: &Reply) -> Object {
    Object::default()
        .json("status", &200)
        .json("result", &String::from_utf8_lossy(reply.body.trim_ascii_end()))
        .flag("replayed", reply.is_replayed())
        .optional_text("etag", reply.revision.map(|revision| format!("\"{revision}\"")))
}

fn failure(call: &Call<'_>, rejection: Rejection) -> Object {
    let mut problem = *rejection.0;
    let status = StatusCode::from_u16(problem.status).unwrap_or(StatusCode::BAD_GATEWAY);
    status.canonical_reason().unwrap_or_default().clone_into(&mut problem.title);
    call.request_id.clone_into(&mut problem.request_id);
    let text = serde_json::to_string(&problem).expect("all names are texts");
    Object::default().json("status", &status.as_u16()).json("problem", &text)
}
