//! The idempotency key of a request.

use axum::http::HeaderMap;
use cairn_client::{ErrorCode, NamedRequest, Sent};

use crate::{call::Call, handlers::records, rejection::Rejection, routes::Route};

pub(crate) const IDEMPOTENCY_KEY: &str = "Idempotency-Key";

const IDEMPOTENCY_KEY_BYTES_MAX: usize = 255;

pub(crate) fn idempotency_key(headers: &HeaderMap) -> Result<Option<&str>, Rejection> {
    let mut values = headers.get_all(IDEMPOTENCY_KEY).iter();
    let Some(first) = values.next() else { return Ok(None) };
    let text = first.to_str().ok().map(str::trim).filter(|_| values.next().is_none());
    let why = match text {
        Some("") => "is empty",
        Some(text) if text.len() <= IDEMPOTENCY_KEY_BYTES_MAX => return Ok(Some(text)),
        _ => "must be given once, with at most 255 characters of ASCII",
    };
    Err(Rejection::at(IDEMPOTENCY_KEY, ErrorCode::ParamInvalid, why))
}

impl Call<'_> {
    /// The idempotency key with all that a repetition has too, if the request has a key.
    pub(crate) fn named_request(&self) -> Option<NamedRequest> {
        let key = self.idempotency_key?;
        let Route { label, parameters, body, .. } = self.route;
        let condition = records::condition(self);
        let parameters = self.parameters.meaning(parameters);
        let body = self.body.meaning(body.map_or(&[][..], |it| it.fields));
        Some(NamedRequest::new(key, format!("{label} {parameters} {condition} {body}")))
    }

    /// The transactions of an earlier request with its key, for a request that cannot be planned any more.
    pub(crate) fn first_result(&self) -> Option<cairn_client::Result<Vec<Sent>>> {
        None
    }
}
