//! Closes idempotency keys.

use cairn_client::{
    ErrorCode,
    writes::closing::{FinalKey, close_key},
};

use super::Answer;
use crate::{
    call::Call,
    keys::{checked, named},
    reply::{Object, Reply},
};

/// A closing happens once by itself, so the header `Idempotency-Key` adds nothing.
pub(crate) fn close(call: &Call<'_>) -> Answer {
    let key = checked(call.body.required("key")?)
        .map_err(|why| call.body.rejection("key", ErrorCode::FieldValue, why))?;
    let account = call.signer(&call.parameters, "name")?;
    let answer = Object::default();
    Ok(match close_key(call.ledger.all(), &named(key, String::new()), &account, Some(call.end))? {
        FinalKey::Closed => Reply::of(answer.json("closed", &true)),
        FinalKey::Written(sent) => {
            let transactions = sent.iter().map(|sent| Object::default().committed(sent)).collect();
            Reply::of(answer.json("closed", &false).list("transactions", transactions))
        }
    })
}
