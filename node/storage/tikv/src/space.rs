//! Key prefixes. All keys of a chain begin with the configured prefix and a slash. A record below
//! the prefix contains the chain's id and the format version, so that no program changes the keys
//! of another chain or of a newer version.

use std::ops::Range;

use crate::{CallError, Client, Inserted, Write, ranges::successor};

/// The version of the format of all keys below a prefix. Raised when older programs would misread
/// them.
const FORMAT: u8 = 3;
/// The key of the record with the format and the chain's id.
const CLAIM_KEY: &[u8] = b"chain";
/// The number of keys that one transaction deletes.
const DELETED_AT_ONCE: u32 = 256;
/// The number of keys that a search for prefixes looks at.
const SEARCH_STEPS_MAX: usize = 2000;

/// Why a prefix cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClaimError {
    /// The prefix belongs to another chain.
    #[error(
        "the TiKV prefix {0:?} belongs to another chain: use another prefix, or see what it has with `cairn tikv list`"
    )]
    Foreign(String),
    /// A newer version wrote the keys.
    #[error(
        "FORMAT_TOO_NEW: the TiKV prefix {name:?} has format {found}, this program knows {FORMAT}"
    )]
    TooNew {
        /// The prefix.
        name: String,
        /// Its format version.
        found: u8,
    },
    /// An older version wrote the keys, in a format that is no longer supported.
    #[error(
        "the TiKV prefix {name:?} has format {found}, this program reads only {FORMAT}: use another prefix"
    )]
    TooOld {
        /// The prefix.
        name: String,
        /// Its format version.
        found: u8,
    },
    /// The prefix contains other characters, or has another length, than allowed.
    #[error("the TiKV prefix {0:?} must be 1 to 63 of a-z, 0-9 and -")]
    Name(String),
    /// The call to TiKV failed.
    #[error(transparent)]
    Call(#[from] CallError),
}

/// The keys below a prefix.
#[derive(Clone, Debug)]
pub struct Space {
    client: Client,
    prefix: Vec<u8>,
}

impl Space {
    /// Claims a prefix for a chain, or opens it when this chain has claimed it before.
    ///
    /// # Errors
    /// [`ClaimError`].
    pub async fn claim(client: Client, name: &str, chain: [u8; 32]) -> Result<Self, ClaimError> {
        let space = Self::without_claim(client, name)?;
        let own_claim = [&[FORMAT], &chain[..]].concat();
        // An earlier claim of this chain has the same bytes, so it gives `Written` too.
        match space.client.insert(space.key(CLAIM_KEY), own_claim).await? {
            Inserted::Written => Ok(space),
            Inserted::Taken(other_claim) => {
                check_format(name, &other_claim)?;
                Err(ClaimError::Foreign(name.to_owned()))
            }
        }
    }

    /// Opens a prefix without claiming it, and returns the id of its chain. `None` if no chain has claimed it.
    ///
    /// # Errors
    /// [`ClaimError`].
    pub async fn inspect(
        client: Client,
        name: &str,
    ) -> Result<Option<(Self, [u8; 32])>, ClaimError> {
        let space = Self::without_claim(client, name)?;
        let Some(claim) = space.client.get(space.key(CLAIM_KEY)).await? else { return Ok(None) };
        check_format(name, &claim)?;
        match claim.get(1..).and_then(|chain| chain.try_into().ok()) {
            Some(chain) => Ok(Some((space, chain))),
            None => Err(ClaimError::Foreign(name.to_owned())),
        }
    }

    /// The prefixes that chains have claimed.
    ///
    /// # Errors
    /// [`CallError::Refused`] when other programs have too many keys that begin like a prefix;
    /// [`CallError::Unreachable`].
    pub async fn claimed_names(client: Client) -> Result<Vec<String>, CallError> {
        let mut names = vec![];
        // `-` is the least byte of a name, and `{` follows the greatest.
        let mut from = b"-".to_vec();
        for _ in 0..SEARCH_STEPS_MAX {
            let Some(key) = client.scan_keys(from..b"{".to_vec(), 1).await?.pop() else {
                return Ok(names);
            };
            let name_length = key.iter().take_while(|byte| is_name_byte(**byte)).count();
            let (name, rest) = key.split_at(name_length);
            if rest.starts_with(b"/")
                && client.get([name, b"/", CLAIM_KEY].concat()).await?.is_some()
            {
                names.push(String::from_utf8_lossy(name).into_owned());
            }
            // The byte after the name occurs in no name. So no other prefix has keys that begin with this name and that
            // byte, and they are all skipped.
            from = match rest.first().and_then(|byte| byte.checked_add(1)) {
                Some(next_byte) => [name, &[next_byte]].concat(),
                None => successor(&key),
            };
        }
        Err(CallError::Refused(
            "other programs have too many keys to search for ledgers: name the prefix".to_owned(),
        ))
    }

