//! Why a creation or a payment cannot be made.

use cairn_ledger::{
    json::JsonError, limits::AMOUNT_MAX, refusal::Refusal, transaction::build::BuildError,
};

use super::{Error, joined};
use crate::{Decimals, ErrorCode, OutputReference, PublicKey, TransactionId, Unspent};

/// Why a creation or a payment was not made. Nothing was created or paid.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PaymentError {
    /// The keys can spend less than the amount.
    #[error("{}", self.in_decimals(Decimals(0)))]
    Insufficient {
        /// The keys that pay.
        keys: Vec<PublicKey>,
        /// The asset.
        asset: TransactionId,
        /// The amount of the payment.
        amount: u64,
        /// The amount that the keys can spend.
        spendable: u64,
        /// The amount for which other keys have to sign.
        joint: u64,
    },
    /// The keys have no output of the asset.
    #[error(
        "{} {} nothing of asset {asset} to spend",
        who(keys), if keys.len() == 1 { "holds" } else { "hold" }
    )]
    NothingHeld {
        /// The keys that pay.
        keys: Vec<PublicKey>,
        /// The asset.
        asset: TransactionId,
    },
    /// Other keys have to sign for an output: see [`crate::Client::prepare_transfer`].
    #[error(
        "{} cannot spend asset {asset} without others: {needed} of {owners} have to sign. Not signed by: {}",
        who(keys),
        joined(others, ", ")
    )]
    NeedsOthers {
        /// The keys that pay.
        keys: Vec<PublicKey>,
        /// The asset.
        asset: TransactionId,
        /// The number of signatures that the output needs.
        needed: usize,
        /// The number of its owners.
        owners: usize,
        /// Its owners that do not pay.
        others: Vec<PublicKey>,
    },
    /// Several owners hold too little together, and it is not known who gives how much of the rest:
    /// see [`crate::Transfer::spend`].
    #[error("{}", self.in_decimals(Decimals(0)))]
    OwnersAmbiguous {
        /// The owners.
        keys: Vec<PublicKey>,
        /// The asset.
        asset: TransactionId,
        /// The amount that they hold together.
        together: u64,
        /// The outputs that one of them can spend.
        alone: Vec<Unspent>,
    },
    /// The amount needs outputs that have further owners, and it is not known whose shares should pay:
    /// see [`crate::Transfer::spend`].
    #[error(
        "{} can spend asset {asset} from outputs with different further owners. Say whose shares pay by naming the outputs",
        who(keys)
    )]
    CoOwnersAmbiguous {
        /// The keys that pay.
        keys: Vec<PublicKey>,
        /// The asset.
        asset: TransactionId,
    },
    /// The outputs for the amount do not fit into one transaction, and were not merged.
    #[error("{}", self.in_decimals(Decimals(0)))]
    TooManyOutputs {
        /// The number of outputs that the amount takes.
        outputs: usize,
        /// The number that fit.
        fitting: usize,
        /// The sum of those that fit.
        payable: u64,
        /// The amount of a transfer to their owners that merges some.
        merge: Option<u64>,
    },
    /// An earlier step of an offer spends the outputs that this one needs.
    #[error(
        "an earlier write of this offer spends the shares that this one needs, and neither can spend the other's change: make them one transfer, or first pay this amount to its own payer"
    )]
    OutputShared,
    /// Other payments of the same keys were faster, so many times.
    #[error(
        "other payments spent the chosen outputs {0} times; nothing was paid. Give the key more \
         outputs, or name several recipients in one transfer"
    )]
    Contended(usize),
    /// A merge of small outputs failed.
    #[error("nothing was paid, because a merge failed: {0}")]
    MergeFailed(Error),
    /// No validator confirmed that it has every decided block, so the holdings are not known.
    #[error("{0}; nothing was paid")]
    HeightUnknown(Error),
    /// The idempotency key belongs to a committed transaction that differs from this one.
    #[error(
        "this idempotency key was used for transaction {id}, which has {difference}; nothing more was \
         written. If that transaction is this one, do nothing; only a different one needs a key of its own"
    )]
    IdempotencyKeyUsed {
        /// The committed transaction.
        id: TransactionId,
        /// How it differs.
        difference: Difference,
    },
    /// The idempotency key was closed by this transaction.
    #[error(
        "this idempotency key was closed by transaction {0}, so nothing is ever written under it"
    )]
    IdempotencyKeyClosed(TransactionId),
    /// The idempotency key could not be looked up, for this reason.
    #[error("it is not known whether an earlier request has used this idempotency key: {0}")]
    KeyUnread(String),
    /// The caller no longer waits for the request.
    #[error("the request has ended, and nothing was written")]
    RequestEnded,
    /// A signer, an observer or the library has panicked during this write.
    #[error("the program has panicked during this write")]
    Panicked,
    /// This transaction has made the payment that was to be prepared.
    #[error("this payment is committed already: transaction {0}")]
    AlreadyCommitted(TransactionId),
    /// The text of the idempotency key is blank, which would make all such payments one.
    #[error("the idempotency key is empty")]
    BlankIdempotencyKey,
    /// The idempotency key belongs to this first key, which signs no input.
    #[error(
        "the idempotency key belongs to {0}, who owns none of the spent outputs: name the key that pays first"
    )]
    PayerOwnsNothing(PublicKey),
    /// The named outputs have less than the amount.
    #[error("{}", self.in_decimals(Decimals(0)))]
    NamedInsufficient {
        /// Their sum.
        held: u64,
        /// The amount of the payment.
        amount: u64,
    },
    /// An output is named twice.
    #[error("output {} is named twice", name(.0))]
    NamedTwice(OutputReference),
    /// The transaction of a named output has fewer outputs.
    #[error("there is no output {}", name(.0))]
    NoSuchOutput(OutputReference),
    /// A named output is of another asset.
    #[error("{} is of asset {found}, not of {asset}", name(output))]
    OtherAsset {
        /// The output.
        output: OutputReference,
        /// Its asset.
        found: TransactionId,
        /// The asset of the payment.
        asset: TransactionId,
    },
    /// A named output lists none of the keys.
    #[error("{} does not belong to {}", name(output), who(keys))]
    NotOwned {
        /// The output.
        output: OutputReference,
        /// The keys that pay.
        keys: Vec<PublicKey>,
    },
    /// The transfer has no recipient.
    #[error("a transfer needs a recipient")]
    NoRecipient,
    /// A transfer of everything has a second recipient.
    #[error("a transfer of everything has one recipient")]
    EverythingAndMore,
    /// The list of the keys that pay is empty.
    #[error("a transfer needs a key that pays")]
    NoKey,
    /// The sum of the amounts is more than a transaction can have.
    #[error("there are never more than {AMOUNT_MAX} shares of an asset in one transaction")]
    AmountTooLarge,
    /// Further issues have given a key this amount, which `u64` cannot hold.
    #[error("the balance is {0}, which does not fit into 64 bits")]
    BalanceTooLarge(u128),
    /// The data or the metadata is not a JSON object or `null`.
    #[error(
        "the {what} must be a JSON object{}",
        syntax.as_ref().map(|error| format!(": {error}")).unwrap_or_default()
    )]
    NotAnObject {
        /// `data` or `metadata`.
        what: &'static str,
        /// The error of the parser, if the text is no JSON.
        syntax: Option<JsonError>,
    },
    /// The transaction cannot be built.
    #[error(transparent)]
    Build(BuildError),
    /// The keys do not fulfil the condition of an input.
    #[error("a signature is missing")]
    SignatureMissing,
    /// The ledger would refuse the transaction, so it was not sent.
    #[error("{}: {}", .0.code(), .0.detail())]
    Invalid(Refusal, ErrorCode),
    /// The payer's shares have to be merged or moved first, and the class takes no blank metadata for that.
    #[error(
        "the shares have to be merged or moved first, and their class requires metadata that cannot be blank: give a transfer or a move `merge_metadata` (--merge-metadata), or first transfer or move them to yourself"
    )]
    NeedsMetadata,
    /// The text of [`crate::Transfer::merge_metadata`] has the member `$cairn`.
    #[error("$cairn in the merge metadata is reserved for the terms")]
    TermsInMergeMetadata,
}

