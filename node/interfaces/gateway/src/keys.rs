//! The idempotency key of a request.

use std::sync::Arc;

use axum::http::HeaderMap;
use cairn_client::{Error, ErrorCode, NamedRequest, Result as Outcome, Sent, SigningKey};

use crate::{
    call::Call,
    grants::{Action, Role},
    handlers::records,
    rejection::{IDEMPOTENCY_KEY_MISSING, Rejection},
    routes::{Handler, Route},
};

pub(crate) const IDEMPOTENCY_KEY: &str = "Idempotency-Key";

/// The place of a request's key, for [`Call::require_key`].
pub(crate) const IN_HEADER: &str = "the header `Idempotency-Key`";

const IDEMPOTENCY_KEY_BYTES_MAX: usize = 255;

/// The key as it is spelled. A header with a similar name counts too, because ignoring it would pay twice.
pub(crate) fn idempotency_key(headers: &HeaderMap) -> Result<Option<&str>, Rejection> {
    let mut names = Vec::from_iter(headers.keys().filter(|name| name.as_str().contains("idempot")));
    names.sort_by_key(|name| !name.as_str().eq_ignore_ascii_case(IDEMPOTENCY_KEY));
    let mut found: Option<&str> = None;
    for name in names {
        let is_standard = name.as_str().eq_ignore_ascii_case(IDEMPOTENCY_KEY);
        let field = if is_standard { IDEMPOTENCY_KEY } else { name.as_str() };
        let refusal = |why: &str| Rejection::at(field, ErrorCode::ParamInvalid, why);
        if !name.as_str().ends_with("key") {
            return Err(refusal("is unknown: name the header `Idempotency-Key`"));
        }
        let mut values = headers.get_all(name).iter();
        let value = values.next().filter(|_| values.next().is_none());
        let text = value.and_then(|value| value.to_str().ok());
        let text = text.ok_or("must be given once, with at most 255 characters of ASCII");
        let key = text.and_then(checked).map_err(refusal)?;
        if bare(found.get_or_insert(key)) != bare(key) {
            return Err(refusal("differs from another header: send only `Idempotency-Key`"));
        }
    }
    Ok(found)
}

/// A key from a header or a body, without the blanks around it. The error continues a sentence that begins with its field.
pub(crate) fn checked(text: &str) -> Result<&str, &'static str> {
    let key = text.trim_matches([' ', '\t']);
    let is_printable = key.bytes().all(|byte| matches!(byte, b'\t' | b' '..=b'~'));
    match bare(key) {
        bare if !is_printable || bare.len() > IDEMPOTENCY_KEY_BYTES_MAX => {
            Err("must have at most 255 printable characters of ASCII")
        }
        bare if bare.trim().is_empty() => Err("is empty"),
        _ => Ok(key),
    }
}

/// The text for which a key stands: the content of a string of RFC 9651, or else the key itself.
pub(crate) fn bare(key: &str) -> String {
    unquoted(key).unwrap_or_else(|| key.to_owned())
}

/// A key and its request. The release that took quotes as part of a key has stored both spellings, so the caller's counts
/// first.
pub(crate) fn named(key: &str, request: String) -> NamedRequest {
    let bare = bare(key);
    let other = if bare == key { quoted(key) } else { bare.clone() };
    NamedRequest::new(bare, request).spelled(vec![key.to_owned(), other])
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', r"\\").replace('"', "\\\""))
}

fn unquoted(key: &str) -> Option<String> {
    let mut characters = key.strip_prefix('"')?.strip_suffix('"')?.chars();
    let mut text = String::new();
    while let Some(character) = characters.next() {
        text.push(match character {
            '\\' => characters.next().filter(|escaped| matches!(escaped, '"' | '\\'))?,
            '"' => return None,
            plain => plain,
        });
    }
    Some(text)
}

impl<'a> Call<'a> {
    /// Fails if a repetition of the request would pay again. `place` is where its key belongs.
    pub(crate) fn require_key(&self, place: &str) -> Result<(), Rejection> {
        if self.idempotency_key.is_some() || !self.route.moves_shares {
            return Ok(());
        }
        let why = format!(
            "a write that moves or issues shares needs {place}, so that a repetition cannot pay twice: send a text \
             that names this write, such as the number of its order, or a new random one. Nothing was sent"
        );
        Err(Rejection::own(IDEMPOTENCY_KEY_MISSING, why).in_field(IDEMPOTENCY_KEY))
    }

