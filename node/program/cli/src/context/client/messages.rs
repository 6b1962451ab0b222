//! The command's sentences for the errors and notices of the library. They add flags and commands.

use std::io;

use cairn_base::exit::{ExitCode, Failure};
use cairn_client::{
    ConnectionError, Error, ErrorCode, Fault, MoveError, NotFound, Notice, PaymentError, PublicKey,
    SealingError, SettingsError, ShardError, TermsError, TransactionId, Transient, Unspent,
    seal::SealError,
};

use crate::{
    console::{interrupt, print::harmless},
    context::{dates::utc, names},
};

/// The number of outputs that a message names.
const NAMED_MAX: usize = 10;

/// The exit code and the sentence for an error.
pub(crate) fn failure(error: Error) -> Failure {
    let code = match &error {
        Error::Sealing(cause) if matches!(**cause, SealingError::File(_)) => ExitCode::Key,
        Error::Settings(
            SettingsError::ApiKey
            | SettingsError::KeyWithoutUrl
            | SettingsError::KeyEntries
            | SettingsError::KeyInClear(_)
            | SettingsError::Authorities { .. },
        ) => ExitCode::Config,
        Error::Signer(_) => ExitCode::Key,
        _ => ExitCode::Failed,
    };
    Failure::new(code, sentence(&error))
}

/// The same as [`failure`], for a command that writes nothing twice when it is repeated.
pub(crate) fn repeatable_failure(error: Error) -> Failure {
    match &error {
        Error::OutcomeUnknown { id, cause } if cause.is_transient() => Failure::general(format!(
            "{}; run the same command again: it does not write transaction {id} twice",
            sentence(cause)
        )),
        _ => failure(error),
    }
}

fn sentence(error: &Error) -> String {
    match error {
        Error::Rejected(answer) | Error::Transient(Transient::Unavailable(answer)) => {
            let hint = match answer.status {
                401 => "; --api-key, CAIRN_API_KEY or `api_key` in the profile sets the API key",
                301 | 302 | 307 | 308 => "; redirects are not followed: use the URL that it names",
                _ => answer.code.as_ref().map_or("", remedy),
            };
            format!("{}{hint}", harmless(&answer.to_string()))
        }
        Error::OutcomeUnknown { id, cause } => outcome_unknown(id, cause),
        Error::NotFound(NotFound::Refused(id)) => format!("{error}: cairn tx show {id} says why"),
        Error::Payment(error) => harmless(&payment(error)),
        Error::Sealing(error) => harmless(&sealing(error)),
        Error::Move(error) => harmless(&moving(error)),
        Error::Shard(error) => harmless(&sharding(error)),
        Error::Terms(error) => harmless(&terms(error)),
        Error::Transient(Transient::Unconfirmed(subject @ "whether the class demands a seal")) => {
            format!(
                "a second node must confirm {subject}, and none does: add the URL of another node, or give only one URL if you trust that node"
            )
        }
        Error::Transient(Transient::NoAnswer(silent)) => {
            format!("{error}{}", silent.iter().find_map(tls_remedy).unwrap_or(""))
        }
        Error::Transient(Transient::NoStream(_)) | Error::InvalidAnswer(_) => {
            harmless(&error.to_string())
        }
        _ => error.to_string(),
    }
}

/// A new node has TLS, with a certificate of its own.
fn tls_remedy(error: &ConnectionError) -> Option<&'static str> {
    match (error.cause.downcast_ref()?, error.url.starts_with("https://")) {
        (ureq::Error::Protocol(_), false) => {
            Some("; if the node has TLS, begin its URL with https://")
        }
        (ureq::Error::Io(cause), true) if cause.kind() == io::ErrorKind::InvalidData => {
            Some("; --ca, CAIRN_CA or the node's profile.toml in --profile names its certificate")
        }
        _ => None,
    }
}

fn outcome_unknown(id: &TransactionId, cause: &Error) -> String {
    if let Error::InvalidAnswer(answer) = cause {
        match &answer.fault {
            Fault::Report { report, .. } => {
                return format!("the validator answered {} for transaction {id}", harmless(report));
            }
            Fault::ChangeOfRefused(_) => {
                return format!(
                    "a validator called this payment refused, and lists its change; cairn tx show {id} \
                     at another validator prints its status"
                );
            }
            _ => {}
        }
    }
    format!("{}; {}", sentence(cause), may_be_committed(id))
}

fn may_be_committed(id: &TransactionId) -> String {
    format!(
        "transaction {id} may have been sent, and may still be committed; cairn tx show {id} prints \
         its status. Repeat a payment or a creation only if it has --idempotency-key"
    )
}

