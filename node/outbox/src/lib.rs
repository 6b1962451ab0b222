//! Transactions across the ledger and PostgreSQL.
