//! The members that may connect without being validators, and their indexes.

use std::collections::BTreeMap;

use cairn_ledger::ids::PublicKey;

use super::{Contact, FORMER_MEMBER, Peer};

/// A guest keeps its index while it is admitted. Then the index is free for another guest.
#[derive(Debug, Default)]
pub(super) struct Guests(BTreeMap<Peer, Contact>);

impl Guests {
    /// Replaces the guests. Their indexes follow those of `members`, and guests beyond the last index
    /// are not admitted. Returns the indexes of the guests that are admitted no more.
    pub(super) fn admit(&mut self, admitted: Vec<Contact>, members: &[PublicKey]) -> Vec<Peer> {
        let stays = |guest: &Contact| admitted.iter().any(|it| it.member_key == guest.member_key);
        let gone = self.0.extract_if(.., |_, guest| !stays(guest)).map(|(peer, _)| peer).collect();
        let first = Peer::try_from(members.len()).unwrap_or(FORMER_MEMBER);
        for guest in admitted {
            let key = guest.member_key;
            if !members.contains(&key)
                && self.keys().all(|(_, known)| known != key)
                && let Some(free) = (first..FORMER_MEMBER).find(|it| !self.0.contains_key(it))
            {
                self.0.insert(free, guest);
            }
        }
        gone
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
        assert!(guests.admit(vec![guest(4), guest(5), guest(0)], &members).is_empty());
        for number in 6..70_000 {
            assert_eq!(guests.admit(vec![guest(number), guest(4)], &members), [5]);
            let expected = [(4, guest(4).member_key), (5, guest(number).member_key)];
            assert!(guests.keys().eq(expected), "{number}");
        }
    }
}