fn payment(error: &PaymentError) -> String {
    match error {
        PaymentError::MergeFailed(cause) => {
            format!("nothing was paid, because a merge failed: {}", sentence(cause))
        }
        PaymentError::HeightUnknown(cause) => format!("{}; nothing was paid", sentence(cause)),
        PaymentError::NothingHeld { asset, .. } => format!(
            "{error}; cairn asset history {asset} shows whether it was transferred, split or retired"
        ),
        PaymentError::NamedTwice(_) => "--spend names one output twice".to_owned(),
        PaymentError::NamedInsufficient { held, amount } => {
            format!("the outputs of --spend have {held}; {amount} were asked for")
        }
        PaymentError::NeedsOthers { .. } => format!(
            "{error}. cairn tx prepare, with an --owner for each, makes a transaction that each signs alone"
        ),
        PaymentError::CoOwnersAmbiguous { .. } => {
            format!(
                "{error}: cairn query outputs lists them with their owners, and --spend names them"
            )
        }
        PaymentError::OwnersAmbiguous { alone, .. } => format!("{error}: {}", spend_flags(alone)),
        PaymentError::Invalid(
            _,
            code @ (ErrorCode::RevisionConflict | ErrorCode::RecordEditor),
        ) => {
            format!("{error}{}", remedy(code))
        }
        _ => error.to_string(),
    }
}

fn moving(error: &MoveError) -> String {
    match error {
        MoveError::UnknownLink(_) => format!("{error}: cairn link list shows its links"),
        MoveError::UnderWay { id, .. } => format!("{error}; cairn move show {id} prints its state"),
        _ => error.to_string(),
    }
}

fn sharding(error: &ShardError) -> String {
    match error {
        ShardError::Scattered(_) => format!("{error}, with --shard NAME or cairn asset move"),
        ShardError::OtherShards(names) => format!(
            "this ledger has other shards, which this would miss: {}. Give --shards FILE in place of --url, with --shard NAME for one of them; nothing was sent",
            names.join(", ")
        ),
        ShardError::Ambiguous(..) => format!("{error}; --shard NAME selects a shard"),
        _ => error.to_string(),
    }
}

/// The command or the flag that helps after a refusal.
fn remedy(code: &ErrorCode) -> &'static str {
    match code {
        ErrorCode::ClassExists => {
            "; cairn class show prints its definition, and cairn class update changes it"
        }
        ErrorCode::NotCurrent => {
            "; cairn status says why, and --stale reads old data unless the node has lost its blocks"
        }
        ErrorCode::KeyReplaced => {
            "; sign with the successor's file, which cairn key replace has written, or export a gateway's account again. cairn key signer prints the present signer"
        }
        ErrorCode::KeyNotSuccessor => {
            "; cairn key signer prints the present signer. Repeat cairn key replace if it has not finished"
        }
        ErrorCode::ClassShard => "; with --shards and without --shard the command finds the shard",
        ErrorCode::LinkNotOpen | ErrorCode::LinkCap => "; cairn link show prints the link",
        ErrorCode::ClassIssuer => {
            "; cairn class show lists the issuers; a closed class has none, and gets no further assets"
        }
        ErrorCode::ClassRequired => "; add --class with one of cairn class list",
        ErrorCode::Frozen => {
            "; cairn asset show prints which freeze applies, and only the authority can end it"
        }
        ErrorCode::AssetExpired => "; cairn asset retire takes them out of circulation",
        ErrorCode::AuthoritySigner => {
            "; cairn class show lists its keys. Give a --key for each, or a --cosigner who signs later with cairn tx sign"
        }
        ErrorCode::RecordEditor => "; cairn asset show lists the editors of a record",
        ErrorCode::AuthorityPower => "; cairn authority show prints its powers",
        ErrorCode::RevisionConflict => {
            "; cairn record get prints the last revision, and nothing was changed"
        }
        ErrorCode::ClassShares => "; give one --to at most, and no --amount",
        ErrorCode::ClassConserved => "; cairn asset show prints the data of each parent",
        ErrorCode::CustodySigner => "; cairn asset show prints the owners and the custodian",
        ErrorCode::NumberTaken => {
            "; another transaction came first: run the command that made this one again"
        }
        _ => "",
    }
}

fn terms(error: &TermsError) -> String {
    match error {
        TermsError::NoRecord(id) => format!(
            "asset {id} is no record, because its class was not created with --records: cairn asset show prints it"
        ),
        TermsError::MayBePaid(_) => {
            format!("{error}. To prepare it with the key, use cairn asset transfer --prepare")
        }
        TermsError::Deleted(id) => {
            format!("{error}: cairn record history {id} shows its revisions")
        }
        TermsError::NothingHeldAlone(from, asset) => {
            format!(
                "{from} owns no shares of {asset} alone; a joint output or an escrow has to be named with --spend; nothing was sent"
            )
        }
        TermsError::NotOwner(id) => {
            format!("{error} with cairn record accept. cairn asset show {id} lists its owners")
        }
        TermsError::NoPower(..) => format!(
            "{error}. A record gets a later power once its owner has run cairn record accept"
        ),
        TermsError::UnknownClass(_) => format!("{error}: cairn class list shows the classes"),
        TermsError::NoClass(_) => format!(
            "{error}. cairn class create NAME --reissuable declares one, for cairn asset create --class NAME"
        ),
        TermsError::NoMember(_) => format!("{error}: `cairn federation members` lists them"),
        TermsError::EmptyClass(name) => {
            format!(
                "{error}: cairn asset create --class {name} --data JSON --amount N creates the first"
            )
        }
        TermsError::Administrators { .. } => {
            format!(
                "{error}. Give a --key for each, or a --cosigner who signs later with cairn tx sign"
            )
        }
        TermsError::DeadlinePassed(until) => format!("the deadline, {}, has passed", utc(*until)),
        TermsError::Unsigned(keys) => {
            format!(
                "signatures are missing, by {}: cairn group sign adds them",
                names::all_shown(keys)
            )
        }
        TermsError::OtherIssuers(keys) => {
            format!("only its issuer can revoke a statement: {}", names::all_shown(keys))
        }
        TermsError::NoSwap(_) => {
            format!("{error}; nothing was signed. cairn group shows and signs any group")
        }
        _ => error.to_string(),
    }
}

