//! The trust file that a node reports for its ledger.

use std::{fs::File, io::Write, path::Path};

use cairn_base::exit::Failure;
use cairn_ledger::{block::Lineage, trust::Trust};

use crate::{context::client::failure, link::sides::Side};

/// Creates the file. Votes count for the exact checkpoint, so that must not depend on when a member asks: it is the
/// block with which the present validators began, and none before the last recovery.
pub(crate) fn save(side: &Side, path: &Path) -> Result<(), Failure> {
    let present = Lineage { voters: side.state.validators, recoveries: side.state.recoveries };
    let is_present = |trust: &Trust| {
        trust
            .checkpoint()
            .is_some_and(|it| Lineage::of(&it.validators, trust.recoveries()) == present)
    };
    let last = side.state.as_of.0;
    let newest = fetch(side, last)?;
    if !is_present(&newest) {
        return Err(Failure::general(format!(
            "the validators of {} have changed meanwhile: try again",
            side.name
        )));
    }
    let recovered = newest.recoveries().last().map_or(1, |it| it.height.0);
    let began = first_height(recovered, last, |height| Ok(is_present(&fetch(side, height)?)))?;
    let trust = fetch(side, began)?;
    let written =
        File::create_new(path).and_then(|mut file| file.write_all(trust.to_json().as_bytes()));
    written.map_err(|error| Failure::general(format!("cannot create {}: {error}", path.display())))
}

fn fetch(Side { client, .. }: &Side, checkpoint: u64) -> Result<Trust, Failure> {
    let answer = client.get(&format!("/api/v2/trust?checkpoint={checkpoint}")).map_err(failure)?;
    Trust::from_json(&String::from_utf8_lossy(&answer.body))
        .map_err(|error| Failure::general(format!("{}: {error}", client.url())))
}

/// The height from which on something holds that holds at `high`.
fn first_height(
    mut low: u64,
    mut high: u64,
    holds: impl Fn(u64) -> Result<bool, Failure>,
) -> Result<u64, Failure> {
    while low < high {
        let middle = low.midpoint(high);
        if holds(middle)? {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    Ok(high)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checkpoint_does_not_depend_on_the_last_block() {
        for changed in 1..20 {
            let expected = changed.max(7);
            for last in expected..40 {
                assert_eq!(first_height(7, last, |it| Ok(it >= changed)), Ok(expected));
            }
        }
    }
}
