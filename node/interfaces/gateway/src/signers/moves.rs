//! Moves accounts to later keys.
//!
//! A replacement shows its account's address, so replacements at one time link addresses. An account therefore moves with
//! its own write, unless the operator has asked to move all.

use std::{collections::BTreeSet, sync::Arc, thread, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_client::{Client, Error, PublicKey, SigningKey, Wait};
use tokio::time::sleep;

use super::has_wrong_signer;
use crate::{
    accounts::later::Source,
    call::Call,
    rejection::{LEDGER_UNAVAILABLE, Rejection},
    threads::block_on,
    writes::element::Element,
};

/// A call waits so long until each shard has a replacement.
const DELIVERED_WITHIN: Duration = Duration::from_secs(15);
const ASKED_EVERY: Duration = Duration::from_millis(100);

/// The key that signs for an address, and the one that shall. They may be the same.
pub(crate) type KeyPair = [Arc<SigningKey>; 2];

/// Addresses, each with its signer.
pub(crate) type Signers = Vec<(PublicKey, PublicKey)>;

/// What it takes to move accounts to a secret.
#[derive(Default)]
struct Moves {
    pairs: Vec<KeyPair>,
    /// The accounts that have published a reader key.
    readers: Vec<(String, KeyPair)>,
    /// Those for which a stranger's key signs.
    lost: Vec<String>,
}

impl Call<'_> {
    /// Moves accounts to a secret, with their reader keys. Returns those for which a stranger's key signs.
    pub(crate) async fn move_accounts(
        &self,
        names: &[&str],
        secret: usize,
    ) -> Result<Vec<String>, Rejection> {
        let threads = &self.service.threads;
        let Moves { pairs, readers, lost } = threads.run(|| self.plan_moves(names, secret)).await?;
        self.replace(&pairs).await?;
        for (name, [_, new]) in &readers {
            threads.run(|| self.renew_reader_key(name, new, secret)).await?;
        }
        Ok(lost)
    }

    /// The same, but it fails for such an account.
    pub(crate) async fn move_all(&self, names: &[&str], secret: usize) -> Result<(), Rejection> {
        let lost = self.move_accounts(names, secret).await?;
        lost.first().map_or(Ok(()), |name| Err(self.lost(name)))
    }

    /// Moves the accounts that sign in a list together, because one after another each would take a block. Their writes
    /// share blocks anyway.
    pub(crate) fn move_writers_of_list(&self) -> Result<(), Rejection> {
        let accounts = &self.service.accounts;
        let (later, recoveries) = (accounts.later(), self.client.recoveries_noticed());
        let mut names = BTreeSet::new();
        for element in Element::all_of(self).into_iter().flatten() {
            names.extend(element.call.signer_names());
        }
        names.retain(|name| later.signer(&accounts.public_key(name), recoveries).is_none());
        if names.len() < 2 {
            return Ok(());
        }
        let secret = self.service.directory.secret_in_force(self.client)?.number;
        if secret > 0 { self.move_writers(&Vec::from_iter(names), secret) } else { Ok(()) }
    }

    /// Moves accounts that are about to write. Their reader keys come first, since no later write looks at an account
    /// that has moved. It may be called within a plan, which has no runtime to wait in.
    pub(super) fn move_writers(&self, names: &[&str], secret: usize) -> Result<(), Rejection> {
        let Moves { mut pairs, readers, .. } = self.plan_moves(names, secret)?;
        for (name, [old, _]) in readers.iter().filter(|(_, pair)| differs(pair)) {
            match self.renew_reader_key(name, old, secret) {
                // Another replica is moving it.
                Err(error) if has_wrong_signer(&error) => {}
                result => result?,
            }
        }
        pairs.retain(differs);
        let signers = self.commit_replacements(&pairs)?;
        let waited = Stopwatch::start();
        while !self.have_all_shards(&signers, &waited)? {
            thread::sleep(ASKED_EVERY);
        }
        Ok(())
    }

    /// Moves an account to one of its sources, unless it has a greater one. Returns the source that it has then.
    pub(crate) fn move_to(&self, name: &str, wanted: Source) -> Result<Source, Rejection> {
        let later = self.service.accounts.later();
        self.client.current_height()?;
        let (present, _) = self.present_source(&later, name)?;
        let wanted = wanted.max(present);
        let key = |source| self.key_from(&later, name, source);
        block_on(self.replace(&[[key(present)?, key(wanted)?]]))?;
        Ok(wanted)
    }

    /// Replaces the first key of each pair, unless it is the second. Returns when the second signs on every shard.
    pub(crate) async fn replace(&self, pairs: &[KeyPair]) -> Result<(), Rejection> {
        let signers = self.service.threads.run(|| self.commit_replacements(pairs)).await?;
        self.await_shards(&signers).await
    }

    /// The first shard commits a replacement, and the old key signs on another until that has it too.
    pub(super) async fn await_shards(
        &self,
        signers: &[(PublicKey, PublicKey)],
    ) -> Result<(), Rejection> {
        let waited = Stopwatch::start();
        while !self.service.threads.run(|| self.have_all_shards(signers, &waited)).await? {
            sleep(ASKED_EVERY).await;
        }
        Ok(())
    }

    fn plan_moves(&self, names: &[&str], secret: usize) -> Result<Moves, Rejection> {
        let accounts = &self.service.accounts;
        let later = accounts.later();
        let addresses = Vec::from_iter(names.iter().map(|name| accounts.public_key(name)));
        let signers = present_signers(self.client, &addresses)?;
        let are_readers = self.client.are_readers(&addresses)?;
        let mut moves = Moves::default();
        for ((&name, signer), is_reader) in names.iter().zip(signers).zip(are_readers) {
            let Some(present) = accounts.source_with(&later, name, signer) else {
                moves.lost.push(name.to_owned());
                continue;
            };
            let wanted = present.max(self.source_under(&later, name, secret));
            let key = |source| self.key_from(&later, name, source);
            if wanted == Source::Secret(secret) {
                moves.pairs.push([key(present)?, key(wanted)?]);
            }
            if is_reader {
                moves.readers.push((name.to_owned(), [key(present)?, key(wanted)?]));
            }
        }
        Ok(moves)
    }

    fn renew_reader_key(&self, name: &str, key: &SigningKey, secret: usize) -> Result<(), Error> {
        let keys = self.service.accounts.current_reader_keys(name, secret);
        self.client.renew_reader_key(key, &keys, self.end)
    }

    /// Returns the signers that the first shard has then.
    fn commit_replacements(&self, pairs: &[KeyPair]) -> Result<Signers, Rejection> {
        let changed = pairs.iter().filter(|pair| differs(pair));
        let statements = changed.map(|[old, new]| self.client.sign_replacement(old, new));
        let statements = statements.collect::<Result<Vec<_>, _>>()?;
        self.request.add_debt(statements.len());
        let sent = self.client.send_all(&statements, Wait::Committed);
        let signers = Vec::from_iter(pairs.iter().map(|[_, new]| (new.public(), new.signer())));
        // Another replica may have been faster. The outcome says nothing about that of the call's own write.
        if !statements.is_empty() && !have_signers(self.client, &signers)? {
            let cause = match sent {
                Ok(reports) => reports.into_iter().find_map(|it| it.reason).map(|it| it.message),
                Err(error) => Some(error.to_string()),
            };
            let cause = cause.unwrap_or_else(|| "it is not committed yet".to_owned());
            let why = format!("a key was not replaced, so repeat the request: {cause}");
            return Err(Rejection::own(LEDGER_UNAVAILABLE, why));
        }
        Ok(signers)
    }

    /// Whether the other shards have these signers. It fails if one lacks them, and the call has waited long enough.
    fn have_all_shards(
        &self,
        signers: &[(PublicKey, PublicKey)],
        waited: &Stopwatch,
    ) -> Result<bool, Rejection> {
        for shard in &self.service.ledger.all()[1..] {
            if have_signers(shard, signers)? {
                continue;
            }
            if waited.elapsed() < DELIVERED_WITHIN && !self.end.has_come() {
                return Ok(false);
            }
            let why = format!(
                "a replaced key still signs on the shard {}: check its link, and repeat the request",
                shard.shard_name().unwrap_or_default()
            );
            return Err(Rejection::own(LEDGER_UNAVAILABLE, why));
        }
        Ok(true)
    }
}

fn differs([old, new]: &KeyPair) -> bool {
    old.signer() != new.signer()
}

fn present_signers(shard: &Client, addresses: &[PublicKey]) -> Result<Vec<PublicKey>, Error> {
    shard.current_height()?;
    shard
        .read_each(addresses, |client, address| client.present_signer(address))
        .into_iter()
        .collect()
}

/// Whether the second key of each pair signs for the first on a shard.
fn have_signers(shard: &Client, pairs: &[(PublicKey, PublicKey)]) -> Result<bool, Error> {
    let (addresses, signers): (Vec<_>, Vec<_>) = pairs.iter().copied().unzip();
    Ok(pairs.is_empty() || present_signers(shard, &addresses)? == signers)
}