fn sealing(error: &SealingError) -> String {
    match error {
        SealingError::NoReaderKey(key) => format!(
            "{} has published no reader key: its holder does that with cairn reader publish",
            names::shown(key)
        ),
        SealingError::SecretMissing(_) => format!(
            "{error}: name its file with --reader-key. If that is lost, cairn reader rotate makes a new key"
        ),
        SealingError::OtherReaders { .. } => {
            format!("{error}. cairn reader grant adds a reader to a sealed field")
        }
        SealingError::Irrevocable => format!("{error}: cairn reader rotate"),
        SealingError::Envelope(SealError::SealedAlready(_)) => format!(
            "{error}, which cairn open shows to a reader. A key that is no reader cannot keep it: ask a reader to write, or for cairn reader grant"
        ),
        SealingError::Envelope(SealError::Readers(field, 0)) => {
            format!("`{field}` needs a reader: --seal {field} --for READER names one")
        }
        _ => error.to_string(),
    }
}

fn spend_flags(outputs: &[Unspent]) -> String {
    let flags = outputs.iter().take(NAMED_MAX).map(|Unspent { amount, spend, .. }| {
        let owners: Vec<_> = spend.owners.iter().map(PublicKey::to_string).collect();
        let id = spend.output.transaction;
        let index = spend.output.index;
        format!("--spend {id}:{index} ({amount} of {})", owners.join(", "))
    });
    let more =
        if outputs.len() > NAMED_MAX { "; cairn query outputs lists the others" } else { "" };
    format!("{}{more}", flags.collect::<Vec<_>>().join(", "))
}

/// Prints a notice, or keeps it for the case that a signal ends the command.
pub(crate) fn notice(notice: &Notice<'_>) {
    match notice {
        Notice::Sending(id) => interrupt::explain(Some(may_be_committed(id))),
        Notice::SendingEnded(_) => interrupt::explain(None),
        Notice::Merging(outputs) => {
            note!("{outputs} outputs do not fit into one transaction: they are merged first");
        }
        Notice::Locked(moved) => interrupt::explain(Some(format!(
            "the shares are locked, and will arrive or return by themselves; cairn move show {} prints their state",
            moved.id
        ))),
        Notice::AlsoVoucher { voucher, link } => {
            note!(
                "warning: an asset with the same id has come from {}; its id here is {voucher}",
                harmless(link)
            );
        }
        Notice::VotedAlready => note!("this member has cast this vote already"),
        Notice::Revoked(statement, by) => {
            note!("statement {statement} is revoked, by transaction {by}")
        }
        Notice::DemandedReaders { field, readers } => {
            note!(
                "the class demands that {} is sealed for {}",
                harmless(field),
                names::all_shown(readers)
            );
        }
        Notice::Erased { id, erasure } => {
            note!("the data of {id} was erased by erasure {erasure}; it is not written again");
        }
        Notice::NotCompared(id) => {
            note!(
                "warning: the sealed values of {id} were not compared with these: cairn open shows them"
            );
        }
        Notice::IndexBehind(answer) => {
            let progress = harmless(answer.detail.as_deref().unwrap_or_default());
            note!("waiting for {}: {progress:.200}", answer.url);
        }
        Notice::Reconnecting { cause, after, url } => {
            let position = after.map(|it| format!(" after {it}")).unwrap_or_default();
            note!("{}; continuing{position} at {url}", harmless(&cause.to_string()));
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use cairn_client::{Client, Wait};
    use cairn_testing::stub::Stub;

    use super::*;

    #[test]
    fn an_answer_is_made_harmless_and_gets_the_advice_of_the_command() {
        #[rustfmt::skip]
        let table = [
            (400, r#"{"detail":"a\u001b[1mb"}"#, "400: a\u{fffd}[1mb"),
            (401, r#"{"status":401}"#,           "the needed right as URL=KEY; --api-key"),
            (503, r#"{"detail":"\u001b"}"#,      "503: \u{fffd}; transaction 0000"),
        ];
        for (status, body, wanted) in table {
            let client = Client::new([Stub::start(vec![(status, body)]).url]).unwrap();
            let said = failure(client.send(b"{}", Wait::Committed).unwrap_err()).message;
            assert!(said.contains(wanted), "{said}");
        }
    }
}
