//! Arithmetic modulo p = 2²⁵⁵ - 19 on eight numbers at a time, one in each lane.
//!
//! A number has five limbs, and limb `i` has the weight 2^(51 i). IFMA reads only 52 bits of a
//! factor, so a larger limb would silently give a wrong product. Two types exclude that: only a
//! [`Reduced`] can be multiplied, and all arithmetic that returns one ends in [`carry`].

use crate::instructions::*;

const LIMB_MASK: i64 = (1 << 51) - 1;
const P: [i64; 5] = [LIMB_MASK - 18, LIMB_MASK, LIMB_MASK, LIMB_MASK, LIMB_MASK];

/// Eight numbers whose limbs are below 2⁵².
#[derive(Clone, Copy)]
pub(super) struct Reduced([__m512i; 5]);

/// Eight numbers whose limbs are below 267 · 2⁵², as [`fold`] leaves them.
#[derive(Clone, Copy)]
pub(super) struct Wide([__m512i; 5]);

impl Reduced {
    /// The same number in all lanes.
    #[inline]
    #[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
    pub(super) fn splat(limbs: [i64; 5]) -> Self {
        let mut vectors = [_mm512_setzero_si512(); 5];
        for at in 0..5 {
            assert!(limbs[at] >> 52 == 0, "a limb has 52 bits");
            vectors[at] = _mm512_set1_epi64(limbs[at]);
        }
        Self(vectors)
    }

    /// Reads little-endian numbers without their highest bit. They may be p or more.
    #[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
    pub(super) fn from_bytes(numbers: &[[u8; 32]; 8]) -> Self {
        Self([(0, 0), (6, 3), (12, 6), (19, 1), (24, 12)].map(|(byte, shift)| {
            let [a, b, c, d, e, f, g, h] = numbers.each_ref().map(|number| {
                i64::from_le_bytes(number[byte..].as_chunks().0[0]) >> shift & LIMB_MASK
            });
            _mm512_setr_epi64(a, b, c, d, e, f, g, h)
        }))
    }

    pub(super) fn wide(&self) -> Wide {
        Wide(self.0)
    }

    #[inline]
    #[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
    pub(super) fn times(&self, other: &Self) -> Wide {
        let [mut low, mut high] = [[_mm512_setzero_si512(); 10]; 2];
        for i in 0..5 {
            for j in 0..5 {
                low[i + j] = _mm512_madd52lo_epu64(low[i + j], self.0[i], other.0[j]);
                high[i + j + 1] = _mm512_madd52hi_epu64(high[i + j + 1], self.0[i], other.0[j]);
            }
        }
        fold(low, high)
    }

    /// The same limbs as `self.times(self)`, from 15 products instead of 25.
    #[inline]
    #[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
    pub(super) fn square(&self) -> Wide {
        let [mut low, mut high] = [[_mm512_setzero_si512(); 10]; 2];
        for i in 0..5 {
            for j in 0..5 {
                if i < j {
                    low[i + j] = _mm512_madd52lo_epu64(low[i + j], self.0[i], self.0[j]);
                    high[i + j + 1] = _mm512_madd52hi_epu64(high[i + j + 1], self.0[i], self.0[j]);
                }
            }
        }
        for at in 0..10 {
            low[at] = _mm512_add_epi64(low[at], low[at]);
            high[at] = _mm512_add_epi64(high[at], high[at]);
        }
        for i in 0..5 {
            low[2 * i] = _mm512_madd52lo_epu64(low[2 * i], self.0[i], self.0[i]);
            high[2 * i + 1] = _mm512_madd52hi_epu64(high[2 * i + 1], self.0[i], self.0[i]);
        }
        fold(low, high)
    }

