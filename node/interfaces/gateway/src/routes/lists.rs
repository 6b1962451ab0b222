//! Lists of writes.

use super::*;

pub(super) static ROUTES: &[Route] = &[];
