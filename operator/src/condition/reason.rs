//! The reasons of conditions and Events.
//!
//! All conditions share one enum, because they pass their reasons on: `Ready` repeats the reason of
//! the condition at fault, and a sharded ledger repeats the reason of a shard.

use std::fmt;

use cairn_api_types::attention::Cause;

/// Declares [`Reason`] with its conversions, so that the text of each variant is its name.
macro_rules! reasons {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// Why a condition has its status. The name of a variant is its text in a status, an Event and a
        /// metric. Scripts and alerts match these texts, so a variant must keep its name.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Reason {
            $($(#[$doc])* $name,)*
            /// A reason that only an earlier or later version of the operator writes.
            Other(String),
        }

        impl Reason {
            /// Reads the text in a status. [`Reason::as_str`] returns the same text, even an unknown one.
            #[must_use]
            pub fn parse(text: &str) -> Self {
                match text {
                    $(stringify!($name) => Self::$name,)*
                    other => Self::Other(other.to_owned()),
                }
            }

            /// The text in a status.
            #[must_use]
            pub fn as_str(&self) -> &str {
                match self {
                    $(Self::$name => stringify!($name),)*
                    Self::Other(text) => text,
                }
            }
        }
    };
}

reasons! {
    // Progress towards the spec.

    /// The resource works as its spec describes.
    Ready,
    /// The plan has nothing left to change.
    Settled,
    /// The chain has no genesis yet, or the validators have not read it.
    Founding,
    /// The ConfigMap with the genesis exists.
    GenesisPublished,
    /// Pods start for the first time, or after a suspension.
    Starting,
    /// The operator changes one validator at a time.
    Updating,
    /// The validators continue a restored chain, and have had no quorum yet.
    Restoring,
    /// The validators copy their blocks to another store.
    ChangingStore,
    /// A write or a Job has failed, and is tried again.
    Retrying,
    /// A changed validator did not become ready in time.
    UpdateHalted,
    /// A change waits for the annotation that approves it.
    AwaitingApproval,
    /// With the strategy `OnDelete`, a change waits until a person deletes a pod.
    AwaitingDeletion,
    /// A change waits for this cluster's turn among the members.
    AwaitingTurn,
    /// A change waits until another validator is ready and has all blocks.
    NotCaughtUp,
    /// A change waits, because the other validators would have no quorum.
    QuorumAtRisk,
    /// The spec neither pauses the operator nor stops the pods.
    Active,
    /// `spec.paused` stops all writes.
    Paused,
    /// `spec.suspend` is set, and some pods still exist.
    Suspending,
    /// `spec.suspend` has stopped the pods, the schedule or the rehearsal.
    Suspended,
    /// The operator has no work under way.
    Idle,
    /// No obstacle needs a person.
    NotStalled,
    /// No node reports a problem.
    AsExpected,

    // States that the operator could not check.

    /// A node does not answer the operator.
    NotAsked,
    /// The spec is refused, so its validators were not compared with those of the chain.
    NotChecked,
    /// The pass has made no plan.
    NotPlanned,
    /// Votes are missing, and the validators may only be connecting again.
    Connecting,

    // The spec.

    /// The spec or the certificate has no problem.
    Valid,
    /// A field has a value that cannot be run.
    SpecInvalid,
    /// The checks have refused the spec without naming a reason.
    Refused,
    /// A node runs a release that the operator does not support.
    ImageTooOld,
    /// Another cluster uses the same keys in TiKV.
    PrefixConflict,
    /// An object that the operator has to write belongs to another owner.
    NameConflict,
    /// The API server has rejected an object.
    ApplyRefused,
    /// The API server lacks a kind of another product that the spec needs.
    CRDMissing,
    /// The genesis does not fit the spec, the status or a volume.
    GenesisMismatch,
    /// The chain exists, but its genesis is gone or cannot be read.
    GenesisMissing,
    /// The chain needs a later protocol.
    ProtocolTooOld,
    /// The validators keep their order, because they cannot change it yet.
    OrderChangeHeld,
    /// The validators keep their store, because they cannot change it yet.
    StoreChangeHeld,
    /// A validator keeps its member key, because it would lose its vote with the new key.
    KeyChangeHeld,
    /// The spec has a removed validator or a replaced member key, and `spec.readmit` does not let it return.
    ReadmissionHeld,
    /// The spec asks for no monitoring.
    NotRequested,
    /// The objects that `spec.monitoring` asks for exist.
    Configured,

    // Pods and the nodes in them.

    /// The pod of a validator is missing or not ready.
    ValidatorsNotReady,
    /// A quota or an admission policy refuses a pod.
    PodRefused,
    /// No Kubernetes node can take a pod.
    Unschedulable,
    /// The kubelet cannot pull an image.
    ImagePullFailed,
    /// The kubelet cannot create a container, for example without its Secret.
    ContainerNotCreated,
    /// The init container that restores a backup has failed.
    RestoreFailed,
    /// A node has exited because of an invalid flag or `cairn.toml`.
    ConfigRejected,
    /// Another process holds the signing state of a validator, or its data in TiKV.
    SignStateLocked,
    /// A validator has exited, because it saw a safety invariant violated.
    SafetyViolated,
    /// The kernel has killed a node at its memory limit.
    OutOfMemory,
    /// A node has exited, and its exit code names no cause.
    Crashed,
    /// A validator cannot load a changed Secret.
    SecretRejected,
    /// The signer of a member key fails.
    SignerFailing,
    /// No node reports that it needs a person.
    NothingReported,
    /// A validator signs nothing, because its backup has decided blocks that it cannot take.
    BackupConflict,
    /// Pruned blocks have too few copies, or a node lacks blocks that no validator has.
    HistoryAtRisk,
    /// A validator does not vote because its signing state is damaged or lost, and the others are no quorum.
    SigningStateLost,
    /// Transactions lack their data, and no committed erasure covers them.
    UnprovenMarks,
    /// The validators order through different logs.
    SeveralLogs,
    /// The clock of a node's machine has jumped.
    ClockJumped,
    /// The time of the last block is ahead of the clocks.
    LedgerTimeAhead,
    /// The TiKV with a node's store does not respond.
    TikvUnreachable,
    /// Committed blocks have waited for TiKV for more than a minute.
    TikvBehind,

    // The quorum, and trust in the federation.

    /// A ready validator receives the votes of a quorum.
    QuorumAnswers,
    /// Too little voting power votes to decide blocks.
    NoQuorum,
    /// A validator runs, but does not vote or is cut off from the quorum.
    NotVoting,
    /// The quorum survives the loss of any one validator.
    Spare,
    /// The quorum survives the loss of any one validator, but not of one Kubernetes node.
    SharedNode,
    /// The quorum needs a validator even if all the others vote.
    NoSpare,
    /// Votes are missing, and the quorum would not survive another loss.
    OneMoreLoss,
    /// No organisation has more voting power than may be faulty.
    Federated,
    /// The federation is too small to tolerate a faulty validator.
    NoByzantineTolerance,
    /// One organisation runs every validator.
    SingleAdminDomain,
    /// One organisation has more voting power than may be faulty.
    DominantAdminDomain,
    /// Whether an organisation has too much voting power depends on a validator that the spec does not list.
    UnknownAdminDomain,

    // Changes of the members and the protocol.

    /// The spec has the validators of the genesis, which cannot change.
    AsFounded,
    /// The spec has the validators that vote now.
    AsElected,
    /// Other organisations have elected a change that the spec lacks.
    SpecOutdated,
    /// Another organisation proposes a change that the spec lacks.
    ElectionProposed,
    /// A change needs an election, and the chain's protocol has none.
    ElectionMissing,
    /// The validators are about to propose an election.
    ElectionAwaited,
    /// An election for a change of the spec collects votes.
    ElectionOpen,
    /// The validators cannot propose the election that a change needs.
    ElectionRefused,
    /// A new validator has to report its keys, get an address or begin to vote.
    Joining,
    /// The spec approves a later protocol than the chain has.
    UpgradePending,

    // Keys.

    /// Every validator has reported its keys.
    KeysShown,
    /// A validator has another key than the chain or the genesis expects.
    KeyMismatch,
    /// A validator runs with a member key that the others have yet to elect.
    KeyNotElected,
    /// A validator was voted out while it was away, and still has its old consensus key.
    KeyRetired,
    /// Every member key would survive the loss of the volumes.
    MemberKeysKept,
    /// Some member keys exist only on volumes, but the other keys form a quorum.
    SomeKeysOnVolumes,
    /// Member keys that a restore needs exist only on volumes.
    MemberKeysOnVolumes,
    /// The member keys are safe, but no backup of the ledger has completed.
    NoBackup,
    /// A Secret on which the chain may depend is missing, and is not made again.
    SecretMissing,
    /// The Job that makes and renews the ledger's Secrets fails.
    SecretsJobFailed,

    // Volumes.

    /// Every claim has its volume.
    VolumesBound,
    /// A claim waits for its volume.
    Provisioning,
    /// A volume grows.
    Resizing,
    /// The storage driver cannot give a volume the size of the spec.
    ResizeInfeasible,
    /// The spec says `Retain`, but volumes would still be deleted with the cluster.
    RetentionNotInForce,
    /// The volume with the keys of a validator is missing.
    VolumeLost,
    /// The claim of a validator, a PD or a store is being deleted.
    VolumeTerminating,
    /// A server of the managed TiKV is not up, or a region lacks a replica.
    TikvNotWhole,
    /// The spec has no managed TiKV any more, and validators may still have blocks in it.
    TikvInUse,
    /// No Kubernetes node, and none of several zones, has the majority of the PDs or of a region's replicas.
    Spread,
    /// One Kubernetes node has the majority of the PDs, or of a region's replicas.
    MajorityOnNode,
    /// One of several zones has the majority of the PDs, or of a region's replicas.
    MajorityInZone,
    /// The operator or PD does not know the node and zone of a server.
    LocationUnknown,
    /// A volume has the data of another chain.
    VolumeForeignChain,
    /// A volume has too little space left.
    DiskFull,
    /// The store of a node is damaged.
    StoreCorrupt,
    /// A volume has returned an I/O error.
    StorageFailed,
    /// A later version has written the data on a volume.
    FormatTooNew,

    // The API's certificate.

    /// The API serves only callers with a credential.
    CredentialsNeeded,
    /// The API also serves callers without a credential.
    ApiOpen,
    /// An earlier operator has made the ledger, and its spec does not say who may connect.
    AccessUndecided,
    /// The nodes ask for credentials once the ledger's own callers have theirs.
    AwaitingKeys,
    /// The API uses plain HTTP.
    NoTLS,
    /// A node serves without the certificate that the spec names.
    CertificateMissing,
    /// The certificate is valid, but close to its expiry.
    ExpiresSoon,
    /// The certificate is no longer valid.
    Expired,

    // Observers and sinks.

    /// Every observer or backup is up to date.
    Current,
    /// A current observer serves reads.
    ObserverAnswers,
    /// The spec has observers with 0 replicas.
    NoReplicas,
    /// An observer is not ready yet.
    ObserversStarting,
    /// The StatefulSet of the observers replaces pods.
    ObserversUpdating,
    /// An observer fetches blocks, and does not serve meanwhile.
    ObserverBehind,
    /// An observer reaches no quorum of validators.
    ValidatorsUnreachable,
    /// The validators are about to admit the key of the observers.
    AdmissionPending,
    /// The key of the observers is not admitted until a person acts.
    NotAdmitted,
    /// A validator cannot admit or revoke the observers of its list.
    AdmissionRefused,
    /// Every sink is current.
    Delivering,
    /// A sink has not reached its target yet.
    SinkStarting,
    /// A sink delivers, but lags behind the chain.
    SinkBehind,
    /// A sink fails, and retries.
    SinkFailing,
    /// A sink has failed, and does not retry.
    SinkStopped,

    // The gateway.

    /// The gateway waits for its Secret, or its pods start.
    GatewayStarting,
    /// A pod of the gateway cannot be created, or does not run.
    GatewayFailing,
    /// With this spec, the gateway could not pay.
    GatewayInvalid,
    /// The chart still runs a gateway for this ledger.
    GatewayOfChart,
    /// The gateway's secret is another than the one that it has served with.
    FingerprintChanged,

    // Links and shards.

    /// Every link is open.
    Linked,
    /// A link waits for its election, its classes or a ready validator.
    Linking,
    /// An open link cannot use the other ledger.
    LinkFailing,
    /// A link is frozen after a recovery or a fork.
    LinkFrozen,
    /// A link is closed for good.
    LinkClosed,
    /// A link leads to another chain than the spec names.
    LinkMismatch,
    /// The status of a shard does not describe its new spec yet.
    Applying,
    /// The template and the overrides give no valid spec for a shard.
    ShardInvalid,
    /// The spec has fewer shards than exist under the ledger's name.
    ShardsMissing,
    /// A shard has entered the list for clients. Only Events have this reason.
    ShardPublished,

    // Backups, schedules and rehearsals.

    /// The namespace has no such cluster with a chain and validators.
    ClusterMissing,
    /// The Job does not exist yet.
    Pending,
    /// The pod of the Job has started.
    Running,
    /// The Job has succeeded.
    Completed,
    /// The Job has failed.
    Failed,
    /// The Job has written a backup that does not pass its verification.
    VerificationFailed,
    /// A Job cannot delete the files of a backup.
    DeletionFailed,
    /// A schedule has had no result yet.
    Scheduled,
    /// The last backup of a schedule has failed.
    BackupFailed,
    /// A backup would not restore the history that the cluster has now.
    BackupOutdated,
    /// No verification has proven that the backups of a schedule can be restored.
    Unverified,
    /// A schedule makes backups, but none could continue the chain.
    NotRestorable,
    /// No backup has completed within `staleAfter`.
    Stale,
    /// A rehearsal has restored the backup.
    Restored,
    /// A rehearsal could not restore the backup.
    RehearsalFailed,
    /// No run of a rehearsal has ended within `staleAfter`.
    Overdue,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl From<Cause> for Reason {
    fn from(cause: Cause) -> Self {
        Self::parse(cause.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_of_another_version_keeps_its_text() {
        assert_eq!(Reason::parse("NoQuorum"), Reason::NoQuorum);
        for text in ["NoQuorum", "OfALaterVersion", "Other", ""] {
            assert_eq!(Reason::parse(text).to_string(), text);
        }
    }

    #[test]
    fn every_cause_that_a_node_reports_has_a_variant() {
        for cause in Cause::ALL {
            assert!(!matches!(Reason::from(*cause), Reason::Other(_)), "{cause:?}");
        }
    }
}