    /// The power with the exponent (p - 5) / 8 = 2²⁵² - 3.
    #[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
    pub(super) fn power_for_root(&self) -> Self {
        let step = |mut power: Self, squarings: u32, factor: &Self| {
            for _ in 0..squarings {
                power = power.square().reduce();
            }
            power.times(factor).reduce()
        };
        // `ones_n` has the exponent 2ⁿ - 1.
        let ones_2 = step(*self, 1, self);
        let ones_5 = step(step(ones_2, 2, &ones_2), 1, self);
        let ones_10 = step(ones_5, 5, &ones_5);
        let ones_25 = step(step(ones_10, 10, &ones_10), 5, &ones_5);
        let ones_50 = step(ones_25, 25, &ones_25);
        let ones_125 = step(step(ones_50, 50, &ones_50), 25, &ones_25);
        step(step(ones_125, 125, &ones_125), 2, self)
    }

    /// The lanes that are 0 modulo p.
    #[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
    pub(super) fn zero_lanes(&self) -> __mmask8 {
        self.canonical()
            .iter()
            .fold(0xFF, |lanes, limb| lanes & _mm512_testn_epi64_mask(*limb, *limb))
    }

    /// The lanes whose remainder modulo p is odd.
    #[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
    pub(super) fn odd_lanes(&self) -> __mmask8 {
        _mm512_test_epi64_mask(self.canonical()[0], _mm512_set1_epi64(1))
    }

    /// Takes the given lanes from `other`.
    #[inline]
    #[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
    pub(super) fn blend(mut self, lanes: __mmask8, other: &Self) -> Self {
        for at in 0..5 {
            self.0[at] = _mm512_mask_blend_epi64(lanes, self.0[at], other.0[at]);
        }
        self
    }

    /// Picks lanes by the low four bits of each index: 0 to 7 from `self`, 8 to 15 from `other`.
    #[inline]
    #[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
    pub(super) fn pick(mut self, indexes: __m512i, other: &Self) -> Self {
        for at in 0..5 {
            self.0[at] = _mm512_permutex2var_epi64(self.0[at], indexes, other.0[at]);
        }
        self
    }

    /// The remainder modulo p, in limbs of 51 bits.
    #[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
    fn canonical(&self) -> [__m512i; 5] {
        // The carry leaves less than 2 p. Such a number is at least p if adding 19 reaches 2²⁵⁵.
        let Self(mut limbs) = carry(self.0);
        let mut excess = _mm512_set1_epi64(19);
        for limb in limbs {
            excess = _mm512_srli_epi64::<51>(_mm512_add_epi64(limb, excess));
        }
        excess = times_19(excess);
        for limb in &mut limbs {
            let sum = _mm512_add_epi64(*limb, excess);
            excess = _mm512_srli_epi64::<51>(sum);
            *limb = _mm512_and_si512(sum, _mm512_set1_epi64(LIMB_MASK));
        }
        limbs
    }
}

impl Wide {
    #[inline]
    #[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
    pub(super) fn reduce(self) -> Reduced {
        carry(self.0)
    }

    #[inline]
    #[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
    pub(super) fn plus(mut self, other: &Self) -> Reduced {
        for at in 0..5 {
            self.0[at] = _mm512_add_epi64(self.0[at], other.0[at]);
        }
        carry(self.0)
    }

    /// Adds 1024 p first. Its limbs are between 511 · 2⁵² and 2⁶¹, so no limb wraps around.
    #[inline]
    #[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
    pub(super) fn minus(mut self, other: &Self) -> Reduced {
        for (at, limb) in P.iter().enumerate() {
            let raised = _mm512_add_epi64(self.0[at], _mm512_set1_epi64(limb << 10));
            self.0[at] = _mm512_sub_epi64(raised, other.0[at]);
        }
        carry(self.0)
    }
}

/// Makes five limbs of the ten columns of a product. IFMA splits at bit 52, so high halves count
/// twice; and 2²⁵⁵ is 19 modulo p. Each half is below 2⁵². Limb 0 gets most of them: one from column
/// 0, and 19 · (4 + 2 · 5) from column 5, which makes 267.
#[inline]
#[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
fn fold(mut low: [__m512i; 10], high: [__m512i; 10]) -> Wide {
    for at in 0..10 {
        low[at] = _mm512_add_epi64(low[at], _mm512_add_epi64(high[at], high[at]));
    }
    let mut limbs = [_mm512_setzero_si512(); 5];
    for at in 0..5 {
        limbs[at] = _mm512_add_epi64(low[at], times_19(low[5 + at]));
    }
    Wide(limbs)
}

