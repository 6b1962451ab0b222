//! The certificate: precommit signatures of a header by more than two thirds of the voting power.

use curve25519_dalek::{
    edwards::{CompressedEdwardsY, EdwardsPoint},
    scalar::Scalar,
    traits::IsIdentity,
};
use sha2::{Digest, Sha512};

use crate::{VerifyError, genesis::Validators, header::Header};

/// Domain tag of the signed bytes of a vote.
const TAG: &[u8] = b"cairn/vote/1";
/// The kind of the vote: a precommit.
const PRECOMMIT: u8 = 2;
/// The vote is for a block, not for nil.
const FOR_A_BLOCK: u8 = 1;

/// The certificate of a receipt. Height and block id are those of the header.
pub(crate) struct Certificate {
    /// The voting round in which the block was decided.
    pub(crate) round: u32,
    pub(crate) signatures: Vec<Signature>,
}

/// The signature of a validator, which the receipt identifies by its name.
pub(crate) struct Signature {
    pub(crate) validator: String,
    pub(crate) bytes: [u8; 64],
}

/// The validators that signed, and their voting power.
pub(crate) struct Signers {
    pub(crate) names: Vec<String>,
    pub(crate) power: u64,
    /// The power of all validators that could have signed.
    pub(crate) total_power: u64,
}

/// Checks the signers, then their power, then the signatures, so that cheap checks come first.
/// Every signature must be valid, including those beyond the quorum. `path` names the certificate in errors.
pub(crate) fn check(
    certificate: &Certificate,
    header: &Header,
    validators: &Validators,
    path: &str,
) -> Result<Signers, VerifyError> {
    let field = |position: usize, name: &str| format!("{path}.signatures[{position}].{name}");
    let total = validators.total_power();
    let mut signers = Signers { names: Vec::new(), power: 0, total_power: total };
    let mut keys = Vec::new();
    let mut next_index = 0;
    for (position, Signature { validator, .. }) in certificate.signatures.iter().enumerate() {
        let Some((index, signer)) = validators.find(validator) else {
            let wanted = format!("{validator:?} is not a validator at this height");
            return Err(VerifyError::field(&field(position, "validator"), wanted));
        };
        // The signers are in the order of the validators, so none counts twice.
        if index < next_index {
            let wanted = "signers must be in the order of the validators, each once";
            return Err(VerifyError::field(&field(position, "validator"), wanted));
        }
        next_index = index + 1;
        // The sum saturates, because a forged receipt can list voters with any power.
        signers.power = signers.power.saturating_add(signer.power);
        signers.names.push(validator.clone());
        keys.push(signer.key_for(header));
    }
    let have = signers.power;
    if !is_quorum(have, total) {
        let wanted =
            format!("signers hold {have} of {total} voting power, more than two thirds are needed");
        return Err(VerifyError::field(&format!("{path}.signatures"), wanted));
    }
    let message = sign_bytes(header, certificate.round);
    for (position, (signature, key)) in certificate.signatures.iter().zip(&keys).enumerate() {
        if !holds(key, &message, &signature.bytes) {
            let wanted =
                format!("the signature of {} is invalid for this header", signature.validator);
            return Err(VerifyError::field(&field(position, "signature"), wanted));
        }
    }
    Ok(signers)
}

/// Whether `have` is more than two thirds of `total`.
pub(crate) fn is_quorum(have: u64, total: u64) -> bool {
    u128::from(have) * 3 > u128::from(total) * 2
}

/// The bytes that a validator signs in its precommit for the block.
fn sign_bytes(header: &Header, round: u32) -> Vec<u8> {
    let mut bytes = TAG.to_vec();
    bytes.extend(header.chain_id);
    bytes.push(PRECOMMIT);
    bytes.extend(header.height.to_be_bytes());
    bytes.extend(round.to_be_bytes());
    bytes.push(FOR_A_BLOCK);
    bytes.extend(header.id);
    bytes
}

