//! A place in the feed. It follows from the ledger alone, so every replica understands it, also after a restart.
//!
//! A reader has the movements up to a position on each shard, of the accounts that were named up to a height. An account
//! that is named later can have movements before those positions. They come first, one account after the other.

use std::{fmt, str::FromStr};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use cairn_client::{
    Client, ErrorCode, PublicKey,
    ledger::encoding::{DecodeError, Reader},
};

use sha2::{Digest, Sha256};

use super::{blocks::Tip, index::Account, view::Selection};
use crate::rejection::{LEDGER_RESTORED, Rejection, SELECTION_CHANGED};

const FORMAT: u8 = 1;

/// The place of a row on its shard. Each block has a later time than its parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    pub(crate) time_ms: u64,
    /// Of the transaction in its block.
    pub(super) index: u32,
    /// See [`short`].
    pub(crate) account: u64,
    /// A payment to several parties has a row for each.
    pub(crate) part: u32,
}

/// The place of an account in the order in which names were kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Named {
    height: u64,
    /// See [`short`].
    account: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cursor {
    /// The reader has the movements of all earlier accounts up to `after`, and those of this account up to `late`.
    pub(super) named: Named,
    pub(super) late: Vec<Position>,
    pub(super) after: Vec<Position>,
    /// The last blocks when the cursor was made, by which a restore is noticed.
    pub(super) tips: Vec<Tip>,
    /// See [`Selection::digest`]. 0 before the first page.
    pub(super) selection: u64,
}

/// A shard whose blocks above a height were abandoned.
pub(crate) struct Restored {
    pub(crate) shard: Option<String>,
    pub(crate) height: u64,
}

/// The beginning of an account's key. Only the owner of the secret can search for two accounts that share it.
pub(super) fn short(key: &PublicKey) -> u64 {
    u64::from_be_bytes(*key.0.first_chunk().expect("it has 32 bytes"))
}

impl Position {
    pub(super) const START: Self = Self { time_ms: 0, index: 0, account: 0, part: 0 };

    pub(super) fn end_of(time_ms: u64) -> Self {
        Self { time_ms, index: u32::MAX, account: u64::MAX, part: u32::MAX }
    }

    /// They sort as positions do.
    pub(super) fn to_bytes(self) -> [u8; 24] {
        let Self { time_ms, index, account, part } = self;
        let parts: [&[u8]; 4] = [
            &time_ms.to_be_bytes(),
            &index.to_be_bytes(),
            &account.to_be_bytes(),
            &part.to_be_bytes(),
        ];
        parts.concat().try_into().expect("they have 24 bytes")
    }

    pub(super) fn from_bytes(bytes: [u8; 24]) -> Self {
        Self::read(&mut Reader::new("position", &bytes)).expect("it takes 24 bytes")
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            time_ms: from.u64()?,
            index: from.u32()?,
            account: from.u64()?,
            part: from.u32()?,
        })
    }
}

impl Named {
    pub(super) fn of(account: &Account) -> Self {
        Self { height: account.named, account: short(&account.key) }
    }

    pub(super) fn end_of(height: u64) -> Self {
        Self { height, account: u64::MAX }
    }

    pub(super) fn to_bytes(self) -> Vec<u8> {
        [self.height.to_be_bytes(), self.account.to_be_bytes()].concat()
    }
}

impl Cursor {
    /// The place before the first movement.
    pub(super) fn start(tips: &[Tip]) -> Self {
        let start = vec![Position::START; tips.len()];
        let named = Named::end_of(tips[0].height);
        Self { named, late: start.clone(), after: start, tips: tips.to_vec(), selection: 0 }
    }

    /// Fails for another selection than that of its earlier pages, unless the caller has accepted this one. A narrower one
    /// would pass movements for good, and a wider one lacks its past.
    pub(crate) fn keep_to(
        &mut self,
        selection: &Selection<'_>,
        accepted: Option<&str>,
    ) -> Result<(), Rejection> {
        let digest = selection.digest();
        let text = format!("{digest:016x}");
        if ![0, digest].contains(&self.selection) && accepted != Some(text.as_str()) {
            let why = format!(
                "the grant's accounts or the filters have changed since this cursor was made, so movements would be \
                 missed: bring them back, at every replica, or add `selection={text}` to go on with the present ones"
            );
            return Err(Rejection::own(SELECTION_CHANGED, why).in_field("cursor"));
        }
        self.selection = digest;
        Ok(())
    }

