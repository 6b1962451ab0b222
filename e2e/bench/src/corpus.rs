//! Transactions that are made and signed before the measurement starts.

use std::{
    fmt::Write as _,
    sync::{
        OnceLock,
        atomic::{AtomicU64, Ordering},
    },
};

use cairn_ledger::{
    condition::Condition,
    ids::{ChainId, OutputReference, TransactionId},
    json::Strictness,
    link::{MOVE_MS_MAX, MoveTerm},
    signature::SigningKey,
    terms::Terms,
    transaction::{
        build::{Share, Spend, create, transfer},
        parse,
    },
};
use sha3::{Digest, Sha3_256};

use crate::{clock, progress};

/// One signed transaction.
#[derive(Clone)]
pub(crate) struct Signed {
    /// Its id.
    pub(crate) id: TransactionId,
    /// Its JSON.
    pub(crate) bytes: Vec<u8>,
}

/// Outputs of each CREATE that makes outputs for transfers to spend. It must be a multiple of every
/// number of inputs that a workload uses.
pub(crate) const OUTPUTS_EACH: usize = 200;

/// How many keys sign and own outputs by default. Most signatures of a batch then have different keys.
pub(crate) const SIGNERS: u32 = 1000;

/// The keys, which sign in turns.
static KEYS: OnceLock<Vec<SigningKey>> = OnceLock::new();

/// Size of a TRANSFER of one output without metadata, in bytes, approximately.
const TRANSFER_BYTES: usize = 862;

/// Several outputs of one asset that are always spent together, by one transaction.
#[derive(Clone)]
pub(crate) struct Holding {
    /// The CREATE of the asset.
    asset: TransactionId,
    /// The transaction whose outputs they are now.
    transaction: TransactionId,
    /// The index of the first of them.
    first: u32,
    /// The number of the first output's key; the others have the keys that follow.
    key: usize,
    /// How many outputs.
    count: usize,
}

/// A text that is part of every transaction: it makes the transactions of different runs, and of
/// different parts of one run, different.
#[derive(Clone)]
pub(crate) struct Label(pub(crate) String);

impl Label {
    /// A label that has not been used before.
    pub(crate) fn next() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        Self(format!("{}-{number}", std::process::id()))
    }
}

/// Sets how many keys sign and own outputs.
///
/// # Panics
/// When a transaction was made before.
pub(crate) fn set_signers(count: u32) {
    assert!(KEYS.set(make_keys(count)).is_ok(), "the keys are already in use");
}

/// Makes `count` CREATEs of one output each, with a payload of about `payload` bytes.
pub(crate) fn creates(label: &Label, count: usize, payload: usize) -> Vec<Signed> {
    on_all_cores("signing CREATEs", count, |index| {
        let key = key(index);
        let head = format!("{{\"run\":\"{}-{index}\",\"payload\":\"", label.0);
        let filler = noise(index as u64, payload.saturating_sub(head.len() + 2));
        let data = format!("{head}{filler}\"}}");
        let made = create(&data, "null", &[Share::to(key.public(), 1)], key);
        signed(made.expect("the data is an object"))
    })
}

/// Makes CREATEs with at least `outputs` outputs in total, and so many each.
pub(crate) fn outputs(label: &Label, outputs: usize, each: usize) -> Vec<Signed> {
    on_all_cores("signing outputs", outputs.div_ceil(each), |index| {
        let data = format!("{{\"run\":\"{}-outputs-{index}\"}}", label.0);
        let owned = |output| Share::to(key(index * each + output).public(), 1);
        let shares: Vec<Share> = (0..each).map(owned).collect();
        signed(create(&data, "null", &shares, key(index)).expect("the data is an object"))
    })
}

/// Groups the outputs of these CREATEs into holdings of `count` outputs. Consecutive holdings are
/// far apart in the ledger.
pub(crate) fn holdings(made: &[Signed], count: usize) -> Vec<Holding> {
    let each = OUTPUTS_EACH / count;
    let total = made.len() * each;
    let stride = stride(total);
    (0..total)
        .map(|number| (number * stride) % total)
        .map(|at| {
            let create = at / each;
            let first = at % each * count;
            let asset = made[create].id;
            let key = create * OUTPUTS_EACH + first;
            Holding { asset, transaction: asset, first: first as u32, key, count }
        })
        .collect()
}

