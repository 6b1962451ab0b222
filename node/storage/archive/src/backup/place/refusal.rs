//! Reads the errors of object stores.

use std::{io, iter::successors};

use object_store::{Error, Result as StoreResult};
use rustls::CertificateError;

use crate::error::FileFault;

type Cause = dyn std::error::Error + 'static;

/// What the server or the network said, after the kind of error and before the remedy.
pub(super) fn reason(error: &Error) -> String {
    let (kind, remedy) = match (code(error).as_deref(), error) {
        _ if is_retained(error) => ("the bucket's retention policy protects it: ", ""),
        _ if lacks_bucket(error) => ("there is no such bucket: ", ""),
        _ if is_archived(error) => (
            "it is in an archive class: ",
            "; bring it back with the cloud's tools, and exempt the place from lifecycle rules",
        ),
        (Some("AuthorizationHeaderMalformed"), _) => {
            ("", "; set AWS_REGION to the bucket's region")
        }
        (Some("AccessDenied"), _) => (
            "access is denied: ",
            "; a backup needs the rights to read, write and list (in S3 also s3:ListBucket)",
        ),
        _ if is_denied(error) => ("access is denied: ", ""),
        (_, Error::Unauthenticated { .. }) => ("the credentials are wrong or missing: ", ""),
        _ if has_unknown_issuer(error) => {
            ("", "; name the server's CA in SSL_CERT_FILE, or on Kubernetes in caConfigMap")
        }
        _ => ("", ""),
    };
    let text = cause(error);
    let line = element(&text, "Message").unwrap_or(&text).split_whitespace();
    let line = line.collect::<Vec<_>>().join(" ");
    format!("{kind}{}{remedy}", line.chars().take(300).collect::<String>())
}

/// The fault of a failed download.
pub(super) fn read_fault(error: &Error) -> FileFault {
    let why = reason(error);
    if is_archived(error) { FileFault::Archived(why) } else { FileFault::Unreadable(why) }
}

fn is_archived(error: &Error) -> bool {
    matches!(code(error).as_deref(), Some("InvalidObjectState" | "BlobArchived"))
}

/// Whether a retention policy or a hold forbids to replace or remove the object.
pub(super) fn is_retained(error: &Error) -> bool {
    let codes = [
        "RetentionPolicyNotMet",
        "ObjectUnderActiveHold",
        "BlobImmutableDueToPolicy",
        "BlobImmutableDueToLegalHold",
    ];
    code(error).is_some_and(|code| codes.iter().any(|it| it.eq_ignore_ascii_case(&code)))
}

/// Whether the status is 403. The client has that of a listing only as a part of its message.
pub(super) fn is_denied(error: &Error) -> bool {
    matches!(error, Error::PermissionDenied { .. }) || cause(error).contains("403 Forbidden")
}

/// Whether an S3 server may accept the upload with a checksum, as a bucket with Object Lock does.
pub(super) fn may_need_checksum(error: &Error) -> bool {
    matches!(code(error).as_deref(), Some("InvalidRequest" | "MissingContentMD5"))
}

fn has_unknown_issuer(error: &Error) -> bool {
    let unknown = rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer);
    causes(error).any(|cause| cause.downcast_ref::<rustls::Error>() == Some(&unknown))
}

/// `None` for a file that is not there. A bucket that is not there has the same status, and is an error.
pub(super) fn unless_missing<T>(result: StoreResult<T>) -> StoreResult<Option<T>> {
    match result {
        Err(error @ Error::NotFound { .. }) if !lacks_bucket(&error) => Ok(None),
        result => result.map(Some),
    }
}

fn lacks_bucket(error: &Error) -> bool {
    matches!(code(error).as_deref(), Some("NoSuchBucket" | "ContainerNotFound"))
}

/// The error code in the server's response. The client has the body only as a part of its message.
pub(super) fn code(error: &Error) -> Option<String> {
    element(&cause(error), "Code").map(str::to_owned)
}

/// The innermost cause.
fn cause(error: &Error) -> String {
    causes(error).last().map(ToString::to_string).unwrap_or_default()
}

fn causes(error: &Error) -> impl Iterator<Item = &Cause> {
    // `source` of an I/O error skips the error that it wraps.
    successors(Some(error as &Cause), |&cause| match cause.downcast_ref::<io::Error>() {
        Some(wrapper) => wrapper.get_ref().map(|inner| inner as &Cause),
        None => cause.source(),
    })
}

/// The text of an element of the XML with which the servers answer.
fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    Some(xml.split_once(&format!("<{name}>"))?.1.split_once(&format!("</{name}>"))?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_archive_class_counts_as_archived() {
        let table = [
            ("InvalidObjectState", true),
            ("BlobArchived", true),
            ("SlowDown", false),
            ("ExpiredToken", false),
        ];
        for (code, is_archived) in table {
            let source = format!("<Code>{code}</Code>").into();
            let fault = read_fault(&Error::Generic { store: "test", source });
            assert_eq!(matches!(fault, FileFault::Archived(_)), is_archived, "{code}");
        }
    }
}
