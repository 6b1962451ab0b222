//! The hash that binds transactions into a group, which is committed as a whole or not at all.
//!
//! The hash of a member is the SHA3-256 of its canonical JSON with `id`, all fulfillments and
//! `metadata.$cairn.group.hash` null. The hash of the group is the SHA3-256 of the members' hashes in their order,
//! each as 64 hexadecimal digits. Every member has this hash in its metadata, so its signatures cover all members.

use std::{borrow::Cow, iter::once};

use super::{Parsed, RESERVED, canonical::Canonical, prepared::Prepared};
use crate::{
    ids::Hash,
    json::{self, JsonError, Strictness, Value},
    refusal::{Refusal, SchemaFault},
    sponge::{Sponge, absorb, digests},
    terms::{GroupMember, set_member},
};

/// The hash of a group, from the [hashes of its members](Parsed::member_hash) in their order.
pub fn combined(members: impl IntoIterator<Item = Hash>) -> Hash {
    let text: String = members.into_iter().map(|hash| hash.to_string()).collect();
    let mut sponge = [Sponge::default()];
    absorb(sponge.iter_mut().zip(once(once(text.as_bytes()))));
    Hash(digests(&mut sponge).next().expect("each sponge has a digest"))
}

/// The hash of a group, from the JSON of its members, signed or not. A party compares it with the hash in
/// its own member before it signs.
///
/// # Errors
/// When a member is not JSON.
pub fn hash(members: &[&[u8]]) -> Result<Hash, JsonError> {
    let mut hashes = Vec::new();
    for text in members {
        hashes.push(member_hash(&json::parse(text, Strictness::Strict)?));
    }
    Ok(combined(hashes))
}

/// Makes a group of transactions, each of which must already name its chain and a deadline. Their texts change, so the
/// result has no signatures.
pub fn bind(members: &[Prepared]) -> Vec<Prepared> {
    // A `Value::Number` borrows its digits. These are the digits of each index and, last, of the size.
    let numbers: Vec<_> = (0..=members.len()).map(|number| number.to_string()).collect();
    let mut values: Vec<_> = members.iter().map(Prepared::to_value).collect();
    for (value, index) in values.iter_mut().zip(&numbers) {
        set_in_group(value, "index", Value::Number(index));
        set_in_group(value, "size", Value::Number(&numbers[members.len()]));
    }
    let hash = combined(values.iter().map(member_hash));
    for value in &mut values {
        set_in_group(value, "hash", Value::String(Cow::Owned(hash.to_string())));
    }
    members.iter().zip(&values).map(|(member, value)| member.with_value(value)).collect()
}

/// The members of the group at the beginning of `transactions`. `None` unless all members are there, in their order,
/// and have the hash of the group.
pub fn leading<'t>(transactions: impl IntoIterator<Item = &'t Parsed>) -> Option<Vec<&'t Parsed>> {
    let mut transactions = transactions.into_iter().peekable();
    let first = transactions.peek()?.group()?;
    let mut members = Vec::new();
    for index in 0..first.size {
        let member = transactions.next()?;
        if member.group() != Some(GroupMember { index, ..first }) {
            return None;
        }
        members.push(member);
    }
    let is_bound = combined(members.iter().filter_map(|member| member.member_hash())) == first.hash;
    // `planted!` is false except in tests that plant this bug to prove that they find it.
    (is_bound || planted!(GroupHashIgnored)).then_some(members)
}

pub(super) fn member_hash(transaction: &Value<'_>) -> Hash {
    let mut without_group_hash = transaction.clone();
    set_in_group(&mut without_group_hash, "hash", Value::Null);
    Canonical::new(&without_group_hash).hash().signing.body_hash()
}

/// The refusal of a member whose id covers its numbers as they were sent, and not in their canonical spelling. The hash
/// of a member always covers the canonical spelling. So without this refusal, two transactions with different bodies
/// could be the same member. The group could be committed with one of them, while the other is refused as `EXPIRED`, as
/// if that member had never been committed.
pub(super) fn respelled_member_refusal() -> Refusal {
    let message = "`metadata.$cairn.group` needs numbers spelled as Python does, such as 1e-07: send others as strings";
    Refusal::Schema { fault: SchemaFault::Value, message: message.to_owned() }
}

fn set_in_group<'a>(transaction: &mut Value<'a>, name: &str, value: Value<'a>) {
    set_member(transaction, &["metadata", RESERVED, "group", name], value);
}
