//! In how many seeds each pair of features, faults, procedures and threats has met.

use std::{collections::BTreeSet, fmt, ops::Range};

use cairn_testing::Random;

use crate::{
    plan::{self, Plan},
    story,
};

/// A few of these seeds in which all pairs meet, each the one that adds the most. `None` if some pair meets in none.
pub(crate) fn covering(seeds: Range<u64>) -> Option<Vec<u64>> {
    let names = plan::names();
    // A set of names has a bit for each.
    let bits = |seed| {
        let drawn = Plan::draw(&mut Random::new(seed)).names();
        (0..).zip(&names).filter(|it| drawn.contains(it.1)).map(|(at, _)| 1_u64 << at).sum::<u64>()
    };
    let plans: Vec<_> = seeds.map(|seed| (seed, bits(seed))).collect();
    let mut unmet = vec![(1_u64 << names.len()) - 1; names.len()];
    let mut chosen = Vec::new();
    let count = names.len();
    let members = |bits: u64| (0..count).filter(move |at| (bits >> at) & 1 == 1);
    while unmet.iter().any(|it| *it != 0) {
        let gain = |bits: u64| members(bits).map(|at| (unmet[at] & bits).count_ones()).sum::<u32>();
        let &(seed, bits) =
            plans.iter().rev().max_by_key(|it| gain(it.1)).filter(|it| gain(it.1) > 0)?;
        members(bits).for_each(|at| unmet[at] &= !bits);
        chosen.push(seed);
    }
    Some(chosen)
}

pub(crate) struct Pairs<'a> {
    names: Vec<String>,
    /// What has happened in each seed.
    seeds: Vec<BTreeSet<&'a str>>,
}

impl<'a> Pairs<'a> {
    pub(crate) fn of(stories: impl Iterator<Item = &'a str>) -> Self {
        Self { names: plan::names(), seeds: stories.map(story::tags).collect() }
    }

    fn count(&self, one: &str, other: &str) -> usize {
        self.seeds.iter().filter(|it| it.contains(one) && it.contains(other)).count()
    }

    pub(crate) fn unmet(&self) -> Vec<(&String, &String)> {
        let all = self.names.iter().flat_map(|one| self.names.iter().map(move |it| (one, it)));
        all.filter(|(one, other)| one <= other && self.count(one, other) == 0).collect()
    }
}

impl fmt::Display for Pairs<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:18}", "")?;
        (0..self.names.len()).try_for_each(|at| write!(f, "{at:4}"))?;
        for (at, one) in self.names.iter().enumerate() {
            write!(f, "\n{at:2} {one:15}")?;
            self.names[..=at]
                .iter()
                .try_for_each(|other| write!(f, "{:4}", self.count(one, other)))?;
        }
        write!(f, "\n{} pairs have never met", self.unmet().len())
    }
}
