//! Validators and headers that are the same in every run.

use cairn_ledger::{
    block::{Header, Tip},
    genesis::{Genesis, Validator},
    ids::{Hash, Position},
    signature::SigningKey,
};

/// A validator whose consensus key has this seed, and whose member key has `seed + 100`.
pub fn validator(name: &str, seed: u8, power: u64) -> Validator {
    let key = |seed| SigningKey::from_seed([seed; 32]).public();
    Validator {
        name: name.to_owned(),
        consensus_key: key(seed),
        member_key: key(seed + 100),
        power,
    }
}

/// The consensus key of a validator of [`genesis`].
pub fn key(index: u16) -> SigningKey {
    let mut seed = [7; 32];
    seed[..2].copy_from_slice(&index.to_be_bytes());
    SigningKey::from_seed(seed)
}

/// A chain whose validators `v000`, `v001` and so on have these powers.
pub fn genesis(powers: &[u64]) -> Genesis {
    let validators = (0..).zip(powers).map(|(index, power)| Validator {
        name: format!("v{index:03}"),
        consensus_key: key(index).public(),
        member_key: key(index + 1000).public(),
        power: *power,
    });
    Genesis::new("test".to_owned(), [1; 16], validators.collect()).expect("the powers are valid")
}

/// A block with one transaction, whose content is irrelevant.
pub fn header_on(tip: &Tip, proposer: u16, salt: u8) -> Header {
    Header {
        chain: tip.chain,
        height: tip.height.next(),
        parent: tip.block,
        time_ms: tip.time_ms + 1,
        proposer,
        order_from: tip.order,
        order_to: Position(tip.order.0 + 1),
        transactions: 1,
        committed: 1,
        outcomes_root: Hash([salt; 32]),
        state_root: tip.state_root,
        federation: None,
    }
}
