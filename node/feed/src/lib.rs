//! Certified blocks over HTTP, verified and in order.
