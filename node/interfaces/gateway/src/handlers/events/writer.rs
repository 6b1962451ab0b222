//! Commits events and stand-ins, and tells the faults of one event from those of the request.

use std::{collections::HashSet, slice, sync::Arc};

use cairn_client::{
    Create, Error, ErrorCode, NamedRequest, RegisterRules, SealingError, Sent, SigningKey,
    ledger::class::{Class, ErasureRule},
    seal::SealError,
    writes::{Change, NameUse, Step, WriteRequest},
};

use super::{
    ids::EventId,
    stand_in::{Demands, Form, StandIn},
};
use crate::{
    call::Call,
    rejection::{NOT_POSSIBLE, Rejection},
    threads::block_on,
};

/// The refusals that the content of one asset causes. `ElectionChange` is for data in the form of a protocol's upgrade.
const FAULTS_OF_CONTENT: [ErrorCode; 7] = [
    ErrorCode::ClassSchema,
    ErrorCode::ClassSealed,
    ErrorCode::ClassUnique,
    ErrorCode::ElectionChange,
    ErrorCode::FieldValue,
    ErrorCode::KeyName,
    ErrorCode::TxTooLarge,
];

/// So many stand-ins have about as many bytes as the events that are sent together.
const STAND_INS_AT_ONCE: usize = 16;

/// Writes for the issuer and the class of one request.
pub(super) struct Writer<'a, 'call> {
    call: &'call Call<'a>,
    issuer: Arc<SigningKey>,
    pub(super) class: Option<&'a str>,
    rules: RegisterRules,
}

/// An event as an asset without its output.
pub(super) struct Event {
    pub(super) content: Create,
    pub(super) id: Option<EventId>,
}

/// A stand-in with its idempotency key.
pub(super) struct Named<'a> {
    pub(super) stand_in: &'a StandIn,
    pub(super) name: Option<NamedRequest>,
    /// Whether it lacks the id that the request names. No lookup then shows whether its text has an erased event.
    pub(super) is_unidentified: bool,
}

/// What the ledger has made of an event or a stand-in.
pub(super) enum Outcome {
    Written,
    /// The ledger has it, or has erased or pruned it.
    Repeated,
    /// An erased or pruned event has its former name. That may have been this event, so it is not written.
    Incomparable,
    Refused(Rejection),
}

/// An asset without its output, and its idempotency key.
struct Creation<'a> {
    content: &'a Create,
    name: Option<&'a NamedRequest>,
}

impl<'a, 'call> Writer<'a, 'call> {
    pub(super) fn of(call: &'call Call<'a>) -> Result<Self, Rejection> {
        let class = call.parameters.text("class");
        let rules = match class {
            Some(class) => call.client.register_rules(class, 1)?,
            None => RegisterRules::default(),
        };
        if rules.records {
            return Err(Rejection::at(
                "class",
                ErrorCode::ParamInvalid,
                "has records, and no events",
            ));
        }
        // These rules are newer than any recovery so far.
        call.notices_recovery();
        Ok(Self { call, issuer: call.signer(&call.parameters, "issuer")?, class, rules })
    }

    /// A hash that only the issuer can compute, so it confirms no guess at sealed or erased content.
    pub(super) fn keyed_hash(&self, text: &str) -> String {
        // The last form is that of the issuer's first key, so it stays when that key is replaced.
        self.call.client.key_forms(&self.issuer, text).pop().unwrap_or_default()
    }

    /// Returns the outcome of each event.
    ///
    /// # Errors
    /// A fault that is not in the content of an event. Others may be written.
    pub(super) fn commit_events(&self, events: &[&Event]) -> Result<Vec<Outcome>, Rejection> {
        let ids = Vec::from_iter(events.iter().filter_map(|event| event.id.as_ref()));
        let mut former = self.former_outcomes(&ids)?.into_iter();
        let mut known = Vec::new();
        let mut creations = Vec::new();
        for Event { content, id } in events {
            let outcome = id.as_ref().and_then(|_| former.next().flatten());
            match &outcome {
                Some(outcome) => self.count(outcome, "written"),
                None => creations.push(Creation { content, name: id.as_ref().map(|id| &id.name) }),
            }
            known.push(outcome);
        }
        let mut new = self.commit(&creations, "written")?.into_iter();
        Ok(known.into_iter().filter_map(|outcome| outcome.or_else(|| new.next())).collect())
    }

