//! Links to other ledgers, and the moves of shares over them.
//!
//! | step | on | transaction | states the `Notice` |
//! |---|---|---|---|
//! | lock | the source | a TRANSFER with a [`MoveTerm`] takes an output out of circulation | `Locked` |
//! | arrival | the destination | before the deadline, a CREATE with a [`Payout`] pays the receiver | `Arrived` |
//! | or expiry | the destination | from the deadline on, a declaration says that nothing has arrived | `Expired` |
//! | settlement | the source | the `Delivery` of `Arrived` | |
//! | or refund | the source | a CREATE with a [`Payout`] gives the shares back | |
//!
//! The leaf of a committed transaction covers its notices. So a `Delivery` proves many of them to the other
//! ledger by one certificate, of the validators that the [`Link`] names. Each step is an entry of the registry,
//! and so happens once. The times of blocks only grow, so a move cannot both arrive and expire.
//!
//! Away from its home an asset is a *voucher*, which can only move home. [`Tallies`] bound what a lying ledger can
//! take. The crate `cairn-moves` builds the transactions.

mod delivery;
mod entries;
mod evidence;
mod notice;
mod owner;
mod proof;
mod record;
mod tally;

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    block::{Header, Lineage},
    class,
    field::{Field, INTEGER_MAX},
    ids::{ChainId, Hash, Height},
    json::{self, Strictness},
    limits::{LINK_URLS_MAX, NAME_BYTES_MAX, URL_BYTES_MAX},
    recovery::is_recovery,
    refusal::Refusal,
    validator_set::is_dns_label,
};

#[doc(hidden)]
pub use crate::{
    condition::to_base64url as to_text,
    limits::{MOVE_MS_MAX, NOTICES_MAX},
};
#[doc(hidden)]
pub use delivery::Delivery;
#[doc(hidden)]
pub use entries::{MoveState, first_arrival_key, link_key};
pub(crate) use entries::{Slot, frozen_by_key, proven_key};
#[doc(hidden)]
pub use evidence::{Certified, Evidence, ProvenNotice};
#[doc(hidden)]
pub use notice::Notice;
pub(crate) use notice::{VersionKeys, kept_with_notices};
#[doc(hidden)]
pub use proof::LinkProof;
#[doc(hidden)]
pub use record::voucher_id;
pub use record::{Move, MoveTerm, Payout};
#[doc(hidden)]
pub use tally::Direction;
pub use tally::{Tallies, Tally};
pub(crate) use tally::{TallyUpdate, decode_total, digits};

/// A version of what this ledger knows and accepts of another one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// The name of the other ledger on this one. It never changes.
    pub name: String,
    /// The id of the other chain.
    pub chain: ChainId,
    /// The version, from 1.
    pub number: u32,
    /// The addresses of its API. The rules do not use them.
    pub urls: Vec<String>,
    /// The `Lineage::voters` of the blocks that count.
    pub validators: Hash,
    /// The `Lineage::recoveries` of the blocks that count.
    pub recoveries: Hash,
    /// Only blocks above this height count, so an old change cannot be replayed when a set of validators recurs.
    pub height: Height,
    /// How many shares of each asset may be away from their home over this link.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "tally::optional_digits")]
    pub cap: Option<u64>,
    /// Whether moves pass.
    pub state: LinkState,
    /// Whether both ledgers have the same classes, so that vouchers keep theirs. It never changes.
    pub shard: bool,
    /// Whether this ledger takes its classes and its policy from the other one. It never changes.
    pub classes: bool,
}

/// Whether moves pass a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LinkState {
    /// Moves pass.
    Open,
    /// Moves wait until an election opens the link again.
    Frozen,
    /// Moves never pass again. Locks are refunded after their deadlines, without a proof.
    Closed,
}

impl fmt::Display for LinkState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Open => "open",
            Self::Frozen => "frozen",
            Self::Closed => "closed",
        })
    }
}

