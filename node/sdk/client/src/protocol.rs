//! The protocol of the ledger, and the one check of every write: an old ledger must be upgraded first.
//!
//! A chain never returns to an earlier protocol, unless it is recovered. So a later protocol is remembered, and an
//! earlier one is asked for again. One validator's word for an earlier one is not enough, because it may lag or lie.

use std::{
    sync::{Arc, MutexGuard, PoisonError, atomic::Ordering::Relaxed},
    time::Duration,
};

use cairn_api_types::Status;
use cairn_base::clock::Stopwatch;
use cairn_ledger::protocol::Protocol;

use crate::{Client, Result, TermsError, reads::STATUS};

/// The earliest protocol to which clients write.
const WRITABLE: Protocol = Protocol::V6;

/// For so long a client takes the chain and the protocol from the last status of its current validator.
const STATUS_KEPT_FOR: Duration = Duration::from_secs(60);

/// The time of each other validator to report a later protocol.
const SECOND_OPINION_WITHIN: Duration = Duration::from_secs(3);

/// What the statuses since the last recovery have shown.
#[derive(Default)]
pub(crate) struct KnownProtocol {
    /// The last status of protocol 3 or later.
    recent: Option<RecentStatus>,
    /// The time since no other validator had a later protocol.
    confirmed_old: Option<Stopwatch>,
}

struct RecentStatus {
    status: Arc<Status>,
    /// The index of its URL. Another validator is asked anew, because this one may have named a false chain.
    at: usize,
    age: Stopwatch,
}

#[doc(hidden)]
impl Client {
    /// Fails with [`TermsError::Protocol`] unless the ledger takes writes. Once it has passed, it makes no request.
    pub fn check_writable(&self) -> Result<()> {
        if self.is_writable() { Ok(()) } else { self.require(WRITABLE) }
    }

    /// The same for a read that an earlier protocol cannot answer.
    pub fn require(&self, needed: Protocol) -> Result<()> {
        if self.recent_status().is_some_and(|it| it.rules().includes(needed)) {
            return Ok(());
        }
        let (status, at) = self.status_at(STATUS)?;
        if status.rules().includes(needed) || self.later_status(&status, at, needed).is_some() {
            return Ok(());
        }
        let protocol = self.current_status()?.rules();
        if protocol.includes(needed) { Ok(()) } else { Err(TermsError::Protocol(protocol).into()) }
    }

    /// Whether the chain has protocol 4, and so the rules of registers. A node that lags first catches up, because it may not
    /// know of the upgrade. One without a quorum answers with what it has, so that reads go on.
    pub fn has_registers(&self) -> Result<bool> {
        if self.recent_status().is_some_and(|it| it.rules().has_registers()) {
            return Ok(true);
        }
        let status = self.status_for_read(Protocol::V4)?;
        let has_registers = status.rules().has_registers() || self.is_writable();
        if has_registers || !status.quorum || status.ready && status.lag == 0 {
            return Ok(has_registers);
        }
        self.current_height()?;
        Ok(self.status()?.rules().has_registers())
    }

    /// Whether the chain is known to have protocol 5.
    pub fn has_living_registers(&self) -> Result<bool> {
        Ok(self.status_with_protocol()?.rules().has_living_registers())
    }

    /// The status, for the chain and the protocol in it. A validator that has not caught up yet may not know of an upgrade.
    pub(crate) fn status_with_protocol(&self) -> Result<Arc<Status>> {
        if let Some(recent) = self.recent_status() {
            return Ok(recent);
        }
        let status = self.status_for_read(Protocol::V3)?;
        let is_current = status.ready && status.quorum && status.lag == 0;
        if is_current || status.rules().has_terms() {
            return Ok(Arc::new(status));
        }
        self.current_status().map(Arc::new)
    }

    /// A status, and the index of the URL that has given it.
    pub(crate) fn status_at(&self, path: &str) -> Result<(Status, usize)> {
        let answer = self.get(path)?;
        let status: Status = answer.json()?;
        self.note_status(&status, answer.at);
        Ok((status, answer.at))
    }

    pub(crate) fn forget_protocol(&self) {
        self.0.state.is_writable.store(false, Relaxed);
        *self.known_protocol() = KnownProtocol::default();
    }

