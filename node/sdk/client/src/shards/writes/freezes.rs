//! Freezes, which every shard needs.
//!
//! One shard, the *leader*, takes a request with its idempotency key: the asset's home, or the first. The others then get
//! the state of that shard. So a repetition completes a freeze, and undoes no later request. The freezes of a list share
//! their blocks on each shard.

use std::{
    collections::{BTreeMap, HashSet},
    thread,
};

use crate::{
    Client, FreezeTarget, PaymentError, Result, Shards, Subject,
    authority::ATTEMPTS_MAX,
    moves::PAUSE,
    sending::is_overtaken,
    shards::{merged::at_once, placement::CHOICES_MAX},
    writes::{Change, Outcome, Step, WriteRequest},
};

/// A request whose only step is a freeze or its end.
struct Led {
    /// Its index in the caller's list.
    number: usize,
    request: WriteRequest,
    stays_at_home: bool,
}

/// A freeze or its end that its leader has taken, and that the other shards may lack.
struct Decided<'a> {
    /// Its index among the requests of that leader.
    at: usize,
    request: &'a WriteRequest,
    class: String,
    subject: Subject,
    /// The state that the leader has had last.
    frozen: bool,
}

impl Shards {
    /// Makes requests whose only step is a freeze or its end. Each comes with its index in the caller's list.
    pub(super) fn write_freezes(
        &self,
        requests: Vec<(usize, WriteRequest)>,
    ) -> Vec<(usize, Outcome)> {
        let mut outcomes = Vec::new();
        let mut by_leader = BTreeMap::<usize, Vec<(usize, WriteRequest)>>::new();
        for (number, request) in requests {
            let leader = match freeze_in(&request).0 {
                FreezeTarget::Asset(asset) => self.home(asset),
                FreezeTarget::Key(..) => Ok(self.first()),
            };
            match leader {
                Ok(leader) => by_leader.entry(leader.index()).or_default().push((number, request)),
                Err(error) => outcomes.push((number, Err(error))),
            }
        }
        for (index, requests) in by_leader {
            let leader = &self.all()[index];
            let stays =
                leader.read_each(&requests, |leader, (_, request)| match freeze_in(request).0 {
                    FreezeTarget::Asset(id) => {
                        leader.standing(id).map(|it| it.rules.stays_at_home())
                    }
                    FreezeTarget::Key(..) => Ok(false),
                });
            let mut led = Vec::new();
            for ((number, request), stays) in requests.into_iter().zip(stays) {
                match stays {
                    Ok(stays_at_home) => led.push(Led { number, request, stays_at_home }),
                    Err(error) => outcomes.push((number, Err(error))),
                }
            }
            outcomes.extend(led.iter().map(|led| led.number).zip(self.write_led(leader, &led)));
        }
        outcomes
    }

    fn write_led(&self, leader: &Client, led: &[Led]) -> Vec<Outcome> {
        let mut outcomes = leader.write_each(led.iter().map(|led| led.request.clone()).collect());
        let is_due = |at: &usize| !led[*at].stays_at_home && outcomes[*at].is_ok();
        let due = Vec::from_iter((0..led.len()).filter(is_due));
        let decided = leader.read_each(&due, |leader, at| -> Result<_> {
            let request = &led[*at].request;
            let (target, frozen) = freeze_in(request);
            let (class, subject) = leader.freeze_subject(target)?;
            let decided = Decided { at: *at, request, class, subject, frozen };
            Ok((decided.is_frozen_on(leader)? == frozen).then_some(decided))
        });
        let mut open = Vec::new();
        for (at, decided) in due.into_iter().zip(decided) {
            match decided {
                Ok(decided) => open.extend(decided),
                Err(error) => add_copy(&mut outcomes[at], Err(error)),
            }
        }
        for _ in 0..CHOICES_MAX {
            if !open.is_empty() {
                open = self.copy_freezes(leader, open, &mut outcomes);
            }
        }
        for Decided { at, .. } in open {
            add_copy(&mut outcomes[at], Err(PaymentError::Contended(CHOICES_MAX).into()));
        }
        outcomes
    }