/// Moves the highest 13 bits of each limb to the next. For any input, that leaves limbs below
/// 2⁵¹ + 19 · 2¹³.
#[inline]
#[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
fn carry(limbs: [__m512i; 5]) -> Reduced {
    let mut carried = limbs;
    for limb in &mut carried {
        *limb = _mm512_and_si512(*limb, _mm512_set1_epi64(LIMB_MASK));
    }
    for at in 0..4 {
        carried[at + 1] = _mm512_add_epi64(carried[at + 1], _mm512_srli_epi64::<51>(limbs[at]));
    }
    let excess = _mm512_srli_epi64::<51>(limbs[4]);
    carried[0] = _mm512_madd52lo_epu64(carried[0], excess, _mm512_set1_epi64(19));
    Reduced(carried)
}

/// For limbs below 2⁵⁹, where a rotation equals a shift. The compiler would turn shifts into a slower
/// multiplication.
#[inline]
#[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
fn times_19(limb: __m512i) -> __m512i {
    let times_18 = _mm512_add_epi64(_mm512_rol_epi64::<4>(limb), _mm512_rol_epi64::<1>(limb));
    _mm512_add_epi64(times_18, limb)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The remainder modulo p, by carrying until nothing changes.
    fn remainder(mut limbs: [i128; 5]) -> [i128; 5] {
        while limbs.iter().any(|limb| limb >> 51 != 0) {
            for at in 0..5 {
                limbs[(at + 1) % 5] += (limbs[at] >> 51) * if at == 4 { 19 } else { 1 };
                limbs[at] &= i128::from(LIMB_MASK);
            }
        }
        let less_p: [i128; 5] = std::array::from_fn(|at| limbs[at] - i128::from(P[at]));
        if less_p.iter().all(|limb| *limb >= 0) { less_p } else { limbs }
    }

    fn product(a: [i64; 5], b: [i64; 5]) -> [i128; 5] {
        std::array::from_fn(|at| {
            let term = |i: usize| i128::from(a[i]) * i128::from(b[(5 + at - i) % 5]);
            (0..5).map(|i| term(i) * if i > at { 19 } else { 1 }).sum()
        })
    }

    fn compare(a: [i64; 5], b: [i64; 5]) {
        let check = |found: Reduced, expected: [i128; 5]| {
            let expected = remainder(expected);
            let first = |limb| i128::from(_mm_cvtsi128_si64(_mm512_castsi512_si128(limb)));
            assert!(found.0.iter().all(|limb| first(*limb) >> 52 == 0), "{a:?} {b:?}");
            assert_eq!(found.canonical().map(first), expected, "{a:?} {b:?}");
            assert_eq!(found.zero_lanes() != 0, expected == [0; 5], "{a:?} {b:?}");
        };
        let x = Reduced::splat(a);
        let y = Reduced::splat(b);
        let ab = product(a, b);
        let aa = product(a, a);
        check(x, a.map(i128::from));
        check(x.times(&y).reduce(), ab);
        check(x.times(&y).plus(&x.square()), std::array::from_fn(|at| ab[at] + aa[at]));
        check(x.times(&y).minus(&x.square()), std::array::from_fn(|at| ab[at] - aa[at]));
    }

    #[test]
    fn extreme_limbs_give_the_results_of_integer_arithmetic() {
        let largest = (1 << 52) - 1;
        // The square of the last one has large low and high halves.
        let edges = [0, 1, P[0] - 1, P[0], LIMB_MASK, 1 << 51, largest, largest - (1 << 26) + 2];
        let number = |digits: usize| std::array::from_fn(|at| edges[digits >> (3 * at) & 7]);
        for digits in 0..1 << 15 {
            for other in [[0; 5], [largest; 5], number(digits * 12_347)] {
                compare(number(digits), other);
            }
        }
    }
}
