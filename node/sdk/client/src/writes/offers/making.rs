//! Makes an offer. It only signs: no output is reshaped for it, because that would change the asset's history although
//! nobody may accept. The client's other payments spend the outputs of an open offer last.

use cairn_base::clock;
use cairn_ledger::terms::add_salt;

use super::{OFFER_BYTES_MAX, Offer, OfferError, check_deadline};
use crate::{
    Client, Error, OutputReference, PaymentError, Prepared, PublicKey, Result, Sent, Shards, Swap,
    Transfer,
    exchange::check_size,
    ledger_time::check_future,
    transfer::{
        payment::{Payment, parsed},
        total,
    },
    writes::{Change, RequestEnd, Step, Term, WriteRequest},
};

/// A transfer that another party is asked to sign.
#[derive(Clone, Debug)]
pub struct AskedTransfer {
    /// The key that pays.
    pub from: PublicKey,
    /// Its recipients and amounts.
    pub transfer: Transfer,
}

/// The result of [`Client::make_offer`].
#[derive(Debug)]
pub enum Offered {
    /// It has the maker's signatures.
    Open(Box<Offer>),
    /// An earlier offer of this request is committed, and these are the transactions of its steps.
    Committed(Vec<Sent>),
}

impl Client {
    /// Signs the steps of a request, in one group with the asked transfers. `until` is in milliseconds since 1970.
    ///
    /// Each repetition of a named request gives an offer with its idempotency key, so at most one is committed, and
    /// closing the key withdraws them all.
    pub fn make_offer(
        &self,
        mut request: WriteRequest,
        mut asked: Vec<AskedTransfer>,
        until: u64,
    ) -> Result<Offered, OfferError> {
        check_size(request.steps.len() + asked.len())?;
        let signers = Vec::from_iter(request.steps.iter().flat_map(Step::public_keys));
        if signers.is_empty() || asked.is_empty() {
            return Err(Error::from(PaymentError::NoKey).into());
        }
        if let Some(at) = asked.iter().position(|asked| signers.contains(&asked.from)) {
            return Err(OfferError::AsksItself(at));
        }
        if request.name.is_some() && request.terms(self).iter().all(Option::is_none) {
            return Err(OfferError::KeyUnused);
        }
        let shards = self.shards();
        let shard = shards.as_ref().map_or(Ok(self), |all| {
            all.shards_of_runs(shard_for(all, &request, &asked)?, &[&request], &[]).remove(0)
        })?;
        if request.name.is_some()
            && let Some(earlier) = shard.earlier_offer(&request)?
        {
            return Ok(Offered::Committed(earlier));
        }
        check_deadline(until)?;
        check_future(until, shard.ledger_time_ms()?)?;
        let mut theirs = Vec::new();
        for (at, AskedTransfer { from, transfer }) in asked.iter_mut().enumerate() {
            if let Some(shards) = &shards {
                transfer.asset = shards.id_on(shard, &transfer.asset)?;
            }
            let member = shard.prepare_asked(transfer, *from);
            theirs.push(member.map_err(|error| OfferError::Asked(at, error))?);
        }
        if let Some(shards) = &shards {
            gather(shards, shard, &mut request)?;
            request = shards.request_on(shard, request)?;
        }
        self.check_planned_at(request.recoveries_noticed)?;
        shard.sign_offer(&request, theirs, until).map(|offer| Offered::Open(Box::new(offer)))
    }

    fn earlier_offer(&self, request: &WriteRequest) -> Result<Option<Vec<Sent>>> {
        self.repetitions(&[request], self.current_height()?)?.remove(0)
    }

    /// Without salt, two equal offers would be one deal.
    fn prepare_asked(&self, transfer: &Transfer, from: PublicKey) -> Result<Prepared> {
        self.check_metadata(&transfer.asset, &transfer.metadata)?;
        let salt = add_salt("null", clock::random()).map_err(PaymentError::Build)?;
        Ok(cairn_seal::with_terms(&self.prepare_member(transfer, from)?, &salt)?)
    }

