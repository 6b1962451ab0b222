//! Publishes, rotates and finds reader keys.

use std::{path::Path, time::Duration};

use cairn_api_types::Report;
use cairn_ledger::idempotency::IdempotencyKey;
use cairn_seal::{Publication, Reader, ReaderKey, ReaderKeys};

use crate::{
    Client, Error, Fault, Height, PaymentError, PublicKey, Result, SealingError, SigningKey,
    TransactionId, Wait, erased::erased_in, sending::signed_transaction, writes::RequestEnd,
};

/// The time of one validator for its word on a rotation.
const TURN: Duration = Duration::from_secs(5);
/// The most keys of one reader. It ends the search at a validator that calls every number used.
const KEYS_MAX: u64 = 10_000;

/// A reader key whose statement has the reader's signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PublishedKey {
    /// The key.
    pub key: ReaderKey,
    /// Its number, from 1.
    pub number: u64,
    /// The id of its statement.
    pub statement: TransactionId,
}

/// What a validator has for one number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Entry {
    Key(PublishedKey),
    /// The statement was erased or pruned, or has no key.
    Unreadable,
    Unused,
}

impl Client {
    /// The newest key of a reader. No validator can substitute it, and one of several cannot withhold it.
    ///
    /// # Errors
    /// [`SealingError::NoReaderKey`] or [`SealingError::KeyUnreadable`].
    pub fn reader_key(&self, reader: &PublicKey) -> Result<PublishedKey> {
        match self.first_shard().entries(*reader)?.0.pop() {
            Some(Entry::Key(key)) => Ok(key),
            Some(_) => Err(SealingError::KeyUnreadable(*reader).into()),
            None => Err(SealingError::NoReaderKey(*reader).into()),
        }
    }

    /// Publishes the first key of a reader, and keeps its secret in a file. Repeating the call adds nothing.
    ///
    /// # Errors
    /// [`SealingError::SecretMissing`] if the reader has a key whose secret is not in this file.
    pub fn publish_reader_key(
        &self,
        reader: &SigningKey,
        file: impl AsRef<Path>,
    ) -> Result<PublishedKey> {
        match self.reader_key(&reader.public()) {
            Ok(current) if kept_in(file.as_ref())?.has(&current.key) => Ok(current),
            Ok(_) => Err(SealingError::SecretMissing(file.as_ref().to_owned()).into()),
            Err(Error::Sealing(it)) if matches!(*it, SealingError::NoReaderKey(_)) => {
                self.rotate_reader_key(reader, file)
            }
            Err(error) => Err(error),
        }
    }

    /// Adds a new key to the file, and then publishes it. The earlier keys stay there, and open what was sealed
    /// for them.
    pub fn rotate_reader_key(
        &self,
        reader: &SigningKey,
        file: impl AsRef<Path>,
    ) -> Result<PublishedKey> {
        self.first_shard().check_writable()?;
        let (_, next) = self.first_shard().entries(reader.public())?;
        let key = ReaderKeys::generate_in(file).map_err(SealingError::File)?;
        self.publish_at(&next, key, reader, None)
    }

    /// Publishes a key whose secret the caller keeps, unless the reader has one that is neither pruned nor erased.
    /// Returns the reader's newest key, which may be another. Nothing is signed after `end` has come.
    #[doc(hidden)]
    pub fn publish_first_reader_key(
        &self,
        reader: &SigningKey,
        key: ReaderKey,
        end: &RequestEnd,
    ) -> Result<PublishedKey> {
        let (entries, next) = self.first_shard().entries(reader.public())?;
        match entries.last() {
            Some(Entry::Key(current)) => Ok(*current),
            Some(_) | None => self.publish_at(&next, key, reader, Some(end)),
        }
    }

    /// For each address, whether it has ever published a key.
    #[doc(hidden)]
    pub fn are_readers(&self, addresses: &[PublicKey]) -> Result<Vec<bool>> {
        let chain = self.first_shard().chain_for_terms()?;
        let first = |&reader| Publication { chain, reader, number: 1 }.idempotency_key();
        let reports = self.first_shard().find_keys(&Vec::from_iter(addresses.iter().map(first)))?;
        Ok(reports.iter().map(Option::is_some).collect())
    }

    /// Publishes the last of these keys, if the reader's newest key is none of them.
    #[doc(hidden)]
    pub fn renew_reader_key(
        &self,
        reader: &SigningKey,
        keys: &ReaderKeys,
        end: &RequestEnd,
    ) -> Result<()> {
        let outdated = || -> Result<_> {
            let (entries, next) = self.first_shard().entries(reader.public())?;
            Ok(matches!(entries.last(), Some(Entry::Key(it)) if !keys.has(&it.key)).then_some(next))
        };
        let (Some(next), Some(key)) = (outdated()?, keys.public().pop()) else { return Ok(()) };
        match self.publish_at(&next, key, reader, Some(end)) {
            // Another caller may be faster.
            Err(error) if outdated()?.is_some() => Err(error),
            _ => Ok(()),
        }
    }

    fn publish_at(
        &self,
        place: &Publication,
        key: ReaderKey,
        reader: &SigningKey,
        end: Option<&RequestEnd>,
    ) -> Result<PublishedKey> {
        self.first_shard().check_writable()?;
        RequestEnd::check(end)?;
        let statement = place.sign(key, reader).ok_or(PaymentError::SignatureMissing)?;
        let statement = self.first_shard().send(&statement, Wait::Committed)?.id;
        Ok(PublishedKey { key, number: place.number, statement })
    }

