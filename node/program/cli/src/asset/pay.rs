//! `cairn asset pay`: one payment for each row of a table.
//!
//! The reference of a row is its idempotency key. So the ledger knows which rows are paid, and the command keeps
//! no file of its own.

mod rows;

use std::path::PathBuf;

use cairn_base::exit::Failure;
use cairn_client::{
    Client, Decimals, Error, PaymentError, PublicKey, Seals, SigningKey, TransactionId, Transfer,
    api::Report, seal::free_form,
};
use cairn_tables::{Options, named_rows};
use clap::Args;

use self::rows::{Payment, Status};
use super::{
    Merges, signers,
    table::{self, Faults, ReadingFlags},
};
use crate::{
    console::{
        interrupt::Interrupt,
        print::{Printed, Rows},
        progress::Progress,
    },
    context::{
        Context,
        client::failure,
        ledgers::Ledgers,
        names::{self, AssetName},
        profile::{Connection, Signer},
        seals::SealFlags,
    },
};

/// How many rows are paid between two looks at Ctrl-C.
const WINDOW: usize = 500;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The file with the table
    file: PathBuf,
    #[command(flatten)]
    signer: Signer,
    /// The asset: its id, CLASS/VALUE of a unique field, or a CLASS with one asset
    #[arg(long)]
    asset: AssetName,
    /// The column with each recipient: a key, a name of the profile, KEY+KEY or '2 of KEY,KEY,KEY'
    #[arg(long, value_name = "COLUMN", default_value = "recipient", allow_hyphen_values = true)]
    recipient_column: String,
    /// The column with each amount, in the decimals of the class
    #[arg(long, value_name = "COLUMN", default_value = "amount", allow_hyphen_values = true)]
    amount_column: String,
    /// The column with a text that no other payment of yours has, such as an invoice number
    #[arg(long, value_name = "COLUMN", default_value = "reference", allow_hyphen_values = true)]
    reference_column: String,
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

/// Who pays what, and where.
struct Account<'a> {
    /// The ledger; of shards the asset's home, which has all its payments with idempotency keys.
    client: Client,
    asset: TransactionId,
    decimals: Decimals,
    keys: Vec<&'a SigningKey>,
    owners: Vec<PublicKey>,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let options = Options {
        owner: Some(arguments.recipient_column.clone()),
        amount: Some(arguments.amount_column.clone()),
        reference: Some(arguments.reference_column.clone()),
        ..arguments.reading.options()
    };
    let plan = table::read(&arguments.file, &options)?;
    let keys = signers(&arguments.signer, context)?;
    let account = Account::open(arguments, &keys, context)?;

    let seals = arguments.sealed.seals()?;
    let template = Transfer::of(account.asset)
        .seals(seals.clone())
        .merge_metadata(arguments.merges.metadata()?);
    let mut faults = Faults::default();
    let mut payments = rows::parse(&plan, &template, account.decimals, &mut faults);
    account.mark_paid(&mut payments, &mut faults)?;
    account.check_metadata(&payments, &seals, &mut faults)?;
    faults.check(&arguments.file)?;

    if let Some(header) = &plan.header {
        note!("{header}");
    }
    note!("{}", account.summary(&payments, &arguments.asset));
    account.check_balance(&payments)?;
    if arguments.dry_run {
        let lines = payments.iter().map(|it| it.line(account.decimals));
        Rows::new(context.output, &rows::HEAD).print(lines.collect())?;
    } else {
        account.pay(&mut payments, &template, context)?;
    }
    Ok(Printed::nothing())
}

impl<'a> Account<'a> {
    fn open(
        arguments: &Arguments,
        keys: &'a [SigningKey],
        context: &Context,
    ) -> Result<Self, Failure> {
        let ledgers = Ledgers::open(&arguments.connection, context)?;
        let mut asset = ledgers.resolve(&arguments.asset)?;
        let decimals = ledgers.decimals(&asset)?;
        let mut client = ledgers.first()?.library().clone();
        if let Some(shards) = client.shards() {
            client = shards.home(&asset).map_err(failure)?.clone();
            asset = shards.id_on(&client, &asset).map_err(failure)?;
        }
        let owners = keys.iter().map(SigningKey::public).collect();
        Ok(Self { client, asset, decimals, keys: keys.iter().collect(), owners })
    }