impl Link {
    /// Reads its JSON as the rules do.
    ///
    /// # Errors
    /// Which field is invalid.
    pub fn parse(text: &[u8]) -> Result<Self, Refusal> {
        let value = json::parse(text, Strictness::Strict).map_err(Refusal::Json)?;
        Self::read(Field::root(&value, "link"))
    }

    /// The JSON for which members vote.
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("all names are texts")
    }

    /// Whether moves pass.
    pub fn is_open(&self) -> bool {
        self.state == LinkState::Open
    }

    /// Whether a header of the other ledger is one of those that this version lets count. The caller also checks that
    /// the link is open, and that the voters have signed the header. A recovery never counts: it can only freeze the
    /// link.
    #[doc(hidden)]
    pub fn accepts(&self, header: &Header) -> bool {
        let expected = Lineage { voters: self.validators, recoveries: self.recoveries };
        header.chain == self.chain
            && header.height > self.height
            && lineage(header) == Some(expected)
            && !is_recovery(header)
    }

    pub(crate) fn read(field: Field<'_>) -> Result<Self, Refusal> {
        #[rustfmt::skip]
        field.only(&[
            "name", "chain", "number", "urls", "validators", "recoveries", "height", "cap", "state", "shard", "classes",
        ])?;
        // The greatest `number` is refused, so that every version has a next one.
        let link = Self {
            name: read_name(field.required("name")?)?,
            chain: field.required("chain")?.hash()?,
            number: field.required("number")?.integer(1..=u32::MAX - 1)?,
            urls: field.required("urls")?.list(LINK_URLS_MAX, read_url)?,
            validators: field.required("validators")?.hash()?,
            recoveries: field.required("recoveries")?.hash()?,
            height: Height(field.required("height")?.integer(0..=INTEGER_MAX)?),
            cap: field.optional("cap", |cap| cap.digits(0..=u64::MAX))?,
            state: read_state(field.required("state")?)?,
            shard: field.required("shard")?.boolean()?,
            classes: field.required("classes")?.boolean()?,
        };
        if link.classes && !link.shard {
            return Err(field.required("classes")?.must_be("false without `shard`"));
        }
        if link.number == 1 && !link.is_open() {
            return Err(field.required("state")?.must_be("open in a new link"));
        }
        Ok(link)
    }
}

/// Reverses [`to_text`].
#[doc(hidden)]
pub fn from_text(text: &str) -> Option<Vec<u8>> {
    crate::condition::from_base64url(text.as_bytes(), true)
}

fn lineage(header: &Header) -> Option<Lineage> {
    header.federation.as_ref()?.lineage
}

/// Accepts the name of a class, which may contain `_`, or a DNS label, which may begin with a digit. The refusal does
/// not mention `_`.
fn read_name(field: Field<'_>) -> Result<String, Refusal> {
    let name = field.text()?;
    if !class::is_name(&name) && !is_dns_label(&name) {
        let expected = format_args!("a name of at most {NAME_BYTES_MAX} of a to z, digits and `-`");
        return Err(field.must_be(expected));
    }
    Ok(name)
}

/// Reads a URL without user and query, because a password in it would stay in the ledger for ever.
fn read_url(field: Field<'_>) -> Result<String, Refusal> {
    let url = field.text()?;
    let rest = url.strip_prefix("https://").or(url.strip_prefix("http://")).unwrap_or_default();
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~:/[]%".contains(&byte);
    if rest.is_empty() || url.len() > URL_BYTES_MAX || !rest.bytes().all(is_plain) {
        return Err(field.must_be(format_args!(
            "an http or https URL of at most {URL_BYTES_MAX} bytes, without user, password and query"
        )));
    }
    Ok(url)
}

fn read_state(field: Field<'_>) -> Result<LinkState, Refusal> {
    match field.value.as_str() {
        Some("open") => Ok(LinkState::Open),
        Some("frozen") => Ok(LinkState::Frozen),
        Some("closed") => Ok(LinkState::Closed),
        Some(_) | None => Err(field.must_be("one of open, frozen, closed")),
    }
}
