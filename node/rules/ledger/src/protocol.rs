//! The protocol of a chain: the rules that are in force. Code asks for a capability by its name, and
//! never compares numbers.

use std::fmt;

/// A version of the rules. Each has the capabilities of those before it. A chain can have a protocol
/// that this program does not know: see [`Protocol::is_supported`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Protocol(u16);

impl Protocol {
    /// The validators of the genesis vote for ever.
    pub const V1: Self = Self(1);
    /// Validators and keys change, and a chain can be recovered.
    pub const V2: Self = Self(2);
    /// Governance names its chain and has a rate, headers commit to all recoveries, payments have keys, and
    /// the ordered log is not needed for progress.
    pub const V3: Self = Self(3);
    /// Headers commit to the whole state and to all earlier blocks, and what a stranger writes can be erased.
    pub const V4: Self = Self(4);
    /// Records follow their class and have editors, an authority consents to its replacement, and work has a bound.
    pub const V5: Self = Self(5);
    /// Data has any names, classes limit their receivers and conserve amounts, and an authority withdraws attestations.
    pub const V6: Self = Self(6);
    /// A key lets another key sign for it, refunds and recalls are terms, and a part does not outlive its parent.
    pub const V7: Self = Self(7);
    /// The protocol of new chains and of upgrades, unless another is asked for.
    pub const DEFAULT: Self = Self::V7;
    /// The last protocol that this program supports.
    pub const NEWEST: Self = Self::V7;

    /// The protocol with this number, supported or not.
    pub const fn of(number: u16) -> Self {
        Self(number)
    }

    /// The number in genesis, status and configuration.
    pub const fn number(self) -> u16 {
        self.0
    }

    /// Whether this program knows the rules.
    pub fn is_supported(self) -> bool {
        (Self::V1..=Self::NEWEST).contains(&self)
    }

    /// The protocol to which this program can upgrade a chain of this one.
    pub fn next(self) -> Option<Self> {
        (self < Self::NEWEST).then(|| Self(self.0 + 1))
    }

    /// Whether this protocol has all capabilities of the other one, so that no upgrade leads there.
    pub fn includes(self, other: Self) -> bool {
        self >= other
    }
}

// The capabilities.
#[doc(hidden)]
impl Protocol {
    /// Elections and registrations change the validators, headers name them, and members can recover
    /// the chain.
    pub fn changes_validators(self) -> bool {
        self >= Self::V2
    }

    /// Elections and registrations count only if they name this chain, and a registration also the key
    /// that it replaces.
    pub fn binds_governance_to_chain(self) -> bool {
        self >= Self::V3
    }

    /// The proposals of each member have a rate.
    pub fn limits_proposals(self) -> bool {
        self >= Self::V3
    }

    /// Votes count for a change: in every open election that proposes it, and also after its validator
    /// has registered another key.
    pub fn counts_votes_by_change(self) -> bool {
        self >= Self::V3
    }

    /// An election may always concern a voting power of 1, also where that is a third of all or more.
    pub fn allows_smallest_change(self) -> bool {
        self >= Self::V3
    }

    /// The federation's record names the block of its last change other than to its elections. So a validator that
    /// joins can skip proposals and votes, and no peer can leave anything else out.
    pub fn skips_ended_elections(self) -> bool {
        self >= Self::V3
    }

    /// Headers commit to their own voters and to all earlier recoveries.
    pub fn commits_to_recoveries(self) -> bool {
        self >= Self::V3
    }

    /// `metadata.$cairn` can have an idempotency key, of which one transaction is committed.
    pub fn has_idempotency_keys(self) -> bool {
        self >= Self::V3
    }

    /// `metadata.$cairn` can have terms, and classes and a policy limit who creates.
    pub fn has_terms(self) -> bool {
        self >= Self::V3
    }

    /// Transactions can have salt, erasures are declared, and recorded refusals quote no free-form data.
    pub fn has_erasure(self) -> bool {
        self >= Self::V3
    }

