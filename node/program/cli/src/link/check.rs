//! `cairn link check`: whether two ledgers agree about their links, every move, and the classes of shards. It compares
//! the answers of one validator of each.

use std::path::PathBuf;

use cairn_base::exit::Failure;
use clap::Args;
use serde_json::json;

use crate::{
    console::print::{self, Printed},
    context::{Context, client::failure},
    link::{
        classes,
        comparison::{Comparison, Difference},
        sides::{BothSides, Side},
        trust,
    },
};

/// The arguments of `cairn link check`.
#[derive(Debug, Args)]
pub(crate) struct CheckLink {
    /// Write a trust file of the other ledger, for cairn link reopen. It comes from a single node, so confirm
    /// its recoveries with that ledger's members before you vote
    #[arg(long, value_name = "FILE")]
    save_trust: Option<PathBuf>,
    #[command(flatten)]
    sides: BothSides,
}

pub(crate) fn run(
    CheckLink { save_trust, sides }: &CheckLink,
    context: &Context,
) -> Result<Printed, Failure> {
    let own = Side::own(&sides.connection, context)?;
    let other = sides.other(&own, &sides.link(&own)?)?;
    let sides = [(&own, &other), (&other, &own)];
    let mut problems: Vec<_> = sides.iter().filter_map(|(it, far)| link_problem(it, far)).collect();
    let Comparison { moves, open, differences } = Comparison::of(&own, &other)?;
    problems.extend(differences.iter().map(Difference::problem));
    let differences: Vec<_> = differences.iter().map(Difference::to_json).collect();
    let class_differences = classes::differences(&own, &other).map_err(failure)?;
    problems.extend_from_slice(&class_differences);
    save_trust.iter().try_for_each(|path| trust::save(&other, path))?;
    let height = own.state.as_of;
    let other_height = other.state.as_of;
    let mut fields = vec![
        (
            "compared",
            format!("up to block {height} here, and block {other_height} of {}", other.name),
        ),
        ("believes", "one node of each ledger".to_owned()),
        ("moves", format!("{}, of which {open} are open and {} differ", moves, differences.len())),
    ];
    fields.extend(problems.iter().map(|why| ("problem", why.clone())));
    let json = json!({
        "height": height, "other_height": other_height, "moves": moves, "open": open,
        "problems": problems, "differences": differences, "class_differences": class_differences,
    });
    print::out(&Printed::fields(&fields, json).text(context.output))?;
    match problems.first() {
        None => Ok(Printed::nothing()),
        Some(first) => Err(Failure::general(first)),
    }
}

fn link_problem(side: &Side, Side { name, state, .. }: &Side) -> Option<String> {
    let why = match side.link_to(state.chain) {
        None => "does not exist".to_owned(),
        Some(link) if !link.is_open() => format!("is {}", link.state),
        Some(link) if link.recoveries != state.recoveries => {
            "misses a recovery: cairn link freeze stops it, and cairn link reopen accepts the recovery".to_owned()
        }
        Some(link) if link.validators != state.validators => {
            "trusts former validators: cairn link carry advances it".to_owned()
        }
        Some(_) => return None,
    };
    Some(format!("the link from {} to {name} {why}", side.name))
}
