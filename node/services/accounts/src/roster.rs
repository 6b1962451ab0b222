//! A list at any height, such as the assets of a key.
//!
//! Members are numbered as they enter; one that returns gets a new number. A tree over the numbers has the
//! height at which each member left, and for each subtree the height at which its last member left. So a reader
//! skips a million former members in about ten lookups, at any height.

use cairn_ledger::ids::Height;

use crate::{
    reader::Listed,
    rows::{Row, encode},
    table::{Result, Table},
};

/// The number of children of a node.
const FANOUT: u64 = 16;

/// The level of the members themselves. The nodes above them begin at 1.
pub(crate) const MEMBERS: u8 = 0;

/// The children of a node that have left, each with that height.
type Node = Vec<(u8, Height)>;

/// One list. The row with this key counts its numbers; the keys of the others continue with level and number.
pub(crate) struct Roster<'t>(pub(crate) &'t Table, pub(crate) Vec<u8>);

impl Roster<'_> {
    /// Adds a member, and returns its number.
    pub(crate) fn enter(self, member: impl Row, height: Height) -> Result<u64> {
        let number: u64 = self.0.get_and_cache(&self.1)?.unwrap_or(0);
        self.0.put(&self.key(MEMBERS, number), &(height, member));
        self.0.put(&self.1, &(number + 1));
        Ok(number)
    }

    pub(crate) fn leave(&self, mut number: u64, height: Height) -> Result<()> {
        for level in 1.. {
            let key = self.key(level, number / FANOUT);
            let mut node: Node = self.0.get_and_cache(&key)?.unwrap_or_default();
            node.push(((number % FANOUT) as u8, height));
            self.0.put(&key, &node);
            if node.len() < FANOUT as usize {
                break;
            }
            number /= FANOUT;
        }
        Ok(())
    }

    /// Reads the row that [`Self::leave`] always needs into the cache.
    pub(crate) fn prefetch_leaving(&self, number: u64) {
        self.0.prefetch(&self.key(1, number / FANOUT));
    }

    /// Up to `most` members at a height, from the number `from` on.
    pub(crate) fn at<T: Row>(
        &self,
        height: Height,
        mut from: u64,
        most: usize,
    ) -> Result<Listed<T>> {
        let mut items = Vec::new();
        loop {
            from = self.skip_former(height, from)?;
            let member = self.0.get::<(Height, T)>(&self.key(MEMBERS, from))?;
            match member.filter(|(entered, _)| *entered <= height) {
                None => return Ok(Listed { items, next: None }),
                Some(_) if items.len() == most => return Ok(Listed { items, next: Some(from) }),
                Some((_, member)) => items.push(member),
            }
            from += 1;
        }
    }

    /// The first number from `number` on that had not left at a height. It may be unused.
    fn skip_former(&self, height: Height, mut number: u64) -> Result<u64> {
        let mut level = 1;
        loop {
            let parent = number / FANOUT;
            let node: Node = self.0.get(&self.key(level, parent))?.unwrap_or_default();
            let has_left =
                |child| node.iter().any(|(it, left)| u64::from(*it) == child && *left <= height);
            (level, number) = match (number % FANOUT..FANOUT).find(|child| !has_left(*child)) {
                Some(child) if level == 1 => return Ok(parent * FANOUT + child),
                Some(child) => (level - 1, (parent * FANOUT + child) * FANOUT),
                None => (level + 1, parent + 1),
            };
        }
    }

    fn key(&self, level: u8, number: u64) -> Vec<u8> {
        [&self.1[..], &[level], &encode(&number)].concat()
    }
}
