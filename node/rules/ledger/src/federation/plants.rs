//! Rules that are broken on purpose. The simulation must find each.

use std::cell::Cell;

thread_local! {
    /// A run of the simulation has one thread.
    static PLANTED: Cell<Option<Plant>> = const { Cell::new(None) };
}

/// A broken rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Plant {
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
    /// Frozen shares can be spent.
    FrozenMoves,
    /// Expired shares change their owner.
    ExpiredMoves,
    /// A number of a series can be taken again, so an update replaces a revision that is not the last.
    NumberTwice,
    /// A transaction is committed although a record that it has read has changed.
    ChangedReadCounts,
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
}

/// Breaks this rule, and no other, for all records in this thread.
pub fn plant(plant: Option<Plant>) {
    PLANTED.set(plant);
}

impl Plant {
    pub(crate) fn is_planted(self) -> bool {
        PLANTED.get() == Some(self)
    }
}
