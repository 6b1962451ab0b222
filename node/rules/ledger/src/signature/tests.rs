use curve25519_dalek::constants::{ED25519_BASEPOINT_POINT, EIGHT_TORSION};
use proptest::prelude::*;

use super::*;

fn bytes<const N: usize>(digits: &str) -> [u8; N] {
    hex::decode(digits).unwrap().try_into().unwrap()
}

/// The equation as ZIP-215 writes it.
fn plainly_holds(claim: &Claim<'_>) -> bool {
    let difference = Equation::new(claim).and_then(|Equation { key, r, s, k, .. }| {
        Some(
            EdwardsPoint::mul_base(&s)
                - r.decompress()?
                - k * CompressedEdwardsY(key.0).decompress()?,
        )
    });
    difference.is_some_and(|point| point.is_small_order())
}

/// Asserts that all ways to verify agree. The batch equations are also called directly, because
/// [`all_hold`] hides one that rejects valid signatures.
fn verdicts(claims: &[Claim<'_>]) -> Vec<bool> {
    let plain: Vec<bool> = claims.iter().map(plainly_holds).collect();
    assert_eq!(claims.iter().map(holds).collect::<Vec<_>>(), plain);
    assert_eq!(all_hold(claims), plain);
    let equations: Vec<_> =
        claims.iter().enumerate().filter_map(|(at, it)| Some((at, Equation::new(it)?))).collect();
    let terms = combination(&equations);
    let all = equations.iter().all(|(at, _)| plain[*at]);
    assert_eq!(portable_sum(&equations, &terms).is_some_and(|sum| sum.is_small_order()), all);
    // `cairn_simd` reads only the terms. Its own tests compare it with this sum on every processor.
    let points = terms.iter().map(|(_, point)| point.decompress());
    let sum = EdwardsPoint::optional_multiscalar_mul(terms.iter().map(|term| term.0), points);
    assert_eq!(sum.is_some_and(|sum| sum.is_small_order()), all);
    assert_ne!(cairn_simd::sum_is_small_order(&terms), Some(!all));
    plain
}

fn both(claim: &Claim<'_>) -> bool {
    // Two claims, so that the batch equation is used.
    verdicts(&[*claim, *claim])[0]
}

/// Every encoding, canonical or not, that decodes to a point of small order.
fn small_order_encodings() -> Vec<[u8; 32]> {
    let mut encodings: Vec<[u8; 32]> =
        EIGHT_TORSION.iter().map(|point| point.compress().to_bytes()).collect();
    for sign in [0, 0x80] {
        // y = 0 and y = 1 have second encodings p and p + 1. For y = 1 and y = -1 x is 0, so the
        // sign bit has no effect. (p - 1 is -1 itself.)
        for first in [0xED_u8, 0xEE] {
            let mut encoding = [0xFF; 32];
            encoding[0] = first;
            encoding[31] = 0x7F | sign;
            encodings.push(encoding);
        }
        let mut one = [0; 32];
        one[0] = 1;
        one[31] = sign;
        let mut minus_one = [0xFF; 32];
        minus_one[0] = 0xEC;
        minus_one[31] = 0x7F | sign;
        encodings.extend([one, minus_one]);
    }
    encodings.sort_unstable();
    encodings.dedup();
    encodings
}

#[test]
fn zip215_accepts_all_196_pairs_of_small_order_points() {
    let encodings = small_order_encodings();
    assert_eq!(encodings.len(), 14);
    let mut held = 0;
    for key in &encodings {
        assert!(!is_sound(&PublicKey(*key)), "{}", hex::encode(key));
        for r in &encodings {
            let mut signature = [0; 64];
            signature[..32].copy_from_slice(r);
            assert!(both(&Claim { key: PublicKey(*key), message: b"Zcash", signature }));
            held += 1;
        }
    }
    assert_eq!(held, 196);
}

/// The cases of "Taming the many EdDSAs" (Chalkias, Garillot, Nikolaenko, SSR 2020), with the
/// result by ZIP-215.
#[test]
fn the_known_edge_cases_are_decided_by_zip215() {
    let text = include_str!("../../tests/vectors/taming-eddsas.json");
    let cases: Vec<serde_json::Value> = serde_json::from_str(text).unwrap();
    for (at, case) in cases.iter().enumerate() {
        let message = hex::decode(case["message"].as_str().unwrap()).unwrap();
        let key = PublicKey(bytes(case["pub_key"].as_str().unwrap()));
        let signature = bytes(case["signature"].as_str().unwrap());
        let expected = case["zip215"].as_bool().unwrap();
        assert_eq!(both(&Claim { key, message: &message, signature }), expected, "case {at}");
    }
}

#[test]
fn a_signature_with_another_s_is_invalid() {
    let signer = SigningKey::from_seed([7; 32]);
    let signature = signer.sign(b"message");
    let claim = |signature| Claim { key: signer.public(), message: b"message", signature };
    assert!(both(&claim(signature)));
    // L, the order of the base point, little-endian.
    let order: [u8; 32] = bytes("edd3f55c1a631258d69cf7a2def9de1400000000000000000000000000000010");
    let mut malleated = signature;
    let mut carry = 0;
    for (byte, add) in malleated[32..].iter_mut().zip(order) {
        let sum = u16::from(*byte) + u16::from(add) + carry;
        *byte = sum as u8;
        carry = sum >> 8;
    }
    assert!(!both(&claim(malleated)));
    for at in 0..64 {
        let mut changed = signature;
        changed[at] ^= 1;
        assert!(!both(&claim(changed)), "byte {at}");
    }
}

#[test]
fn generated_keys_are_sound_and_non_canonical_ones_are_not() {
    for seed in 0..32 {
        assert!(is_sound(&SigningKey::from_seed([seed; 32]).public()));
    }
    // A point of order 8 times a prime is accepted: its signatures still need the private key.
    let mixed = ED25519_BASEPOINT_POINT + EIGHT_TORSION[1];
    assert!(is_sound(&PublicKey(mixed.compress().to_bytes())));
    let mut off_curve = [0; 32];
    off_curve[0] = 2;
    assert!(!is_sound(&PublicKey(off_curve)) && !is_point(&PublicKey(off_curve)));
    // p + 3 encodes 3, which is on the curve, a second time.
    for low in 0..19u8 {
        let mut key = [0xFF; 32];
        key[0] = 0xED + low;
        key[31] = 0x7F;
        assert!(!is_sound(&PublicKey(key)) && !is_point(&PublicKey(key)));
    }
}

/// A signature that is valid, corrupted, or crafted so that only the factor 8 makes it valid.
fn crafted(kind: u8, seed: u8) -> (PublicKey, [u8; 64]) {
    let signer = SigningKey::from_seed([seed; 32]);
    let message = [seed];
    let mut signature = signer.sign(&message);
    let torsion = EIGHT_TORSION[usize::from(seed) % 8];
    match kind {
        0..=5 => {}
        6 => signature[usize::from(seed) % 64] ^= 1 << (seed % 8),
        7 => {
            // R plus a point of small order, with an s that fits.
            let secret = Scalar::from_bytes_mod_order([seed; 32]);
            let nonce = Scalar::from(u64::from(seed) + 1);
            let key = (ED25519_BASEPOINT_POINT * secret).compress().to_bytes();
            let r = (ED25519_BASEPOINT_POINT * nonce + torsion).compress().to_bytes();
            let hash = Sha512::new().chain_update(r).chain_update(key).chain_update(message);
            let k = Scalar::from_bytes_mod_order_wide(&hash.finalize().into());
            signature[..32].copy_from_slice(&r);
            signature[32..].copy_from_slice((nonce + k * secret).as_bytes());
            return (PublicKey(key), signature);
        }
        _ => {
            let key = PublicKey(torsion.compress().to_bytes());
            signature[32..].fill(0);
            signature[..32].copy_from_slice(&EIGHT_TORSION[3].compress().to_bytes());
            return (key, signature);
        }
    }
    (signer.public(), signature)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    #[test]
    fn one_and_many_agree(kinds in prop::collection::vec((0u8..9, any::<u8>()), 0..40)) {
        let messages: Vec<[u8; 1]> = kinds.iter().map(|(_, seed)| [*seed]).collect();
        let claims: Vec<Claim<'_>> = kinds.iter().zip(&messages).map(|((kind, seed), message)| {
            let (key, signature) = crafted(*kind, *seed);
            Claim { key, message, signature }
        }).collect();
        verdicts(&claims);
    }
}

