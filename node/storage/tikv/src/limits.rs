//! Size limits, checked before a request is sent. An entry of TiKV's Raft log has at most 8 MiB.
//! TiKV may confirm a larger write at first, and then block all readers of its keys.

use crate::{CallError, Write};

/// Maximum length of a key, in bytes. TiKV's own limit is twice that, after encoding.
const KEY_BYTES_MAX: usize = 4 << 10;
/// Maximum size of a value, in bytes. Only the calls that commit a large value alone, such as an insert, allow that
/// much.
const VALUE_BYTES_MAX: usize = 6 << 20;
/// Maximum size of all keys and values of one atomic write or update, in bytes.
const WRITE_BYTES_MAX: usize = 4 << 20;

/// Why a key, a value or a write is outside of its limits.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct InvalidSize(String);

impl From<InvalidSize> for CallError {
    fn from(invalid: InvalidSize) -> Self {
        Self::Refused(invalid.0)
    }
}

pub(crate) fn check_key(key: &[u8]) -> Result<(), InvalidSize> {
    if (1..=KEY_BYTES_MAX).contains(&key.len()) {
        return Ok(());
    }
    let bytes = key.len();
    Err(InvalidSize(format!("a key has {bytes} bytes; it must have 1 to {KEY_BYTES_MAX}")))
}

/// Empty values are refused, because TiKV's reads do not distinguish them from missing keys.
pub(crate) fn check_pair(key: &[u8], value: &[u8]) -> Result<(), InvalidSize> {
    check_key(key)?;
    if (1..=VALUE_BYTES_MAX).contains(&value.len()) {
        return Ok(());
    }
    let bytes = value.len();
    Err(InvalidSize(format!("a value has {bytes} bytes; it must have 1 to {VALUE_BYTES_MAX}")))
}

pub(crate) fn check_writes(writes: &[Write]) -> Result<(), InvalidSize> {
    for write in writes {
        match write {
            Write::Put(key, value) => check_pair(key, value)?,
            Write::Delete(key) => check_key(key)?,
        }
    }
    let bytes = total_bytes(writes);
    if bytes <= WRITE_BYTES_MAX {
        return Ok(());
    }
    Err(InvalidSize(format!("one write has {bytes} bytes; it must have at most {WRITE_BYTES_MAX}")))
}

pub(crate) fn total_bytes(writes: &[Write]) -> usize {
    let write_bytes = |write: &Write| match write {
        Write::Put(key, value) => key.len() + value.len(),
        Write::Delete(key) => key.len(),
    };
    writes.iter().map(write_bytes).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_beyond_tikvs_limits_are_refused() {
        let put = |key, value| Write::Put(vec![1; key], vec![1; value]);
        #[rustfmt::skip]
        let table = [
            (vec![put(1, 1)],                        true,  "the smallest"),
            (vec![put(4096, 1)],                     true,  "the longest key"),
            (vec![put(4097, 1)],                     false, "a longer key"),
            (vec![put(0, 1)],                        false, "no key"),
            (vec![Write::Delete(vec![])],            false, "no key"),
            (vec![put(1, 0)],                        false, "no value"),
            (vec![put(1, (4 << 20) - 1)],            true,  "as much as fits together"),
            (vec![put(1, 4 << 20)],                  false, "a byte more"),
            (vec![put(2, 2 << 20), put(1, 2 << 20)], false, "more together"),
            (vec![],                                 true,  "nothing"),
        ];
        for (writes, fine, why) in table {
            assert_eq!(check_writes(&writes).is_ok(), fine, "{why}");
        }
        assert!(check_pair(b"k", &vec![1; 6 << 20]).is_ok());
        assert!(check_pair(b"k", &vec![1; (6 << 20) + 1]).is_err());
    }

    #[test]
    fn a_check_gives_only_the_reason_and_the_call_adds_the_rejection() {
        let invalid = check_writes(&[Write::Delete(vec![])]).unwrap_err();
        let reason = "a key has 0 bytes; it must have 1 to 4096";
        assert_eq!(invalid.to_string(), reason);
        assert_eq!(CallError::from(invalid), CallError::Refused(reason.to_owned()));
    }
}
