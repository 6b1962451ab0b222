//! Replaces a key, and checks the signatures that other keys have made for an address.

use std::{
    collections::HashMap,
    sync::{Mutex, PoisonError},
};

use cairn_api_types::signers::{PresentSigner, Successor};
use cairn_keys::{former_keys, has_all_former_keys};
use cairn_ledger::{
    protocol::Protocol,
    refusal::Rule,
    signers::{AllowanceUse, Replacement},
    transaction::{admit, build},
};

use crate::{
    Client, Condition, Error, Fault, Parsed, PaymentError, PublicKey, Query, Result, Share,
    SigningKey, TermsError, TransactionId, Wait,
};

/// The most successors whose predecessors a client remembers.
const REMEMBERED_MAX: usize = 100_000;

/// By address and successor, the successors before it on the ledger.
pub(crate) type Predecessors = Mutex<HashMap<(PublicKey, PublicKey), Vec<PublicKey>>>;

impl Client {
    /// Replaces `key` by `successor` for good, on all shards, and returns the id of the replacement. The address keeps
    /// its shares, history, idempotency keys and rights, and its allowances end. Store the key of
    /// [`crate::keys::successor_of`] first, and sign with it afterwards. Repeating the call adds nothing.
    ///
    /// # Errors
    /// [`crate::ShardError::NotReplaced`] names the shards on which `key` still signs. A repetition waits for them again.
    pub fn replace_key(&self, key: &SigningKey, successor: &SigningKey) -> Result<TransactionId> {
        let first = self.first_shard();
        first.require(Protocol::V7)?;
        self.check_no_other_shards()?;
        first.current_height()?;
        let (address, replaced) = (key.public(), key.signer());
        let successors = first.successors(&address)?.successors;
        let mut later =
            successors.iter().skip_while(|it| replaced != address && it.key != replaced);
        if replaced != address && later.next().is_none() {
            let why = format_args!("is {replaced}, which does not sign for {address}");
            return Err(Error::refused(Rule::KeyNotSuccessor.at("key", why)));
        }
        let id = match later.next() {
            Some(next) if next.key == successor.signer() => next.id,
            // If another key has replaced it, the refusal names that one.
            _ => first.send(&self.sign_replacement(key, successor)?, Wait::Committed)?.id,
        };
        self.await_replacements(&[key.signer()]).map(|()| id)
    }

    /// The statement of a replacement, the same one each time. Only the first shard takes it.
    #[doc(hidden)]
    pub fn sign_replacement(&self, key: &SigningKey, successor: &SigningKey) -> Result<Vec<u8>> {
        let owners = [key.signer(), successor.signer()];
        if owners[0] == owners[1] {
            return Err(TermsError::OneParty(owners[0]).into());
        }
        let chain = self.first_shard().writable_chain()?;
        let output = [Share { amount: 1, condition: Condition::all_of(&owners) }];
        let metadata = Replacement::new(owners[0], owners[1]).terms(chain).add_to("null");
        let draft = metadata.and_then(|it| build::prepare_create("null", &it, &output, &owners));
        let mut statement = draft.map_err(PaymentError::Build)?;
        statement.try_sign(&[&key.signing_for(owners[0]), &successor.signing_for(owners[1])])?;
        Ok(statement.signed().ok_or(PaymentError::SignatureMissing)?)
    }

    /// The key that signs for an address on this ledger, by the word of one validator.
    pub fn present_signer(&self, address: &PublicKey) -> Result<PublicKey> {
        Ok(self.successors(address)?.signer)
    }

    /// The same with the replacements that have led to that key.
    pub fn successors(&self, address: &PublicKey) -> Result<PresentSigner> {
        self.read_object(&format!("/api/v2/accounts/{address}/signer"), Query::new())
    }

    /// Whether a key has all keys that have signed for its address before it. Only the ledger shows a gap in a file.
    #[doc(hidden)]
    pub fn has_former_keys(&self, key: &SigningKey) -> Result<bool> {
        let (address, signer) = (key.public(), key.signer());
        if address == signer || !has_all_former_keys(key) {
            return Ok(address == signer);
        }
        let formers = Vec::from_iter(former_keys(key).iter().map(|former| former.signer()));
        let has_all = |keys: &[PublicKey]| keys.iter().all(|it| formers.contains(it));
        let known = || self.0.state.predecessors.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(before) = known().get(&(address, signer)) {
            return Ok(has_all(before));
        }
        self.current_height()?;
        let all = self.successors(&address)?.successors;
        let before = Vec::from_iter(all.iter().map(|it| it.key).take_while(|it| *it != signer));
        // Until it is a successor itself, others can come before it.
        if before.len() < all.len() {
            let mut known = known();
            if known.len() >= REMEMBERED_MAX {
                known.clear();
            }
            known.insert((address, signer), before.clone());
        }
        Ok(has_all(&before))
    }

    /// Fails for a successor that cannot tell whether a former key has made a write that only its secret finds.
    #[doc(hidden)]
    pub fn check_former_keys(&self, key: &SigningKey) -> Result<()> {
        if self.has_former_keys(key)? {
            Ok(())
        } else {
            Err(TermsError::FormerKeyMissing(key.public()).into())
        }
    }

    /// Anybody can sign in the place of an address, so the only validator could invent such a transaction. This fails
    /// unless signed statements show that its signers are rightful.
    pub(crate) fn prove_signers(&self, transaction: &Parsed) -> Result<()> {
        for (address, signer) in transaction.signing_keys() {
            let holder = match transaction.allowance_use() {
                Some(used) if self.is_proven_allowance(used, address, transaction)? => used.spender,
                _ => address,
            };
            if !self.is_proven_successor(holder, signer)? {
                return Err(Error::invalid(self.url(), Fault::UnprovenSuccessor(address, signer)));
            }
        }
        Ok(())
    }