    /// Returns those that a later request has changed meanwhile. It may have passed the other shards before these copies.
    fn copy_freezes<'a>(
        &self,
        leader: &Client,
        mut open: Vec<Decided<'a>>,
        outcomes: &mut [Outcome],
    ) -> Vec<Decided<'a>> {
        let others =
            Vec::from_iter(self.all().iter().filter(|shard| shard.index() != leader.index()));
        let mut failures = BTreeMap::new();
        for (shard, copies) in others.iter().zip(at_once(&others, |it| self.copy_to(it, &open))) {
            for (Decided { at, .. }, copy) in open.iter().zip(copies) {
                match copy {
                    Ok(sent) => add_copy(&mut outcomes[*at], Ok(sent)),
                    Err(cause) => _ = failures.entry(*at).or_insert_with(|| shard.needed(cause)),
                }
            }
        }
        open.retain(|decided| !failures.contains_key(&decided.at));
        let states = leader.read_each(&open, |leader, decided| decided.is_frozen_on(leader));
        let mut is_complete = false;
        let mut changed = Vec::new();
        for (decided, state) in open.into_iter().zip(states) {
            let checked = match state {
                Ok(frozen) if frozen != decided.frozen => {
                    changed.push(Decided { frozen, ..decided });
                    continue;
                }
                Ok(_) if is_complete => Ok(()),
                Ok(_) => self.check_complete().inspect(|()| is_complete = true),
                Err(error) => Err(error),
            };
            failures.extend(checked.err().map(|error| (decided.at, error)));
        }
        failures.into_iter().for_each(|(at, error)| add_copy(&mut outcomes[at], Err(error)));
        changed
    }

    /// Gives a shard these states. Its voucher may not have arrived, so the steps name their class and number.
    fn copy_to(&self, shard: &Client, open: &[Decided<'_>]) -> Vec<Outcome> {
        let mut classes = HashSet::new();
        let mut outcomes = Vec::<Outcome>::new();
        for Decided { class, .. } in open {
            let outage = outcomes.last().and_then(|last| last.as_ref().err()?.for_other_calls());
            outcomes.push(match outage {
                _ if classes.contains(class) => Ok(Vec::new()),
                Some(outage) => Err(outage),
                None => shard.newest_class(class).map(|_| {
                    classes.insert(class);
                    Vec::new()
                }),
            });
        }
        let mut due = Vec::from_iter((0..open.len()).filter(|at| outcomes[*at].is_ok()));
        for attempt in 0..ATTEMPTS_MAX {
            if attempt > 0 {
                thread::sleep(PAUSE);
            }
            let copies = shard.read_each(&due, |shard, at| self.copy_for(shard, &open[*at]));
            let mut written = Vec::new();
            let mut requests = Vec::new();
            for (at, copy) in due.iter().zip(copies) {
                match copy {
                    Ok(Some(request)) => {
                        written.push(*at);
                        requests.push(request);
                    }
                    other => outcomes[*at] = other.map(|_| Vec::new()),
                }
            }
            for (at, outcome) in written.into_iter().zip(shard.write_each(requests)) {
                outcomes[at] = outcome;
            }
            due.retain(|at| outcomes[*at].as_ref().is_err_and(is_overtaken));
            if due.is_empty() {
                break;
            }
        }
        outcomes
    }

    /// `None` if the shard has that state already. The copy ends with its request.
    fn copy_for(&self, shard: &Client, decided: &Decided<'_>) -> Result<Option<WriteRequest>> {
        let Decided { request, class, subject, frozen, .. } = decided;
        let local = match subject {
            Subject::Asset(asset) => Subject::Asset(self.id_on(shard, asset)?),
            key => *key,
        };
        let step = &request.steps[0];
        let Change::Freeze { reason, recall, .. } = &step.change else {
            unreachable!("only freezes are made on every shard")
        };
        let recall = recall.filter(|_| *frozen);
        let draft =
            shard.freeze_statement((class, local), *frozen, reason, recall, &step.public_keys())?;
        Ok(draft.map(|draft| {
            let copy = Step { change: Change::Prepared(draft), signers: step.signers.clone() };
            WriteRequest { end: request.end.clone(), ..WriteRequest::new(vec![copy], None) }
        }))
    }
}

impl Decided<'_> {
    fn is_frozen_on(&self, leader: &Client) -> Result<bool> {
        leader.agreed_or_proven("the freeze", |node| {
            node.current_height()?;
            Ok(node.freezes(&self.class, self.subject)?.frozen)
        })
    }
}

/// The target and the state of a freeze or its end.
fn freeze_in(request: &WriteRequest) -> (&FreezeTarget, bool) {
    match &request.steps[0].change {
        Change::Freeze { target, frozen, .. } => (target, *frozen),
        _ => unreachable!("only freezes are made on every shard"),
    }
}

/// The first copy stands for a request that has changed nothing on its leader. An error after a write leaves the
/// outcome unknown.
fn add_copy(outcome: &mut Outcome, copy: Outcome) {
    let Ok(sent) = outcome else { return };
    *outcome = match (sent.first(), copy) {
        (Some(_), Ok(_)) => return,
        (Some(written), Err(error)) => Err(error.leaves_unknown(written.id)),
        (None, copy) => copy,
    };
}
