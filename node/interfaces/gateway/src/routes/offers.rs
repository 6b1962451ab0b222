//! Lists that another party countersigns.

use super::*;

pub(super) static ROUTES: &[Route] = &[];
