//! Gives each error of `cairn-archive` its exit code, and the remedy that follows its cause.

use cairn_archive::{
    Error,
    backup::{GENESIS, MANIFEST},
    error::{
        BackupFault, Diagnosis, DirectoryFault, FileFault, LedgerFault, Suspect, ValidatorFault,
    },
};
use cairn_base::exit::{ExitCode, Failure};
use cairn_server::store_failure;

use crate::{console::print::harmless, context::dates, trust};

pub(crate) fn failure(error: Error) -> Failure {
    let message = sentence(&error);
    Failure { code: exit_code(error), message }
}

/// The same for a call that compares a backup with a genesis. `whose` names the origin of that genesis.
pub(crate) fn failure_naming_chain(error: Error, whose: &str, remedy: &str) -> Failure {
    match error {
        Error::Backup { place, fault: BackupFault::OtherChain { found, expected } } => {
            let why = format!("{place} is of chain {found}, and {whose} is of chain {expected}");
            Failure::general(why).advise(remedy)
        }
        error => failure(error),
    }
}

/// The same for a deletion, whose user does not want a new backup.
pub(crate) fn failure_of_deletion(error: Error) -> Failure {
    match error {
        Error::Backup { place, fault: fault @ BackupFault::Missing } => {
            Failure::general(format!("{place} {fault}: nothing was deleted"))
        }
        error => failure(error),
    }
}

/// The cause, and the remedy if there is one.
pub(crate) fn sentence(error: &Error) -> String {
    match error {
        Error::Interrupted { resumes_at: Some(block) } => {
            format!("{error}; the same command continues at block {block}")
        }
        Error::Scratch(_) => format!("{error}; name another one with --scratch"),
        Error::Exists(_) => format!("{error}: choose another name"),
        Error::StoreIncomplete => format!("{error}; start it, and wait until it is ready"),
        Error::StorePruned(_) => {
            format!("{error}: export a node that keeps all blocks, or use the backup")
        }
        Error::StoredMark(_) => {
            format!("{error}; start the validator, which fetches that block again")
        }
        Error::Validator(ValidatorFault::Mark(_)) => {
            format!(
                "{error}; back up again when the validator is ready, or name another one with --admin"
            )
        }
        Error::Ledger { name, fault, .. } => format!("{name}: {}", of_ledger(fault)),
        Error::NotImported(cause) => format!("{}; nothing was imported", sentence(cause)),
        Error::Directory(DirectoryFault::NotEmpty(_)) => {
            format!("{error}: use an empty directory, or a new one")
        }
        Error::Directory(DirectoryFault::ForeignDraft(_)) => format!("{error}: move it away"),
        Error::AwsProfile(name) => format!(
            "{error}: for single sign-on and roles, first run\n  eval \"$(aws configure export-credentials --profile {name} --format env)\""
        ),
        Error::GoogleCredentials(_) => format!(
            "{error}: use the key of a service account, or first run\n  export GOOGLE_BEARER_TOKEN=\"$(gcloud auth application-default print-access-token)\""
        ),
        Error::Backup { place, fault } => format!("{place} {}", of_backup(fault, place)),
        Error::File { place, file, fault } => format!("{place}/{file}: {}", of_file(fault, place)),
        Error::Diagnosed { place, cause, diagnosis } => {
            format!("{}; {}", sentence(cause), of_diagnosis(diagnosis, place))
        }
        Error::Gaps { .. } => format!(
            "{error}; run this command again with --repair-from and another backup, or with --admin and a node that has these blocks"
        ),
        Error::Stalled { .. } => format!(
            "{error}; if the validators have pruned the next block, run this command again with --repair-from and another backup, or with --admin and a node that has it"
        ),
        Error::Outdated { .. } => format!("{error}; run this one again"),
        Error::DoubtfulEnd { height, suspect, .. } => {
            format!(
                "{error}; {}, or accept this end with --to-height {height}",
                of_suspect(*suspect)
            )
        }
        Error::Validator(ValidatorFault::SeveralChains(all)) => {
            let all: Vec<_> =
                all.iter().map(|(url, chain)| format!("{url} is of chain {chain}")).collect();
            format!(
                "--admin names several chains: {}; name the validators of one chain",
                all.join(", ")
            )
        }
        _ => error.to_string(),
    }
}

fn exit_code(error: Error) -> ExitCode {
    match error {
        Error::Interrupted { .. } => ExitCode::Interrupted,
        Error::Caller(error) => {
            error.downcast_ref().map_or(ExitCode::Failed, |it: &Failure| it.code)
        }
        Error::Store(error) => store_failure(error).code,
        Error::Unwritable { source, .. } => ExitCode::Failed.or_full(&source),
        Error::StoredCertificate { .. } | Error::StoredMark(_) => ExitCode::Corrupt,
        Error::Directory(_) => ExitCode::DataDirectory,
        Error::NotImported(cause)
        | Error::Scratch(cause)
        | Error::Diagnosed { cause, .. }
        | Error::Stalled { cause, .. } => exit_code(*cause),
        _ => ExitCode::Failed,
    }
}

fn of_ledger(fault: &LedgerFault) -> String {
    match fault {
        LedgerFault::NoStream => {
            format!("{fault}: name the file, or make a stream with cairn export --out -")
        }
        LedgerFault::BeforeCheckpoint { .. } => {
            format!("{fault}: only a trust file with an earlier checkpoint or none accepts it")
        }
        LedgerFault::ErasureMissing { .. } => format!(
            "{fault}: continue the backup or export again, or do without the proof by --accept-unproven-erasures"
        ),
        LedgerFault::UnprovenMarks { .. } => format!(
            "{fault}: if a restore has taken back their erasure, run cairn erase --unproven, and then continue the backup or export again; if a node has the data, make a new copy from that node; or do without the proof by --accept-unproven-erasures"
        ),
        LedgerFault::UnconfirmedRecoveries(all) => format!("has {}", trust::how_to_confirm(all)),
        _ => fault.to_string(),
    }
}

