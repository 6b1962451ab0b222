//! Closes an idempotency key, so that no later request can use it.