    /// Whether a validator has reported a protocol that takes writes.
    pub fn is_writable(&self) -> bool {
        self.0.state.is_writable.load(Relaxed)
    }

    pub(crate) fn current_status(&self) -> Result<Status> {
        Ok(self.status_at(&format!("{STATUS}?current=true"))?.0)
    }

    /// Reads of an old ledger do not ask the other validators each time, because one may be down.
    fn status_for_read(&self, needed: Protocol) -> Result<Status> {
        let (status, at) = self.status_at(STATUS)?;
        let is_confirmed =
            self.known_protocol().confirmed_old.is_some_and(|it| it.elapsed() < STATUS_KEPT_FOR);
        if status.rules().includes(needed) || is_confirmed {
            return Ok(status);
        }
        Ok(self.later_status(&status, at, needed).unwrap_or(status))
    }

    /// The status of another validator of this chain that has the needed protocol. Requests then begin there.
    fn later_status(&self, old: &Status, first: usize, needed: Protocol) -> Option<Status> {
        let timeout = self.0.limits.request_timeout.min(SECOND_OPINION_WITHIN);
        for at in self.others(first) {
            if let Ok(status) = self.only(at, timeout).status()
                && status.chain_id == old.chain_id
                && status.rules().includes(needed)
            {
                self.prefer(at);
                self.note_status(&status, at);
                return Some(status);
            }
        }
        self.known_protocol().confirmed_old = Some(Stopwatch::start());
        None
    }

    fn note_status(&self, status: &Status, at: usize) {
        self.note_chain_of(&status.chain_id);
        if status.rules().includes(WRITABLE) {
            self.0.state.is_writable.store(true, Relaxed);
        }
        if status.rules().has_terms() {
            let status = Arc::new(status.clone());
            let recent = Some(RecentStatus { status, at, age: Stopwatch::start() });
            self.known_protocol().recent = recent;
        }
    }

    fn recent_status(&self) -> Option<Arc<Status>> {
        let known = self.known_protocol();
        let recent = known.recent.as_ref().filter(|it| it.at == self.current())?;
        (recent.age.elapsed() < STATUS_KEPT_FOR).then(|| Arc::clone(&recent.status))
    }

    fn known_protocol(&self) -> MutexGuard<'_, KnownProtocol> {
        self.0.state.protocol.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use cairn_ledger::ids::ChainId;
    use cairn_testing::stub::Stub;

    use crate::{
        ClassDefinition, Create, FreezeTarget, Move, SigningKey, TransactionId, Transfer, Update,
        Write, client_of, status_of, terms_in,
    };

    /// A validator that answers each request with its status.
    fn validator(protocol: u16) -> Stub {
        Stub::start(vec![(200, status_of(protocol, true).as_str()); 60])
    }

    fn key() -> SigningKey {
        SigningKey::from_seed([1; 32])
    }

    #[test]
    fn an_earlier_protocol_is_believed_only_of_a_validator_that_is_current() {
        let texts = [status_of(2, true), status_of(2, false), status_of(3, false)];
        let [current, starting, upgraded] = texts.each_ref().map(String::as_str);
        #[rustfmt::skip]
        let table = [
            (vec![(200, current)],                     Some(2)),
            (vec![(200, upgraded)],                    Some(3)),
            (vec![(200, starting), (200, upgraded)],   Some(3)),
            (vec![(200, starting), (503, "{}")],       None),
        ];
        for (answers, protocol) in table {
            let stub = Stub::start(answers.clone());
            let found = client_of(&[&stub]).status_with_protocol().ok().map(|it| it.protocol);
            assert_eq!(found, protocol, "{answers:?}");
        }
    }

