//! Numbers for public keys and assets, so that rows name them in a few bytes. No answer shows these numbers.

use crate::{
    rows::Family,
    table::{Result, Table},
};

pub(crate) const COUNT: &[u8] = &[Family::Count as u8];

/// The number of a key or an asset; `None` if no row names it.
pub(crate) fn number_of(table: &Table, name: &[u8; 32]) -> Result<Option<u64>> {
    table.get(&Family::Number.key(name))
}

/// The key or the asset with a number.
pub(crate) fn name_of(table: &Table, number: u64) -> Result<[u8; 32]> {
    table.required(&Family::Name.key(&number))
}

/// The number of a key or an asset, which gets the next one if it has none. Only the writer calls it.
pub(crate) fn assign(table: &Table, name: &[u8; 32]) -> Result<u64> {
    let key = Family::Number.key(name);
    if let Some(number) = table.get_and_cache(&key)? {
        return Ok(number);
    }
    let number: u64 = table.get_and_cache(COUNT)?.unwrap_or(0);
    table.put(COUNT, &(number + 1));
    table.put(&Family::Name.key(&number), name);
    table.put(&key, &number);
    Ok(number)
}
