//! The JSON of API v2 and of the admin port. The server writes these types; clients, the command and the
//! operator read them.
//!
//! A reader works with validators of other versions. It ignores unknown fields, keeps an unknown code in
//! [`ErrorCode::Other`] and an unknown operation in [`OperationName::Other`]. A new field needs a
//! default. Validators sign the bytes of a certified read, so the fields of its answer keep their order.
//!
//! The comments of types with `ToSchema` are the text of `docs/openapi.json`.

pub mod accounts;
pub mod address;
mod admin;
mod assets;
#[doc(hidden)]
pub mod attention;
mod blocks;
#[doc(hidden)]
pub mod bulk;
mod catalog;
pub mod codes;
pub mod erasures;
mod events;
mod federation;
#[doc(hidden)]
pub mod feed;
#[doc(hidden)]
pub mod funds;
pub mod links;
#[doc(hidden)]
pub mod lookup;
mod motions;
mod observer_status;
pub mod observers;
mod operation;
#[doc(hidden)]
pub mod outline;
mod page;
mod problem;
mod pruning;
mod receipts;
pub mod registers;
#[doc(hidden)]
pub mod schema;
mod search;
pub mod signers;
mod sinks;
pub mod status;
#[doc(hidden)]
pub mod time;
mod transactions;

#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use admin::{ApprovalRequest, NodeIdentity, Recovered, RecoveryRequest, RecoveryStatus};
pub use assets::{
    Asset, AssetNow, DecisionTime, Holder, LastTransaction, Output, Raw, Reference, Step,
    StepInput, StepOutput,
};
pub use blocks::{
    BlockSummary, CertificateFields, DecidedTransaction, HeaderFields, ProvenHeader,
    SignatureFields, WholeBlock,
};
pub use catalog::{
    Action, AssetClass, AssetHome, AssetKind, AssetOrigin, AttachedFile, Attestation, ClassVersion,
    Count, OutputEscrow, PolicyFields, PolicyInForce, PolicyVoter, PolicyVotes, Revocation,
    VoteCount,
};
#[doc(hidden)]
pub use catalog::{UNIQUE_VALUES_MAX, UniqueAssets, UniqueValues};
pub use codes::ErrorCode;
pub use events::{
    BlockEvent, Event, EventId, EventKind, EventTransaction, InvalidEventId, ProgressEvent,
    RegisterChange, TransactionEvent,
};
pub use federation::{ElectionFields, Elections, Links, ValidatorFields, Validators};
pub use motions::MotionVotes;
pub use observer_status::{ObserverState, ObserverStatus, SourceState, SourceStatus};
pub use operation::OperationName;
#[doc(hidden)]
pub use operation::operation_named;
pub use page::{Explain, Page, Unseen};
pub use problem::Problem;
pub use pruning::{HistoryHolders, PruningStatus};
pub use receipts::{Fault, Proof, Recovery, Refusal, Verdict};
pub use search::SearchOff;
pub use sinks::{SinkState, SinkStatus};
#[doc(hidden)]
pub use status::{MemberEntry, NodeStatus, OpenElection, Phase};
pub use status::{PeerConnection, Status, Versions};
pub use transactions::{Reason, Report, TransactionStatus};
