//! What the commands for backups print: notices, and the summary of a manifest.

use std::collections::BTreeSet;

use cairn_archive::{
    backup::{LeftOut, Manifest, Notice, Place},
    error::Damage,
};
use serde_json::json;

use crate::{
    archive::sentence,
    console::print::{Printed, harmless},
};

/// The most damaged files that a table names.
const DAMAGED_SHOWN: usize = 10;

pub(super) fn print_notice(place: &Place, notice: Notice<'_>) {
    match notice {
        Notice::NoConditionalWrites => {
            note!("{place} has no conditional writes: run one command at a time there");
        }
        Notice::NoLocks(path) => {
            note!("{} cannot be locked: run one command at a time there", path.display());
        }
        Notice::ManifestRetained => {
            note!(
                "{place} has a retention policy: later manifests are in manifests/, which earlier versions of cairn do not read"
            );
        }
        Notice::ContinuesAfter(height) => {
            note!("{place} has no manifest: the backup continues after block {height}");
        }
        Notice::ContinuesWithUnlisted(height) => {
            note!(
                "the manifest of {place} ends with block {height}: later blocks come from files that it lacks"
            );
        }
        Notice::VerifiesAll(why) => note!("all of {place} is verified, because {why}"),
        Notice::Rewritten { file, defect } => {
            note!("{place}/{file} {defect}: it was written again")
        }
        Notice::Erased(count) => note!("files that were written again for erasures: {count}"),
        Notice::ErasedDataLocked(error) => {
            note!(
                "warning: erased data stays until a later backup may remove it: {}",
                sentence(error)
            );
        }
        Notice::MergedFileLocked(error) => {
            note!("a merged file stays until a later backup may remove it: {}", sentence(error));
        }
        Notice::MergingPaused(count) => note!(
            "warning: small files are not merged while {place} may keep {count} merged ones: let old versions expire, and allow to delete files and to read versions"
        ),
        Notice::NotMerged(error) => {
            note!("warning: a later backup merges and indexes the files: {}", sentence(error));
        }
        Notice::FileSkipped(error) => {
            note!(
                "warning: the backup goes on, but a restore may need this file: {}",
                sentence(error)
            );
        }
        Notice::OtherBranchKept(name) => {
            note!("{place}/{name} is of another branch, and each backup reads it: move it away");
        }
        Notice::SpareUnusable(error) => note!("warning: not used for the repair: {error}"),
        Notice::LastFileKept(error) => {
            note!("warning: the last file keeps its later blocks: {}", sentence(error));
        }
        Notice::ErasedDataUnlisted(name) => note!(
            "warning: {place}/{name} may have erased data, and has blocks that the backup lacks: remove it unless you need them"
        ),
        Notice::ErasuresUnknown(error) => note!("warning: {error}; its erasures are not known"),
        Notice::ErasuresDeleted => note!(
            "warning: if the deleted blocks had erasures, a restore needs --accept-unproven-erasures until the next backup"
        ),
        Notice::LeftOut(file) => note!("left out: {}", left_out(file)),
        Notice::UnlistedFileKept(name) => {
            note!("{name} stays, although the manifest lacks it: cairn backup rebuild lists it");
        }
        Notice::DeletionUnrecorded(error) => note!("warning: {}", sentence(error)),
        Notice::VerificationUnrecorded(error) => {
            note!("the backup does not say that it was verified: {}", sentence(error));
        }
    }
}

pub(super) fn left_out(LeftOut { file, reason }: &LeftOut) -> String {
    format!("{} {reason}", file.name)
}

pub(super) fn json(manifest: &Manifest, place: &Place) -> serde_json::Value {
    json!({
        "place": place.to_string(), "height": manifest.height, "files": manifest.files.len(),
        "bytes": manifest.bytes(), "chain_id": manifest.chain_id, "federation": manifest.federation,
        "certified": manifest.certified, "verified": manifest.verified, "checked": manifest.checked(),
        "block": manifest.block, "damaged": manifest.damaged,
        "erasures_pending": manifest.has_pending_erasures(), "erased_copies": manifest.superseded.len(),
    })
}

