//! The program of README.md. It is a file of its own, so that a test can run it too.

include!("program.rs");
