//! Finds the key that signs for an account, and moves accounts to other keys.
//!
//! Only the ledger knows which of its keys signs for an account, so replicas agree, and a move that was cut off can be
//! repeated. A replica remembers the answer until the ledger refuses that key. A gateway without later keys asks nothing.

use std::{
    collections::{HashMap, HashSet},
    iter,
    sync::Arc,
    thread,
    time::Duration,
};

use cairn_base::clock::Stopwatch;
use cairn_client::{
    Client, Error, ErrorCode, MoveError, PaymentError, PublicKey, ShardError, SigningKey, Wait,
    keys::{address_of, former_keys},
    writes::{Step, WriteRequest},
};
use tokio::task::block_in_place;

use crate::{
    LOG_TARGET,
    accounts::later::{KnownSigner, LaterKeys, Source},
    call::{Call, log},
    handlers::Answer,
    rejection::{LEDGER_UNAVAILABLE, Rejection, SIGNER_FAILED},
};

/// A call waits so long until each shard has a replacement.
const DELIVERED_WITHIN: Duration = Duration::from_secs(15);
const ASKED_EVERY: Duration = Duration::from_millis(100);

/// The ledger's refusals of a key that is not, or not yet, the present signer.
const WRONG_SIGNER: [ErrorCode; 2] = [ErrorCode::KeyReplaced, ErrorCode::KeyNotSuccessor];

