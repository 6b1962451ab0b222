//! Events of the ledger, as webhooks and in NATS JetStream.
