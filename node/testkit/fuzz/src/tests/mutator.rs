//! An endless sequence of mutated seeds, which is the same on every machine.

/// Values at the edges of lengths and counts, and pieces of the grammars.
#[rustfmt::skip]
const TOKENS: &[&[u8]] = &[
    &[0], &[1], &[2], &[0x7F], &[0x80], &[0x81], &[0xFF], &[0; 4], &[0xFF; 4], &[0, 0x10, 0, 0],
    b"\"", b"\\", b"\\u0000", b"\\ud800", b"\n", b" ", b",", b".", b"-", b"0", b"9", b"e", b"1e308",
    b"18446744073709551616", b"null", b"[]", b"{}", b"\"\"", b"(", b")", "é".as_bytes(),
];

pub(super) struct Mutator<'a> {
    seeds: &'a [Vec<u8>],
    random: cairn_testing::Random,
}

impl<'a> Mutator<'a> {
    pub(super) fn new(seeds: &'a [Vec<u8>]) -> Self {
        Self { seeds, random: cairn_testing::Random::new(0) }
    }

    /// A number below `end`, by SplitMix64.
    fn below(&mut self, end: usize) -> usize {
        self.random.below(end as u64) as usize
    }

    fn seed(&mut self) -> &'a [u8] {
        &self.seeds[self.below(self.seeds.len())]
    }

    /// A length of up to 128 bytes. Short ones are more likely.
    fn length(&mut self) -> usize {
        let most = 1 << self.below(8);
        1 + self.below(most)
    }

    /// Replaces some bytes, or none, with others, or none.
    fn mutate(&mut self, input: &mut Vec<u8>) {
        let at = self.below(input.len() + 1);
        let byte = input.get(at).copied().unwrap_or_default();
        let token = TOKENS[self.below(TOKENS.len())];
        let (removed, inserted) = match self.below(12) {
            0 | 1 => (1, vec![byte ^ 1 << self.below(8)]),
            2 => (1, vec![byte.wrapping_add(1)]),
            3 => (1, vec![byte.wrapping_sub(1)]),
            4 => (1, vec![self.below(256) as u8]),
            5 | 6 => (token.len(), token.to_vec()),
            7 => (0, token.to_vec()),
            8 => (self.length(), Vec::new()),
            9 => (0, input[at..].iter().copied().take(self.length()).collect()),
            10 => {
                let other = self.seed();
                let piece = other[self.below(other.len())..].iter().copied().take(self.length());
                (self.length(), piece.collect())
            }
            _ => (input.len(), Vec::new()),
        };
        input.splice(at..input.len().min(at + removed), inserted);
    }
}

impl Iterator for Mutator<'_> {
    type Item = Vec<u8>;

    /// Most inputs have a single mutation, so that they pass the first checks of a parser.
    fn next(&mut self) -> Option<Vec<u8>> {
        let mut input = self.seed().to_vec();
        self.mutate(&mut input);
        while self.below(3) == 0 {
            self.mutate(&mut input);
        }
        Some(input)
    }
}