/// `seen` has the reasons of damaged files, as far as they are known.
pub(super) fn printed(
    did: &'static str,
    manifest: &Manifest,
    place: &Place,
    seen: &[Damage],
) -> Printed {
    let verified = match manifest.verified {
        0 if !manifest.damaged.is_empty() => "no block".to_owned(),
        0 => format!("never: cairn backup verify {place}"),
        height => format!("every certificate, signature and rule up to block {height}"),
    };
    let blocks = match (manifest.height, manifest.damaged.is_empty()) {
        (0, _) => format!("no blocks of {}", manifest.federation),
        (height, true) => format!("blocks 1 to {height} of {}", manifest.federation),
        (height, false) => format!("DAMAGED; it had {height} blocks of {}", manifest.federation),
    };
    let mut fields = vec![
        (did, blocks),
        ("place", place.to_string()),
        ("files", format!("{}, {} bytes", manifest.files.len(), manifest.bytes())),
        ("chain", manifest.chain_id.clone()),
        ("verified", verified),
    ];
    if manifest.checked() > manifest.verified {
        let checked =
            format!("every certificate, hash and mark up to block {}", manifest.checked());
        fields.push(("checked", checked));
    }
    if manifest.has_pending_erasures() {
        fields.push((
            "erasures",
            format!("not all applied: cairn backup create --destination {place}"),
        ));
    }
    let copies = manifest.superseded.iter().map(|(name, version)| match version {
        Some(version) => format!(
            "the bucket keeps version {version} of {name}, until you or its rules remove it"
        ),
        None => format!("{name} is not removed yet: each backup tries again"),
    });
    fields.extend(copies.take(DAMAGED_SHOWN).map(|line| ("erased data", harmless(&line))));
    if let more @ 1.. = manifest.superseded.len().saturating_sub(DAMAGED_SHOWN) {
        fields
            .push(("erased data", format!("{more} more, which the manifest lists as superseded")));
    }
    let damaged = manifest.damaged.iter().map(|name| describe_file(name, seen));
    fields.extend(damaged.take(DAMAGED_SHOWN).map(|line| ("damaged", line)));
    if let count @ 1.. = manifest.damaged.len() {
        let files = if count == 1 { "this file".to_owned() } else { format!("{count} files") };
        fields.push((
            "repair",
            format!("cairn backup create --destination {place} writes {files} again; if the validators have pruned the blocks, add --repair-from OTHER_BACKUP"),
        ));
    }
    Printed::fields(&fields, json(manifest, place))
}

/// Names the first damaged file with its defect, and counts the others. `None` without damage.
pub(super) fn summarize_damage(damaged: &BTreeSet<String>, seen: &[Damage]) -> Option<String> {
    let first = describe_file(damaged.first()?, seen);
    Some(match damaged.len() {
        1 => first,
        count => format!("{first} (the first of {count} damaged files)"),
    })
}

fn describe_file(name: &str, seen: &[Damage]) -> String {
    let line = match seen.iter().find(|damage| damage.file == name) {
        Some(damage) => format!("{name} {}", damage.defect),
        None => format!("{name} has failed its last check"),
    };
    harmless(&line)
}

#[cfg(test)]
mod tests {
    use cairn_archive::error::Defect;

    use super::*;

    #[test]
    fn the_summary_of_damage_names_the_first_file_and_its_defect() {
        let seen = [Damage { file: "blocks/b".to_owned(), blocks: None, defect: Defect::Missing }];
        let mut damaged = BTreeSet::new();
        assert_eq!(summarize_damage(&damaged, &seen), None);
        damaged.insert("blocks/b".to_owned());
        assert_eq!(summarize_damage(&damaged, &seen).unwrap(), "blocks/b is missing");
        damaged.insert("blocks/a".to_owned());
        assert_eq!(
            summarize_damage(&damaged, &seen).unwrap(),
            "blocks/a has failed its last check (the first of 2 damaged files)"
        );
    }
}
