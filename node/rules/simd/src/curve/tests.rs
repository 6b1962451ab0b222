//! Comparisons with `curve25519-dalek`.

use curve25519_dalek::{EdwardsPoint, constants::EIGHT_TORSION, traits::VartimeMultiscalarMul};

use super::*;

/// Seeded bytes. Half of the results have long runs of the bytes at which carries change.
fn bytes(random: &mut blake3::OutputReader) -> [u8; 32] {
    let mut bytes = [0; 32];
    let mut choices = [0; 3];
    random.fill(&mut bytes);
    random.fill(&mut choices);
    let [kind, from, length] = choices.map(usize::from);
    if let Some(run) = [0, 0x77, 0x88, 0xFF].get(kind % 8) {
        bytes[from % 20..32.min(from % 20 + length % 48)].fill(*run);
    }
    bytes
}

fn plain_sum(terms: &[Term]) -> Option<EdwardsPoint> {
    let points = terms.iter().map(|(_, point)| point.decompress());
    EdwardsPoint::optional_multiscalar_mul(terms.iter().map(|(scalar, _)| scalar), points)
}

/// The answer over the model. A processor with the instructions must give the same.
fn is_small_order(terms: &[Term]) -> bool {
    let modelled = sum_is_small_order(Avx512, terms);
    if let Some(real) = cairn_simd::sum_is_small_order(terms) {
        assert_eq!(real, modelled, "the processor and the model differ on {terms:?}");
    }
    modelled
}

#[test]
fn sums_are_those_of_the_library() {
    let mut random = blake3::Hasher::new().finalize_xof();
    for round in 0..400 {
        let term = || {
            let scalar = Scalar::from_bytes_mod_order(bytes(&mut random));
            (scalar, CompressedEdwardsY(bytes(&mut random)))
        };
        let decodes = |(_, point): &Term| point.decompress().is_some();
        let mut terms: Vec<Term> =
            std::iter::repeat_with(term).filter(decodes).take(round % 27).collect();
        terms.extend_from_within(..terms.len().min(round % 2));
        let sum = plain_sum(&terms).unwrap() + EIGHT_TORSION[round % 8];
        terms.push((-Scalar::ONE, sum.compress()));
        assert!(is_small_order(&terms), "round {round}");

        let at = round / 3 % terms.len();
        let bit = round % 256;
        let mut other_scalar = terms.clone();
        let mut other_point = terms;
        let mut power = [0; 32];
        power[bit / 8] = 1 << (bit % 8);
        other_scalar[at].0 += Scalar::from_bytes_mod_order(power);
        other_point[at].1.0[bit / 8] ^= power[bit / 8];
        for terms in [other_scalar, other_point] {
            let expected = plain_sum(&terms).is_some_and(|sum| sum.is_small_order());
            assert_eq!(is_small_order(&terms), expected, "round {round}");
        }
    }
}

#[test]
fn encodings_around_zero_and_p_decode_as_in_the_library_in_every_lane() {
    for (rest, last) in [(0, 0), (0, 0x80), (0xFF, 0x7F), (0xFF, 0xFF)] {
        for (distance, lane) in (0..24).flat_map(|it| (0..8).map(move |lane| (it, lane))) {
            let mut point = CompressedEdwardsY([rest; 32]);
            (point.0[0], point.0[31]) = (rest ^ distance, last);
            let mut terms = vec![(Scalar::ONE, CompressedEdwardsY::identity()); lane];
            let decoded = point.decompress();
            match decoded {
                Some(it) => terms.extend([(Scalar::ONE, point), (Scalar::ONE, (-it).compress())]),
                None => terms.push((Scalar::ZERO, point)),
            }
            assert_eq!(is_small_order(&terms), decoded.is_some(), "{point:?}");
        }
    }
}

#[test]
fn extreme_words_of_a_scalar_carry_into_the_next() {
    let point = EdwardsPoint::mul_base(&Scalar::ONE) + EIGHT_TORSION[1];
    let edges = [0, 1, 0x7777_7777, 0x7777_7778, 0x8888_8888, u32::MAX];
    for (first, later) in edges.into_iter().flat_map(|it| edges.map(|later| (it, later))) {
        for at in 0..7 {
            let mut words = [0; 8];
            words[at..].fill(later);
            (words[at], words[7]) = (first, later >> 4);
            let bytes = words.map(u32::to_le_bytes).as_flattened().try_into().unwrap();
            let scalar = Scalar::from_canonical_bytes(bytes).unwrap();
            let terms = [(scalar, point.compress()), (Scalar::ONE, (-scalar * point).compress())];
            assert!(is_small_order(&terms), "{words:x?}");
        }
    }
}
