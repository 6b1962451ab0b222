//! Runs [`cairn_consensus`] on a network, a clock and a disk.
//!
//! Read in this order: [`role`], whether a process votes or follows; [`executor`] builds, checks and
//! commits blocks; [`journal`], signing state and write-ahead log; [`identity`] prevents two signers
//! with one key; [`shell`] runs the effects of the machine; [`fetch`] requests decided blocks from
//! validators; [`repair`] replaces the blocks that the store lacks.
//!
//! A vote is on disk before it is sent: the machine returns the record of a signature before the
//! message that contains it, and [`shell`] syncs the journal before it sends anything.

pub mod executor;
pub mod fetch;
pub mod identity;
pub mod journal;
pub mod repair;
pub mod role;
pub mod shell;