    #[test]
    fn each_write_to_an_old_ledger_names_the_upgrade_and_sends_nothing() {
        let (key, id) = (key(), TransactionId([1; 32]));
        let (own, keys) = (key.public(), &[&key]);
        let transfer = Transfer::of(id).to(own, 1);
        let class = ClassDefinition::new("a", own);
        for protocol in 1..=5 {
            let stub = validator(protocol);
            let client = client_of(&[&stub]);
            let outcomes = [
                client.create(&Create::new("{}"), &key).map(drop),
                client.sign_create(&Create::new("{}").deterministic(), &key).map(drop),
                client.transfer(&transfer, keys).map(drop),
                client.sign_transfer(&transfer, keys).map(drop),
                client.prepare_transfer(&transfer, &[own]).map(drop),
                client.write_once(&[(Write::Transfer(&transfer), &key)], None).map(drop),
                client.declare_class(&class, keys).map(drop),
                client.prepare_update(&Update::new(id, 0, "{}"), &[own]).map(drop),
                client.accept_rules(&id, keys).map(drop),
                client.hand_over(&id, own, "null", keys).map(drop),
                client.prepare_freeze(&FreezeTarget::Asset(id), true, "why", &[own]).map(drop),
                client.lock(&Move::of(id, "south", own).amount(1), keys).map(drop),
                client.vote_for_policy(true, None, &key).map(drop),
                client.vote_to_close_class("a", &key).map(drop),
                client.admit_observer("audit", own, &key).map(drop),
            ];
            for (at, outcome) in outcomes.into_iter().enumerate() {
                let error = outcome.unwrap_err();
                let said = error.to_string();
                assert!(error.needs_upgrade() && !error.is_transient(), "{at}: {said}");
                assert!(said.contains(&format!("has protocol {protocol}")), "{at}: {said}");
                assert!(said.contains("cairn federation upgrade"), "{at}: {said}");
            }
            let asked = stub.asked();
            let reads = ["GET /api/v2/status", "POST /api/v2/funds"];
            let is_read = |it: &String| reads.iter().any(|read| it.starts_with(read));
            assert!(asked.iter().all(is_read), "{asked:?}");
        }
    }

    #[test]
    fn a_client_writes_as_soon_as_the_ledger_is_upgraded_and_then_asks_no_more() {
        let (old, new) = (status_of(5, true), status_of(6, true));
        let stub = Stub::start(vec![(200, &old), (200, &old), (200, &new)]);
        let client = client_of(&[&stub]);
        let sign = || client.sign_create(&Create::new("{}"), &key());
        assert!(sign().unwrap_err().needs_upgrade());
        sign().unwrap();
        sign().unwrap();
        assert_eq!(stub.asked().len(), 3);
    }

    #[test]
    fn a_validator_that_lags_catches_up_before_a_write_is_refused() {
        let (behind, new) = (status_of(5, false), status_of(6, true));
        let check = |second| {
            let stub = Stub::start(vec![(200, behind.as_str()), second]);
            client_of(&[&stub]).check_writable()
        };
        check((200, new.as_str())).unwrap();
        assert!(check((503, "{}")).unwrap_err().is_transient());
    }

    #[test]
    fn one_validator_that_reports_an_old_protocol_neither_stops_nor_weakens_a_write() {
        for protocol in 1..=5 {
            let stubs = [validator(protocol), Stub::silent(), validator(6)];
            let client = client_of(&stubs.each_ref());
            let signed = client.sign_create(&Create::new(r#"{"a":1}"#), &key()).unwrap();
            let made: serde_json::Value = serde_json::from_slice(&signed.bytes).unwrap();
            let metadata = &made["metadata"];
            assert_eq!(terms_in(&metadata.to_string()).unwrap().chain, Some(ChainId([0; 32])));
            assert!(metadata["$cairn"]["salt"].is_string(), "{metadata}");
            assert_eq!(client.url(), stubs[2].url);
        }
    }

    #[test]
    fn a_validator_of_another_chain_does_not_make_a_ledger_writable() {
        let other = status_of(6, true).replace(&"0".repeat(64), &"1".repeat(64));
        let stubs = [validator(5), Stub::start(vec![(200, &other)])];
        assert!(client_of(&stubs.each_ref()).check_writable().unwrap_err().needs_upgrade());
    }

    #[test]
    fn reads_ask_the_others_once_before_they_believe_an_old_protocol() {
        for (protocols, has_registers) in [([3, 6], true), ([3, 3], false)] {
            let stubs = protocols.map(validator);
            let client = client_of(&stubs.each_ref());
            for _ in 0..3 {
                assert_eq!(client.has_registers().unwrap(), has_registers);
            }
            assert_eq!(stubs[1].asked().len(), 1);
        }
    }
}
