//! The symmetric signatures of Standard Webhooks.

use std::path::Path;

use base64::{
    Engine,
    engine::general_purpose::{STANDARD, STANDARD_NO_PAD},
};
use cairn_base::text::{self, bare};
use ring::hmac;

/// The shortest secret that the specification allows.
const SECRET_BYTES_MIN: usize = 24;

/// Each secret signs, so that sender and receiver can change theirs at different times.
pub(super) struct SigningSecrets(Vec<hmac::Key>);

impl SigningSecrets {
    pub(super) fn read(path: &Path) -> Result<Self, String> {
        let file = path.display();
        let text = text::read(path).map_err(|why| format!("cannot read {file}: {why}"))?;
        let keys = text.lines().map(bare).filter(|line| !line.is_empty()).map(|line| {
            let encoded = line.strip_prefix("whsec_").unwrap_or(line).trim_end_matches('=');
            let secret = STANDARD_NO_PAD.decode(encoded).ok()?;
            (secret.len() >= SECRET_BYTES_MIN).then(|| hmac::Key::new(hmac::HMAC_SHA256, &secret))
        });
        keys.collect::<Option<Vec<_>>>().filter(|it| !it.is_empty()).map(Self).ok_or_else(|| {
            format!("each line of {file} must be a secret of at least {SECRET_BYTES_MIN} bytes in base64; make one with `echo whsec_$(openssl rand -base64 32)`")
        })
    }

    /// The value of the header `webhook-signature`.
    pub(super) fn sign(&self, id: &str, unix_seconds: u64, body: &str) -> String {
        let signed = format!("{id}.{unix_seconds}.{body}");
        let sign = |key| format!("v1,{}", STANDARD.encode(hmac::sign(key, signed.as_bytes())));
        self.0.iter().map(sign).collect::<Vec<_>>().join(" ")
    }
}
