//! The ledger's rules: pure functions that validate transactions, execute blocks, and verify votes.
//!
//! This crate does no I/O, reads no clock and draws no random numbers. The same inputs give the
//! same outputs on every validator, which is what lets them agree on a block.
//!
//! An application uses this crate through `cairn-client`, and needs only the values in that library's calls:
//!
//! | for | see |
//! |---|---|
//! | ids, keys and signers | [`ids`], [`signature`], [`signers`] |
//! | a transaction, and who may spend its outputs | [`transaction`], [`condition`], [`terms`], [`idempotency`] |
//! | why a transaction is refused | [`refusal`], [`limits`], [`protocol`] |
//! | classes, and what members vote on | [`class`], [`policy`], [`motion`], [`link`] |

// The documentation hides what only the node needs. To learn all rules, read the source in this order:
//
// 1. `limits`: the maximum size of everything that comes from outside.
// 2. `ids`: identifiers: transactions, blocks, chains, keys, heights.
// 3. `json`: the JSON parser, and the canonical form that is hashed and signed.
// 4. `condition`: crypto-conditions: who may spend an output, and the signatures that fulfil
//    them.
// 5. `signature`: Ed25519 verification by the rules of ZIP-215, single and in batches.
//    `delegation`: a key that signs handshakes and batches for a member key.
// 6. `transaction`: stateless validation: bytes → `transaction::Parsed` →
//    `transaction::Admitted`.
// 7. `refusal`: every reason for which a transaction is refused, with its stable number and
//    code.
// 8. `rules` and `election`: validation against the state: which rows to read, double spends,
//    amounts, owners, and who may propose and vote in elections. `idempotency`: keys that name a
//    payment. `terms`: deadlines, groups, escrow and all else that a transaction can ask for;
//    `class` and `policy`: who may create what; `registry`: what the state keeps of these.
// 9. `execution` and `state`: the outcomes and state changes of a block, and the hash over the
//    state. `digest`: the tree over all blocks. `cores`: how a caller spreads that work.
// 10. `encoding` and `merkle`: the binary layouts and the Merkle tree that are signed and
//     hashed.
// 11. `genesis`: the initial validator set; its hash is the chain's id. `validator_set` and
//     `federation`: the validators that vote on a block, and how they change. `recovery`: how a
//     chain continues after it lost its quorum for good. `protocol`: the rules in force, and
//     `upgrade`: how they change.
// 12. `block` and `vote`: headers, blocks, votes and certificates. `quorum`: shares of the
//     voting power. `chain`: whether blocks from elsewhere are decided, and form a chain.
// 13. `receipt`: an offline proof that a transaction was decided. The crate `cairn-verifier`
//     verifies it. `trust`: the recoveries and the checkpoint that a person has confirmed.
// 14. `erasure`: how data leaves a block that still verifies.
// 15. `audit`: verifies a whole ledger, from the first block to the last.
// 16. `link`: how shares move to another ledger. `motion`: how members close a class, replace its authority
//     or freeze a link.
// 17. `register`: records, their editors, the authority of a class, and custodians.
// 18. `signers`: how a key is replaced, or gives an allowance.
// 19. `work`: what bounds the time that a block takes.

// A match must list every variant, so that a new one fails to compile until each rule handles it.
#![warn(clippy::wildcard_enum_match_arm)]

// First, so that the other modules see its macro.
#[doc(hidden)]
#[macro_use]
pub mod planted;

pub mod class;
pub mod condition;
pub mod idempotency;
pub mod ids;
pub mod limits;
pub mod link;
pub mod motion;
pub mod policy;
pub mod protocol;
pub mod refusal;
pub mod signature;
pub mod signers;
pub mod terms;
pub mod transaction;

// The types of hidden modules that occur in documented signatures.
pub use self::{
    erasure::Ground,
    json::JsonError,
    register::Act,
    transaction::build::{BuildError, Share, Spend},
};

// The node's modules. ARCHITECTURE.md says which of their items must keep compiling.
#[doc(hidden)]
pub mod audit;
#[doc(hidden)]
pub mod block;
#[doc(hidden)]
pub mod chain;
#[doc(hidden)]
pub mod cores;
#[doc(hidden)]
pub mod delegation;
#[doc(hidden)]
pub mod digest;
#[doc(hidden)]
pub mod election;
#[doc(hidden)]
pub mod encoding;
#[doc(hidden)]
pub mod erasure;
#[doc(hidden)]
pub mod execution;
#[doc(hidden)]
pub mod federation;
#[doc(hidden)]
pub mod genesis;
#[doc(hidden)]
pub mod json;
#[doc(hidden)]
pub mod merkle;
#[doc(hidden)]
pub mod quorum;
#[doc(hidden)]
pub mod receipt;
#[doc(hidden)]
pub mod recovery;
#[doc(hidden)]
pub mod refund;
#[doc(hidden)]
pub mod register;
#[doc(hidden)]
pub mod registry;
#[doc(hidden)]
pub mod rules;
#[doc(hidden)]
pub mod state;
#[doc(hidden)]
pub mod trust;
#[doc(hidden)]
pub mod upgrade;
#[doc(hidden)]
pub mod validator_set;
#[doc(hidden)]
pub mod vote;
#[doc(hidden)]
pub mod work;

mod field;
mod sponge;
