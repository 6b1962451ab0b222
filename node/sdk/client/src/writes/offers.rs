//! Requests in which other parties sign some steps.