#[test]
fn large_batches_agree_with_single_verification() {
    for bad in [None, Some(0), Some(299)] {
        let messages: Vec<[u8; 1]> = (0..300u16).map(|at| [at as u8]).collect();
        let claims: Vec<Claim<'_>> = messages
            .iter()
            .enumerate()
            .map(|(at, message)| {
                let kind = if at % 7 == 0 { 7 } else { 0 };
                let (key, mut signature) = crafted(kind, message[0]);
                signature[40] ^= u8::from(Some(at) == bad);
                Claim { key, message, signature }
            })
            .collect();
        let expected: Vec<bool> = (0..300).map(|at| Some(at) != bad).collect();
        assert_eq!(verdicts(&claims), expected);
    }
}

#[test]
fn each_coefficient_depends_on_all_parts_of_every_claim() {
    let claim = Claim { key: PublicKey([0; 32]), message: b"", signature: [0; 64] };
    let of = |claims: [Claim<'_>; 3]| {
        coefficients(&claims.iter().filter_map(Equation::new).enumerate().collect::<Vec<_>>())
    };
    let mut others = [claim; 4];
    others[0].key.0[0] = 1;
    others[1].message = b"other";
    others[2].signature[0] = 1;
    others[3].signature[32] = 1;
    let before = of([claim; 3]);
    for other in others {
        for after in [of([other, claim, claim]), of([claim, claim, other])] {
            assert!((0..3).all(|at| after[at] != before[at]), "{other:?}");
        }
    }
}