/// A step through `total` places that visits each place once before it returns to the first: about
/// `total` divided by the golden ratio, and coprime to it.
pub(crate) fn stride(total: usize) -> usize {
    let common = |mut a: usize, mut b: usize| {
        while b > 0 {
            (a, b) = (b, a % b);
        }
        a
    };
    let near = (total as f64 * 0.618) as usize;
    (near.max(1)..).find(|step| common(*step, total) == 1).unwrap_or(1)
}

impl Holding {
    /// The only output of the CREATE with this index among [`creates`].
    pub(crate) fn of_create((key, create): (usize, &Signed)) -> Self {
        Self { asset: create.id, transaction: create.id, first: 0, key, count: 1 }
    }

    /// The only output of a TRANSFER, which the key with this number owns.
    pub(crate) fn of_transfer(
        asset: TransactionId,
        transaction: TransactionId,
        key: usize,
    ) -> Self {
        Self { asset, transaction, first: 0, key, count: 1 }
    }

    /// Spends all outputs with one TRANSFER of about `bytes` bytes, each to the next key, and
    /// remembers where they are now.
    pub(crate) fn move_on(&mut self, note: &str, bytes: usize) -> Signed {
        let (signed, moved) = self.spent(note, bytes);
        *self = moved;
        signed
    }

    /// The same without remembering it: spending again afterwards is a double spend.
    pub(crate) fn spend_only(&self, note: &str, bytes: usize) -> Signed {
        self.spent(note, bytes).0
    }

    /// Moves the first output to the next key on another ledger.
    pub(crate) fn lock(&self, from: ChainId, to: ChainId) -> Signed {
        let until = clock::unix_ms() + MOVE_MS_MAX / 2;
        let refund = Condition::Ed25519(key(self.key).public());
        let lock =
            MoveTerm { to, output: 0, until, refund, home_asset: None, class: None, tally: None };
        let terms = Terms { chain: Some(from), lock: Some(Box::new(lock)), ..Terms::default() };
        self.spent_with(&terms.add_to("null").expect("null takes terms")).0
    }

    fn spent(&self, note: &str, bytes: usize) -> (Signed, Self) {
        let padding = noise(self.key as u64, bytes.saturating_sub(TRANSFER_BYTES + note.len()));
        self.spent_with(&format!("{{\"note\":\"{note} {padding}\"}}"))
    }

    fn spent_with(&self, metadata: &str) -> (Signed, Self) {
        let owners: Vec<&SigningKey> = (0..self.count).map(|at| key(self.key + at)).collect();
        let spend = |(at, owner): (usize, &&SigningKey)| {
            let output =
                OutputReference { transaction: self.transaction, index: self.first + at as u32 };
            Spend::of(owner.public(), output)
        };
        let spends: Vec<Spend> = owners.iter().enumerate().map(spend).collect();
        let shares: Vec<Share> =
            (0..self.count).map(|at| Share::to(key(self.key + at + 1).public(), 1)).collect();
        let made = transfer(self.asset, metadata, &spends, &shares, &owners);
        let signed = signed(made.expect("the keys are the owners'"));
        let moved = Self { transaction: signed.id, first: 0, key: self.key + 1, ..*self };
        (signed, moved)
    }
}

/// Returns the transaction with one bit of its first signature changed, and the id that fits. Only
/// the signature check can detect that.
pub(crate) fn spoiled(honest: &Signed) -> Signed {
    /// How the text form of a signature by one key begins, and an offset within the signature.
    const BEGINS: &str = "pGSA";
    const WITHIN: usize = 100;
    let mut text = String::from_utf8(honest.bytes.clone()).expect("a transaction is text");
    let at = text.find(BEGINS).expect("a transaction is signed") + WITHIN;
    let digit = if text.as_bytes()[at] == b'A' { "B" } else { "A" };
    text.replace_range(at..=at, digit);
    let named = |id: &str| format!("\"id\":{id}");
    let old = named(&format!("\"{}\"", honest.id));
    let unnamed = text.replace(&old, &named("null"));
    let id = TransactionId(Sha3_256::digest(unnamed).into());
    let bytes = text.replace(&old, &named(&format!("\"{id}\""))).into_bytes();
    Signed { id, bytes }
}

