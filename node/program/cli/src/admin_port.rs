//! Requests to the admin port of a validator.

use std::{fmt::Display, path::Path, time::Duration};

use cairn_base::{exit::Failure, http};
use ureq::{Agent, Body, http::Response};

use crate::{
    context::{Context, client},
    top::Admin,
};

/// The most that a response may have: blocks up to the one after the last byte that was asked for.
const RESPONSE_BYTES_MAX: u64 = 256 << 20;
const TIMEOUT: Duration = Duration::from_secs(60);

/// The admin port of a validator.
pub(super) struct AdminPort<'a> {
    agent: Agent,
    admin: &'a Admin,
}

impl<'a> AdminPort<'a> {
    /// `ca` is the certificate authority of a port under TLS.
    pub(super) fn new(
        admin: &'a Admin,
        ca: Option<&Path>,
        context: &Context,
    ) -> Result<Self, Failure> {
        Ok(Self { agent: agent(ca, TIMEOUT, context)?, admin })
    }

    /// The body, and the height in the response.
    pub(super) fn get(&self, path: &str) -> Result<(Vec<u8>, u64), Failure> {
        self.read(path, self.agent.get(self.url(path)).call())
    }

    pub(super) fn post(&self, path: &str, body: &[u8]) -> Result<Vec<u8>, Failure> {
        Ok(self.read(path, self.agent.post(self.url(path)).send(body))?.0)
    }

    pub(super) fn put(&self, path: &str, body: &[u8]) -> Result<Vec<u8>, Failure> {
        Ok(self.read(path, self.agent.put(self.url(path)).send(body))?.0)
    }

    fn url(&self, path: &str) -> String {
        format!("{}{path}", self.admin.url())
    }

    fn read(
        &self,
        path: &str,
        answer: Result<Response<Body>, ureq::Error>,
    ) -> Result<(Vec<u8>, u64), Failure> {
        let fail = |why: &dyn Display| Failure::general(format!("{}: {why}", self.url(path)));
        let mut answer = answer.map_err(|error| fail(&error))?;
        let height = answer.headers().get("cairn-height");
        let height = height.and_then(|height| height.to_str().ok()?.parse().ok()).unwrap_or(0);
        let status = answer.status();
        let body = answer.body_mut().with_config().limit(RESPONSE_BYTES_MAX).read_to_vec();
        let body = body.map_err(|error| fail(&error))?;
        if status.is_success() {
            return Ok((body, height));
        }
        Err(fail(&format!("answered {status}: {}", String::from_utf8_lossy(&body).trim())))
    }
}

/// A client for admin ports. It trusts the certificate authority `ca`, or else that of the profile.
pub(super) fn agent(
    ca: Option<&Path>,
    timeout: Duration,
    context: &Context,
) -> Result<Agent, Failure> {
    let tls = client::tls(context.profile.ca(ca).as_deref())?;
    Ok(http::admin_settings(tls, timeout).max_redirects(http::REDIRECTS_MAX).build().into())
}
