//! Eight points of edwards25519 at a time, by the formulas of RFC 8032, sections 5.1.3 and 5.1.4.
//! The formulas are complete: they hold for all points, also equal ones and those of small order.

use super::field::{Reduced, Wide};
use crate::instructions::*;

/// The curve's parameter d = -121665 / 121666.
const D: [i64; 5] = [
    0x3_4DCA_1359_78A3,
    0x1_A828_3B15_6EBD,
    0x5_E7A2_6001_C029,
    0x7_39C6_63A0_3CBB,
    0x5_2036_CEE2_B6FF,
];
const TWO_D: [i64; 5] = [
    0x6_9B94_26B2_F159,
    0x3_5050_762A_DD7A,
    0x3_CF44_C003_8052,
    0x6_738C_C740_7977,
    0x2_406D_9DC5_6DFF,
];
const ROOT_OF_MINUS_ONE: [i64; 5] = [
    0x6_1B27_4A0E_A0B0,
    0xD5A5_FC8F_189D,
    0x7_EF5E_9CBD_0C60,
    0x7_8595_A680_4C9E,
    0x2_B832_4804_FC1D,
];

/// Eight points in extended coordinates.
#[derive(Clone, Copy)]
pub(super) struct Points {
    x: Wide,
    y: Wide,
    z: Wide,
    t: Wide,
}

/// Eight points in the form in which they are added: Y - X, Y + X, 2 d T and 2 Z.
#[derive(Clone, Copy)]
pub(super) struct Addends([Reduced; 4]);

impl Points {
    #[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
    pub(super) fn identity() -> Self {
        let zero = small(0).wide();
        let one = small(1).wide();
        Self { x: zero, y: one, z: one, t: zero }
    }

    /// `None` when any of them is not on the curve. ZIP-215 allows a y of p or more, and a sign bit
    /// with x = 0.
    #[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
    pub(super) fn decode(encodings: &[[u8; 32]; 8]) -> Option<Self> {
        let one = small(1).wide();
        let y = Reduced::from_bytes(encodings);
        let yy = y.square();
        // The curve's equation is v x² = u.
        let u = yy.minus(&one);
        let v = yy.reduce().times(&Reduced::splat(D)).plus(&one);
        let x = u.times(&u.times(&v).reduce().power_for_root()).reduce();
        let solved = |x: &Reduced| v.times(&x.square().reduce()).minus(&u.wide()).zero_lanes();
        let x = x.blend(!solved(&x), &x.times(&Reduced::splat(ROOT_OF_MINUS_ONE)).reduce());
        let signs = encodings.iter().rev().fold(0, |signs, bytes| signs << 1 | bytes[31] >> 7);
        let x = x.blend(x.odd_lanes() ^ signs, &small(0).wide().minus(&x.wide()));
        (solved(&x) == 0xFF).then_some(Self { x: x.wide(), y: y.wide(), z: one, t: x.times(&y) })
    }

    #[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
    pub(super) fn addends(&self) -> Addends {
        let Self { x, y, z, t } = self;
        let t = t.reduce().times(&Reduced::splat(TWO_D)).reduce();
        Addends([y.minus(x), y.plus(x), t, z.plus(z)])
    }

    /// Adds `other`, but subtracts it in the lanes `negative`.
    #[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
    pub(super) fn add(&mut self, other: &Addends, negative: __mmask8) {
        // Negating a point exchanges Y - X and Y + X. It also negates c, which exchanges f and g.
        let Addends([difference, sum, t, z]) = other;
        let a = self.y.minus(&self.x).times(&difference.blend(negative, sum));
        let b = self.y.plus(&self.x).times(&sum.blend(negative, difference));
        let e = b.minus(&a);
        let h = b.plus(&a);
        let c = self.t.reduce().times(t);
        let d = self.z.reduce().times(z);
        let f = d.minus(&c);
        let g = d.plus(&c);
        self.x = e.times(&f.blend(negative, &g));
        self.y = h.times(&g.blend(negative, &f));
        self.z = f.times(&g);
        self.t = e.times(&h);
    }

    /// Multiplies by 2 to the power of `count`.
    #[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
    pub(super) fn double(&mut self, count: u32) {
        for remaining in (0..count).rev() {
            let a = self.x.reduce().square();
            let b = self.y.reduce().square();
            let g = a.minus(&b);
            let h = a.plus(&b);
            let e = h.wide().minus(&self.x.plus(&self.y).square());
            let zz = self.z.reduce().square();
            let f = zz.plus(&zz).wide().plus(&g.wide());
            self.x = e.times(&f);
            self.y = g.times(&h);
            self.z = f.times(&g);
            // Doubling does not read T.
            if remaining == 0 {
                self.t = e.times(&h);
            }
        }
    }

    /// The lanes that have the identity. Z is never 0 on the curve; it is checked so that a fault
    /// that leaves only zeros accepts nothing.
    #[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
    pub(super) fn identity_lanes(&self) -> __mmask8 {
        let Self { x, y, z, .. } = self;
        x.reduce().zero_lanes() & y.minus(z).zero_lanes() & !z.reduce().zero_lanes()
    }

    /// A table for each of the points, with 1 to 8 times that point in its lanes.
    #[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
    pub(super) fn tables(mut self) -> [Addends; 8] {
        let once = self.addends();
        let mut tables = [once; 8];
        for multiple in &mut tables[1..] {
            self.add(&once, 0);
            *multiple = self.addends();
        }
        // Transposes: each step exchanges one bit of the table's number with that of the lane's.
        for (bit, low) in [
            (1, _mm512_setr_epi64(0, 8, 2, 10, 4, 12, 6, 14)),
            (2, _mm512_setr_epi64(0, 1, 8, 9, 4, 5, 12, 13)),
            (4, _mm512_setr_epi64(0, 1, 2, 3, 8, 9, 10, 11)),
        ] {
            let high = _mm512_add_epi64(low, _mm512_set1_epi64(bit as i64));
            for at in (0..8).filter(|at| at & bit == 0) {
                for part in 0..4 {
                    let first = tables[at].0[part];
                    let second = tables[at + bit].0[part];
                    tables[at].0[part] = first.pick(low, &second);
                    tables[at + bit].0[part] = first.pick(high, &second);
                }
            }
        }
        tables
    }
}

impl Addends {
    /// Picks a lane for each index from 0 to 7, and the identity for -1.
    #[inline]
    #[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
    pub(super) fn pick(&self, indexes: __m512i) -> Self {
        let Self([difference, sum, t, z]) = self;
        Self([
            difference.pick(indexes, &small(1)),
            sum.pick(indexes, &small(1)),
            t.pick(indexes, &small(0)),
            z.pick(indexes, &small(2)),
        ])
    }
}

#[inline]
#[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
fn small(number: i64) -> Reduced {
    Reduced::splat([number, 0, 0, 0, 0])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identity_lanes(coordinates: [i64; 4]) -> u8 {
        let [x, y, z, t] = coordinates.map(|number| small(number).wide());
        Points { x, y, z, t }.identity_lanes()
    }

    #[test]
    fn the_identity_has_x_zero_and_y_equal_to_a_z_that_is_not_zero() {
        assert_eq!(identity_lanes([0, 2, 2, 0]), 0xFF);
        for other in [[0, 0, 0, 0], [1, 2, 2, 0], [0, 1, 2, 0]] {
            assert_eq!(identity_lanes(other), 0, "{other:?}");
        }
    }
}