    /// Commits stand-ins in the first form that the ledger takes.
    ///
    /// # Errors
    /// Also if the class takes no form of one, because a count of the class would miss it anywhere else.
    pub(super) fn commit_stand_ins(&self, stand_ins: &[Named<'_>]) -> Result<(), Rejection> {
        let mut demands = Demands { compare: self.rules.compare, ..Demands::default() };
        let mut is_erasable = false;
        if let Some(name) = self.class {
            let (class, least_data) = self.call.client.class_with_least_data(name)?;
            is_erasable = self.is_erasable(&class)?;
            demands.class = Some(class);
            demands.least_data = least_data;
        }
        if !is_erasable && stand_ins.iter().any(|named| named.is_unidentified) {
            is_erasable = self.call.ledger.may_have_elected_erasure()?;
        }
        for part in stand_ins.chunks(STAND_INS_AT_ONCE) {
            let mut open = Vec::from_iter(part);
            for form in [Form::Whole, Form::WithoutFields] {
                let contents = Vec::from_iter(open.iter().map(
                    |Named { stand_in, is_unidentified, .. }| {
                        let salt = self.keyed_hash(&format!("salt {}", stand_in.digest()));
                        stand_in.creation(form, &demands, &salt, !(is_erasable && *is_unidentified))
                    },
                ));
                let creations = open.iter().zip(&contents);
                let creations = creations
                    .map(|(Named { name, .. }, content)| Creation { content, name: name.as_ref() });
                let outcomes = self.commit(&Vec::from_iter(creations), "stand_in")?;
                let mut refused = Vec::new();
                for (named, outcome) in open.into_iter().zip(outcomes) {
                    match outcome {
                        Outcome::Refused(why) if form == Form::WithoutFields => {
                            return Err(takes_no_stand_in(named.stand_in, why));
                        }
                        Outcome::Refused(_) => refused.push(named),
                        Outcome::Written | Outcome::Repeated | Outcome::Incomparable => {}
                    }
                }
                open = refused;
            }
        }
        Ok(())
    }

    /// Whether any version of the class allows an erasure. An event keeps the rule of its own version.
    fn is_erasable(&self, class: &Class) -> Result<bool, Rejection> {
        let mut is_erasable = class.erasure != ErasureRule::default();
        for version in 1..class.version {
            is_erasable = is_erasable
                || self
                    .call
                    .client
                    .registered_class(&class.name, Some(version))?
                    .0
                    .erasure
                    .is_some();
        }
        Ok(is_erasable)
    }

    /// The outcome of each event that its former name decides.
    fn former_outcomes(&self, ids: &[&EventId]) -> Result<Vec<Option<Outcome>>, Rejection> {
        let uses = self.name_uses(&Vec::from_iter(ids.iter().map(|id| &id.former_name)))?;
        // An event can have been written while the other one was still readable.
        let doubtful = ids.iter().zip(&uses).filter(|(_, it)| **it == NameUse::Unreadable);
        let doubtful = Vec::from_iter(doubtful.map(|(id, _)| &id.name));
        let mut own_uses = self.name_uses(&doubtful)?.into_iter();
        let outcome = |name_use| match name_use {
            NameUse::Unused | NameUse::OtherRequest => None,
            NameUse::Unreadable if own_uses.next() == Some(NameUse::Unused) => {
                Some(Outcome::Incomparable)
            }
            NameUse::Unreadable | NameUse::SameRequest => Some(Outcome::Repeated),
        };
        Ok(uses.into_iter().map(outcome).collect())
    }

    /// What has used each name on the shards that can have events of the class.
    fn name_uses(&self, names: &[&NamedRequest]) -> Result<Vec<NameUse>, Rejection> {
        let mut uses = vec![NameUse::Unused; names.len()];
        if names.is_empty() {
            return Ok(uses);
        }
        let shards = self.call.client.shards();
        let home = match (&shards, self.class) {
            (Some(shards), Some(class)) => shards.home_if_unique(class)?,
            _ => None,
        };
        for shard in home.map_or(self.call.ledger.all(), slice::from_ref) {
            for (known, found) in uses.iter_mut().zip(shard.name_uses(names, &self.issuer)?) {
                *known = found.max(*known);
            }
        }
        Ok(uses)
    }

    /// Returns the outcome of each creation. `written` is the label under which the metric counts new ones.
    fn commit(&self, creations: &[Creation<'_>], written: &str) -> Result<Vec<Outcome>, Rejection> {
        // The library takes one block for each creation whose key is in the list already.
        let mut keys = HashSet::new();
        let is_first = |at: &usize| creations[*at].name.is_none_or(|name| keys.insert(name.key()));
        let (first, again): (Vec<_>, Vec<_>) = (0..creations.len()).partition(is_first);
        let mut outcomes = Vec::new();
        for places in [first, again].into_iter().filter(|places| !places.is_empty()) {
            self.call.keep_names(&Vec::from_iter(self.call.names()))?;
            self.call.request.add_debt(places.len());
            let requests = places.iter().map(|at| self.request(&creations[*at]));
            let results = block_on(self.call.submit_each(requests.collect()));
            let own = Vec::from_iter(results.into_iter().map(outcome_of));
            own.iter().flatten().for_each(|outcome| self.count(outcome, written));
            for (at, outcome) in places.into_iter().zip(own) {
                outcomes.push((at, outcome?));
            }
        }
        outcomes.sort_by_key(|(at, _)| *at);
        Ok(outcomes.into_iter().map(|(_, outcome)| outcome).collect())
    }

    fn request(&self, creation: &Creation<'_>) -> WriteRequest {
        let one = 10_u64.saturating_pow(self.rules.decimals.0.into());
        let change = Change::Create(creation.content.clone().to(self.issuer.public(), one));
        let steps = vec![Step::new(change, Arc::clone(&self.issuer))];
        self.call.write_request(steps, creation.name.cloned())
    }

    fn count(&self, outcome: &Outcome, written: &str) {
        let (of_event, of_write) = match outcome {
            Outcome::Written => (written, "committed"),
            Outcome::Repeated => ("repeated", "repeated"),
            Outcome::Incomparable | Outcome::Refused(_) => return,
        };
        let metrics = &self.call.service.metrics;
        metrics.gateway_events.with_label_values(&[of_event]).inc();
        metrics.gateway_writes.with_label_values(&[self.call.route.action.name(), of_write]).inc();
    }
}

fn takes_no_stand_in(stand_in: &StandIn, mut refusal: Rejection) -> Rejection {
    let StandIn { number, code, .. } = stand_in;
    refusal.0.detail = format!(
        "event {number} has the fault {code}, and its class takes no stand-in: {}. Declare a version of the class that \
         takes one. Other events of this request may be written",
        refusal.0.detail
    );
    refusal
}

/// A key follows from the content, so any use of it is a repetition.
fn outcome_of(result: cairn_client::Result<Vec<Sent>>) -> Result<Outcome, Rejection> {
    let error = match result {
        Ok(sent) if sent.iter().all(|sent| sent.resubmitted) => return Ok(Outcome::Repeated),
        Ok(_) => return Ok(Outcome::Written),
        Err(error) => error,
    };
    // The class names these readers, and no event does.
    if let Error::Sealing(cause) = &error
        && let SealingError::Envelope(SealError::Readers(..) | SealError::WeakKey(_)) = **cause
    {
        return Err(Rejection::own(NOT_POSSIBLE, error));
    }
    let rejection = Rejection::from(error);
    if rejection.0.code == ErrorCode::IdempotencyKeyUsed {
        Ok(Outcome::Repeated)
    } else if FAULTS_OF_CONTENT.contains(&rejection.0.code) {
        Ok(Outcome::Refused(rejection))
    } else {
        Err(rejection)
    }
}
