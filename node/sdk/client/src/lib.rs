#![doc = include_str!("../README.md")]

mod accounts;
mod allowances;
#[doc(hidden)]
pub mod api_keys;
mod attest;
mod authority;
#[doc(hidden)]
pub mod ballot;
mod batches;
mod blank;
mod builder;
mod bulk;
mod catalog;
mod certified;
mod classes;
mod client;
mod create;
mod credentials;
mod derivation;
mod digests;
#[doc(hidden)]
pub mod directory;
mod erased;
mod erasures;
mod error;
mod escrow;
mod exchange;
mod files;
mod groups;
#[doc(hidden)]
pub mod holds;
pub mod http;
mod idempotency;
mod known_keys;
mod ledger_time;
mod lineage;
mod links;
mod motions;
mod moves;
mod names;
mod notice;
mod observers;
mod once;
pub mod outbox;
mod pages;
mod proofs;
mod protocol;
mod pruned;
mod reads;
mod receipts;
mod records;
mod recovery;
mod replacements;
mod reversal;
mod sealing;
mod search;
mod second_opinions;
mod sender;
mod sending;
mod shards;
mod standing;
mod stream;
mod terms;
mod transfer;
mod unspent;
#[doc(hidden)]
pub mod writes;

pub use cairn_api_types::{self as api, ErrorCode, Event, EventId, Page};
pub use cairn_ledger::{
    self as ledger,
    class::{Authority, Comparison, Decimals, Editors, Power, Receivers, RegisterRules},
    condition::Condition,
    ids::{Height, OutputReference, PublicKey, TransactionId},
    signature::SigningKey,
    signers::{Allowance, Price},
    terms::Subject,
    transaction::{Operation, Parsed, build::Share, prepared::Prepared},
};
pub use cairn_seal::{self as seal, ReaderKeys};
pub use cairn_verifier::{Outcome, Proven, Trust, VerifyError, digest, read};

pub use self::{
    allowances::Sale,
    authority::{AuthorityAct, FreezeTarget},
    builder::Builder,
    certified::CertifiedRead,
    classes::{ClassDefinition, ErasureDefinition, SealedDefinition, schema},
    client::Client,
    create::Create,
    digests::DigestProof,
    error::{
        AuthoritiesFault, ConnectionError, Difference, Error, ErrorAnswer, Fault, InvalidAnswer,
        MoveError, NotFound, PaymentError, Result, SealingError, SettingsError, ShardError,
        TermsError, Transient,
    },
    escrow::{EscrowEnd, Escrowed},
    exchange::{Group, GroupState, Party, Review, Split, Swap},
    files::AttachedBy,
    lineage::Recall,
    moves::{Move, Moved},
    names::{AssetName, InvalidAssetName, Origin},
    notice::Notice,
    once::Write,
    pages::{Pages, Query},
    receipts::Receipt,
    records::{RecordTransaction, Update},
    reversal::Reversal,
    sealing::{PublishedKey, Seals},
    search::{Searched, TextMatch, TextMatches},
    sending::{Sent, Signed, Wait},
    shards::{OnShard, ShardEntry, ShardList, ShardedBalance, Shards},
    stream::{RawEvent, Stream, Subscription},
    terms::attachment,
    transfer::Transfer,
    unspent::Unspent,
    writes::NamedRequest,
};
#[doc(hidden)]
pub use self::{
    batches::{BATCH_BYTES_MAX, BATCH_MAX, batches, group_member},
    erasures::planned_erasures,
    groups::signed_unit,
    lineage::RecallRequest,
    moves::move_deadline,
    sealing::{Protection, Repeatable},
    terms::terms_in,
    unspent::{condition_of, output_condition},
};

/// Addresses, private keys, and the key files of the `cairn` command.
pub mod keys {
    pub use cairn_api_types::address::{AddressError, address_of, parse_key};
    #[doc(hidden)]
    pub use cairn_keys::former_keys;
    pub use cairn_keys::{
        InvalidKey, KeyFileError, generate, load, parse, private_text, save, successor_of,
    };

    pub use crate::derivation::MasterSecret;
}

#[cfg(test)]
fn client_of(stubs: &[&cairn_testing::stub::Stub]) -> Client {
    Client::new(stubs.iter().map(|stub| &stub.url)).unwrap()
}

#[cfg(test)]
fn status_of(protocol: u16, is_current: bool) -> String {
    serde_json::json!({
        "protocol": protocol, "ready": is_current, "quorum": is_current, "lag": 0,
        "chain_id": "0".repeat(64), "chain": "", "validator": "", "height": 0, "block_id": "", "time_ms": 0,
        "peers": [], "voting": false, "leads": false, "round": 0, "order": "", "search_height": 0,
        "pending": 0, "version": "", "versions": {"cairn": "", "api": [], "bigchaindb": ""},
    })
    .to_string()
}
