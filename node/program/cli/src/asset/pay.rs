//! `cairn asset pay`: one payment for each row of a table.
//!
//! Each row has an idempotency key, which is made from its reference or from the name of its batch. So the ledger
//! knows which rows are paid, and the command keeps no file of its own. `review` decides what is due,
//! `schedule` when it is sent, and `payer` reads the ledger and pays.

mod batch;
mod other_flags;
mod payer;
mod references;
mod review;
mod rows;
mod schedule;
#[cfg(test)]
mod tests;

use std::path::PathBuf;

use cairn_base::{clock, exit::Failure};
use cairn_tables::{Options, RowRange, named_rows};
use clap::Args;

use self::{
    payer::Payer,
    review::{Request, Review},
    rows::{Lines, Status},
    schedule::{ROUND_MAX, Schedule},
};
use super::{
    Merges, signers,
    table::{self, Faults, ReadingFlags},
};
use crate::{
    console::{
        interrupt::Interrupt,
        print::{Printed, harmless},
        progress::Progress,
    },
    context::{
        Context,
        known_keys::KnownKeys,
        ledgers::Ledgers,
        names::AssetName,
        profile::{Connection, Signer},
        seals::SealFlags,
    },
};

const MEAN_YEAR_MS: u64 = 31_556_952_000;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The file with the table
    file: PathBuf,
    #[command(flatten)]
    signer: Signer,
    /// The asset: its id, a name such as diamond/A-17, or the name of a class that has only one asset
    #[arg(long, required_unless_present = "asset_column")]
    asset: Option<AssetName>,
    /// The column with the asset of each row, in place of --asset
    #[arg(long, value_name = "COLUMN", conflicts_with = "asset", allow_hyphen_values = true)]
    asset_column: Option<String>,
    /// The column with each recipient: a key, a name of the profile, KEY+KEY or '2 of KEY,KEY,KEY'
    #[arg(long, value_name = "COLUMN", default_value = "recipient", allow_hyphen_values = true)]
    recipient_column: String,
    /// The column with each amount, in the decimals of the class
    #[arg(long, value_name = "COLUMN", default_value = "amount", allow_hyphen_values = true)]
    amount_column: String,
    /// The column with a text that no other payment of yours has, such as an invoice number
    #[arg(long, value_name = "COLUMN", default_value = "reference", allow_hyphen_values = true)]
    reference_column: String,
    /// For a file without references: a name for the whole file, such as wages-2027-01. Each row is paid once under
    /// that name
    #[arg(long, value_name = "NAME", conflicts_with = "reference_column", value_parser = batch::name)]
    batch: Option<String>,
    /// Pay only the rows with this value in a column; repeat it for further values or columns
    #[arg(long, value_name = "COLUMN=VALUE", allow_hyphen_values = true)]
    only: Vec<String>,
    /// Pay these rows even if they resemble each other, or rows that were paid before
    #[arg(long, value_name = "ROWS", value_delimiter = ',')]
    new: Vec<RowRange>,
    #[command(flatten)]
    reading: ReadingFlags,
    #[command(flatten)]
    sealed: SealFlags,
    #[command(flatten)]
    merges: Merges,
    /// Check the rows, show them and their total, and pay nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connection: Connection,
}

impl Arguments {
    fn options(&self) -> Options {
        Options {
            owner: Some(self.recipient_column.clone()),
            amount: Some(self.amount_column.clone()),
            reference: self.batch.is_none().then(|| self.reference_column.clone()),
            batch: self.batch.clone(),
            asset: self.asset_column.clone(),
            only: self.only.clone(),
            ..self.reading.options()
        }
    }

    fn request(&self, year: i16) -> Request<'_> {
        Request {
            file: &self.file,
            asset: self.asset.as_ref(),
            is_batch: self.batch.is_some(),
            chooses_rows: !self.only.is_empty(),
            new: &self.new,
            year,
        }
    }
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let plan = table::read(&arguments.file, &arguments.options())?;
    let keys = signers(&arguments.signer, context)?;
    let ledgers = Ledgers::open(&arguments.connection, context)?;
    let known = KnownKeys::new(ledgers.any(), &super::public_keys(&keys), context);
    let (seals, merge_metadata) = (arguments.sealed.seals()?, arguments.merges.metadata()?);
    let mut payer = Payer::new(ledgers, &keys, seals, merge_metadata, arguments.batch.is_some())?;

    let year = 1970 + (clock::unix_ms() / MEAN_YEAR_MS) as i16;
    let mut faults = Faults::default();
    let mut review = Review::of(&plan, &arguments.request(year), &mut payer, &mut faults)?;
    for asset in &review.assets {
        payer.check_rules(asset, &review.due_in(asset), &mut faults)?;
    }
    let due = review.payments.iter().filter(|it| it.status == Status::Due);
    faults.add_unknown_keys(due.map(|it| (it.row, it.recipient_keys.clone())).collect(), &known)?;
    faults.check(&arguments.file)?;

    if let Some(header) = &plan.header {
        note!("{header}");
    }
    if plan.payout.unchosen > 0 {
        note!("rows that --only leaves out: {}", plan.payout.unchosen);
    }
    review.assets.iter().for_each(|asset| note!("{}", harmless(&review.summary(asset))));
    for asset in &review.assets {
        payer.check_balance(asset, &review.due_in(asset))?;
    }
    let mut lines = Lines::new(context.output, &review, arguments.asset_column.is_some());
    if arguments.dry_run {
        lines.print(&review.payments)?;
    } else {
        pay(&mut review, &payer, &mut lines)?;
    }
    Ok(Printed::nothing())
}

/// Pays the rows that are due, and prints all. A refused row stops only the rows that follow it.
fn pay(review: &mut Review, payer: &Payer<'_>, lines: &mut Lines) -> Result<(), Failure> {
    let interrupt = Interrupt::listen_while_sending()?;
    let progress = Progress::items("paying", review.payments.len() as u64);
    let stop = |failure: Failure| Failure {
        message: format!("{failure}; the same command continues, and pays no row twice"),
        ..failure
    };
    let payments = &mut review.payments;
    let mut schedule = Schedule::new(payments);
    let mut printed = 0;
    let mut sent = 0;
    while printed < payments.len() {
        let round = schedule.next_round();
        let outcome = interrupt.check().and_then(|()| {
            sent = round.last().map_or(sent, |last| sent.max(last + 1));
            payer.pay(payments, &round)
        });
        schedule.settle(&round, payments);
        progress.at((payments.len() - schedule.open_rows()) as u64);
        let end = match (&outcome, schedule.first_open()) {
            (Err(_), _) => sent.max(printed),
            (Ok(()), None) => payments.len(),
            (Ok(()), Some(open)) if open >= printed + ROUND_MAX => open,
            (Ok(()), Some(_)) => continue,
        };
        let has_reader = lines.print(&payments[printed..end]);
        printed = end;
        outcome.map_err(stop)?;
        if !has_reader.map_err(stop)? {
            let closed = format!("the output was closed after {printed} rows");
            return Err(stop(Failure::general(closed)));
        }
    }
    progress.done();
    for asset in &review.assets {
        let total = review.total(asset, Status::Paid);
        match review.assets.len() {
            1 => note!("paid: {total}"),
            _ => note!("paid: {total}, of {}", harmless(asset.name())),
        }
    }
    let refused = review.payments.iter().filter(|payment| payment.status == Status::Refused);
    let refused: Vec<u64> = refused.map(|payment| payment.row).collect();
    if refused.is_empty() {
        return Ok(());
    }
    Err(stop(Failure::general(format!("{}: refused", named_rows(&refused)))))
}