    fn without_claim(client: Client, name: &str) -> Result<Self, ClaimError> {
        check_name(name)?;
        Ok(Self { client, prefix: format!("{name}/").into_bytes() })
    }

    /// The names of the longer prefixes that have keys, as [`Space::subspace`] takes them.
    ///
    /// # Errors
    /// [`CallError::Unreachable`].
    pub async fn subspace_names(&self) -> Result<Vec<String>, CallError> {
        let mut names = vec![];
        let mut unread = self.range();
        while let Some(key) = self.client.scan_keys(unread.clone(), 1).await?.pop() {
            let suffix = self.strip_prefix(&key).unwrap_or_default();
            unread.start = match suffix.iter().position(|byte| *byte == b'/') {
                Some(slash) => {
                    let name = &suffix[..slash];
                    names.push(String::from_utf8_lossy(name).into_owned());
                    // `0` is the byte after the slash, so this skips the rest of the subspace.
                    self.key(&[name, b"0"].concat())
                }
                None => successor(&key),
            };
        }
        Ok(names)
    }

    /// Deletes all keys with this prefix, and returns their number. The claim goes last, so that no
    /// chain begins among the keys of an interrupted deletion.
    ///
    /// # Errors
    /// [`CallError::Unreachable`]. A repeated call continues.
    pub async fn delete_all(&self) -> Result<usize, CallError> {
        let all = self.range();
        let claim = self.key(CLAIM_KEY);
        let mut count = 0;
        // Each range is deleted in ascending order, and the claim is the last key of the second.
        let after_claim = successor(&claim)..all.end;
        let up_to_claim = all.start..successor(&claim);
        for mut remaining in [after_claim, up_to_claim] {
            loop {
                let keys = self.client.scan_keys(remaining.clone(), DELETED_AT_ONCE).await?;
                let Some(last) = keys.last() else { break };
                remaining.start = successor(last);
                count += keys.len();
                self.client.write(keys.into_iter().map(Write::Delete).collect()).await?;
            }
        }
        Ok(count)
    }

    /// The keys below a longer prefix: this prefix, `name` and a slash.
    #[must_use]
    pub fn subspace(&self, name: &str) -> Self {
        let mut prefix = self.key(name.as_bytes());
        prefix.push(b'/');
        Self { client: self.client.clone(), prefix }
    }

    /// The key that consists of this prefix and `suffix`.
    pub fn key(&self, suffix: &[u8]) -> Vec<u8> {
        [&self.prefix, suffix].concat()
    }

    /// The part of a key after the prefix; `None` when it has another prefix.
    pub fn strip_prefix<'k>(&self, key: &'k [u8]) -> Option<&'k [u8]> {
        key.strip_prefix(&self.prefix[..])
    }

    /// The range of all keys with this prefix.
    pub fn range(&self) -> Range<Vec<u8>> {
        let mut end = self.prefix.clone();
        // The prefix ends with a slash, so replacing it by the next byte gives the end of the
        // range.
        *end.last_mut().expect("a prefix is not empty") += 1;
        self.prefix.clone()..end
    }

    /// The client that these keys are accessed with.
    pub fn client(&self) -> &Client {
        &self.client
    }
}

fn check_format(name: &str, claim: &[u8]) -> Result<(), ClaimError> {
    let name = name.to_owned();
    match claim.first().copied() {
        Some(found) if found > FORMAT => Err(ClaimError::TooNew { name, found }),
        Some(found) if found < FORMAT => Err(ClaimError::TooOld { name, found }),
        // The format is this program's, or the record is empty. The caller reports an empty record as foreign.
        _ => Ok(()),
    }
}

fn is_name_byte(byte: u8) -> bool {
    byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-'
}

fn check_name(name: &str) -> Result<(), ClaimError> {
    if (1..=63).contains(&name.len()) && name.bytes().all(is_name_byte) {
        Ok(())
    } else {
        Err(ClaimError::Name(name.to_owned()))
    }
}