#[test]
fn a_key_is_multiplied_once_and_errors_of_its_signatures_do_not_cancel() {
    let signer = SigningKey::from_seed([7; 32]);
    let mut claims =
        [Claim { key: signer.public(), message: b"", signature: signer.sign(b"") }; 20];
    let equations: Vec<_> = claims.iter().filter_map(Equation::new).enumerate().collect();
    assert_eq!(combination(&equations).len(), 1 + 20 + 1);
    for (at, error) in [(3, Scalar::ONE), (4, -Scalar::ONE)] {
        claims[at].signature[32..].copy_from_slice((equations[at].1.s + error).as_bytes());
    }
    assert_eq!(verdicts(&claims), (0..20).map(|at| at != 3 && at != 4).collect::<Vec<_>>());
}

#[test]
fn multiscalar_sums_are_correct_on_this_processor() {
    // curve25519-dalek 5.0 computed a point off the curve for these with AVX-512 (its issue 934).
    // Validators on different processors would have disagreed.
    let points = [
        "9fcf3efa6d9a76544361721c251451d40f9b8ddfb6e5fa7f2f259511cb593cdf",
        "bf3f1a1b1eeffe7b314612bc48d227fe6b4af13d7ee2e4abe3466ecda70ba0d0",
        "35d9a062e4f3baf9f2c050e43bd9acf67781133c5ce256e7f5abdc29419164de",
    ];
    let points = points.map(|point| CompressedEdwardsY(bytes(point)).decompress().unwrap());
    let sum = EdwardsPoint::vartime_multiscalar_mul([Scalar::ONE; 3], points);
    let expected = "3467c6aa0cee2f61068fdcbd788b52ca056af230f04c5c3ba057f2eaaeb96b97";
    assert_eq!(sum.compress().0, bytes(expected));
}

#[test]
fn entropy_changes_signatures_and_keeps_them_valid() {
    let key = SigningKey::from_seed([7; 32]);
    let keys = [&key, &key.with_entropy([1; 32]), &key.with_entropy([2; 32])];
    let signatures = keys.map(|key| [key.sign(b"one"), key.sign(b"two")]);
    let mut seen: Vec<[u8; 64]> = signatures.concat();
    for [one, two] in signatures {
        assert!(both(&Claim { key: key.public(), message: b"one", signature: one }));
        assert!(both(&Claim { key: key.public(), message: b"two", signature: two }));
        assert!(!both(&Claim { key: key.public(), message: b"two", signature: one }));
    }
    assert_eq!(keys[1].sign(b"one"), signatures[1][0], "the same entropy, the same signature");
    seen.sort_unstable();
    seen.dedup_by_key(|signature| signature[..32].to_vec());
    assert_eq!(seen.len(), 6, "no nonce is used twice");
}