    fn sign_offer(
        &self,
        request: &WriteRequest,
        theirs: Vec<Prepared>,
        until: u64,
    ) -> Result<Offer, OfferError> {
        let mut members = Vec::new();
        let mut own_steps = Vec::new();
        let mut spent = Vec::new();
        let terms = request.terms_to_publish(self)?;
        for (at, (step, term)) in request.steps.iter().zip(terms).enumerate() {
            let member = self.prepare_offered(step, term.as_ref(), &mut spent);
            if let Some(member) = member.map_err(|error| OfferError::Step(at, error))? {
                members.push(member);
                own_steps.push((at, step));
            }
        }
        members.extend(theirs);
        let group = self.bind(&members, until)?;
        // The other half is for the signatures.
        if group.to_json().len() > OFFER_BYTES_MAX / 2 {
            return Err(OfferError::TooLarge(OFFER_BYTES_MAX / 2));
        }
        let mut offer = self.review_offer(group)?;
        offer.check_open()?;
        RequestEnd::check(request.end.as_ref())?;
        let group = &mut offer.review.group;
        for (member, (at, step)) in own_steps.into_iter().enumerate() {
            group.sign_member(member, &step.keys())?;
            // Otherwise only the other party would learn that the ledger takes this step in no group.
            let signed = group.members().nth(member).and_then(Prepared::signed);
            signed.map(parsed).transpose().map_err(|error| OfferError::Step(at, error))?;
            self.note_taken_until(group.spent_by(&step.public_keys()), until);
        }
        Ok(offer)
    }

    /// The draft of a step. A transfer chooses as in a request, without the outputs in `spent`, to which it adds its own.
    fn prepare_offered(
        &self,
        step: &Step,
        term: Option<&Term>,
        spent: &mut Vec<OutputReference>,
    ) -> Result<Option<Prepared>> {
        let Change::Transfer(transfer) = &step.change else { return step.prepare(self, term) };
        if transfer.named.is_empty() {
            self.check_metadata(&transfer.asset, &transfer.metadata)?;
        }
        let payment = Payment::of_step(transfer.clone(), self, step.public_keys(), term)?;
        let inputs = match payment.inputs(self, false, spent) {
            Err(error) if error.is_short() && payment.inputs(self, false, &[]).is_ok() => {
                return Err(PaymentError::OutputShared.into());
            }
            inputs => inputs?,
        };
        spent.extend(inputs.iter().map(|input| input.spend.output));
        payment.prepare(&inputs, false).map(Some)
    }
}

/// The shard that a step needs, or one on which the first other party has its side. Each shard has idempotency keys of
/// its own, so a named request takes no balance into account: it gets the home of the first asset that it asks for.
fn shard_for<'a>(
    shards: &'a Shards,
    request: &WriteRequest,
    asked: &[AskedTransfer],
) -> Result<&'a Client> {
    if let Some(shard) = shards.needed_by_steps(request)? {
        return Ok(shard);
    }
    let first = &asked[0];
    if request.name.is_some() {
        return shards.home(&first.transfer.asset);
    }
    let mut swap = Swap::with(first.from, 0);
    for AskedTransfer { transfer, .. } in asked.iter().filter(|other| other.from == first.from) {
        swap = swap.get(transfer.asset, total(transfer)?.unwrap_or(1));
    }
    shards.for_swap(&swap, request.steps[0].payer().public(), None)
}

/// Moves the maker's side to the shard, and names its assets as that does.
fn gather(shards: &Shards, shard: &Client, request: &mut WriteRequest) -> Result<(), OfferError> {
    for (at, step) in request.steps.iter_mut().enumerate() {
        let owners = step.public_keys();
        let Change::Transfer(transfer) = &mut step.change else { continue };
        RequestEnd::check(request.end.as_ref())?;
        let keys = Vec::from_iter(step.signers.iter().map(|key| &**key));
        let local = shards.gather(transfer, shard, &owners, &keys);
        *transfer = local.map_err(|error| OfferError::Step(at, error))?;
    }
    Ok(())
}