/// Calls `make` for every index below `count` on all cores, and returns the results in order.
pub(crate) fn on_all_cores<T: Send>(
    what: &str,
    count: usize,
    make: impl Fn(usize) -> T + Sync,
) -> Vec<T> {
    /// How many results a thread makes before it takes the next piece.
    const PIECE: usize = 64;
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let bar = progress::bar(what, count);
    let next = AtomicU64::new(0);
    let work = || {
        let mut pieces = Vec::new();
        loop {
            let first = next.fetch_add(PIECE as u64, Ordering::Relaxed) as usize;
            if first >= count {
                return pieces;
            }
            let piece: Vec<T> = (first..count.min(first + PIECE)).map(&make).collect();
            bar.advance(piece.len());
            pieces.push((first, piece));
        }
    };
    let mut pieces: Vec<(usize, Vec<T>)> = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..cores).map(|_| scope.spawn(work)).collect();
        let made = workers.into_iter().map(|worker| worker.join().expect("signing does not panic"));
        made.flatten().collect()
    });
    pieces.sort_by_key(|(first, _)| *first);
    pieces.into_iter().flat_map(|(_, piece)| piece).collect()
}

pub(crate) fn key(index: usize) -> &'static SigningKey {
    let keys = KEYS.get_or_init(|| make_keys(SIGNERS));
    &keys[index % keys.len()]
}

fn make_keys(count: u32) -> Vec<SigningKey> {
    (0..count as usize).map(make_key).collect()
}

pub(crate) fn make_key(index: usize) -> SigningKey {
    let mut seed = [3; 32];
    seed[..8].copy_from_slice(&(index as u64).to_be_bytes());
    SigningKey::from_seed(seed)
}

pub(crate) fn signed(bytes: Vec<u8>) -> Signed {
    let parsed = parse(bytes.clone().into(), Strictness::Strict);
    let id = parsed.expect("what was built by the rules parses by the rules").id();
    Signed { id, bytes }
}

/// Hexadecimal digits without a pattern: compression halves them, but not more.
fn noise(seed: u64, digits: usize) -> String {
    let mut state = seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1;
    let mut noise = String::with_capacity(digits + 16);
    while noise.len() < digits {
        // Marsaglia's xorshift64.
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        let _ = write!(noise, "{state:016x}");
    }
    noise.truncate(digits);
    noise
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use cairn_ledger::transaction::admit;

    use super::*;

    #[test]
    fn results_made_on_all_cores_are_in_order() {
        for count in [0, 1, 63, 64, 65, 1000] {
            assert_eq!(
                on_all_cores("", count, |index| index),
                (0..count).collect::<Vec<_>>(),
                "{count}"
            );
        }
    }

    #[test]
    fn every_output_is_in_one_holding_and_consecutive_holdings_are_far_apart() {
        let made = outputs(&Label::next(), 1000, OUTPUTS_EACH);
        for count in [1, 4] {
            let holdings = holdings(&made, count);
            let places: BTreeSet<_> = holdings.iter().map(|h| (h.asset, h.first)).collect();
            assert_eq!(holdings.len(), 1000 / count);
            assert_eq!(places.len(), holdings.len(), "no output is in two holdings");
            let together = holdings.windows(2).filter(|pair| pair[0].asset == pair[1].asset);
            assert_eq!(together.count(), 0, "consecutive holdings are of different assets");
        }
    }

    #[test]
    fn a_spoiled_transaction_is_well_formed_and_its_signature_is_invalid() {
        let made = outputs(&Label::next(), 1, OUTPUTS_EACH);
        let honest = holdings(&made, 1)[0].spend_only("", 1100);
        let admitted = |signed: &Signed| {
            let parsed = parse(signed.bytes.clone().into(), Strictness::Strict);
            parsed
                .map(|parsed| admit(vec![parsed])[0].is_ok())
                .map_err(|refusal| refusal.to_string())
        };
        assert_eq!(admitted(&honest), Ok(true));
        assert_eq!(admitted(&spoiled(&honest)), Ok(false));
    }

    #[test]
    fn payloads_and_transfers_have_the_size_that_was_asked_for() {
        let label = Label::next();
        for payload in [250, 765, 4096] {
            let made = &creates(&label, 1, payload)[0];
            let text = String::from_utf8(made.bytes.clone()).expect("text");
            let data =
                text.split("\"data\":").nth(1).and_then(|rest| rest.split("},\"id\"").next());
            assert_eq!(data.map(str::len), Some(payload), "{text}");
        }
        let moved = holdings(&outputs(&label, 1, OUTPUTS_EACH), 1)[0].spend_only("", 1100);
        assert!((1050..1150).contains(&moved.bytes.len()), "{}", moved.bytes.len());
    }
}