    /// Finds the rows that the ledger has paid, and compares them with their payments.
    fn mark_paid(&self, payments: &mut [Payment], faults: &mut Faults) -> Result<(), Failure> {
        let respelled: Vec<&mut Payment> =
            payments.iter_mut().filter(|it| it.reference != it.idempotency_key).collect();
        let reports = self.look_up(respelled.iter().map(|it| &it.reference))?;
        for (payment, report) in respelled.into_iter().zip(reports) {
            if report.is_some() {
                payment.use_reference_as_key();
            }
        }
        let reports = self.look_up(payments.iter().map(|it| &it.idempotency_key))?;
        let progress = Progress::items("checking", payments.len() as u64).alone();
        for (at, (payment, report)) in payments.iter_mut().zip(reports).enumerate() {
            progress.at(at as u64);
            let Some(report) = report else { continue };
            // This sends nothing, and fails if the earlier transaction is another payment.
            match self.client.sign_transfer(&payment.transfer, &self.keys) {
                Ok(signed) if !signed.is_committed => continue,
                Ok(_) => {}
                Err(Error::Payment(cause)) => faults.add(payment.row, rows::conflict(*cause)),
                Err(error) => return Err(failure(error)),
            }
            payment.status = Status::PaidEarlier;
            payment.id = report.id;
            payment.height = report.height;
        }
        Ok(())
    }

