//! The names of an organisation's accounts, which the ledger keeps encrypted.