    /// Whether the validator shows the allowance of a transfer, signed by the owner or its successor.
    fn is_proven_allowance(
        &self,
        used: &AllowanceUse,
        owner: PublicKey,
        transfer: &Parsed,
    ) -> Result<bool> {
        let statement = self.signed_statement(&used.id)?;
        let Some(granted) = statement.and_then(|it| it.granted_allowance()) else {
            return Ok(false);
        };
        Ok((granted.owner, granted.spender) == (owner, used.spender)
            && granted.allowance.asset == transfer.asset()
            && self.is_proven_successor(owner, granted.granted_by)?)
    }

    /// Whether a key is the address, or the validator shows replacements that lead to it, each signed by the key that it
    /// replaces.
    fn is_proven_successor(&self, address: PublicKey, signer: PublicKey) -> Result<bool> {
        if signer == address {
            return Ok(true);
        }
        let first = self.first_shard();
        let mut replaced = address;
        for Successor { key, id, .. } in first.successors(&address)?.successors {
            let Some(statement) = first.signed_statement(&id)? else { return Ok(false) };
            let replacement = statement.terms().and_then(|terms| terms.replacement());
            let is_signed = statement.signing_keys().any(|pair| pair == (replaced, replaced));
            if replacement != Some(Replacement::new(replaced, key)) || !is_signed {
                return Ok(false);
            }
            if key == signer {
                return Ok(true);
            }
            replaced = key;
        }
        Ok(false)
    }

    /// A transaction with valid signatures that names this chain. There is none after pruning or an erasure.
    fn signed_statement(&self, id: &TransactionId) -> Result<Option<Parsed>> {
        let statement = match self.transaction(id) {
            Err(error) if error.needs_state() => return Ok(None),
            read => read?,
        };
        let Some(chain) = statement.terms().and_then(|terms| terms.chain) else { return Ok(None) };
        let is_signed = statement.mark().is_none()
            && admit(vec![statement.clone()]).iter().all(Result::is_ok)
            && chain == self.chain_for_terms()?;
        Ok(is_signed.then_some(statement))
    }
}

#[cfg(test)]
mod tests {
    use cairn_ledger::{
        ids::ChainId, json::Strictness, signers::Allowance, terms::Terms, transaction::parse,
    };
    use cairn_testing::stub::Stub;

    use super::*;
    use crate::{OutputReference, Prepared, client_of, keys, status_of};

    fn vector(name: &str) -> String {
        let all: serde_json::Value =
            serde_json::from_str(include_str!("../../../../clients/vectors.json")).unwrap();
        all["successors"][0][name].as_str().unwrap().to_owned()
    }

    #[test]
    fn a_successor_signs_the_bytes_of_the_vector() {
        let mut prepared = Prepared::read(vector("prepared").as_bytes()).unwrap();
        prepared.sign(&[&keys::parse(&vector("file")).unwrap()]);
        assert_eq!(prepared.to_json(), vector("with_signatures").into_bytes());
        assert_eq!(prepared.signed().unwrap(), vector("signed").into_bytes());
    }

    #[test]
    fn the_owners_allowance_on_this_chain_proves_its_spender() {
        let [owner, spender, stranger] = [1, 2, 3].map(|seed| SigningKey::from_seed([seed; 32]));
        let asset = TransactionId([7; 32]);
        let parsed = |bytes: Vec<u8>| parse(bytes.into(), Strictness::Strict).unwrap();
        for (chain, granter, is_proven) in
            [(0, &owner, true), (1, &owner, false), (0, &stranger, false)]
        {
            let chain = ChainId([chain; 32]);
            let terms = Allowance::new(asset, 5, 9, None).terms(chain, spender.public());
            let own = [Share::to(granter.public(), 1)];
            let statement = build::create("null", &terms.add_to("null").unwrap(), &own, granter);
            let statement = parsed(statement.unwrap());
            let used = AllowanceUse::after(statement.id(), spender.public(), 0, 1);
            let terms =
                Terms { chain: Some(chain), allowance: Some(Box::new(used)), ..Terms::default() };
            let output = OutputReference { transaction: asset, index: 0 };
            let spends = [build::Spend::of(owner.public(), output)];
            let (metadata, to) = (terms.add_to("null").unwrap(), [Share::to(spender.public(), 1)]);
            let key = spender.signing_for(owner.public());
            let transfer =
                parsed(build::transfer(asset, &metadata, &spends, &to, &[&key]).unwrap());
            let text = String::from_utf8(statement.bytes().to_vec()).unwrap();
            let status = status_of(7, true);
            let unreplaced =
                format!(r#"{{"signer":"{}","successors":[],"as_of":1}}"#, owner.public());
            let stub = Stub::start(vec![(200, &text), (200, &status), (200, &unreplaced)]);
            assert_eq!(client_of(&[&stub]).prove_signers(&transfer).is_ok(), is_proven);
        }
    }

    #[test]
    fn the_only_validator_cannot_invent_a_successor() {
        let signed = parse(vector("signed").into_bytes().into(), Strictness::Strict).unwrap();
        let signer = vector("signer");
        // It names the forged transaction itself as the replacement.
        let successors = format!(r#"[{{"key":"{signer}","id":"{}"}}]"#, signed.id());
        let listed = format!(r#"{{"signer":"{signer}","successors":{successors},"as_of":1}}"#);
        let stub = Stub::start(vec![(200, &listed), (200, &vector("signed"))]);
        let error = client_of(&[&stub]).prove_signers(&signed).unwrap_err();
        let Error::InvalidAnswer(answer) = &error else { panic!("{error}") };
        assert!(matches!(answer.fault, Fault::UnprovenSuccessor(..)), "{error}");
    }
}
