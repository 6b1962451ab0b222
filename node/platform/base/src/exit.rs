//! The exit codes of the `cairn` command. Scripts and the operator rely on them.

use std::fmt;

use crate::files::is_full;

/// Exit codes. A number keeps its meaning for ever; [`ExitCode::meaning`] explains each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum ExitCode {
    /// Success.
    Ok = 0,
    /// Any failure that has no code of its own.
    Failed = 1,
    /// Invalid command line; clap uses the same code.
    Usage = 2,
    /// The nodes are ready, and one of them needs a person.
    NeedsAttention = 3,
    /// A valid proof of another outcome than the expected one.
    OtherOutcome = 4,
    /// A file that was attached, and is not known to be in force.
    NotInForce = 5,
    /// Invalid configuration or profile.
    Config = 10,
    /// Invalid genesis.
    Genesis = 11,
    /// A data directory that cannot be used.
    DataDirectory = 12,
    /// A port in use.
    PortBusy = 13,
    /// A full disk.
    DiskFull = 14,
    /// A corrupt record.
    Corrupt = 15,
    /// Data of a later version.
    FormatTooNew = 16,
    /// A failed write, or an unreachable TiKV.
    StorageFailed = 17,
    /// An unusable key file.
    Key = 18,
    /// Signing state, or data in TiKV, that another process of the validator uses.
    SignStateLocked = 19,
    /// A violated safety guarantee.
    SafetyViolated = 20,
    /// Ctrl-C or SIGTERM. Shells report the same code for a process that SIGINT ended.
    Interrupted = 130,
}

impl ExitCode {
    /// All codes, in ascending order.
    pub const ALL: [Self; 18] = [
        Self::Ok,
        Self::Failed,
        Self::Usage,
        Self::NeedsAttention,
        Self::OtherOutcome,
        Self::NotInForce,
        Self::Config,
        Self::Genesis,
        Self::DataDirectory,
        Self::PortBusy,
        Self::DiskFull,
        Self::Corrupt,
        Self::FormatTooNew,
        Self::StorageFailed,
        Self::Key,
        Self::SignStateLocked,
        Self::SafetyViolated,
        Self::Interrupted,
    ];

    /// This code for an error of the operating system, or [`ExitCode::DiskFull`] if there was no space to
    /// write to.
    #[must_use]
    pub fn or_full(self, error: &std::io::Error) -> Self {
        if is_full(error) { Self::DiskFull } else { self }
    }

    /// Cause and remedy, as `docs/reference/errors.md` lists them.
    #[rustfmt::skip]
    pub fn meaning(self) -> (&'static str, &'static str) {
        match self {
            Self::Ok => ("Success", "–"),
            Self::Failed => (
                "The command failed, or a check gave a negative result",
                "Read the sentence on stderr"),
            Self::Usage => (
                "The command line is invalid",
                "See `cairn COMMAND --help`"),
            Self::NeedsAttention => (
                "`cairn status`, `cairn doctor` and `cairn top --once`: a node can serve, but [needs a person](../guides/monitoring.md#what-needs-a-person)",
                "Follow the runbook that stderr names"),
            Self::OtherOutcome => (
                "`cairn verify receipt` and `cairn tx certify`: the proof is valid, and shows another outcome than the expected one, such as a refusal",
                "Act on the outcome that stderr names; the flag that it names accepts that outcome"),
            Self::NotInForce => (
                "`cairn verify file`: the file was attached, and its asset or attestation is withdrawn, deleted, expired or frozen, or was not checked",
                "Do not rely on the file; `--expect attached` proves only that it was attached"),
            Self::Config => (
                "The configuration or the profile cannot be read, or one of its fields is invalid",
                "Correct the field that stderr names"),
            Self::Genesis => (
                "The genesis file cannot be read, is invalid, or does not name this validator",
                "Use the genesis file that the federation agreed on, and the `name` that it lists"),
            Self::DataDirectory => (
                "The data directory belongs to another chain or validator, is in use by another process, or is not empty",
                "Use the directory of this validator, and stop the other process"),
            Self::PortBusy => (
                "A port is in use",
                "Stop the other process, or change `listen`"),
            Self::DiskFull => (
                "There is no space to write to: the disk is full, or a quota or the limit on the size of a file is reached",
                "Free or add space, or raise the limit, then start again"),
            Self::Corrupt => (
                "A stored record is damaged, and no other validator can replace it",
                "Follow the sentence on stderr; the runbook `CairnStoreDamaged` has the steps"),
            Self::FormatTooNew => (
                "A later version of Cairn wrote the data",
                "Start that version or a later one"),
            Self::StorageFailed => (
                "A write or fsync failed, or TiKV did not answer at the start",
                "Check the disk or TiKV, then start again; the start determines what is on disk"),
            Self::Key => (
                "A key file is missing, damaged, or not the key that the genesis names; or the signer of the member key fails at the first start",
                "Restore a member key from its copy. Remove a damaged `consensus.key`: the validator makes and registers a new one (in protocol 1 it only follows the chain then)"),
            Self::SignStateLocked => (
                "Another process uses the signing state, or the process of the validator's earlier volume still uses its data in TiKV",
                "Stop that process: two validators must never sign with one key"),
            Self::SafetyViolated => (
                "A safety guarantee is violated, for example by two decided blocks at one height; or a recovery has abandoned blocks of this validator",
                "Do not restart it. On an abandoned branch, see [Old machines](../guides/federation.md#old-machines); otherwise follow the runbook `CairnDoubleSign`"),
            Self::Interrupted => (
                "Ctrl-C or SIGTERM ended the command before it was done",
                "Run it again"),
        }
    }
}

impl From<ExitCode> for std::process::ExitCode {
    fn from(code: ExitCode) -> Self {
        Self::from(code as u8)
    }
}

/// Why a command failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The exit code of the process.
    pub code: ExitCode,
    /// One sentence: the cause, and what would be valid.
    pub message: String,
}

impl Failure {
    /// A failure with the given code.
    pub fn new(code: ExitCode, message: impl fmt::Display) -> Self {
        Self { code, message: message.to_string() }
    }

    /// The same, with what to do about it.
    #[must_use]
    pub fn advise(self, advice: &str) -> Self {
        Self { message: format!("{}; {advice}", self.message), ..self }
    }

    /// A failure with [`ExitCode::Failed`].
    pub fn general(message: impl fmt::Display) -> Self {
        Self::new(ExitCode::Failed, message)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Failure {}