    /// Members admit observers, which all validators serve.
    pub fn has_observers(self) -> bool {
        self >= Self::V3
    }

    /// No version of Cairn has put this protocol's transactions into the ordered log, so a block may be without a
    /// position there.
    pub fn has_direct_path(self) -> bool {
        self >= Self::V3
    }

    /// Whether all validators run a program that signs the results of reads.
    pub fn certifies_reads(self) -> bool {
        self.includes(Self::V3)
    }

    /// Headers record which proposers have failed, and those that keep failing are passed over.
    pub fn passes_over_proposers(self) -> bool {
        self >= Self::V3
    }

    /// A recovery is valid although the validators that keep their consensus keys are a quorum.
    pub fn recovers_with_kept_keys(self) -> bool {
        self >= Self::V3
    }

    /// The state root covers committed ids, spenders, the registry and the ids of all earlier blocks.
    pub fn commits_to_past(self) -> bool {
        self >= Self::V4
    }

    /// Only data that the rules use is exempt from erasure. So an exempt transaction has no free-form part, and a VOTE
    /// may spend only the shares of an election: see `rules/exempt.rs`. Votes, notices, and registrations and
    /// upgrades without effect can be erased, also those of earlier protocols.
    pub fn exempts_only_used_data(self) -> bool {
        self >= Self::V4
    }

    /// Readers demand a committed erasure for each mark, also for one that reaches across a recovery.
    pub fn proves_all_marks(self) -> bool {
        self >= Self::V4
    }

    /// Members close a class and freeze a link by votes that no new version voids.
    pub fn has_motions(self) -> bool {
        self >= Self::V4
    }

    /// Classes can have the [rules of a register](crate::class::RegisterRules).
    pub fn has_registers(self) -> bool {
        self >= Self::V4
    }

    /// Schemas have references, combinations and patterns, and a class has room for those of real standards.
    pub fn has_full_schemas(self) -> bool {
        self >= Self::V4
    }

    /// The revocation of a statement meets the demands of its class on metadata.
    pub fn checks_revocations(self) -> bool {
        self >= Self::V4
    }

    /// Registers change: revisions take the current version of their class, classes name editors, owners accept new
    /// powers, an authority consents to its replacement, and a frozen key no longer acts for its class.
    pub fn has_living_registers(self) -> bool {
        self >= Self::V5
    }

    /// The steps of a schema follow their real cost, and the work of a block has a bound.
    pub fn bounds_work(self) -> bool {
        self >= Self::V5
    }

    /// The keywords for numbers apply to decimal strings.
    pub fn bounds_decimal_strings(self) -> bool {
        self >= Self::V5
    }

    /// Data and metadata can have any member name, except those that begin with `$cairn`.
    pub fn allows_any_name(self) -> bool {
        self >= Self::V6
    }

    /// A class can say who may receive its shares, and can admit keys by its attestations.
    pub fn limits_receivers(self) -> bool {
        self >= Self::V6
    }

    /// A class can conserve its amounts through splits and merges.
    pub fn conserves_amounts(self) -> bool {
        self >= Self::V6
    }

    /// The authority of a class can withdraw its attestations.
    pub fn withdraws_attestations(self) -> bool {
        self >= Self::V6
    }

    /// Whether all validators run a program whose answers have the status of assets.
    pub fn certifies_status(self) -> bool {
        self >= Self::V6
    }

    /// A key can let another key sign for it: for good, or as an allowance.
    pub fn delegates_signing(self) -> bool {
        self >= Self::V7
    }

    /// A refund names its payment in a term, and all refunds together return at most the payment.
    pub fn bounds_refunds(self) -> bool {
        self >= Self::V7
    }

    /// A freeze names its recall in a term.
    pub fn has_recalls(self) -> bool {
        self >= Self::V7
    }

    /// A part expires no later than its parents.
    pub fn bounds_expiry_of_parts(self) -> bool {
        self >= Self::V7
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
