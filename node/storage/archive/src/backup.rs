//! Copies the blocks of a running validator to a directory or a bucket, and reads them back.
//!
//! [`create`], [`list`], [`delete`] and [`Rebuild`] maintain the backup in a [`Place`]. [`Backup`] selects
//! [`Blocks`], to verify, restore or copy them. Several processes may use one place at a time. A [`TieredStore`] reads
//! the blocks that a node has dropped.

mod abandoned;
mod certified;
mod check;
mod convert;
mod copy;
mod create;
mod credentials;
mod damage;
mod delete;
mod encoded_blocks;
mod erase;
mod findings;
mod id_index;
mod incremental;
mod layout;
mod leftovers;
mod list;
mod live;
mod manifest;
mod manifest_file;
mod merge;
mod notice;
mod pages;
mod place;
mod reader;
mod rebuild;
mod rehearse;
mod repair;
mod replace;
mod source;
mod spare;
mod stream;
mod survey;
#[cfg(test)]
mod tests;
mod tiered;
mod upstream;
mod verify;

pub(crate) use self::manifest::FORMAT;
pub use self::{
    abandoned::{Abandoned, AbandonedErasure},
    check::{FileChecks, Inspection},
    copy::{Copied, Uncopyable},
    create::create,
    damage::mark_visible,
    delete::{Deleted, delete},
    encoded_blocks::blocks_at,
    incremental::Checked,
    list::{Listing, list},
    manifest::{BlocksFile, GENESIS, MANIFEST, Manifest, ManifestHead},
    notice::Notice,
    place::{Place, Traffic},
    rebuild::{Rebuild, Rebuilt},
    source::{Backup, Blocks, Until},
    survey::{Exclusion, LeftOut},
    tiered::{
        BackupAccess, BackupEvent, TieredParts, TieredStore, TreeRepair, describe_damage,
        unreadable_by, unreadable_in,
    },
    upstream::{AdminPort, Upstream},
    verify::Verified,
};
