//! The figures as text and JSON, without the interactive screen.

use cairn_base::{exit::Failure, terminal};

use crate::{
    columns::{self, BlockRow, block_columns, validator_columns},
    numbers::{self, known, rate, seconds},
    view::{self, ValidatorRow, View},
};

/// Number of blocks in a table.
const BLOCKS_SHOWN: usize = 10;

/// The state of a federation after two polls.
pub struct Report {
    /// For people.
    pub table: String,
    /// For programs.
    pub json: serde_json::Value,
    /// The validators whose admin ports were not named.
    pub not_polled: Vec<String>,
    /// Which validators are missing, if no quorum responds.
    pub no_quorum: Option<String>,
    /// A sentence for each state of a node that needs a person.
    pub needs_attention: Vec<String>,
}

impl Report {
    pub(crate) fn of(view: &View) -> Result<Self, Failure> {
        Ok(Self {
            table: table(view),
            json: serde_json::to_value(view).map_err(Failure::general)?,
            not_polled: view.not_polled().to_vec(),
            no_quorum: (!view.has_quorum()).then(|| no_quorum(view)),
            needs_attention: view.needs_attention(),
        })
    }
}

pub(crate) fn no_quorum(view: &View) -> String {
    let missing = [view::ValidatorState::NotAnswering, view::ValidatorState::Following];
    let silent = view.validators.iter().filter(|row| missing.contains(&row.state));
    let why = |row: &ValidatorRow| {
        format!("{}: {}", row.name(), row.because.as_deref().unwrap_or("no response"))
    };
    let silent: Vec<String> = silent.map(why).collect();
    let federation = &view.federation;
    let all = federation.validators.unwrap_or(view.validators.len() as u64);
    let rest = if silent.is_empty() { String::new() } else { format!(" ({})", silent.join("; ")) };
    let is_partial = (view.validators.len() as u64) < all;
    let advice = if is_partial { "; --admin does not name all validators" } else { "" };
    format!("no quorum: {} of {all} validators respond{rest}{advice}", federation.answering)
}

/// The view as a table, without a terminal.
pub(crate) fn table(view: &View) -> String {
    let federation = &view.federation;
    let all = known(federation.validators, |it| it.to_string());
    let fields = [
        ("federation", known(federation.name.clone(), |it| it)),
        ("chain", known(federation.chain_id.clone(), |it| it)),
        ("answering", format!("{} of {all}", federation.answering)),
        ("state", view.quorum_words()),
        ("height", known(federation.height, |it| it.to_string())),
        if federation.without_log {
            ("order", "direct, without a log".to_owned())
        } else {
            ("log led by", known(federation.leader.clone(), |it| it))
        },
        ("direct batches", known(federation.direct_batches_share, numbers::share)),
        ("committed", known(federation.committed_per_second, |it| format!("{}/s", rate(it)))),
        ("refused", known(federation.refused_per_second, |it| format!("{}/s", rate(it)))),
        ("blocks", known(federation.blocks_per_second, |it| format!("{}/s", rate(it)))),
        ("interval", known(federation.block_interval_seconds, seconds)),
        ("commit p50", known(federation.commit_p50_seconds, seconds)),
        ("commit p99", known(federation.commit_p99_seconds, seconds)),
        ("fsync p99", known(federation.fsync_p99_seconds, seconds)),
        ("append p99", known(federation.append_p99_seconds, seconds)),
    ];
    let fields: Vec<Vec<String>> =
        fields.into_iter().map(|(name, value)| vec![name.to_owned(), value]).collect();
    let mut validators = columns::table(&validator_columns(), &view.validators);
    for (line, row) in validators.iter_mut().skip(1).zip(&view.validators) {
        let why = row.because.as_ref().or(row.metrics_error.as_ref());
        line.extend(why.map(|why| format!("({why})")));
    }
    let blocks = view.blocks.iter().take(BLOCKS_SHOWN);
    let blocks: Vec<BlockRow<'_>> =
        blocks.map(|blocks| BlockRow { blocks, unix_ms: view.unix_ms }).collect();
    let mut text = format!("{}\n{}", terminal::table(&fields), terminal::table(&validators));
    for note in view.order_notes() {
        text.push_str(&format!("{note}\n"));
    }
    if !view.peers.is_empty() {
        let peers = columns::table(&columns::peer_columns(), &view.peers);
        text.push_str(&format!("\n{}", terminal::table(&peers)));
    }
    if !blocks.is_empty() {
        text.push_str(&format!(
            "\n{}",
            terminal::table(&columns::table(&block_columns(), &blocks))
        ));
    }
    text
}
