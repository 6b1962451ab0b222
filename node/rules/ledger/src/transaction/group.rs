//! The hash that binds transactions into a group, which is committed as a whole or not at all.
//!
//! The hash of a member is the SHA3-256 of its canonical JSON with `id`, all fulfillments and
//! `metadata.$cairn.group.hash` null. The hash of the group is the SHA3-256 of these in their order, each as 64
//! hexadecimal digits. So each signer signs all members.

use std::{borrow::Cow, iter::once};

use super::{
    Parsed, RESERVED,
    canonical::Canonical,
    prepared::Prepared,
    sponge::{Sponge, absorb, digests},
};
use crate::{
    ids::Hash,
    json::{self, JsonError, Strictness, Value},
    refusal::{Refusal, SchemaFault},
    terms::{GroupMember, set},
};

fn set_in_group<'a>(transaction: &mut Value<'a>, name: &str, value: Value<'a>) {
    set(transaction, &["metadata", RESERVED, "group", name], value);
}

pub(super) fn member_hash(transaction: &Value<'_>) -> Hash {
    let mut without = transaction.clone();
    set_in_group(&mut without, "hash", Value::Null);
    Canonical::of(&without).hash().1.body_hash()
}

/// The refusal of a member whose id covers another spelling of numbers than its hash. It could have two
/// bodies, of which one is committed and the other expires.
pub(super) fn respelled() -> Refusal {
    let message = "`metadata.$cairn.group` needs numbers spelled as Python does, such as 1e-07: send others as strings";
    Refusal::Schema { fault: SchemaFault::Value, message: message.to_owned() }
}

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
    let one = |text: &&[u8]| json::parse(text, Strictness::Strict).map(|it| member_hash(&it));
    members.iter().map(one).collect::<Result<Vec<_>, _>>().map(combined)
}

/// Makes a group of transactions, each of which names its chain and a deadline. The result has no signatures.
pub fn bind(members: &[Prepared]) -> Vec<Prepared> {
    let numbers: Vec<_> = (0..=members.len()).map(|number| number.to_string()).collect();
    let mut values: Vec<_> = members.iter().map(Prepared::value).collect();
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

/// The members of the whole group with which these transactions begin, if they do.
pub fn leading<'t>(transactions: impl IntoIterator<Item = &'t Parsed>) -> Option<Vec<&'t Parsed>> {
    let mut transactions = transactions.into_iter().peekable();
    let first = transactions.peek()?.group()?;
    let next =
        |index| transactions.next_if(|it| it.group() == Some(GroupMember { index, ..first }));
    let members = (0..first.size).map(next).collect::<Option<Vec<_>>>()?;
    let is_bound = combined(members.iter().filter_map(|it| it.member_hash())) == first.hash;
    (is_bound || planted!(GroupHashIgnored)).then_some(members)
}
