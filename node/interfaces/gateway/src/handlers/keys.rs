//! Closes idempotency keys.
