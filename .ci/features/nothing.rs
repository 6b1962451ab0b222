//! A package needs a target.

fn main() {}
