//! Bugs that tests plant on purpose, to show that they would find them.
//!
//! Code of any crate guards a fault with [`planted!`](crate::planted!). A test plants one bug at a time: in its thread
//! with `with_bug`, or in a whole process with [`VARIABLE`]. Both need the feature `testing`, which only
//! dev-dependencies enable. Without it the macro is constant false, and this module reads no variable.

use std::{cell::Cell, env, sync::LazyLock};

/// Whether a test has planted the [`Bug`] with this name. It is constant false in a released program.
#[doc(hidden)]
#[macro_export]
macro_rules! planted {
    ($bug:ident) => {
        $crate::planted::Bug::$bug.is_planted()
    };
}

/// The environment variable that plants a bug in all threads of a process. Its value is the name of a [`Bug`].
pub const VARIABLE: &str = "CAIRN_PLANTED_BUG";

static PROCESS_BUG: LazyLock<Option<Bug>> = LazyLock::new(|| {
    let name = env::var(VARIABLE).ok()?;
    let bug = Bug::ALL.iter().copied().find(|bug| bug.name() == name);
    assert!(bug.is_some(), "{VARIABLE} names no bug: {name}");
    bug
});

thread_local! {
    static THREAD_BUG: Cell<Option<Bug>> = const { Cell::new(None) };
}

/// The bug of this thread, or else that of the process.
#[inline]
pub fn current() -> Option<Bug> {
    if cfg!(feature = "testing") { THREAD_BUG.get().or(*PROCESS_BUG) } else { None }
}

/// Calls `run` with a bug planted in this thread. Other threads, and so other tests, do not have it.
#[cfg(feature = "testing")]
pub fn with_bug<T>(bug: Bug, run: impl FnOnce() -> T) -> T {
    /// Restores the thread's earlier bug, also after a panic.
    struct Restore(Option<Bug>);

    impl Drop for Restore {
        fn drop(&mut self) {
            THREAD_BUG.set(self.0);
        }
    }

    let _restore = Restore(THREAD_BUG.replace(Some(bug)));
    run()
}

impl Bug {
    /// The implementation of [`planted!`](crate::planted!).
    #[inline]
    pub fn is_planted(self) -> bool {
        current() == Some(self)
    }

    /// The value of [`VARIABLE`] that plants this bug.
    pub fn name(self) -> String {
        format!("{self:?}")
    }
}

