//! Takes the plan of a write to the ledger, and its outcome to the answer.

use cairn_client::{
    Sent,
    writes::{Step, WriteRequest},
};

use crate::{call::Call, handlers::Answer, rejection::Rejection};

pub(crate) fn commit(
    call: &Call<'_>,
    plan: fn(&Call<'_>) -> Result<Vec<Step>, Rejection>,
    answer: fn(&Call<'_>, cairn_client::Result<Vec<Sent>>) -> Answer,
) -> Answer {
    let steps = match plan(call) {
        Ok(steps) => steps,
        Err(rejection) => {
            return call.first_result().map_or(Err(rejection), |first| answer(call, first));
        }
    };
    call.request.charge(steps.len().saturating_sub(1))?;
    let names = Vec::from_iter(call.mentions.iter().filter_map(|mention| mention.name));
    let mut requests = call.service.directory.new_entries(call, &names)?;
    requests.push(WriteRequest::new(steps, call.named_request()));
    answer(call, call.ledger.write_each(requests).pop().expect("each request has an outcome"))
}