    pub(super) fn reader(&self, id: &PublicKey) -> Result<Reader> {
        Ok(Reader { id: *id, key: self.reader_key(id)?.key })
    }

    /// What the ledger has for each number, and the place of the next key.
    fn entries(&self, reader: PublicKey) -> Result<(Vec<Entry>, Publication)> {
        let chain = self.chain_for_terms()?;
        let mut entries = Vec::new();
        for number in 1..=KEYS_MAX {
            let place = Publication { chain, reader, number };
            match self.confirmed_entry(&place)? {
                Entry::Unused => return Ok((entries, place)),
                entry => entries.push(entry),
            }
        }
        Err(SealingError::KeyUnreadable(reader).into())
    }

    /// It needs the word of two validators that have every block, or a proof. A signature is not enough, because it may be
    /// that of a replaced key.
    fn confirmed_entry(&self, place: &Publication) -> Result<Entry> {
        let current = |node: &Self| node.current_height().and_then(|_| node.entry(place));
        if self.is_certified() {
            return self.entry(place);
        }
        if !self.can_confirm() {
            let first = self.entry(place);
            return if matches!(first, Ok(Entry::Key(_))) { first } else { current(self) };
        }
        let mut seen = Vec::new();
        for entry in self.in_turn().flat_map(|at| current(&self.only(at, TURN))) {
            if entry != Entry::Unreadable && seen.contains(&entry) {
                return Ok(entry);
            }
            seen.push(entry);
        }
        let unreadable = seen.iter().filter(|it| **it == Entry::Unreadable).count();
        if unreadable > 1 && unreadable == seen.len() {
            return Ok(Entry::Unreadable);
        }
        // That a block is pruned is never certified.
        let prove = |node: &Self| match current(node)? {
            Entry::Unreadable => Err(SealingError::KeyUnreadable(place.reader).into()),
            entry => Ok(entry),
        };
        let found = self.proven(prove).or((unreadable > 1).then_some(Entry::Unreadable));
        found.ok_or_else(|| self.unconfirmed(SealingError::KeyUnconfirmed(place.reader)))
    }

    fn entry(&self, place: &Publication) -> Result<Entry> {
        let wanted @ IdempotencyKey { payer, hash } = place.idempotency_key();
        let path = format!("/api/v2/idempotency-keys/{payer}/{hash}");
        let answer = match self.read_found(&path, Height(0)) {
            Ok(Some(answer)) => answer,
            Ok(None) => return Ok(Entry::Unused),
            Err(error) if error.is_pruned() => return Ok(Entry::Unreadable),
            Err(error) => return Err(error),
        };
        let report: Report = answer.json()?;
        if report.transaction.is_none() || erased_in(&report).is_some() {
            return Ok(Entry::Unreadable);
        }
        let statement =
            signed_transaction(&report).filter(|it| it.idempotency_key() == Some(&wanted));
        let statement = statement.ok_or_else(|| answer.invalid(Fault::OtherIdempotencyKey))?;
        if !self.0.parent.as_ref().unwrap_or(self).can_confirm() {
            self.prove_signers(&statement)?;
        }
        let published = |key| PublishedKey { key, number: place.number, statement: statement.id() };
        Ok(place.key_in(&statement).map(published).map_or(Entry::Unreadable, Entry::Key))
    }
}

fn kept_in(file: &Path) -> Result<ReaderKeys, SealingError> {
    match cairn_base::files::exists(file) {
        Ok(false) => Ok(ReaderKeys::default()),
        // If the system cannot tell, loading reports why.
        Ok(true) | Err(_) => Ok(ReaderKeys::load(file)?),
    }
}

#[cfg(test)]
mod tests {
    use cairn_ledger::ids::ChainId;
    use cairn_testing::stub::Stub;

    use super::*;
    use crate::client_of;

    #[test]
    fn one_validator_neither_substitutes_nor_withholds_a_key() {
        let [reader, liar] = [1, 2].map(|seed| SigningKey::from_seed([seed; 32]));
        let key = |digit: &str| serde_json::from_value(digit.repeat(64).into()).unwrap();
        let place = Publication { chain: ChainId([1; 32]), reader: reader.public(), number: 2 };
        let report = |place: Publication, digit, signer| {
            let text = String::from_utf8(place.sign(key(digit), signer).unwrap()).unwrap();
            format!(r#"{{"status":"committed","as_of":1,"transaction":{text}}}"#)
        };
        let honest = report(place, "a", &reader);
        let lies = [
            (404, r#"{"status":404}"#.to_owned()),
            // The thief of a replaced key can sign this.
            (200, report(place, "b", &reader)),
            (200, honest.replace(&"a".repeat(64), &"b".repeat(64))),
            (200, report(Publication { reader: liar.public(), ..place }, "b", &liar)),
            (200, report(Publication { number: 1, ..place }, "b", &reader)),
            (200, report(Publication { chain: ChainId([2; 32]), ..place }, "b", &reader)),
        ];
        for (status, lie) in lies {
            for is_up in [true, false] {
                let first = Stub::start(vec![(200, "{}"), (status, &lie)]);
                let [second, third] = [(); 2].map(|()| {
                    Stub::start(if is_up { vec![(200, "{}"), (200, &honest)] } else { vec![] })
                });
                match client_of(&[&first, &second, &third]).confirmed_entry(&place) {
                    Ok(Entry::Key(found)) if is_up => assert_eq!(found.key, key("a")),
                    found => assert!(found.is_err() && !is_up, "{found:?}: {lie}"),
                }
            }
        }
    }
}
