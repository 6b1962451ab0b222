//! What every part of a validator uses: [`clock`], the only source of time and random numbers,
//! [`files`], which makes changes to directories durable, [`pace`], which reads files slowly,
//! [`text`], which reads what people write, and [`exit`], the exit codes.

pub mod clock;
pub mod exit;
pub mod files;
pub mod pace;
pub mod terminal;
pub mod text;
pub mod toml_text;
