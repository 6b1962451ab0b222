//! `cairn backup`: copies the blocks of a running validator to a directory or a bucket, and makes a data
//! directory from them.
//!
//! A backup has `genesis.json`, compressed files of blocks with their certificates, and `manifest.json`, which
//! lists them and is written last. Files never change. It has no keys and no signing state.

mod certified;
mod copy;
mod create;
mod credentials;
mod delete;
mod manifest;
mod place;
mod reader;

use std::{path::PathBuf, sync::Arc};

use cairn_base::clock::Stopwatch;
use cairn_ledger::genesis::Genesis;
use clap::{Args, Subcommand};

use self::{
    manifest::{GENESIS, Manifest},
    place::Place,
    reader::BackupReader,
};
use super::{
    Context, dates,
    interrupt::Interrupt,
    ledger::{LedgerReader, Trusted, into_directory, printed, walk, was_imported},
    number,
    print::Printed,
    progress::Progress,
};
use crate::exit::Failure;

const PLACES: &str = "\
PLACE is a directory or a URL: s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX. Credentials\n\
come from the environment, as for the tools of the clouds: AWS_ACCESS_KEY_ID, AWS_PROFILE, AWS_ENDPOINT_URL,\n\
GOOGLE_APPLICATION_CREDENTIALS, AZURE_STORAGE_ACCOUNT_NAME and so on, or those of the machine or pod.";

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Copy what is new to a backup, from a running validator
    #[command(after_help = format!("\
        Each file is read back, and its hashes and certificates are checked. After a stop the same command\n\
        continues. Several validators may write to one place. Run it every hour, by cron for instance.\n\n{PLACES}\n\n\
        Examples:\n  \
        cairn backup create --to /mnt/backup/bikes\n  \
        cairn backup create --to s3://backups/bikes --admin demo-alice:9986,demo-bob:9986 --rate 20"))]
    Create(create::Arguments),
    /// Show what a backup has
    #[command(after_help = "Example:\n  cairn backup list s3://backups/bikes")]
    List {
        /// The backup
        #[arg(value_name = "PLACE")]
        from: PathBuf,
    },
    /// Read a backup whole, and verify every certificate, signature and rule
    #[command(after_help = "The backup then says up to which block that was done.\n\n\
        Example:\n  cairn backup verify s3://backups/bikes --genesis genesis.json")]
    Verify {
        #[command(flatten)]
        source: Source,
        #[command(flatten)]
        report: ResultFile,
    },
    /// Create a validator's data directory from a backup
    #[command(after_help = "\
        Everything is verified as it is read. A failed restore leaves no files. A validator that starts on the\n\
        directory fetches later blocks from its peers.\n\n\
        Examples:\n  \
        cairn backup restore s3://backups/bikes --genesis genesis.json --data ./data\n  \
        cairn backup restore /mnt/backup/bikes --to-time 2026-12-20T18:00+01:00 --data ./data")]
    Restore {
        #[command(flatten)]
        source: Source,
        /// The data directory to create; it must be missing or empty
        #[arg(long, env = "CAIRN_DATA", value_name = "DIR")]
        data: PathBuf,
        /// Do nothing if the data directory was restored before
        #[arg(long)]
        unless_exists: bool,
    },
    /// Send the transactions of a backup to another federation, to test with them
    #[command(after_help = "\
        Ids, signatures and owners stay as they are. The chain id is that of the other federation, so that no one\n\
        mistakes it for the original.\n\n\
        Example:\n  \
        cairn dev --data ./test --base-port 20000 &\n  \
        cairn backup copy s3://backups/bikes --url http://127.0.0.1:20000")]
    Copy(copy::Arguments),
    /// Remove a backup with all its files, or its newest blocks
    #[command(after_help = "No backup may be written to the place meanwhile.\n\n\
        Example:\n  cairn backup delete s3://backups/old --yes")]
    Delete(delete::Arguments),
}

/// A backup to read.
#[derive(Debug, Args)]
pub(super) struct Source {
    /// The backup: a directory or a URL
    #[arg(value_name = "PLACE")]
    from: PathBuf,
    /// Your trust file, or the genesis of the chain that you trust [default: the genesis in the backup,
    /// whose chain id is shown]
    #[arg(long, visible_alias = "trust", value_name = "FILE")]
    genesis: Option<PathBuf>,
    /// The id of the chain that you trust, instead of its genesis
    #[arg(long, value_name = "ID", conflicts_with = "genesis")]
    chain: Option<String>,
    /// The last block to read [default: all]
    #[arg(long, value_name = "HEIGHT", value_parser = number::within(1, u64::MAX), conflicts_with = "to_time")]
    to_height: Option<u64>,
    /// Read the blocks up to this time, or of the whole day
    #[arg(long, value_name = "TIME", value_parser = dates::moment)]
    to_time: Option<dates::Moment>,
}