fn of_backup(fault: &BackupFault, place: &str) -> String {
    match fault {
        BackupFault::Missing => {
            format!("{fault}: cairn backup create --destination {place} makes one")
        }
        BackupFault::BeginsLater { first_ms } => {
            format!("{fault}: its first is of {}", dates::utc(*first_ms))
        }
        BackupFault::ValidatorDiverges { .. } | BackupFault::ValidatorBehind { .. } => format!(
            "{fault}: if the ledger was restored to an earlier block, back it up to a new place"
        ),
        BackupFault::Retained => format!(
            "{fault}; remove the files with the cloud's tools when their retention has ended"
        ),
        BackupFault::BegunAgain => format!("{fault}; stop that, and delete again"),
        _ => fault.to_string(),
    }
}

fn of_file(fault: &FileFault, place: &str) -> String {
    let rebuild = format!("cairn backup rebuild {place} writes it again from the files of blocks");
    match fault {
        FileFault::ConditionFailed => {
            format!("{fault} (in S3, AWS_CONDITIONAL_PUT=disabled does without them)")
        }
        FileFault::DamagedAgain(_) => format!("{fault}; something else changes this place"),
        FileFault::OtherBranch { .. } => format!(
            "{fault}; move the files of the abandoned branch away, and run cairn backup rebuild {place}"
        ),
        FileFault::ManifestDamaged(_) | FileFault::ManifestMissing => format!("{fault}; {rebuild}"),
        FileFault::FormatTooNew(_) => {
            format!("{fault}; use a later version; if none wrote it, move it away: {rebuild}")
        }
        FileFault::GenesisLost => format!("{fault}; name a copy with --genesis"),
        FileFault::NotOfValidator { .. } => format!("{fault}; use another place"),
        FileFault::NotOfGenesis { .. } => format!(
            "{}; move the wrong one away, {GENESIS} or {MANIFEST}; --genesis names another",
            harmless(&fault.to_string())
        ),
        FileFault::NotGivenGenesis { found, expected } => format!(
            "is of chain {found}, --genesis is of {expected}; if that file is the wrong one, move it away"
        ),
        _ => fault.to_string(),
    }
}

fn of_diagnosis(diagnosis: &Diagnosis, place: &str) -> String {
    match diagnosis {
        Diagnosis::Unknown(other) => format!("the cause is unknown: {}", sentence(other)),
        Diagnosis::Intact => {
            "the file is intact, and the validators have certified this block: perhaps they ran \
             another version of Cairn, so use that one; if it fails too, tell the other members"
                .to_owned()
        }
        Diagnosis::Damaged { unrecorded, earlier } => {
            let first = unrecorded.as_deref().map(sentence).map(|why| {
                format!("this was not recorded ({why}); after cairn backup verify with the right to write, ")
            });
            let earlier = earlier
                .map(|it| format!("; cairn backup restore --to-height {it} does without it"));
            let first = first.unwrap_or_default();
            let earlier = earlier.unwrap_or_default();
            format!(
                "{first}cairn backup create --destination {place} writes the file again from a validator, or with --repair-from from another backup{earlier}"
            )
        }
    }
}

fn of_suspect(suspect: Suspect) -> &'static str {
    match suspect {
        Suspect::OtherWriter => "run it again if another command was writing",
        Suspect::Deletion => {
            "put back what is missing, remove the lines of wanted files from deleted.txt"
        }
        Suspect::WrongGenesis => {
            "check that the genesis is that of these files, put back what is missing"
        }
        Suspect::MissingFiles => "put back what is missing",
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[test]
    fn a_wrapped_error_keeps_its_exit_code_and_its_remedy() {
        let full =
            Error::Unwritable { path: "d".into(), source: io::ErrorKind::StorageFull.into() };
        let not_imported = |cause| Error::NotImported(Box::new(cause));
        let unrecorded = Some(Box::new(Error::Outdated { place: "b".to_owned() }));
        let diagnosis = Diagnosis::Damaged { unrecorded, earlier: Some(7) };
        let cause = Box::new(not_imported(full));
        #[rustfmt::skip]
        let table = [
            (not_imported(Error::Interrupted { resumes_at: None }),              ExitCode::Interrupted,   "interrupted; nothing was imported"),
            (Error::Caller(Failure::new(ExitCode::Key, "no key").into()),        ExitCode::Key,           "no key"),
            (DirectoryFault::ForeignDraft("d".into()).into(),                    ExitCode::DataDirectory, "d is there, and not from an import: move it away"),
            (Error::Diagnosed { place: "b".to_owned(), cause, diagnosis },       ExitCode::DiskFull,      "meanwhile; run this one again); after cairn backup verify"),
        ];
        for (error, code, part) in table {
            let failure = failure(error);
            assert!(failure.code == code && failure.message.contains(part), "{failure:?}");
        }
    }

    #[test]
    fn a_deletion_does_not_advise_a_new_backup() {
        let missing = Error::Backup { place: "b".to_owned(), fault: BackupFault::Missing };
        assert_eq!(failure_of_deletion(missing).message, "b has no backup: nothing was deleted");
    }
}