    fn look_up<'t>(
        &self,
        idempotency_keys: impl Iterator<Item = &'t String>,
    ) -> Result<Vec<Option<Report>>, Failure> {
        let texts: Vec<&str> = idempotency_keys.map(String::as_str).collect();
        self.client.find_idempotency_keys(self.owners[0], &texts).map_err(failure)
    }

    /// Checks the metadata of the rows that are due against the class, and that it can be sealed.
    fn check_metadata(
        &self,
        payments: &[Payment],
        seals: &Seals,
        faults: &mut Faults,
    ) -> Result<(), Failure> {
        let class = self.client.class_of_asset(&self.asset).map_err(failure)?;
        let schema = class.as_ref().and_then(|it| it.metadata_schema.as_ref());
        let mut contents = Vec::new();
        for payment in payments.iter().filter(|it| it.status == Status::Due) {
            contents.push(free_form("null", &payment.metadata));
            if let Err(why) = table::check_schema(schema, &payment.metadata, "metadata") {
                let remedy = "--field COLUMN=PATH adds a field, and --field COLUMN= leaves it out";
                faults.add(payment.row, format!("{why}; {remedy}"));
            }
        }
        if !contents.is_empty() {
            self.client.protection(&contents, class.as_ref(), seals).map_err(failure)?;
        }
        Ok(())
    }

    fn summary(&self, payments: &[Payment], asset: &AssetName) -> String {
        let describe = |status| {
            let count = payments.iter().filter(|it| it.status == status).count();
            let total = self.decimals.text(rows::total(payments, status));
            format!("{total} in {count} {}", if count == 1 { "row" } else { "rows" })
        };
        let due = format!("to pay: {}, of {asset}", describe(Status::Due));
        if payments.iter().all(|it| it.status == Status::Due) {
            return due;
        }
        format!("{due}; paid earlier: {}", describe(Status::PaidEarlier))
    }

    fn check_balance(&self, payments: &[Payment]) -> Result<(), Failure> {
        let spendable = self.spendable()?;
        if spendable >= rows::total(payments, Status::Due) {
            return Ok(());
        }
        // Another run may have paid some of these rows since they were looked up.
        let due: Vec<&Payment> = payments.iter().filter(|it| it.status == Status::Due).collect();
        let reports = self.look_up(due.iter().map(|it| &it.idempotency_key))?;
        let unpaid = due.iter().zip(reports).filter(|(_, report)| report.is_none());
        let needed: u128 = unpaid.map(|(payment, _)| u128::from(payment.amount)).sum();
        if spendable >= needed {
            return Ok(());
        }
        Err(Failure::general(format!(
            "{} can spend {}, which is {} too little; nothing was paid",
            names::shown(&self.owners[0]),
            self.decimals.text(spendable),
            self.decimals.text(needed - spendable),
        )))
    }

    fn spendable(&self) -> Result<u128, Failure> {
        let Some(shards) = self.client.shards() else {
            return self
                .client
                .spendable(&self.owners, &self.asset)
                .map(u128::from)
                .map_err(failure);
        };
        let on_shard =
            |shard: &Client| shard.spendable(&self.owners, &shards.id_on(shard, &self.asset)?);
        let amounts = shards.each(on_shard).map_err(failure)?;
        Ok(amounts.iter().map(|it| u128::from(it.value)).sum())
    }

    /// Pays the rows that are due, and prints all. A refused row does not stop the others.
    fn pay(
        &self,
        payments: &mut [Payment],
        template: &Transfer,
        context: &Context,
    ) -> Result<(), Failure> {
        let interrupt = Interrupt::listen_while_sending()?;
        let progress = Progress::items("paying", payments.len() as u64);
        let mut output = Rows::new(context.output, &rows::HEAD);
        let mut done = 0;
        let stop = |failure: Failure| Failure {
            message: format!("{failure}; the same command continues, and pays no row twice"),
            ..failure
        };
        for window in payments.chunks_mut(WINDOW) {
            interrupt.check().map_err(stop)?;
            let outcome = self.pay_window(window, template);
            done += window.len() as u64;
            progress.at(done);
            let has_reader = output.print(window.iter().map(|it| it.line(self.decimals)).collect());
            outcome.map_err(stop)?;
            if !has_reader.map_err(stop)? {
                let closed = format!("the output was closed after {done} rows");
                return Err(stop(Failure::general(closed)));
            }
        }
        progress.done();
        note!("paid: {}", self.decimals.text(rows::total(payments, Status::Paid)));
        let refused = payments.iter().filter(|it| it.status == Status::Refused);
        let refused: Vec<u64> = refused.map(|it| it.row).collect();
        if refused.is_empty() {
            return Ok(());
        }
        Err(stop(Failure::general(format!("{}: refused", named_rows(&refused)))))
    }

    /// Fails with the first error that is no refusal of a row.
    fn pay_window(&self, window: &mut [Payment], template: &Transfer) -> Result<(), Failure> {
        self.gather(rows::total(window, Status::Due), template)?;
        let due: Vec<&mut Payment> =
            window.iter_mut().filter(|it| it.status == Status::Due).collect();
        let transfers: Vec<Transfer> = due.iter().map(|it| it.transfer.clone()).collect();
        let outcomes = self.client.transfer_each(&transfers, &self.keys);
        let mut first_error = None;
        for (payment, outcome) in due.into_iter().zip(outcomes) {
            match outcome {
                Ok(sent) => {
                    payment.status =
                        if sent.resubmitted { Status::PaidEarlier } else { Status::Paid };
                    payment.id = Some(sent.id);
                    payment.height = sent.height;
                }
                Err(error) if refuses_row(&error) => {
                    payment.status = Status::Refused;
                    payment.reason = Some(failure(error).message);
                }
                Err(error) => {
                    if matches!(error, Error::OutcomeUnknown { .. }) {
                        payment.status = Status::Unknown;
                    }
                    first_error.get_or_insert(error);
                }
            }
        }
        first_error.map_or(Ok(()), |error| Err(failure(error)))
    }

    /// On shards, moves to the home what the payer lacks there.
    fn gather(&self, amount: u128, template: &Transfer) -> Result<(), Failure> {
        let Some(shards) = self.client.shards().filter(|_| amount > 0) else { return Ok(()) };
        let whole = template.clone().to(self.owners[0], amount.try_into().unwrap_or(u64::MAX));
        shards.gather(&whole, &self.client, &self.owners, &self.keys).map(drop).map_err(failure)
    }
}

/// Whether other rows can be paid after this error.
fn refuses_row(error: &Error) -> bool {
    match error {
        Error::Rejected(answer) => !matches!(answer.status, 401 | 403 | 408 | 429),
        Error::Payment(cause) => matches!(**cause, PaymentError::IdempotencyKeyUsed { .. }),
        _ => false,
    }
}
