//! Finds the key that signs for an account.
//!
//! Only the ledger knows which of its keys signs for an account, so replicas agree, and a move that was cut off can be
//! repeated. A replica remembers the answer until the ledger refuses that key. A gateway without later keys asks nothing.

pub(crate) mod moves;

use std::{
    collections::{HashMap, HashSet},
    iter,
    sync::Arc,
};

use cairn_base::clock::Stopwatch;
use cairn_client::{
    Error, ErrorCode, MoveError, PaymentError, PublicKey, ShardError, SigningKey,
    keys::{address_of, former_keys},
    writes::{Step, WriteRequest},
};
use tokio::task::block_in_place;

use self::moves::Signers;
use crate::{
    LOG_TARGET,
    accounts::later::{KnownSigner, LaterKeys, Source},
    call::{Call, log},
    handlers::Answer,
    rejection::{Rejection, SIGNER_FAILED},
    writes::element::Element,
};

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

    /// Gives requests the keys that sign for their accounts now, and waits until the shards know those.
    pub(crate) async fn renew_signers(&self, requests: &mut [WriteRequest]) {
        let signers = self.service.threads.run(|| self.exchange_signers(requests)).await;
        let _ = self.await_shards(&signers).await;
    }

    /// A spender's key also signs for the owner of an allowance, so a key is known by its signer.
    fn exchange_signers(&self, requests: &mut [WriteRequest]) -> Signers {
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
        let signers = self.look_up_again(&later, names.values().map(|name| &**name).collect());
        for key in keys {
            match names.get(&key.signer()).map(|name| self.signing_key(name)) {
                Some(Ok(present)) if present.public() == key.public() => *key = present,
                Some(Ok(present)) => *key = Arc::new(present.signing_for(key.public())),
                _ => {}
            }
        }
        signers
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
        let signers = self.service.threads.run(|| self.look_up_again(&later, names)).await;
        let _ = self.await_shards(&signers).await;
        !later.is_empty()
    }

    /// Withdraws the conflicts among the answers to a write, or to the elements of a list, unless this replica has all their
    /// keys. Without one it does not recognise a repetition, and would refuse a write that is committed.
    pub(crate) async fn confirm_conflicts(&self, answers: &mut [Answer]) {
        let is_conflict = |answer: &Answer| answer.as_ref().is_err_and(|it| it.0.status == 409);
        if !answers.iter().any(is_conflict) {
            return;
        }
        let confirm = || {
            let secrets = self.service.directory.check_secrets(self.client);
            let elements = Vec::from_iter(Element::all_of(self).into_iter().flatten());
            let is_each = self.body.boolean("atomic") == Some(false);
            for (at, answer) in answers.iter_mut().enumerate().filter(|(_, it)| is_conflict(it)) {
                let Err(conflict) = answer else { continue };
                let own = elements.iter().filter(|element| !is_each || element.at == at);
                let calls = Vec::from_iter(iter::once(self).chain(own.map(|it| &it.call)));
                let checked = secrets.clone().and_then(|()| check_former_keys(&calls, conflict));
                if let Err(doubt) = checked {
                    *conflict = doubt;
                }
            }
        };
        self.service.threads.run(confirm).await;
    }

    /// A failure shows when the key is used.
    fn look_up_again(&self, later: &LaterKeys, names: HashSet<&str>) -> Signers {
        let _ = self.client.current_height();
        let keys = names.into_iter().filter_map(|name| self.look_up_signer(later, name).ok());
        keys.map(|key| (key.public(), key.signer())).collect()
    }

    fn look_up_signer(&self, later: &LaterKeys, name: &str) -> Result<Arc<SigningKey>, Rejection> {
        let (recoveries, asked) = (self.client.recoveries_noticed(), Stopwatch::start());
        let (mut source, mut formers) = self.present_source(later, name)?;
        if source < self.source_under(later, name, usize::MAX) {
            let secret = self.service.directory.secret_in_force(self.ledger.first())?.number;
            if source < Source::Secret(secret) {
                self.move_writers(&[name], secret)?;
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
        let age = (!is_last).then_some(asked);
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

    fn lost(&self, name: &str) -> Rejection {
        let why = format!(
            "a key that this gateway lacks signs for the account with the address {}: name it in `later_secret_files` or \
             `successors`. If it is not yours, do not use this name",
            address_of(&self.service.accounts.public_key(name))
        );
        Rejection::new(ErrorCode::KeyReplaced, why)
    }
}

/// Fails if the calls of one write lack a former key that may have made it, so that the conflict may be no verdict.
fn check_former_keys(calls: &[&Call<'_>], conflict: &Rejection) -> Result<(), Rejection> {
    if conflict.0.code == ErrorCode::IdempotencyKeyUsed {
        for call in calls {
            for signer in call.signers().unwrap_or_default() {
                call.client.check_former_keys(&signer)?;
            }
        }
    }
    Ok(())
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
