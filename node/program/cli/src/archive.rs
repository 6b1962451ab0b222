//! Connects `cairn-archive` to the terminal: progress bars, Ctrl-C, trust files and summaries.

mod destination;
mod failures;

use std::{
    cell::{OnceCell, RefCell},
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_archive::{Monitor, Trusted};
use cairn_base::exit::Failure;
use cairn_ledger::{
    audit::{Audit, ErasedTotals, Totals},
    trust::is_trust_file,
};
use serde_json::json;

pub(super) use self::{
    destination::destination,
    failures::{failure, failure_naming_chain, failure_of_deletion, sentence},
};
use crate::{
    console::{interrupt::Interrupt, print::Printed, progress::Progress},
    context::dates,
    trust,
};

/// Shows a progress bar from the first report on, and passes on Ctrl-C.
pub(super) struct Terminal {
    doing: &'static str,
    new_bar: fn(&'static str, Option<u64>) -> Progress,
    bar: RefCell<Option<Progress>>,
    interrupt: OnceCell<Interrupt>,
}

impl Terminal {
    /// For a call that reads an export or a backup.
    pub(super) fn reading(doing: &'static str, interrupt: Interrupt) -> Self {
        Self {
            doing,
            new_bar: Progress::bytes,
            bar: RefCell::default(),
            interrupt: interrupt.into(),
        }
    }

    /// For a call that writes one.
    pub(super) fn writing(doing: &'static str, interrupt: Interrupt) -> Self {
        let new_bar = |doing, total: Option<u64>| Progress::blocks(doing, total.unwrap_or(0));
        Self { doing, new_bar, bar: RefCell::default(), interrupt: interrupt.into() }
    }

    /// For an incremental verification. Signals end the process at once.
    pub(super) fn checking() -> Self {
        Self { interrupt: OnceCell::new(), ..Self::writing("checking", Interrupt::default()) }
    }

    /// For a verification. Until it has scratch data to remove, signals end the process at once.
    pub(super) fn verifying() -> Self {
        Self { interrupt: OnceCell::new(), ..Self::reading("verifying", Interrupt::default()) }
    }
}

impl Monitor for Terminal {
    fn progress(&self, done: u64, total: Option<u64>) {
        let new_bar = || (self.new_bar)(self.doing, total).alone();
        self.bar.borrow_mut().get_or_insert_with(new_bar).at(done);
    }

    fn finish(&self) {
        self.bar.take();
    }

    fn spills_to(&self, directory: Option<&Path>) {
        if directory.is_some() {
            self.interrupt.get_or_init(|| Interrupt::listen().unwrap_or_default());
        } else {
            note!(
                "warning: no temporary directory on a disk is writable, so memory grows with the ledger: name one with --scratch"
            );
        }
    }

    fn is_interrupted(&self) -> bool {
        self.interrupt.get().is_some_and(|it| it.check().is_err())
    }
}

/// Reads a trust file, which must confirm every recovery, or a genesis.
pub(super) fn read_trusted(path: &Path) -> Result<Trusted, Failure> {
    let (trust, text) = trust::read(path)?;
    Ok(if is_trust_file(&text) {
        Trusted::strictly(trust)
    } else {
        Trusted::of(Arc::clone(trust.genesis()))
    })
}

/// The flag of the commands that verify a ledger.
#[derive(Debug, clap::Args)]
pub(crate) struct Unproven {
    /// Accept transactions whose data is missing although no verified block erases it; the erasure may be after
    /// the last block, or on an abandoned branch
    #[arg(long)]
    accept_unproven_erasures: bool,
}

impl Unproven {
    pub(super) fn apply(&self, mut trusted: Trusted) -> Trusted {
        trusted.accepts_unproven = self.accept_unproven_erasures;
        trusted
    }
}

/// The flag of the commands that verify a ledger without storing it.
#[derive(Debug, clap::Args)]
pub(crate) struct Scratch {
    /// Directory for temporary files, about 300 bytes for each transaction [default: the first of $TMPDIR,
    /// /var/tmp and /tmp that is on a disk]
    #[arg(long = "scratch", env = "CAIRN_SCRATCH", value_name = "DIR")]
    pub(crate) parent: Option<PathBuf>,
}

/// The summary of a verification.
pub(super) fn summary(
    did: &'static str,
    audit: &Audit,
    trusted: &Trusted,
    seconds: f64,
) -> Printed {
    let Totals { blocks, committed, refused, signatures } = audit.totals();
    let tip = audit.tip();
    let genesis = trusted.genesis();
    let rate = (committed + refused) as f64 / seconds.max(1e-9);
    let mut fields = vec![
        (did, format!("{blocks} blocks of {}, every certificate and every rule", genesis.name())),
        (
            "transactions",
            format!("{committed} committed, {refused} refused, {signatures} signatures checked"),
        ),
        ("last block", dates::block_time(tip)),
        ("state root", tip.state_root.to_string()),
        ("took", format!("{seconds:.2} s, {rate:.0} transactions a second")),
    ];
    let erased = add_erased(audit, trusted, &mut fields);
    let mut recoveries = Vec::new();
    for recovery in audit.recoveries() {
        let is_confirmed = trusted.confirms(recovery);
        let remark = if is_confirmed {
            "which your trust file confirms"
        } else {
            "NOT CONFIRMED: only member keys prove it and all after it; see cairn trust"
        };
        fields.push(("recovery", format!("{recovery}, {remark}")));
        let height = recovery.height;
        let block_id = recovery.block_id;
        recoveries.push(json!({"height": height, "block_id": block_id, "confirmed": is_confirmed}));
    }
    let json = json!({
        "blocks": blocks, "committed": committed, "refused": refused, "signatures": signatures,
        "block": tip.block, "time_ms": tip.time_ms, "time": (tip.height.0 > 0).then(|| dates::utc(tip.time_ms)),
        "state_root": tip.state_root, "seconds": seconds,
        "recoveries": recoveries, "erased": erased,
    });
    Printed::fields(&fields, json)
}

/// Adds the lines on transactions that could not be checked again. Returns the same for programs.
fn add_erased(
    audit: &Audit,
    trusted: &Trusted,
    fields: &mut Vec<(&'static str, String)>,
) -> serde_json::Value {
    let ErasedTotals { committed, refused, erasures, .. } = audit.erased();
    let later = audit.open_marks().count();
    let unproven = trusted.unproven(audit).len();
    if committed + refused > 0 {
        let limit =
            "their ids, signatures and data were not checked again, and rest on the certificates";
        fields.push(("erased", format!("{committed} committed, {refused} refused: {limit}")));
    }
    if later > 0 {
        let proof = if unproven > 0 { "NOT PROVEN" } else { "as later blocks of the backup show" };
        fields.push(("erased later", format!("{later} of them after the last block, {proof}")));
    }
    if unproven > 0 {
        let next = "if a restore has taken back their erasure, run `cairn erase --unproven` on the running chain";
        fields.push((
            "not proven",
            format!("no committed erasure covers {unproven} of them: {next}"),
        ));
    }
    json!({"committed": committed, "refused": refused, "erasures": erasures, "later": later, "unproven": unproven})
}