impl Call<'_> {
    /// The key that signs for an account. An account that the secret in force does not control yet moves first.
    pub(crate) fn signing_key(&self, name: &str) -> Result<Arc<SigningKey>, Rejection> {
        let accounts = &self.service.accounts;
        let later = accounts.later();
        if accounts.sources(&later, name).nth(1).is_none() {
            return self.key_from(&later, name, Source::Secret(0));
        }
        match later.signer(&accounts.public_key(name), self.client.recoveries_noticed()) {
            Some(key) => Ok(key),
            None => block_in_place(|| self.look_up_signer(&later, name)),
        }
    }

    /// Moves accounts to a secret, with their reader keys. Returns those for which a stranger's key signs.
    pub(crate) fn move_accounts<'n>(
        &self,
        names: &[&'n str],
        secret: usize,
    ) -> Result<Vec<&'n str>, Rejection> {
        let accounts = &self.service.accounts;
        let later = accounts.later();
        let addresses = Vec::from_iter(names.iter().map(|name| accounts.public_key(name)));
        let signers = present_signers(self.client, &addresses)?;
        let are_readers = self.client.are_readers(&addresses)?;
        let (mut lost, mut pairs, mut readers) = (Vec::new(), Vec::new(), Vec::new());
        for ((&name, signer), is_reader) in names.iter().zip(signers).zip(are_readers) {
            let Some(present) = accounts.source_with(&later, name, signer) else {
                lost.push(name);
                continue;
            };
            let wanted = present.max(self.source_under(&later, name, secret));
            if wanted == Source::Secret(secret) {
                let key = |source| self.key_from(&later, name, source);
                pairs.push([key(present)?, key(wanted)?]);
            }
            readers.extend(is_reader.then_some((name, wanted)));
        }
        self.replace(pairs)?;
        for (name, source) in readers {
            let keys = accounts.current_reader_keys(name, secret);
            self.client.renew_reader_key(
                &*self.key_from(&later, name, source)?,
                &keys,
                self.end,
            )?;
        }
        Ok(lost)
    }

    /// The same, but it fails for such an account.
    pub(crate) fn move_all(&self, names: &[&str], secret: usize) -> Result<(), Rejection> {
        if secret == 0 {
            return Ok(());
        }
        self.move_accounts(names, secret)?.first().map_or(Ok(()), |name| Err(self.lost(name)))
    }

    /// Moves an account to one of its sources, unless it has a greater one. Returns the source that it has then.
    pub(crate) fn move_to(&self, name: &str, wanted: Source) -> Result<Source, Rejection> {
        let later = self.service.accounts.later();
        self.client.current_height()?;
        let (present, _) = self.present_source(&later, name)?;
        let wanted = wanted.max(present);
        let key = |source| self.key_from(&later, name, source);
        self.replace(vec![[key(present)?, key(wanted)?]])?;
        Ok(wanted)
    }

    /// Replaces the first key of each pair, unless it is the second. Returns when the second signs on every shard.
    pub(crate) fn replace(&self, pairs: Vec<[Arc<SigningKey>; 2]>) -> Result<(), Rejection> {
        let changed = pairs.iter().filter(|[old, new]| old.signer() != new.signer());
        let statements = changed.map(|[old, new]| self.client.sign_replacement(old, new));
        let statements = statements.collect::<Result<Vec<_>, _>>()?;
        self.request.add_debt(statements.len());
        let sent = self.client.send_all(&statements, Wait::Committed);
        let successors = Vec::from_iter(pairs.iter().map(|[_, new]| (new.public(), new.signer())));
        // Another replica may have been faster. The outcome says nothing about that of the call's own write.
        if !statements.is_empty() && !have_signers(self.client, &successors)? {
            let cause = match sent {
                Ok(reports) => reports.into_iter().find_map(|it| it.reason).map(|it| it.message),
                Err(error) => Some(error.to_string()),
            };
            let cause = cause.unwrap_or_else(|| "it is not committed yet".to_owned());
            let why = format!("a key was not replaced, so repeat the request: {cause}");
            return Err(Rejection::own(LEDGER_UNAVAILABLE, why));
        }
        self.await_shards(&successors)
    }

    /// Gives requests the keys that sign for their accounts now. A spender's key also signs for the owner of an allowance,
    /// so a key is known by its signer.
    pub(crate) fn renew_signers(&self, requests: &mut [WriteRequest]) {
        let accounts = &self.service.accounts;
        let later = accounts.later();
        let steps = requests.iter_mut().flat_map(|request| &mut request.steps);
        let keys = Vec::from_iter(steps.flat_map(|Step { signers, .. }| signers));
        let mut names = HashMap::new();
        for key in &keys {
            let is_own =
                |name: &Arc<str>| accounts.source_with(&later, name, key.signer()).is_some();
            names.extend(later.name(&key.public()).filter(is_own).map(|name| (key.signer(), name)));
        }
        self.look_up_again(&later, names.values().map(|name| &**name).collect());
        for key in keys {
            match names.get(&key.signer()).map(|name| self.signing_key(name)) {
                Some(Ok(present)) if present.public() == key.public() => *key = present,
                Some(Ok(present)) => *key = Arc::new(present.signing_for(key.public())),
                _ => {}
            }
        }
    }

    /// Whether the ledger has refused a key of the call, whose accounts are then looked up again.
    pub(crate) async fn notices_moves(&self, rejection: Option<&Rejection>) -> bool {
        if !rejection.is_some_and(|it| WRONG_SIGNER.contains(&it.0.code)) {
            return false;
        }
        let later = self.service.accounts.later();
        let has_signed =
            |name: &&str| later.name(&self.service.accounts.public_key(name)).is_some();
        let names = self.names().filter(has_signed).collect();
        self.service.threads.run(|| self.look_up_again(&later, names)).await;
        !later.is_empty()
    }

    /// Withdraws the conflicts among the answers to writes, unless this replica has all their keys. Without one it does not
    /// recognise a repetition, and would refuse a write that is committed.
    pub(crate) async fn confirm_conflicts(&self, answers: &mut [Answer]) {
        let mut conflicts: Vec<&mut Rejection> = Vec::new();
        for answer in answers {
            conflicts.extend(answer.as_mut().err().filter(|it| it.0.status == 409));
        }
        if conflicts.is_empty() {
            return;
        }
        let is_key_used = conflicts.iter().any(|it| it.0.code == ErrorCode::IdempotencyKeyUsed);
        let check = || -> Result<(), Rejection> {
            self.service.directory.check_secrets(self.client)?;
            if is_key_used {
                for key in self.signers().unwrap_or_default() {
                    self.client.check_former_keys(&key)?;
                }
            }
            Ok(())
        };
        if let Err(doubt) = self.service.threads.run(check).await {
            for conflict in conflicts {
                conflict.clone_from(&doubt);
            }
        }
    }

    /// A failure shows when the key is used.
    fn look_up_again(&self, later: &LaterKeys, names: HashSet<&str>) {
        let _ = self.client.current_height();
        let keys = names.into_iter().filter_map(|name| self.look_up_signer(later, name).ok());
        let _ = self.await_shards(&Vec::from_iter(keys.map(|key| (key.public(), key.signer()))));
    }

    fn look_up_signer(&self, later: &LaterKeys, name: &str) -> Result<Arc<SigningKey>, Rejection> {
        let recoveries = self.client.recoveries_noticed();
        let (mut source, mut formers) = self.present_source(later, name)?;
        if source < self.source_under(later, name, usize::MAX) {
            let secret = self.service.directory.secret_in_force(self.ledger.first())?.number;
            if source < Source::Secret(secret) {
                self.move_all(&[name], secret)?;
                self.ledger.first().current_height()?;
                (source, formers) = self.present_source(later, name)?;
            }
        }
        // Former keys find their idempotency keys. The first one gives events their ids, so only the others may be missing.
        let present = self.key_from(later, name, source)?;
        let first = self.key_from(later, name, Source::Secret(0))?;
        let known = [former_keys(&present), former_keys(&first), vec![first]].concat();
        let mut is_last = self.service.accounts.sources(later, name).next_back() == Some(source);
        let former = |signer: PublicKey| {
            known.iter().find(|key| key.signer() == signer).cloned().or_else(|| {
                let source = self.service.accounts.source_with(later, name, signer)?;
                // A signer that is down is asked again.
                self.key_from(later, name, source).inspect_err(|_| is_last = false).ok()
            })
        };
        let key = Arc::new(present.with_formers(formers.into_iter().map(former).collect()));
        let age = (!is_last).then(Stopwatch::start);
        later.remember(KnownSigner { name: name.into(), key: Arc::clone(&key), recoveries, age });
        Ok(key)
    }

    /// The source of the key that signs for an account, and the keys that have signed before it, the newest first.
    fn present_source(
        &self,
        later: &LaterKeys,
        name: &str,
    ) -> Result<(Source, Vec<PublicKey>), Rejection> {
        let accounts = &self.service.accounts;
        let address = accounts.public_key(name);
        let chain = self.ledger.first().successors(&address)?;
        let source = accounts.source_with(later, name, chain.signer);
        let keys = iter::once(address).chain(chain.successors.iter().map(|it| it.key));
        Ok((source.ok_or_else(|| self.lost(name))?, keys.rev().skip(1).collect()))
    }

    /// The least source that an account has while a secret is in force.
    fn source_under(&self, later: &LaterKeys, name: &str, secret: usize) -> Source {
        let mut sources = self.service.accounts.sources(later, name);
        sources.rfind(|source| *source <= Source::Secret(secret)).unwrap_or(Source::Secret(0))
    }

    fn key_from(
        &self,
        later: &LaterKeys,
        name: &str,
        source: Source,
    ) -> Result<Arc<SigningKey>, Rejection> {
        self.service.accounts.key_from(later, name, source).map_err(|error| {
            let accounts = log::account(self, name);
            // What a signer has printed is for the operator alone.
            tracing::warn!(target: LOG_TARGET, accounts, %error, "a signer has failed");
            let why =
                "the signer has failed, and nothing was sent; the gateway's log has the reason";
            Rejection::own(SIGNER_FAILED, why)
        })
    }

    /// The first shard commits a replacement, and the old key signs on another until that has it too.
    fn await_shards(&self, successors: &[(PublicKey, PublicKey)]) -> Result<(), Rejection> {
        let waited = Stopwatch::start();
        for shard in &self.service.ledger.all()[1..] {
            while !have_signers(shard, successors)? {
                if waited.elapsed() >= DELIVERED_WITHIN || self.end.has_come() {
                    let why = format!(
                        "a replaced key still signs on the shard {}: check its link, and repeat the request",
                        shard.shard_name().unwrap_or_default()
                    );
                    return Err(Rejection::own(LEDGER_UNAVAILABLE, why));
                }
                thread::sleep(ASKED_EVERY);
            }
        }
        Ok(())
    }

    fn lost(&self, name: &str) -> Rejection {
        let why = format!(
            "a key that this gateway lacks signs for the account with the address {}: name it in `later_secret_files` or \
             `successors`. If it is not yours, do not use this name",
            address_of(&self.service.accounts.public_key(name))
        );
        Rejection::new(ErrorCode::KeyReplaced, why)
    }
}

/// Whether the ledger has refused a key of a request, also in a merge or a move before it.
pub(crate) fn has_wrong_signer(error: &Error) -> bool {
    let cause = match error {
        Error::Payment(error) => match &**error {
            PaymentError::MergeFailed(cause) => Some(cause),
            _ => None,
        },
        Error::Move(error) => match &**error {
            MoveError::BeforePayment(cause) => Some(cause),
            _ => None,
        },
        Error::Shard(error) => match &**error {
            ShardError::Unavailable(_, cause) => Some(cause),
            _ => None,
        },
        _ => None,
    };
    cause.is_some_and(has_wrong_signer) || error.code().is_some_and(|it| WRONG_SIGNER.contains(it))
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
