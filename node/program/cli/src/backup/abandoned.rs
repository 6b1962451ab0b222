//! Shows what a restore to an earlier block takes back, and what to do about each part.

use std::fmt::Display;

use cairn_archive::backup::Abandoned;
use cairn_ledger::{chain::parse_committed, federation::FederationTip};
use cairn_store::BackupBlocks;
use serde_json::{Value, json};

use crate::console::print::{Printed, table};

/// The number of items on a line. JSON has all of them.
const SHOWN_MAX: usize = 5;

/// An upgrade of the protocol that the restore takes back.
#[derive(Clone, Copy)]
pub(super) struct Upgrade {
    from: u16,
    to: u16,
}

/// Follows the `restored` federation through its changes in the `later` blocks. Damage there fails no restore, so it
/// only warns.
pub(super) fn upgrade(
    abandoned: &Abandoned,
    restored: &FederationTip,
    later: &BackupBlocks,
) -> Option<Upgrade> {
    let mut federation = restored.clone();
    let mut followed = 0;
    let read = later.read_each(&abandoned.federation_changes, |_, block| {
        let Ok(block) = block else { return false };
        let committed = parse_committed(&block);
        let Some(next) = federation.follow(&block.header, committed.iter().flatten()) else {
            return false;
        };
        federation = next;
        followed += 1;
        true
    });
    let (from, to) = (restored.protocol(), federation.protocol());
    if read.is_err() || followed < abandoned.federation_changes.len() || abandoned.unread > 0 {
        note!(
            "warning: the restored chain has protocol {from}, and later blocks that cannot be read may have upgraded it"
        );
    }
    (from < to).then_some(Upgrade { from, to })
}

/// Adds nothing if the restore has reached the end of the backup.
pub(super) fn add(abandoned: &Abandoned, upgrade: Option<Upgrade>, printed: &mut Printed) {
    if abandoned.blocks == 0 {
        return;
    }
    printed.table.push('\n');
    printed.table.push_str(&table(&lines(abandoned, upgrade)));
    if let Some(json) = &mut printed.json {
        json.set("abandoned", as_json(abandoned, upgrade));
    }
}

fn lines(abandoned: &Abandoned, upgrade: Option<Upgrade>) -> Vec<Vec<String>> {
    let Abandoned { blocks, unread, transactions, erasures, links, classes, .. } = abandoned;
    let left_out = format!(
        "{blocks} later blocks of the backup, with {transactions} committed transactions; a recovery abandons them"
    );
    let unread = (*unread > 0).then(|| {
        format!("{unread} of these blocks cannot be read, so this list lacks what they have")
    });
    let targets = erasures.iter().flat_map(|it| &it.targets);
    let erase_again = format!(
        "after the recovery, run `cairn erase --unproven` to erase these transactions again, {} in all",
        targets.clone().count()
    );
    let classes = classes.iter().map(|(name, version)| format!("{name} version {version}"));
    let links = links.iter().map(|(name, state)| format!("{name} became {state}"));
    let replaced =
        abandoned.replacements.iter().map(|it| format!("{} by {}", it.key, it.successor));
    let upgrade = upgrade.map(|Upgrade { from, to }| {
        format!("the chain is back at protocol {from}; after the recovery, each member runs `cairn federation upgrade --protocol {to}` again")
    });
    let all = [
        ("not restored", Some(left_out)),
        ("unknown", unread),
        ("protocol", upgrade),
        ("erased", listed(targets, &erase_again)),
        ("observers", listed(&abandoned.revoked_observers, "revoke these keys again")),
        ("keys", listed(replaced, "these old keys sign again, so replace them again")),
        (
            "allowances",
            listed(&abandoned.revoked_allowances, "these work again, so revoke them again"),
        ),
        ("moves", listed(&abandoned.moves, "compare the ledgers with `cairn link check`")),
        ("links", listed(links, "vote again where the members had frozen or closed a link")),
        ("classes", listed(classes, "declare these versions again")),
        (
            "federation",
            listed(
                abandoned.federation_changes.iter().map(|it| format!("block {it}")),
                "check the validators and the observers",
            ),
        ),
    ];
    all.into_iter().filter_map(|(name, line)| Some(vec![name.to_owned(), line?])).collect()
}

/// The step and its first items; `None` without items.
fn listed(items: impl IntoIterator<Item = impl Display>, step: &str) -> Option<String> {
    let mut items = items.into_iter();
    let shown: Vec<_> = items.by_ref().take(SHOWN_MAX).map(|it| it.to_string()).collect();
    let rest = match items.count() {
        0 => String::new(),
        more => format!(", and {more} more, which --output json lists"),
    };
    (!shown.is_empty()).then(|| format!("{step}: {}{rest}", shown.join(", ")))
}

fn as_json(abandoned: &Abandoned, upgrade: Option<Upgrade>) -> Value {
    let erasures =
        abandoned.erasures.iter().map(|it| json!({ "id": it.id, "targets": it.targets }));
    let classes =
        abandoned.classes.iter().map(|(name, version)| json!({ "name": name, "version": version }));
    let links = abandoned.links.iter().map(|(name, state)| json!({ "name": name, "state": state }));
    json!({
        "blocks": abandoned.blocks,
        "unread_blocks": abandoned.unread,
        "committed": abandoned.transactions,
        "erasures": Value::from_iter(erasures),
        "revoked_observers": abandoned.revoked_observers,
        "replacements": abandoned.replacements,
        "revoked_allowances": abandoned.revoked_allowances,
        "moves": abandoned.moves,
        "links": Value::from_iter(links),
        "classes": Value::from_iter(classes),
        "upgrade": upgrade.map(|it| json!({ "from": it.from, "to": it.to })),
        "federation_changes": abandoned.federation_changes,
    })
}