/// Where programs find the result.
#[derive(Debug, Args)]
pub(super) struct ResultFile {
    /// Write the result to this file, too, as JSON
    #[arg(long, value_name = "FILE")]
    result: Option<PathBuf>,
}

impl ResultFile {
    fn write(&self, manifest: &Manifest, place: &Place) -> Result<(), Failure> {
        let Some(path) = &self.result else { return Ok(()) };
        let text = format!("{}\n", manifest.json(place));
        std::fs::write(path, text).map_err(|error| {
            Failure::general(format!("{} cannot be written: {error}", path.display()))
        })
    }
}

pub(super) fn run(command: &Command, context: &Context) -> Result<Printed, Failure> {
    match command {
        Command::Create(arguments) => create::run(arguments, context),
        Command::List { from } => {
            let place = Place::open(from)?;
            Ok(Manifest::existing(&place)?.printed("backup", &place))
        }
        Command::Verify { source, report } => verify(source, report),
        Command::Restore { data, unless_exists: true, .. } if was_imported(data) => {
            let fields = [("kept", format!("{} was restored before", data.display()))];
            Ok(Printed::fields(&fields, serde_json::json!({ "kept": data })))
        }
        Command::Restore { source, data, unless_exists: _ } => {
            let watch = Stopwatch::start();
            let BackupSource { mut reader, trusted, .. } = source.open()?;
            let interrupt = Interrupt::listen()?;
            let progress = Progress::bytes("restoring", reader.size()).alone();
            let audit = into_directory(&mut reader, &trusted, data, &interrupt, &progress)?;
            progress.done();
            Ok(printed("restored", &audit, &trusted, watch.seconds()))
        }
        Command::Copy(arguments) => copy::run(arguments, context),
        Command::Delete(arguments) => delete::run(arguments),
    }
}

fn verify(source: &Source, report: &ResultFile) -> Result<Printed, Failure> {
    let watch = Stopwatch::start();
    let BackupSource { mut reader, trusted, place } = source.open()?;
    let progress = Progress::bytes("verifying", reader.size()).alone();
    // Nothing has to be cleaned up, so signals may end the process at once.
    let audit = walk(&mut reader, &trusted, &Interrupt::default(), &progress, |_, _| Ok(()))?;
    progress.done();
    let height = audit.tip().height.0;
    // It may have grown meanwhile.
    let mut manifest = Manifest::existing(&place)?;
    if manifest.verified < height {
        manifest.verified = height;
        if let Err(failure) = manifest.write(&place) {
            note!("the backup does not say that it was verified: {failure}");
        }
    }
    report.write(&manifest, &place)?;
    Ok(printed("verified", &audit, &trusted, watch.seconds()))
}

/// An opened backup.
struct BackupSource {
    reader: LedgerReader,
    trusted: Trusted,
    place: Arc<Place>,
}

impl Source {
    fn open(&self) -> Result<BackupSource, Failure> {
        let place = Arc::new(Place::open(&self.from)?);
        let mut manifest = Manifest::existing(&place)?;
        let trusted = match &self.genesis {
            Some(file) => Trusted::read(file)?,
            None => {
                let text = place.get(GENESIS)?.unwrap_or_default();
                let text = String::from_utf8_lossy(&text);
                let genesis = Genesis::from_json(&text)
                    .map_err(|error| place.fail(GENESIS, &error.to_string()))?;
                let found = genesis.chain().to_string();
                match self.chain.as_deref().map(str::trim) {
                    None => note!("the chain is {found}: compare this with the other members"),
                    Some(wanted) if wanted.eq_ignore_ascii_case(&found) => {}
                    Some(wanted) => {
                        return Err(
                            place.fail(GENESIS, &format!("is of chain {found}, not of {wanted}"))
                        );
                    }
                }
                Trusted::of(Arc::new(genesis))
            }
        };
        manifest.check_chain(trusted.genesis(), &place)?;
        let height = match self.to_time {
            Some(time) => Some(reader::height_before(&place, &manifest, time.end_ms())?),
            None => self.to_height,
        };
        if let Some(wanted) = height {
            if wanted > manifest.height {
                let height = manifest.height;
                return Err(Failure::general(format!("{place} ends at height {height}")));
            }
            manifest.height = wanted;
            manifest.files.retain(|file| file.first <= wanted);
        }
        let reader = Box::new(BackupReader::new(Arc::clone(&place), manifest));
        let reader = LedgerReader::stream(place.to_string(), reader);
        Ok(BackupSource { reader, trusted, place })
    }
}
