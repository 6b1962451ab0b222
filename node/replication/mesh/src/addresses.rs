//! Where the peers may listen. An address proves nothing: all are tried in turn, and the member key that answers
//! decides.
//!
//! A validator that moves reaches the others by itself, but two that have moved know only each other's old address.
//! So each validator sends an *announcement* to its peers: its own address, and those that other validators have
//! given for themselves. An announced address is tried besides the known ones, and never replaces one.
//!
//! Another validator's address counts only if at least a third of the voting power reports it. Otherwise one liar
//! could name a proxy of its own, which passes the handshake on, and then delays the frames of two honest validators.
//!
//! An announcement is a one-way message on the channel for blocks, where programs that do not know it ignore it:
//! a tag, then a line `NAME HOST:PORT` for each validator.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_ledger::planted;
use parking_lot::Mutex;

use super::{
    Channel, Peer,
    frame::{Frame, Kind},
};

const TAG: &str = "cairn/addresses\0";

/// Room for a host name of 255 bytes, a colon, and a port of five digits.
const ADDRESS_BYTES_MAX: usize = 261;

/// An announcement with the longest names and addresses of the most validators is shorter.
const ANNOUNCEMENT_BYTES_MAX: usize = 64 * 1024;

/// Addresses as host:port, by the names of validators.
pub type Addresses = BTreeMap<String, String>;

/// The addresses of the peers of one mesh.
#[derive(Default)]
pub(super) struct AddressBook {
    /// The names of the peers by index. Guests have none, so their announcements are ignored.
    names: Vec<String>,
    me: Peer,
    /// From the chain and the configuration.
    fixed: BTreeMap<Peer, Vec<String>>,
    learned: Mutex<LearnedAddresses>,
}

/// The addresses that change while the mesh runs.
#[derive(Default)]
struct LearnedAddresses {
    /// The addresses that this member's operator has listed in `addresses.toml`.
    listed: Addresses,
    /// The address that each validator has announced for itself, in this epoch or earlier.
    announced: Addresses,
    /// The last announcement of each peer.
    reported: BTreeMap<Peer, Addresses>,
    /// The addresses that enough of these announcements agree on.
    confirmed: Addresses,
    /// The announcement of this validator. Empty while it has nothing to announce.
    announcement: Bytes,
}

/// One line of an announcement.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ReportedAddress<'a> {
    name: &'a str,
    address: &'a str,
}

impl AddressBook {
    pub(super) fn new(names: Vec<String>, me: Peer, fixed: BTreeMap<Peer, Vec<String>>) -> Self {
        Self { names, me, fixed, learned: Mutex::default() }
    }

    /// The addresses of a peer that depend on no peer's word.
    pub(super) fn configured(&self, peer: Peer) -> Vec<String> {
        let mut configured = self.fixed.get(&peer).cloned().unwrap_or_default();
        let learned = self.learned.lock();
        add_new(&mut configured, self.name(peer).and_then(|name| learned.listed.get(name)));
        configured
    }

    /// The addresses at which a peer is dialled, the most trusted first.
    pub(super) fn all(&self, peer: Peer) -> Vec<String> {
        let mut all = self.configured(peer);
        let Some(name) = self.name(peer) else { return all };
        let learned = self.learned.lock();
        add_new(&mut all, learned.announced.get(name));
        add_new(&mut all, learned.confirmed.get(name));
        all
    }

    /// Confirms the reported addresses for whose reporters `are_enough` holds, and no others.
    pub(super) fn confirm(&self, are_enough: impl Fn(&[Peer]) -> bool) {
        let mut learned = self.learned.lock();
        let mut reporters: BTreeMap<ReportedAddress<'_>, Vec<Peer>> = BTreeMap::new();
        for (peer, reported) in &learned.reported {
            for (name, address) in reported {
                reporters.entry(ReportedAddress { name, address }).or_default().push(*peer);
            }
        }
        reporters.retain(|_, peers| are_enough(peers) || planted!(OnePeerConfirmsAddress));
        let mut confirmed = Addresses::new();
        // Two addresses of one validator may both have enough reporters. The one that sorts last is kept.
        for ReportedAddress { name, address } in reporters.into_keys() {
            confirmed.insert(name.to_owned(), address.to_owned());
        }
        learned.confirmed = confirmed;
    }

    pub(super) fn announced(&self) -> Addresses {
        self.learned.lock().announced.clone()
    }

    pub(super) fn announcement(&self) -> Option<Bytes> {
        let announcement = self.learned.lock().announcement.clone();
        if announcement.is_empty() { None } else { Some(announcement) }
    }

    /// Stores the `listed` addresses, and builds this validator's announcement again. Returns the announcement if it
    /// has changed. `remembered` has addresses that peers announced earlier; they count for peers that have announced
    /// nothing since.
    pub(super) fn update(&self, listed: &Addresses, remembered: &Addresses) -> Option<Bytes> {
        let mut learned = self.learned.lock();
        learned.listed.clone_from(listed);
        for (name, address) in remembered {
            learned.announced.entry(name.clone()).or_insert_with(|| address.clone());
        }
        let mut lines = String::new();
        for (peer, name) in (0..).zip(&self.names) {
            // The own address comes from the operator's list. Of the others, only their own word is passed on.
            let addresses = if self.me == peer { listed } else { &learned.announced };
            if let Some(address) = addresses.get(name) {
                lines += &format!("{name} {address}\n");
            }
        }
        let announcement = Bytes::from(format!("{TAG}{lines}"));
        if lines.is_empty() || announcement == learned.announcement {
            return None;
        }
        learned.announcement = announcement.clone();
        Some(announcement)
    }