    /// The idempotency key with all that a repetition has too, if the request has a key.
    pub(crate) fn named_request(&self) -> Option<NamedRequest> {
        let key = self.idempotency_key?;
        let Route { label, parameters, body, .. } = self.route;
        let condition = records::condition(self);
        let parameters = self.parameters.meaning(parameters);
        let body = self.body.meaning(body.map_or(&[][..], |it| it.fields));
        Some(named(key, format!("{label} {parameters} {condition} {body}")))
    }

    /// The transactions of an earlier request with its key, for a request that cannot be planned any more. `None` if the
    /// rejection of its plan stands.
    pub(crate) fn first_result(&self) -> Option<Outcome<Vec<Sent>>> {
        let first = self.first_on_any_shard(&self.named_request()?, &self.signers()?)?;
        if first.as_ref().is_ok_and(|sent| !sent.iter().any(Sent::is_pruned)) {
            return Some(first);
        }
        // Nothing proves that this is a repetition, so the reason why it has no plan decides.
        let status = match self.route.handler {
            Handler::Write { plan, .. } => plan(self).err().map(|rejection| rejection.0.status),
            Handler::Direct(_)
            | Handler::ListOfWrites
            | Handler::SecretChange
            | Handler::Offer(_)
            | Handler::Events(_) => None,
        };
        match first {
            Ok(sent) if status == Some(410) || self.has_declared(&sent) => Some(Ok(sent)),
            Err(error) if !matches!(status, Some(400 | 403 | 428)) => Some(Err(error)),
            Ok(_) | Err(_) => None,
        }
    }

    /// The accounts that sign, each once.
    pub(crate) fn signer_names(&self) -> Vec<&'a str> {
        let mut names = Vec::new();
        for mention in self.mentions.iter().filter(|mention| mention.role == Role::Signer) {
            names.extend(mention.name.filter(|name| !names.contains(name)));
        }
        names
    }

    /// Their keys.
    pub(crate) fn signers(&self) -> Option<Vec<Arc<SigningKey>>> {
        self.signer_names().into_iter().map(|name| self.signing_key(name).ok()).collect()
    }

    /// A closing counts only if no shard has the write, and each has answered.
    fn first_on_any_shard(
        &self,
        name: &NamedRequest,
        signers: &[Arc<SigningKey>],
    ) -> Option<Outcome<Vec<Sent>>> {
        let shards = self.ledger.all();
        let found = shards.iter().filter_map(|shard| shard.first_result(name, signers).transpose());
        let mut found = Vec::from_iter(found);
        let closings =
            found.iter().filter(|first| first.as_ref().is_err_and(Error::is_closed_key)).count();
        if closings < shards.len() {
            found.retain(|first| !first.as_ref().is_err_and(Error::is_closed_key));
        }
        let mut first = found.into_iter().min_by_key(Result::is_err)?;
        for sent in first.iter_mut().flatten().filter(|sent| sent.asset != Default::default()) {
            match self.ledger.id_at_home(&sent.asset) {
                Ok(asset) => sent.asset = asset,
                Err(error) => return Some(Err(error)),
            }
        }
        Some(first)
    }

    /// Whether the request is for a version of a class, and the state says that this transaction has declared it.
    fn has_declared(&self, sent: &[Sent]) -> bool {
        let name = self.body.text("name").filter(|_| self.route.action == Action::Class);
        let version = self.body.parsed("version").unwrap_or(1);
        let found = name.and_then(|name| self.client.class_version(name, version).ok()?);
        found.is_some_and(|class| sent.iter().all(|sent| sent.id == class.id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quoted_key_is_its_content_and_any_other_text_is_itself() {
        #[rustfmt::skip]
        let table = [
            ("abc", "abc"), (r#""abc""#, "abc"), (r#""a\"b\\c""#, r#"a"b\c"#),
            (r#""abc"#, r#""abc"#), (r#""a"b""#, r#""a"b""#), (r#""a\b""#, r#""a\b""#), (r#"""#, r#"""#),
        ];
        for (key, text) in table {
            assert_eq!(bare(key), text, "{key}");
            assert_eq!(bare(&quoted(text)), text, "{key}");
        }
    }
}
