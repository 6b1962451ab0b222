//! The members that may connect without being validators, and their indexes.
//!
//! Such a *guest* follows the chain, and dials the validators. Services address every peer by an index, so a guest gets
//! one above those of the validators. It is valid only in this process.

use std::collections::BTreeMap;

use cairn_ledger::ids::PublicKey;

use super::{Contact, FORMER_MEMBER, Peer};

/// A guest keeps its index until it is removed. Then the index is free for another guest.
#[derive(Debug, Default)]
pub(super) struct Guests(BTreeMap<Peer, Contact>);

impl Guests {
    /// Replaces the guests, and returns the indexes of the removed ones. The indexes of guests follow those of
    /// `members`. A guest is left out if no index is free.
    pub(super) fn replace(&mut self, guests: Vec<Contact>, members: &[PublicKey]) -> Vec<Peer> {
        let mut removed = Vec::new();
        for (peer, member_key) in self.keys() {
            if guests.iter().all(|guest| guest.member_key != member_key) {
                removed.push(peer);
            }
        }
        for peer in &removed {
            self.0.remove(peer);
        }
        let first_index = Peer::try_from(members.len()).unwrap_or(FORMER_MEMBER);
        for guest in guests {
            let has_index = members.contains(&guest.member_key)
                || self.keys().any(|(_, member_key)| member_key == guest.member_key);
            if has_index {
                continue;
            }
            let free_index = (first_index..FORMER_MEMBER).find(|index| !self.0.contains_key(index));
            if let Some(index) = free_index {
                self.0.insert(index, guest);
            }
        }
        removed
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = (Peer, PublicKey)> + '_ {
        self.0.iter().map(|(peer, guest)| (*peer, guest.member_key))
    }

    pub(super) fn name(&self, peer: Peer) -> Option<String> {
        self.0.get(&peer).map(|guest| guest.name.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn guest(number: u32) -> Contact {
        let mut key = [0; 32];
        key[..4].copy_from_slice(&number.to_be_bytes());
        Contact { name: number.to_string(), member_key: PublicKey(key), addresses: Vec::new() }
    }

    #[test]
    fn no_number_of_proposed_guests_reaches_the_index_of_a_validator() {
        let members = [0, 1, 2, 3].map(|number| guest(number).member_key);
        let mut guests = Guests::default();
        assert!(guests.replace(vec![guest(4), guest(5), guest(0)], &members).is_empty());
        for number in 6..70_000 {
            assert_eq!(guests.replace(vec![guest(number), guest(4)], &members), [5]);
            let expected = [(4, guest(4).member_key), (5, guest(number).member_key)];
            assert!(guests.keys().eq(expected), "{number}");
        }
    }
}
