#![doc = include_str!("../README.md")]

mod batches;
mod builder;
mod client;
mod create;
mod error;
pub mod http;
mod idempotency;
mod notice;
mod pages;
mod reads;
mod receipts;
mod second_opinions;
mod sending;
mod stream;
mod transfer;
mod unspent;

pub use cairn_api_types::{self as api, ErrorCode, Event, EventId, Page};
pub use cairn_ledger::{
    self as ledger,
    condition::Condition,
    ids::{Height, OutputReference, PublicKey, TransactionId},
    signature::SigningKey,
    transaction::{Operation, Parsed, build::Share, prepared::Prepared},
};
pub use cairn_verifier::{Outcome, Proven, Trust, VerifyError};

pub use self::{
    batches::{BATCH_BYTES_MAX, BATCH_MAX, batches},
    builder::Builder,
    client::Client,
    create::Create,
    error::{
        AuthoritiesFault, ConnectionError, Difference, Error, ErrorAnswer, Fault, InvalidAnswer,
        NotFound, PaymentError, Result, SettingsError, Transient,
    },
    notice::Notice,
    pages::{Pages, Query},
    receipts::Receipt,
    sending::{Sent, Signed, Wait},
    stream::{RawEvent, Stream, Subscription},
    transfer::Transfer,
    unspent::{Unspent, condition_of},
};

/// Private keys, and the key files of the `cairn` command.
pub mod keys {
    pub use cairn_keys::{InvalidKey, KeyFileError, generate, load, parse, private_text, save};
}

#[cfg(test)]
fn client_of(stubs: &[&cairn_testing::stub::Stub]) -> Client {
    Client::new(stubs.iter().map(|stub| &stub.url)).unwrap()
}