/// Defines [`Bug`] and the list of its variants.
macro_rules! bugs {
    ($($(#[$doc:meta])+ $name:ident,)+) => {
        /// A fault that some test must find.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Bug {
            $($(#[$doc])+ $name,)+
        }

        impl Bug {
            const ALL: &[Self] = &[$(Self::$name),+];
        }
    };
}

bugs! {
    // In the rules. `node/tests/sim` finds them.

    /// A registration counts whichever chain it names.
    RegistrationOfAnyChain,
    /// A member may propose at any rate.
    ProposalsWithoutRate,
    /// A payer can use an idempotency key again.
    KeyUsedTwice,
    /// A transaction counts whichever chain it names.
    AnyChain,
    /// A member of a group is committed after its deadline.
    DeadlineIgnored,
    /// A committed transaction is refused as expired.
    ExpiredBeforeDuplicate,
    /// A body is committed again under another id.
    BodyTwice,
    /// Any key creates assets of a class.
    AnybodyIssues,
    /// The issuers of a former version of a class still create assets.
    FormerVersionCounts,
    /// A unique value can be used again.
    UniqueTwice,
    /// The valid members of a group are committed without the others.
    HalfGroup,
    /// A member of a group can be replaced.
    GroupHashIgnored,
    /// Either key spends an output in escrow at any time.
    EscrowAnyTime,
    /// A retired output can be spent.
    RetiredStays,
    /// A policy is in force without votes.
    PolicyWithoutQuorum,
    /// An enrolment of an observer counts although its member has made a later change.
    StaleAdmission,
    /// A member revokes the observers of others.
    AnybodyRevokes,
    /// Any key erases what a class lets some erase.
    AnybodyErases,
    /// An erasure covers a transaction whichever asset it names.
    ErasureOfAnyAsset,
    /// An erasure is elected without votes.
    ErasureWithoutQuorum,
    /// The replay of an erased transaction does not take its unique values.
    ErasedUniqueForgotten,
    /// A move that has arrived can be declared expired.
    ExpiryAfterArrival,
    /// Any move that has not arrived can be declared expired, also before its deadline.
    RefundOnAnyRefusal,
    /// The source refunds a move when its own time has reached the deadline.
    RefundByOwnClock,
    /// A move arrives after its deadline.
    ArrivalAfterDeadline,
    /// A link accepts blocks of the other ledger's former validators.
    FormerValidatorsCount,
    /// A notice counts whichever Merkle path it has.
    PathIgnored,
    /// A motion is carried out without votes.
    MotionWithoutQuorum,
    /// The votes that have frozen a link freeze it again.
    MotionTwice,
    /// A class or a link gets further versions although a motion against it is elected.
    MotionStopsNothing,
    /// Any key acts as the authority of a class.
    AnybodyIsAuthority,
    /// A power that a version adds applies to the assets of earlier versions.
    PowerOverOldAssets,
    /// A replaced key still signs for itself.
    ReplacedKeySigns,
    /// The uses of an allowance exceed its amount.
    AllowanceOverspent,
    /// Frozen shares can be spent.
    FrozenMoves,
    /// Expired shares change their owner.
    ExpiredMoves,
    /// A number of a series can be taken again, so an update replaces a revision that is not the last.
    NumberTwice,
    /// A transaction is committed although a record that it has read has changed.
    ChangedReadCounts,
    /// A part expires later than its parent.
    PartOutlivesParent,
    /// A recall freezes a part although its lot is not frozen.
    RecallOfFreeLot,
    /// The parts of a split have more of a conserved field than their parents.
    SplitGains,
    /// The editors of a record's own version still revise it.
    DismissedEdits,
    /// The editors of a class revise records whose owners have not accepted them.
    EditorsOverOldRecords,
    /// A revision of an earlier version has a field in clear that the current one seals.
    LaterSealIgnored,
    /// The administrators alone replace the authority.
    AuthorityWithoutConsent,
    /// A frozen key still creates assets of its class.
    FrozenIssues,
    /// The receiver and the authority both pay a payment back.
    ReversedTwice,
    /// The total of a refund may leave earlier ones out.
    RefundForgetsEarlier,
    /// Refunds return more than their limit.
    RefundBeyondLimit,
    /// A receiver gets shares without signing.
    ReceiverUnasked,
    /// Whoever has spent a share may receive any number.
    ChangeHidesGain,
    /// A revoked or withdrawn attestation still admits its key.
    RevokedAdmits,
    /// An expired attestation still admits its key.
    ExpiredAdmits,
    /// A split compares shares, whatever the decimals of their classes are.
    DecimalsIgnored,

    // In the voting protocol and the chain. `node/tests/sim` finds them.

    /// A validator forgets its lock, and prevotes any valid proposal.
    NoLock,
    /// One vote less than a quorum counts as a quorum.
    QuorumMinusOne,
    /// Nil votes count as votes for the proposed block.
    CountNil,
    /// The last signature of a certificate may be invalid.
    SkipLastSignature,
    /// Votes are sent before they are written to the journal.
    SendBeforeFsync,
    /// Messages are sent without a sync of the journal.
    NoSyncBeforeSend,
    /// An own precommit is sent without a sync of the journal.
    NoSyncForPrecommit,
    /// A verified vote stands for every vote of its validator in that step.
    RememberedVoteCoversOthers,
    /// Votes that are verified together all count if one is valid.
    OneVoteProvesItsBatch,
    /// A block is valid before its body is examined.
    VoteBeforeBody,
    /// A header may have any scores of the proposers.
    TrustScores,
    /// A block is rejected because the body from one peer does not match it.
    TrustBody,
    /// A validator votes for batches without writing them to the journal.
    BatchesNotInJournal,
    /// A proposer takes only the batches that the log has ordered.
    WaitForLog,
    /// A validator keeps its batches out of the log after another origin has begun to send.
    AloneForGood,
    /// A proposer fills a block in the order of arrival, whoever sent the batches.
    NoQuotas,
    /// A proposer cuts a block with too many steps without regard to the origins behind the cut.
    ExpensiveFirst,
    /// A validator gives its peers no batches of other origins.
    BatchesOnlyFromOrigin,
    /// The outcomes of a block's transactions are not compared with its header.
    TrustOutcomes,
    /// A recovery is accepted although the validators that keep their keys are a quorum.
    RecoveryWithQuorum,
    /// A validator votes for a block with any number of steps.
    AnySteps,

    // In the code with which `node/tests/sim` replaces the server around the chain.

    /// Each start begins with an empty journal.
    StateFileReset,
    /// A validator with a restored journal signs without regard to the answers of its peers.
    RolledBackJournalSigns,
    /// A member whose log has lost entries votes for leaders that lack them.
    VotesWithoutLostEntries,
    /// A validator refuses a block that is ahead of its own clock, whatever the time of the parent is.
    OwnClockAlone,
    /// Every connected validator counts as voting.
    ReachableVotes,
    /// The validators before a change also vote on the block after it.
    OldSetVotesTooLong,
    /// A consensus key counts before the block with its registration is decided.
    KeyCountsEarly,
    /// The vote of a removed validator counts.
    RemovedVoteCounts,
    /// A validator with an empty volume is a member of the Raft group under its old id.
    RaftIdReused,
    /// A validator believes the height in the status of one peer.
    OnePeerSetsHeight,
    /// A validator goes on voting after it has approved a recovery.
    VotesAfterApproval,
    /// A new recovery document ignores a block that may be complete, so the chain stays stuck.
    NothingCarriedForward,

    // In the verifier. `node/rules/verifier/tests/forgeries.rs` finds them.

    /// A recovery counts although the trust file does not name it.
    MemberKeysSuffice,
    /// The recoveries of a receipt are not compared with its header.
    RecoveryHidden,
    /// A receipt may go past a recovery that the trust file names.
    AbandonedBranchCounts,
    /// The time of a read needs no quorum.
    TimeUnconfirmed,
    /// A confirmation counts for any height and time.
    AnyConfirmation,
    /// The recoveries of a read are not checked.
    ReadOfAnyBranch,
    /// Question, height and age of a read are not compared with the required ones.
    AnyRead,

    // In the chain's tasks, the mesh and the observer. Their unit tests find them.

    /// A peer that declines the request for a validator's newest signature counts as having seen none.
    DeclineShowsNoSignature,
    /// The answer of a peer's replaced process counts in the check of a validator's own signatures.
    ReplacedProcessAnswers,
    /// A validator dials an address that a single peer has announced for another validator.
    OnePeerConfirmsAddress,
    /// An observer is current when more than a third of the power confirms its last block.
    AThirdConfirms,
    /// An observer dates a report by its arrival instead of its request.
    ReportsCountFromArrival,

    // In the whole program. `node/tests/nodes` finds them.

    /// After an election a validator ignores the configured addresses of its peers.
    ElectedAddressOnly,
    /// A recovery that cannot catch up does not say that the blocks are pruned.
    RecoveryHidesPruning,
    /// A list of outputs is read from blocks although the query asks for the state.
    CertifiedOutputsNeedBlocks,
    /// `cairn status` succeeds although a ready node needs attention.
    StatusCountsOnlyReadiness,
    /// A quorum's confirmation lets a validator answer reads for ever.
    ReadsOutliveTheirQuorum,
    /// A client finds the home of a voucher only in its block, which may be pruned.
    VoucherNeedsItsBlock,
    /// A client does not try the next node when one has a full disk.
    FullDiskStopsWrites,
    /// A joining node drops old blocks because of copies on nodes that prune too.
    JoiningReliesOnPruners,
    /// An observer gives up the old blocks that it cannot fetch.
    ObserverNeedsNoHistory,
    /// A node prunes blocks without saving the ids of the data that expires.
    PrunedDataNeverExpires,
    /// A node that has skipped old blocks does not ask for the list of the data that expires.
    NewVolumeForgetsWhatExpires,
    /// The mempool answers that a transaction is committed before a block has it.
    MempoolAnswersBeforeTheBlock,
    /// A validator dials each peer once, and offers no connection.
    MeshDialsOnce,
    /// An observer answers without confirming that it is current.
    ObserverNeverCatchesUp,
    /// A carrier does not deliver the notices of arrivals.
    CarrierNeverSettles,
    /// The tree of blocks gets wrong leaves when many blocks are appended at once.
    BlockTreeHasWrongLeaves,
    /// A validator signs a read without proof of the erasures that its blocks are marked with.
    SignerBelievesMarks,
    /// A sink follows a branch without the checkpoint of its trust file.
    SinkLeavesItsCheckpoint,
    /// An observer counts a source whose consensus key has been replaced.
    ObserverCountsReplacedMachines,
    /// A restore takes only the genesis from the trust file.
    RestoreIgnoresTheTrustFile,
    /// A joining node ignores its trust file.
    JoinIgnoresTheTrustFile,
    /// A client accepts a certified read of any height and age.
    ClientTakesOldProofs,
    /// A carrier never changes to another source.
    CarrierKeepsItsSource,
    /// An erased transaction that is sent again keeps later erasures from being confirmed.
    ErasedBytesHoldUpErasures,
    /// A payer chooses outputs whose conditions are pruned.
    PayerChoosesPrunedGifts,
    /// A validator does not serve the intact blocks behind a damaged one.
    DamageHidesLaterBlocks,
    /// A validator whose store went back drops the records of its journal, and skips their height.
    RollbackClosesTheHeight,
    /// A running validator dates blocks by a wall clock that has jumped.
    BlockTimeFollowsJumps,
    /// A validator erases expired data by a wall clock that has jumped.
    ErasureFollowsJumps,
    /// A validator signs although its backup has later blocks.
    SignsBehindItsBackup,

    // In the store in TiKV. Its simulation finds them.

    /// A tail whose blocks do not continue the tip in TiKV at a start is never used.
    TailIgnoredBehindGap,
    /// Storing any recovery again ends the guard of the blocks that TiKV has lost.
    ReplayedRecoveryEndsLoss,
    /// A page of a file is accepted at any offset.
    PageOfAnyOffset,
    /// A process adds pages to an extent that another one has begun.
    ExtentOfOtherProcess,
    /// Pages that were uploaded earlier leave the volume without a look whether TiKV still has them.
    EvictedUnchecked,
    /// The files of a resume point are deleted although its ticket is published.
    ResumePointCollected,
    /// A process deletes pages after a newer one has taken its keys.
    OldWriterCollects,
    /// A new volume resumes from a resume point whose blocks TiKV lacks.
    ResumePointUnchecked,
    /// An erasure keeps the resume key, which opens the tickets in old versions of TiKV.
    ErasureKeepsTicket,
    /// Erased and pruned blocks are deleted while the published resume point needs them.
    DeletedUnderResumePoint,
    /// A new volume ignores the only block that has reached TiKV after the resume point.
    ResumesOneBlockShort,
}
