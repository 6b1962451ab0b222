//! Fairness among clients: the order in which they are served, and which of them is refused first.
//!
//! [`FairQueue`] is self-clocked fair queueing. An item's [`Turn`] is the work that its client has queued up to and
//! including it, counted from the turn that was served last. So the first item of a client passes any long queue.
//!
//! [`has_room`] decides whom a full mempool refuses: the less room is free, the less a single client may hold. That
//! needs no eviction, so a transaction that was accepted stays.

use std::collections::{BTreeMap, HashMap};

/// Clients with short queues may exceed a limit by the limit divided by this.
const OVERFLOW_DIVISOR: usize = 4;

/// The sender of transactions, as far as a node can tell senders apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ClientId {
    /// This process, for the transactions that it submits itself, such as its votes in elections.
    Node,
    /// An IPv4 address, or an IPv6 network of 64 bits.
    Network(u128),
    /// The first 16 bytes of an observer's key, or of the hash of an API key's name or a token's subject.
    Credential(u128),
}

impl ClientId {
    /// The client with this key or hash.
    pub fn from_credential(bytes: &[u8; 32]) -> Self {
        Self::Credential(u128::from_be_bytes(*bytes.first_chunk().expect("it has 32 bytes")))
    }
}

/// The most that all clients together can hold under a limit.
pub(crate) fn with_overflow(limit: usize) -> usize {
    limit.saturating_add(limit / OVERFLOW_DIVISOR)
}

/// Whether a client that holds `own` of `total` units may take `wanted` more.
///
/// Up to the limit every client may. Beyond it a client may hold at most as much as stays free, so the longest
/// queue is refused first, and a single client never gets more than the limit.
pub fn has_room(limit: usize, total: usize, own: usize, wanted: usize) -> bool {
    if wanted == 0 || total + wanted <= limit {
        return true;
    }
    let Some(free) = with_overflow(limit).checked_sub(total + wanted) else { return false };
    own + wanted <= free
}

/// The place of an item in a [`FairQueue`]. Lower turns are served first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Turn(u64);

/// A queue in which clients take turns. The items of one client keep their order, unless one has to wait for an
/// item of another client.
#[derive(Debug)]
pub struct FairQueue<T> {
    items: BTreeMap<QueuePosition, Queued<T>>,
    /// The turn up to which each client has queued work. Has only clients with an item.
    last_turns: HashMap<ClientId, Turn>,
    /// The highest turn that was served.
    served: Turn,
    /// The number of items that were ever added. It orders the items that have the same turn.
    arrivals: u64,
}

/// Orders items by turn, and then by arrival.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct QueuePosition {
    turn: Turn,
    arrival: u64,
}

#[derive(Debug)]
struct Queued<T> {
    client: ClientId,
    item: T,
}

impl<T> Default for FairQueue<T> {
    fn default() -> Self {
        Self { items: BTreeMap::new(), last_turns: HashMap::new(), served: Turn(0), arrivals: 0 }
    }
}

impl<T> FairQueue<T> {
    /// Adds an item that takes `cost` units of work, and returns its turn.
    ///
    /// The item is served after the item with the turn `after`. The client's later items do not inherit that delay.
    /// An item with a cost of 0, and the same `after` as the client's last item, gets the turn of that last item.
    pub fn push(&mut self, client: ClientId, cost: usize, after: Turn, item: T) -> Turn {
        let last_turn = self.last_turns.entry(client).or_default();
        let Turn(start) = self.served.max(*last_turn);
        *last_turn = Turn(start + cost as u64);
        let turn = after.max(*last_turn);
        self.insert(turn, client, item);
        turn
    }

    /// Adds an item that is served before all that [`Self::push`] has added. It costs no client a turn.
    pub fn push_first(&mut self, item: T) {
        self.insert(Turn(0), ClientId::Node, item);
    }

    /// The item that is served next.
    pub fn front(&self) -> Option<&T> {
        self.items.first_key_value().map(|(_, queued)| &queued.item)
    }

