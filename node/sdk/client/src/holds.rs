//! What became of an escrow, and the return of those that have expired.
