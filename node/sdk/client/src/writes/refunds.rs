//! Pays a payment back in parts, up to its total.