    /// Removes the item that is served next.
    pub fn pop(&mut self) -> Option<T> {
        let (QueuePosition { turn, .. }, Queued { client, item }) = self.items.pop_first()?;
        self.served = self.served.max(turn);
        if self.last_turns.get(&client).is_some_and(|last_turn| *last_turn <= turn) {
            self.last_turns.remove(&client);
        }
        assert!(self.last_turns.len() <= self.items.len(), "a client remains without an item");
        Some(item)
    }

    /// Removes the items for which `keep` is false, without serving them. The others keep their turns.
    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&T) -> bool) {
        self.items.retain(|_, queued| keep(&queued.item));
        // `pop` forgets a client at its last turn, so that turn must not lie beyond the client's last item.
        let old_turns = std::mem::take(&mut self.last_turns);
        for (position, queued) in &self.items {
            if let Some(&old_turn) = old_turns.get(&queued.client) {
                self.last_turns.insert(queued.client, old_turn.min(position.turn));
            }
        }
    }

    /// Whether a further item of this client would come after all items that wait.
    pub fn ends_with(&self, client: ClientId) -> bool {
        let Some((last, _)) = self.items.last_key_value() else { return true };
        self.last_turns.get(&client) == Some(&last.turn)
    }

    /// The number of items of all clients.
    pub fn len(&self) -> usize {
        self.items.len()
    }

    /// Whether no client has an item.
    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    #[cfg(test)]
    pub(crate) fn items(&self) -> impl Iterator<Item = &T> {
        self.items.values().map(|queued| &queued.item)
    }

    fn insert(&mut self, turn: Turn, client: ClientId, item: T) {
        self.arrivals += 1;
        self.items.insert(QueuePosition { turn, arrival: self.arrivals }, Queued { client, item });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each item is the letter of its client, and its cost. A `-` serves one item.
    fn served(script: &[(char, usize)]) -> String {
        let mut queue = FairQueue::default();
        let mut order = String::new();
        for &(client, cost) in script {
            match client {
                '-' => order.extend(queue.pop()),
                _ => _ = queue.push(ClientId::Network(client.into()), cost, Turn(0), client),
            }
        }
        order.extend(std::iter::from_fn(|| queue.pop()));
        assert!(queue.last_turns.is_empty(), "clients that do not wait take no memory");
        order
    }

    #[test]
    fn clients_get_equal_work() {
        let a = ('a', 1);
        let b = ('b', 1);
        let serve = ('-', 0);
        #[rustfmt::skip]
        let table: [(&[_], _, _); _] = [
            (&[a, a, a, b, b],                     "ababa",  "they take turns"),
            (&[('a', 3), ('a', 3), b, b, b, b],    "bbabba", "large items count for more"),
            (&[a, a, a, a, serve, serve, b, b],    "aaabab", "a pause earns no credit"),
            (&[a, ('a', 0), ('a', 0), a, b],       "aaaba",  "a group stays together"),
        ];
        for (script, expected, why) in table {
            assert_eq!(served(script), expected, "{why}");
        }
    }

    #[test]
    fn removed_items_leave_no_client_behind() {
        let mut queue = FairQueue::default();
        for (client, item) in [(1, 'a'), (1, 'x'), (2, 'x'), (3, 'b')] {
            queue.push(ClientId::Network(client), 1, Turn(0), item);
        }
        queue.retain(|item| *item != 'x');
        let order: String = std::iter::from_fn(|| queue.pop()).collect();
        assert_eq!(order, "ab");
        assert!(queue.last_turns.is_empty());
    }

    #[test]
    fn the_longest_queue_is_refused_first() {
        #[rustfmt::skip]
        let table = [
            // total, own, wanted
            (( 99,  99, 1), true,  "one client gets the whole limit"),
            ((100, 100, 1), false, "and no more"),
            ((100,   0, 9), true,  "another one still gets in"),
            ((110,  30, 1), false, "a long queue"),
            ((110,   5, 1), true,  "a short queue beside it"),
            ((124,   0, 1), false, "the overflow has its own limit"),
            ((124, 100, 0), true,  "what is pending already needs no room"),
        ];
        for ((total, own, wanted), expected, why) in table {
            assert_eq!(has_room(100, total, own, wanted), expected, "{why}");
        }
    }
}
