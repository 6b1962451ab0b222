//! Labels: what the ledger knows of a transaction, unlike the fields that its signer is free to choose.
//!
//! Some labels come from the *origin* of the transaction's asset: the kind, class and issuers that its CREATE shows.

use std::collections::BTreeSet;

use cairn_api_types::{AssetKind, AssetOrigin};
use cairn_base::text::bare;
use cairn_ledger::{
    ids::{ChainId, Hash, PublicKey, TransactionId},
    json::Value,
    terms::{Declares, Subject},
};

use crate::transaction::Transaction;

/// A property of the transaction of a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Label {
    /// Its asset is of this kind.
    Kind(AssetKind),
    /// Its asset is of this class.
    Class(String),
    /// Its asset is of one of these classes.
    AnyClass(BTreeSet<String>),
    /// The key has signed the CREATE of its asset. A further issue also has this label for each of its own signers.
    Issuer(PublicKey),
    /// It creates its asset.
    Creation,
    /// It is a statement about this subject.
    About(Subject),
    /// It creates an asset that has this asset as a parent.
    Parent(TransactionId),
    /// It attaches the file with this SHA-256.
    File(Hash),
    /// It is a member of the group with this hash.
    Group(Hash),
    /// It declares or delivers the first version of a class.
    NewClass,
    /// It is a vote for a policy with this number.
    Vote(u32),
    /// It is the lock or the arrival of a move between this ledger and the ledger with this id.
    Move(ChainId),
    /// Its id begins with these digits.
    Id(IdPrefix),
}

impl Label {
    /// Whether all transactions of an asset have it if its CREATE has.
    pub(super) fn is_inherited(&self) -> bool {
        matches!(self, Self::Kind(_) | Self::Class(_) | Self::AnyClass(_) | Self::Issuer(_))
    }
}

/// The first 8 to 64 digits of an id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdPrefix(String);

impl IdPrefix {
    /// The number of digits that the index has of each id.
    const INDEXED_DIGITS: usize = 8;

    /// Reads digits in any case, with or without an ellipsis behind them.
    pub fn parse(text: &str) -> Option<Self> {
        let digits = bare(text).trim_end_matches(['…', '.']);
        let is_valid = (Self::INDEXED_DIGITS..=64).contains(&digits.len())
            && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        is_valid.then(|| Self(digits.to_ascii_lowercase()))
    }

    /// The [`short_id`] of all ids with this prefix.
    pub(super) fn short_id(&self) -> u64 {
        u64::from_str_radix(&self.0[..Self::INDEXED_DIGITS], 16)
            .expect("the digits are hexadecimal")
    }
}

/// The part of an id that the index has.
pub(super) fn short_id(id: TransactionId) -> u64 {
    let [a, b, c, d, ..] = id.0;
    u32::from_be_bytes([a, b, c, d]).into()
}

impl Transaction<'_> {
    /// Its labels, except those of its id. `earlier` is the origin of its asset, unless it creates the asset.
    pub(super) fn labels(&self, earlier: Option<AssetOrigin>) -> Vec<Label> {
        let AssetOrigin { kind, class, issuers, .. } = self.origin(earlier);
        let terms = self.terms();
        let mut labels = vec![Label::Kind(kind)];
        if self.creates_asset() {
            labels.push(Label::Creation);
        }
        labels.extend(class.map(|class| Label::Class(class.name)));
        labels.extend(issuers.into_iter().map(Label::Issuer));
        labels.extend(terms.about.map(Label::About));
        labels.extend(terms.parents.iter().copied().map(Label::Parent));
        labels.extend(terms.files.iter().map(|file| Label::File(file.sha256)));
        labels.extend(terms.group.map(|group| Label::Group(group.hash)));
        labels.extend(terms.lock.as_ref().map(|lock| Label::Move(lock.to)));
        labels.extend(terms.arrival.as_ref().map(|arrival| Label::Move(arrival.record.from)));
        if self.new_class_count() > 0 {
            labels.push(Label::NewClass);
        }
        if terms.declares == Some(Declares::PolicyVote) {
            labels.extend(self.policy_number().map(Label::Vote));
        }
        labels
    }

    /// Whether it has all these labels. `creation` is the transaction that created its asset, which the caller
    /// may leave out unless [`Self::needs_origin`] holds.
    pub(super) fn has_labels(&self, wanted: &[Label], creation: Option<&Transaction<'_>>) -> bool {
        if wanted.is_empty() {
            return true;
        }
        let earlier = match creation {
            _ if self.creates_asset() => None,
            Some(creation) => Some(creation.origin(None)),
            // With `None`, a later transaction would be taken for the CREATE, and its signers for the issuers.
            None => Some(AssetOrigin::default()),
        };
        let labels = self.labels(earlier);
        wanted.iter().all(|label| match label {
            Label::Id(prefix) => self.id().to_string().starts_with(&prefix.0),
            Label::AnyClass(names) => {
                labels.iter().any(|own| matches!(own, Label::Class(name) if names.contains(name)))
            }
            label => labels.contains(label),
        })
    }

    /// Whether the CREATE of its asset must be read to decide if this later transaction has the `wanted` labels.
    pub(super) fn needs_origin(&self, wanted: &[Label]) -> bool {
        wanted.iter().any(|label| match label {
            // Without the CREATE, `has_labels` assumes an ordinary asset. That can be wrong only for a transaction that
            // retires: the output of an asset of another kind, such as a statement, can only be retired.
            Label::Kind(_) => self.terms().retire.is_some(),
            label => label.is_inherited(),
        })
    }

    /// The number of the policy for which it votes.
    fn policy_number(&self) -> Option<u32> {
        let Value::Number(digits) = self.created_data()?.get("number")? else { return None };
        digits.parse().ok()
    }
}