impl PaymentError {
    /// Its sentence with the amounts in the decimals of the asset. `Display` has whole shares.
    pub fn in_decimals(&self, decimals: Decimals) -> String {
        let text = |shares: &u64| decimals.text(shares);
        match self {
            Self::Insufficient { keys, asset, amount, spendable, joint } => format!(
                "{} can spend {} of asset {asset}; {} were asked for{}",
                who(keys),
                text(spendable),
                text(amount),
                if *joint == 0 { String::new() } else { held_jointly(&text(joint)) }
            ),
            Self::OwnersAmbiguous { keys, asset, together, alone } => format!(
                "{} hold {} of asset {asset} together, and {} each alone. Say who gives how much by \
                 naming the outputs, from which the amount is taken in their order",
                who(keys),
                text(together),
                text(&crate::unspent::sum(alone))
            ),
            Self::TooManyOutputs { outputs, fitting, payable, merge } => format!(
                "the amount takes {outputs} outputs, and one transaction has room for {fitting}. Pay at most \
                 {} at a time{}",
                text(payable),
                merge.map(|it| merge_first(&text(&it))).unwrap_or_default()
            ),
            Self::NamedInsufficient { held, amount } => {
                format!("the named outputs have {}; {} were asked for", text(held), text(amount))
            }
            _ => self.to_string(),
        }
    }
}

/// How the transaction of an idempotency key differs from a call with the same key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Difference {
    /// It is no transfer of this asset.
    #[error("another asset or operation")]
    Asset,
    /// It pays other keys or other amounts.
    #[error("other recipients or amounts")]
    Recipients,
    /// It has other metadata, or only one of the two is a transfer of everything.
    #[error("other metadata, or another way to name its amount")]
    Metadata,
    /// It does not create this asset.
    #[error("other data, metadata, owners or amounts")]
    Creation,
    /// It does not split the asset into these parts.
    #[error("other parts")]
    Parts,
    /// It was made for another [`crate::NamedRequest`], or for none.
    #[error("another request")]
    Request,
}

fn who(keys: &[PublicKey]) -> String {
    joined(keys, " and ")
}

fn name(OutputReference { transaction, index }: &OutputReference) -> String {
    format!("{transaction}:{index}")
}

fn held_jointly(amount: &str) -> String {
    format!(". {amount} more are held jointly, and need the signatures of others")
}

fn merge_first(amount: &str) -> String {
    format!(", or merge outputs first: a transfer of {amount} to their owners makes one of them")
}
