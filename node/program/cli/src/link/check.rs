//! `cairn link check`: whether two ledgers agree about their links, every move, and the classes of shards. It compares
//! the answers of one validator of each.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use cairn_base::exit::Failure;
use cairn_client::{
    Height,
    api::links::{MoveStage, NoticeRequest},
};
use cairn_ledger::{ids::Hash, link::Move};
use clap::Args;
use serde_json::json;

use crate::{
    console::print::{self, Printed},
    context::{Context, client::failure},
    link::{
        classes,
        sides::{BothSides, Side},
        trust,
    },
};

/// The arguments of `cairn link check`.
#[derive(Debug, Args)]
pub(crate) struct CheckLink {
    /// Create a trust file of the other ledger for `cairn link reopen`. It is the word of one node: confirm its
    /// recoveries with the members before you vote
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
    let (mut problems, mut moves, mut open) = (Vec::new(), BTreeMap::new(), 0);
    for (side, far) in [(&own, &other), (&other, &own)] {
        problems.extend(link_problem(side, far));
        add_moves(side, far, &mut moves)
            .map_err(|it| it.advise("the check needs a node of each ledger that has all blocks"))?;
    }
    let mut differences = Vec::new();
    for (id, record) in &moves {
        let (source, destination) =
            if record.from == own.state.chain { (&own, &other) } else { (&other, &own) };
        let (stage, has_arrived) = stages(id, source, destination).map_err(failure)?;
        open += usize::from(stage == Some(MoveStage::Locked));
        if let Some(why) = difference(stage, has_arrived) {
            problems.push(format!(
                "move {id} of {} of asset {} to {} {why}",
                record.amount, record.asset, destination.name
            ));
            differences.push(
                json!({ "id": id, "record": record, "state": stage, "arrived": has_arrived }),
            );
        }
    }
    let class_differences = classes::differences(&own, &other).map_err(failure)?;
    problems.extend_from_slice(&class_differences);
    save_trust.iter().try_for_each(|path| trust::save(&other, path))?;
    let (height, other_height) = (own.state.as_of, other.state.as_of);
    let mut fields = vec![
        (
            "compared",
            format!("up to block {height} here, and block {other_height} of {}", other.name),
        ),
        ("believes", "one node of each ledger".to_owned()),
        (
            "moves",
            format!("{}, of which {open} are open and {} differ", moves.len(), differences.len()),
        ),
    ];
    fields.extend(problems.iter().map(|why| ("problem", why.clone())));
    let json = json!({
        "height": height, "other_height": other_height, "moves": moves.len(), "open": open,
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

/// Adds each move of which a ledger has ever had a notice for the other.
fn add_moves(side: &Side, far: &Side, moves: &mut BTreeMap<Hash, Move>) -> Result<(), Failure> {
    let (to, recoveries, mut from) = (far.state.chain, Some(side.state.recoveries), Height(1));
    while from <= side.state.as_of {
        let request =
            NoticeRequest { to, recoveries, from: Some(from), ..NoticeRequest::default() };
        let page = side.client.notices(&request).map_err(failure)?;
        if page.next <= from {
            return Err(Failure::general(format!(
                "{} serves no notices of block {from}",
                side.name
            )));
        }
        from = page.next;
        let records =
            page.evidence.iter().flat_map(|it| &it.notices).filter_map(|it| it.notice.record());
        moves.extend(
            records.filter(|it| [it.from, it.to].contains(&to)).map(|it| (it.id(), it.clone())),
        );
    }
    Ok(())
}

/// The stage of a move at its source, and whether it has arrived.
fn stages(
    id: &Hash,
    source: &Side,
    destination: &Side,
) -> cairn_client::Result<(Option<MoveStage>, bool)> {
    let stage =
        |side: &Side| side.client.move_report(id, Duration::ZERO).map(|it| it.map(|it| it.state));
    let (first, has_arrived) = (stage(source)?, stage(destination)?.is_some());
    if difference(first, has_arrived).is_none() {
        return Ok((first, has_arrived));
    }
    // A validator may lag behind a move that is under way.
    let current = |side: &Side| side.client.current_height().and_then(|_| stage(side));
    Ok((current(source)?, current(destination)?.is_some()))
}

fn difference(at_source: Option<MoveStage>, has_arrived: bool) -> Option<&'static str> {
    match (at_source, has_arrived) {
        (None, true) => Some("has arrived, and its lock is gone: the shares exist twice"),
        (Some(MoveStage::Refunded), true) => {
            Some("has arrived, and was refunded: the shares exist twice")
        }
        (Some(MoveStage::Settled), false) => {
            Some("is settled, and its arrival is gone: the shares are lost")
        }
        _ => None,
    }
}