    /// Moves it to the present branch of each shard. If that lacks blocks which the reader has seen, it fails unless
    /// `may_rewind`.
    pub(super) fn renew(
        &mut self,
        shards: &[Client],
        tips: &[Tip],
        may_rewind: bool,
    ) -> Result<Vec<Restored>, Rejection> {
        let is_other = |(own, present): (&Tip, &Tip)| own.chain != present.chain;
        if self.tips.len() > tips.len() || self.tips.iter().zip(tips).any(is_other) {
            let why = "is of another ledger, or of another list of shards";
            return Err(Rejection::at("cursor", ErrorCode::CursorInvalid, why));
        }
        let mut restored = Vec::new();
        for (at, (seen, shard)) in self.tips.iter().zip(shards).enumerate() {
            if seen.is_kept(shard, &tips[at])? {
                continue;
            }
            let (height, time_ms) = seen.last_kept(shard)?;
            let name = shard.shard_name().map(str::to_owned);
            if !may_rewind {
                let why = format!(
                    "{} was restored to block {height}, so the movements that you have of later blocks are void. Take \
                     them back, and repeat the request with `rewind=true`",
                    name.map_or("the ledger".to_owned(), |name| format!("the shard {name}"))
                );
                return Err(Rejection::own(LEDGER_RESTORED, why).in_field("cursor"));
            }
            self.after[at] = self.after[at].min(Position::end_of(time_ms));
            self.late[at] = self.late[at].min(Position::end_of(time_ms));
            if at == 0 {
                self.named = self.named.min(Named::end_of(height));
            }
            restored.push(Restored { shard: name, height });
        }
        self.after.resize(tips.len(), Position::START);
        self.late.resize(tips.len(), Position::START);
        self.tips = tips.to_vec();
        Ok(restored)
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        if from.u8()? != FORMAT {
            return Err(from.malformed());
        }
        let named = Named { height: from.u64()?, account: from.u64()? };
        let selection = from.u64()?;
        let mut cursor =
            Self { named, late: Vec::new(), after: Vec::new(), tips: Vec::new(), selection };
        while cursor.tips.is_empty() || !from.is_done() {
            cursor.tips.push(Tip {
                chain: from.u64()?,
                height: from.u64()?,
                block: from.u64()?,
                time_ms: from.u64()?,
                recoveries: from.u64()?,
            });
            cursor.late.push(Position::read(from)?);
            cursor.after.push(Position::read(from)?);
        }
        Ok(cursor)
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = vec![FORMAT];
        bytes.extend(self.named.to_bytes());
        bytes.extend(self.selection.to_be_bytes());
        for (at, tip) in self.tips.iter().enumerate() {
            let numbers = [tip.chain, tip.height, tip.block, tip.time_ms, tip.recoveries];
            bytes.extend(numbers.into_iter().flat_map(u64::to_be_bytes));
            bytes.extend(self.late[at].to_bytes());
            bytes.extend(self.after[at].to_bytes());
        }
        bytes.extend(checksum(&bytes));
        f.write_str(&URL_SAFE_NO_PAD.encode(bytes))
    }
}

impl FromStr for Cursor {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let bytes = URL_SAFE_NO_PAD.decode(text).map_err(drop)?;
        let (bytes, _) =
            bytes.split_last_chunk().filter(|(it, sum)| checksum(it) == **sum).ok_or(())?;
        Self::read(&mut Reader::new("cursor", bytes)).map_err(drop)
    }
}

/// A damaged cursor would otherwise skip movements.
fn checksum(bytes: &[u8]) -> [u8; 4] {
    *Sha256::digest(bytes).first_chunk().expect("it has 32 bytes")
}