/// Verifies an Ed25519 signature (R, s) by key A over message M by the rules of ZIP-215, as
/// validators do: `s` is canonical, R and A are points in any encoding, and `[8][s]B = [8]R +
/// [8][k]A` with `k = SHA-512(R ‖ A ‖ M)`.
pub(crate) fn holds(key: &[u8; 32], message: &[u8], signature: &[u8; 64]) -> bool {
    check_equation(key, message, signature).unwrap_or(false)
}

/// `None` if a scalar or a point does not decode.
fn check_equation(key: &[u8; 32], message: &[u8], signature: &[u8; 64]) -> Option<bool> {
    let (r_bytes, s_bytes) = signature.split_first_chunk::<32>()?;
    let s: Scalar = Option::from(Scalar::from_canonical_bytes(s_bytes.try_into().ok()?))?;
    let r = CompressedEdwardsY(*r_bytes).decompress()?;
    let a = CompressedEdwardsY(*key).decompress()?;
    let hash = Sha512::new().chain_update(r_bytes).chain_update(key).chain_update(message);
    let k = Scalar::from_bytes_mod_order_wide(&hash.finalize().into());
    let sum = EdwardsPoint::vartime_double_scalar_mul_basepoint(&k, &-a, &s);
    Some((sum - r).mul_by_cofactor().is_identity())
}

#[cfg(test)]
mod tests {
    use cairn_ledger::{ids::PublicKey, signature};
    use curve25519_dalek::constants::EIGHT_TORSION;
    use proptest::prelude::*;

    use super::*;

    /// Whether a signature is valid. Panics if this crate and the validators disagree on that.
    fn agreed(key: [u8; 32], message: &[u8], signature: [u8; 64]) -> bool {
        let ours = holds(&key, message, &signature);
        let claim = signature::Claim { key: PublicKey(key), message, signature };
        assert_eq!(signature::holds(&claim), ours, "{claim:?}");
        ours
    }

    fn bytes<const N: usize>(value: &serde_json::Value) -> [u8; N] {
        hex::decode(value.as_str().unwrap()).unwrap().try_into().unwrap()
    }

    /// The edge cases of "Taming the many EdDSAs" (Chalkias, Garillot, Nikolaenko, SSR 2020), about
    /// which libraries disagree. The verifier must agree with the validators.
    #[test]
    fn the_known_edge_cases_are_decided_by_zip215() {
        let text = include_str!("../../ledger/tests/vectors/taming-eddsas.json");
        let cases: Vec<serde_json::Value> = serde_json::from_str(text).unwrap();
        assert_eq!(cases.len(), 10);
        for case in cases {
            let message = hex::decode(case["message"].as_str().unwrap()).unwrap();
            let held = agreed(bytes(&case["pub_key"]), &message, bytes(&case["signature"]));
            assert_eq!(Some(held), case["zip215"].as_bool(), "{case:#}");
        }
    }

    #[test]
    fn points_of_small_order_are_decided_by_zip215() {
        for a in &EIGHT_TORSION {
            for r in &EIGHT_TORSION {
                let mut signature = [0; 64];
                signature[..32].copy_from_slice(&r.compress().0);
                assert!(agreed(a.compress().0, b"Zcash", signature));
                signature[32] = 1;
                assert!(!agreed(a.compress().0, b"Zcash", signature));
            }
        }
    }

    proptest! {
        #[test]
        fn it_agrees_with_the_validators(
            seed in any::<[u8; 32]>(),
            message in prop::collection::vec(any::<u8>(), 0..100),
            at in 0..64_usize,
            bit in 0..8_u8,
        ) {
            let key = signature::SigningKey::from_seed(seed);
            let mut signature = key.sign(&message);
            prop_assert!(agreed(key.public().0, &message, signature));
            signature[at] ^= 1_u8 << bit;
            prop_assert!(!agreed(key.public().0, &message, signature));
            // The seed serves as a random key, which may not be a point at all. Only the agreement is asserted.
            agreed(seed, &message, signature);
        }
    }
}
