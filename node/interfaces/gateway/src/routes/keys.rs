//! Idempotency keys.

use super::*;

pub(super) static ROUTES: &[Route] = &[];
