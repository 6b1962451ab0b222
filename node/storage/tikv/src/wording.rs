//! Sentences for the errors of `tikv-client`. Its own texts are debug output with keys and source
//! paths, and leave out the cause of a failed connection.

use tikv_client::{Error, ProtoKeyError, ProtoRegionError};

/// The longest sentence, in characters. Some texts of TiKV contain whole requests.
const LENGTH_MAX: usize = 300;
const KEY_LOCKED: &str = "a key is locked by another writer";

/// Describes an error in at most [`LENGTH_MAX`] characters and an ellipsis.
pub(crate) fn sentence(error: &Error) -> String {
    let mut text = describe(error);
    if let Some((end, _)) = text.char_indices().nth(LENGTH_MAX) {
        text.truncate(end);
        text.push('…');
    }
    text
}

fn describe(error: &Error) -> String {
    match error {
        Error::RegionError(error) => describe_region_error(error),
        Error::KeyError(error) => describe_key_error(error),
        Error::Grpc(error) => root_cause(error),
        Error::GrpcAPI(status) => match std::error::Error::source(status) {
            Some(source) => root_cause(source),
            None if status.message().is_empty() => status.code().description().to_owned(),
            None => status.message().to_owned(),
        },
        Error::UndeterminedError(inner) | Error::PessimisticLockError { inner, .. } => {
            describe(inner)
        }
        Error::ExtractedErrors(errors) | Error::MultipleKeyErrors(errors) if !errors.is_empty() => {
            let mut texts: Vec<_> = errors.iter().map(describe).collect();
            texts.dedup();
            texts.join("; ")
        }
        Error::ResolveLockError(_) | Error::TxnNotFound(_) => KEY_LOCKED.to_owned(),
        Error::RegionForKeyNotFound { .. } | Error::RegionForRangeNotFound { .. } => {
            "PD does not know the region of a key yet".to_owned()
        }
        Error::LeaderNotFound { region } => format!("PD knows no leader of region {}", region.id),
        Error::InternalError { message } => {
            // A message begins with its source path. "failed to connect to" is followed by a dump of PD's members.
            let text = message.split_once("]: ").map_or(&message[..], |(_source_path, text)| text);
            match text.split_once(" [Member") {
                Some((text, _members)) => format!("{text} the leader of PD"),
                None => text.to_owned(),
            }
        }
        other => other.to_string(),
    }
}

fn describe_region_error(error: &ProtoRegionError) -> String {
    if let Some(not_leader) = &error.not_leader {
        format!("region {} is electing a leader", not_leader.region_id)
    } else if let Some(full) = &error.disk_full {
        // A store keeps `storage.reserve-space` free, so it refuses writes while its disk still has that much room.
        let stores: Vec<_> = full.store_id.iter().map(u64::to_string).collect();
        format!("the disk is full at store {}, apart from storage.reserve-space", stores.join(", "))
    } else if let Some(busy) = &error.server_is_busy {
        format!("a store is busy: {}", busy.reason)
    } else if let Some(entry) = &error.raft_entry_too_large {
        format!("a write of {} bytes exceeds raftstore.raft-entry-max-size", entry.entry_size)
    } else if error.epoch_not_match.is_some() || error.region_not_found.is_some() {
        "a region has been split, merged or moved".to_owned()
    } else if error.message.is_empty() {
        "a region is unavailable".to_owned()
    } else {
        error.message.clone()
    }
}

fn describe_key_error(error: &ProtoKeyError) -> String {
    let text = if is_other_api_version(error) {
        "its API version differs: set tikv.keyspace if and only if TiKV has storage.api-version = 2; \
         with version 1, storage.enable-ttl must be false"
    } else if error.locked.is_some() || error.txn_not_found.is_some() {
        KEY_LOCKED
    } else if error.abort.is_empty() {
        "a write conflicts with another transaction"
    } else {
        &error.abort
    };
    text.to_owned()
}

/// TiKV has no field for this refusal. It sends the name of its own error as text.
pub(crate) fn is_other_api_version(error: &ProtoKeyError) -> bool {
    ["ApiVersionNotMatched", "InvalidKeyMode", "InvalidKeyRangeMode"]
        .iter()
        .any(|name| error.abort.contains(name))
}

/// The innermost error, with an explanation for the names that the TLS library gives to mistakes.
fn root_cause(mut error: &dyn std::error::Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    let text = error.to_string();
    let explanations = [
        ("UnknownIssuer", "ca_file lacks the authority of the server's certificate"),
        ("BadSignature", "ca_file has another authority of the same name"),
        ("NotValidForName", "the server's certificate does not have this host name"),
        ("DecryptError", "key_file does not belong to certificate_file"),
        ("InvalidContentType", "the server does not speak TLS"),
        ("tls handshake eof", "the server may not speak TLS"),
    ];
    match explanations.iter().find(|(name, _)| text.contains(name)) {
        Some((_, explanation)) => format!("{explanation} ({text})"),
        None => text,
    }
}