    pub(super) fn is_announcement(frame: &Frame) -> bool {
        frame.channel == Channel::Blocks
            && frame.kind == Kind::OneWay
            && frame.payload.starts_with(TAG.as_bytes())
    }

    /// Replaces a peer's last announcement. Lines that name no validator or no address are ignored.
    pub(super) fn receive(&self, from: Peer, announcement: &[u8]) {
        let Some(sender) = self.name(from) else { return };
        if announcement.len() > ANNOUNCEMENT_BYTES_MAX {
            return;
        }
        let text = String::from_utf8_lossy(announcement);
        let mut reported = Addresses::new();
        for line in text.trim_start_matches(TAG).lines() {
            let Some((name, address)) = line.split_once(' ') else { continue };
            let is_validator = self.names.iter().any(|validator| validator == name);
            if is_validator && is_address(address) {
                reported.insert(name.to_owned(), address.to_owned());
            }
        }
        let mut learned = self.learned.lock();
        if let Some(own_address) = reported.get(sender) {
            learned.announced.insert(sender.clone(), own_address.clone());
        }
        learned.reported.insert(from, reported);
    }

    fn name(&self, peer: Peer) -> Option<&String> {
        self.names.get(usize::from(peer))
    }
}

/// The order in which one task tries the addresses of a peer.
#[derive(Default)]
pub(super) struct Rotation(Vec<String>);

impl Rotation {
    /// The address to try, among `addresses`. A new one comes last, so that a peer that keeps announcing
    /// others cannot take the turn of the right one.
    pub(super) fn current(&mut self, addresses: &[String]) -> Option<String> {
        self.0.retain(|address| addresses.contains(address));
        add_new(&mut self.0, addresses);
        self.0.first().cloned()
    }

    pub(super) fn advance(&mut self) {
        if !self.0.is_empty() {
            self.0.rotate_left(1);
        }
    }
}

/// Whether a text has the form and the length of host:port.
pub fn is_address(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:[]".contains(&byte);
    text.contains(':') && text.len() <= ADDRESS_BYTES_MAX && text.bytes().all(is_allowed)
}

/// Appends the addresses that the list does not have.
fn add_new<'a>(list: &mut Vec<String>, addresses: impl IntoIterator<Item = &'a String>) {
    for address in addresses {
        if !list.contains(address) {
            list.push(address.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The book of alice, who has one address of carol.
    fn book() -> AddressBook {
        let names = ["alice", "bob", "carol"].map(String::from).to_vec();
        AddressBook::new(names, 0, BTreeMap::from([(2, vec!["carol:1".to_owned()])]))
    }

    #[test]
    fn a_report_has_one_valid_address_for_each_peer_and_is_not_passed_on() {
        let long = format!("carol {}:1", "x".repeat(260));
        let many = "carol a:1\n".repeat(7000);
        #[rustfmt::skip]
        let table = [
            (1, "carol a:1\ncarol b:1\nmallory c:1", "carol:1 b:1", "two addresses, and a stranger"),
            (1, "carol http://a:1/b",                "carol:1",     "no address"),
            (1, long.as_str(),                       "carol:1",     "a long address"),
            (1, many.as_str(),                       "carol:1",     "a long message"),
            (3, "carol a:1",                         "carol:1",     "a guest"),
        ];
        for (from, lines, expected, why) in table {
            let book = book();
            book.receive(from, format!("{TAG}carol earlier:1").as_bytes());
            book.receive(from, TAG.as_bytes());
            book.receive(from, format!("{TAG}{lines}").as_bytes());
            book.confirm(|peers| peers.len() > 1);
            assert_eq!(book.all(2), ["carol:1"], "one peer's word: {why}");
            book.confirm(|_| true);
            assert_eq!(book.all(2).join(" "), expected, "{why}");
            assert_eq!(book.configured(2), ["carol:1"], "{why}");
            assert_eq!(book.update(&Addresses::new(), &Addresses::new()), None, "{why}");
        }
    }

    #[test]
    #[should_panic(expected = "one peer's word")]
    fn the_planted_trust_in_one_peer_is_found() {
        planted::with_bug(
            planted::Bug::OnePeerConfirmsAddress,
            a_report_has_one_valid_address_for_each_peer_and_is_not_passed_on,
        );
    }

    #[test]
    fn a_liar_that_keeps_announcing_addresses_takes_every_second_turn_at_most() {
        let book = book();
        let mut rotation = Rotation::default();
        let mut right = 0;
        for port in 1..=100 {
            book.receive(2, format!("{TAG}carol wrong:{port}").as_bytes());
            right += u32::from(rotation.current(&book.all(2)).unwrap() == "carol:1");
            rotation.advance();
        }
        assert!(right >= 50, "{right}");
    }
}
