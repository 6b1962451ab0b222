//! `cairn backup create`: fetches blocks from the admin port of a validator, and adds them to a backup.

use std::{io::Write, path::PathBuf};

use cairn_ledger::genesis::Genesis;
use clap::Args;
use flate2::{Compression, write::GzEncoder};

use super::{
    ResultFile,
    certified::CertifiedChain,
    damage::{Damage, mark_visible, stored_genesis},
    findings::{Findings, Verdict},
    manifest::{BlocksFile, GENESIS, Manifest, manifest_missing},
    manifest_file::ManifestFile,
    place::Place,
    reader::summary,
    survey::Survey,
    upstream::Upstream,
};
use crate::{
    Context, admin_port::AdminPort, interrupt::Interrupt, number, print::Printed,
    progress::Progress, top::Admin,
};
use cairn_base::exit::Failure;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The backup: a directory or a URL
    #[arg(long, value_name = "PLACE")]
    to: PathBuf,
    /// Admin ports of validators; the one with the most blocks is read
    #[arg(
        long,
        env = "CAIRN_ADMIN",
        value_name = "HOST:PORT",
        value_delimiter = ',',
        default_value = "127.0.0.1:9986"
    )]
    admin: Vec<Admin>,
    /// Read at most this many megabytes a second [default: no limit]
    #[arg(long, value_name = "MB", value_parser = number::within(1, 1_000_000))]
    rate: Option<u64>,
    /// The certificate authority of an admin port under TLS, in PEM
    #[arg(long, env = "CAIRN_CA", value_name = "FILE")]
    ca: Option<PathBuf>,
    #[command(flatten)]
    report: ResultFile,
}

impl Arguments {
    /// The validator with the most blocks: one that is cut off answers, too. All must be of one chain.
    fn validator(&self, context: &Context) -> Result<Upstream<'_>, Failure> {
        let (mut found, mut failed) = (Vec::new(), Vec::new());
        for admin in &self.admin {
            let port = AdminPort::new(admin, self.ca.as_deref(), context)?;
            let answer = port.get(&format!("/blocks?from={}", u64::MAX >> 1));
            match answer.and_then(|(_, height)| Ok((Upstream::open(port, self.rate)?, height))) {
                Ok((upstream, height)) => found.push((admin.url(), upstream, height)),
                Err(failure) => failed.push(failure.message),
            }
        }
        if found.windows(2).any(|pair| pair[0].1.genesis.chain() != pair[1].1.genesis.chain()) {
            let all = found
                .iter()
                .map(|(url, it, _)| format!("{url} is of chain {}", it.genesis.chain()));
            let why =
                format!("--admin names several chains: {}", all.collect::<Vec<_>>().join(", "));
            return Err(Failure::general(why).advise("name the validators of one chain"));
        }
        let best = found.into_iter().rev().max_by_key(|(_, _, height)| *height);
        best.map(|(_, upstream, _)| upstream).ok_or_else(|| Failure::general(failed.join("; ")))
    }
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let place = Place::open(&arguments.to)?;
    let upstream = arguments.validator(context)?;
    let interrupt = Interrupt::listen()?;
    let manifest = ManifestFile::update(&place, |file| {
        let mut manifest = match file.manifest() {
            Some(manifest) => manifest.clone(),
            None => begin(&place, &upstream, &interrupt)?,
        };
        let remedy = "use another place, or name a validator of the backup's chain with --admin";
        manifest.check_chain(&upstream.genesis, &place, ("the validator", remedy))?;
        manifest.add_checksum();
        Writer { place: &place, upstream: &upstream, interrupt: &interrupt, file, manifest }.run()
    })?;
    arguments.report.write(&manifest, &place)?;
    Ok(manifest.printed("backed up", &place, &[]))
}

/// Begins a backup, with the file that a stopped first run has left.
fn begin(
    place: &Place,
    upstream: &Upstream<'_>,
    interrupt: &Interrupt,
) -> Result<Manifest, Failure> {
    // Credentials that may not list suffice for a backup.
    let files = BlocksFile::found_in(place).unwrap_or_default();
    if files.iter().any(|file| file.first > 1) {
        return Err(manifest_missing(place));
    }
    claim(place, upstream)?;
    if files.is_empty() {
        return Ok(Manifest::new(&upstream.genesis));
    }
    let manifest = Survey::take(place, &upstream.genesis, u64::MAX, interrupt)?.manifest;
    if manifest.height > 0 {
        note!("{place} has no manifest: the backup continues after block {}", manifest.height);
    }
    Ok(manifest)
}

/// Writes the genesis. Of two chains that begin at once, the one whose genesis is written first has the place.
fn claim(place: &Place, upstream: &Upstream<'_>) -> Result<(), Failure> {
    let own = upstream.genesis.chain();
    // If the write fails, the second round reads what was written instead.
    for _ in 0..2 {
        let found = place.get(GENESIS)?;
        let text = found.as_ref().map(|file| String::from_utf8_lossy(&file.content));
        match text.and_then(|text| Genesis::from_json(&text).ok()).map(|it| it.chain()) {
            Some(chain) if chain == own => return Ok(()),
            Some(chain) => {
                let why = format!("is of chain {chain}, the validator is of {own}");
                return Err(place.fail(GENESIS, &why).advise("use another place"));
            }
            None => {}
        }
        if place.put_if(GENESIS, upstream.genesis_text.clone(), found.as_ref())?.is_some() {
            return Ok(());
        }
    }
    Err(place.fail(GENESIS, "cannot be written: another command writes it"))
}

/// One attempt to bring a backup up to date.
struct Writer<'a, 'p> {
    place: &'a Place,
    upstream: &'a Upstream<'a>,
    interrupt: &'a Interrupt,
    file: &'a mut ManifestFile<'p>,
    manifest: Manifest,
}

impl Writer<'_, '_> {
    fn run(mut self) -> Result<Manifest, Failure> {
        mark_visible(self.place, &mut self.manifest)?;
        let chain = self.repair()?;
        self.upstream.check_continues(self.place, &self.manifest)?;
        self.append(chain)?;
        // A chain without blocks has a backup, too.
        self.file.replace(&self.manifest)?;
        // Files may have been removed meanwhile.
        if !mark_visible(self.place, &mut self.manifest)?.is_empty() {
            self.repair()?;
            if let Some(Damage { file, why }) = mark_visible(self.place, &mut self.manifest)?.pop()
            {
                self.save()?;
                return Err(self
                    .place
                    .fail(&file, &why)
                    .advise("something else changes this place"));
            }
        }
        Ok(self.manifest)
    }

    /// Checks the files that are not certified, and writes the damaged ones again.
    fn repair(&mut self) -> Result<CertifiedChain, Failure> {
        let mut chain = self.resume()?;
        // The claims stay lowered if the repair fails.
        self.save()?;
        if let Err(error) = stored_genesis(self.place, &self.manifest) {
            let Damage { why, .. } = error.into_damage()?;
            self.place.put(GENESIS, &self.upstream.genesis_text)?;
            note!("{}/{GENESIS} {why}: it was written again", self.place);
        }
        self.manifest.mark_repaired(GENESIS);
        let certified =
            self.manifest.files.partition_point(|it| it.last <= self.manifest.certified);
        for at in certified..self.manifest.files.len() {
            self.check_interrupt()?;
            chain = self.check_or_rewrite(at, &chain)?;
        }
        // Every file is certified now.
        self.manifest.damaged.clear();
        self.save()?;
        Ok(chain)
    }

    /// The chain after the certified blocks.
    fn resume(&mut self) -> Result<CertifiedChain, Failure> {
        let (place, genesis) = (self.place, &self.upstream.genesis);
        CertifiedChain::resume(place, &self.manifest, genesis.clone()).or_else(|error| {
            self.manifest.mark_damaged(&error.into_damage()?.file);
            Ok(CertifiedChain::resume(place, &self.manifest, genesis.clone())?)
        })
    }

    /// Certifies the file at an index. Returns the chain after it.
    fn check_or_rewrite(
        &mut self,
        at: usize,
        before: &CertifiedChain,
    ) -> Result<CertifiedChain, Failure> {
        let (place, mut file) = (self.place, self.manifest.files[at].clone());
        let why = match before.after_file(place, &file) {
            Ok(after) => {
                after.record(&mut self.manifest);
                self.manifest.mark_repaired(&file.name);
                // Another validator may have written the file, with its certificates.
                self.manifest.files[at].bytes = place.size(&file.name)?.unwrap_or(file.bytes);
                return Ok(after);
            }
            Err(error) => error.into_damage()?.why,
        };
        let packed = self.upstream.blocks_of(&file).and_then(|records| pack(&records, before));
        let findings = Findings { place, read: &self.manifest };
        if packed.is_err()
            && !matches!(findings.judge(&file, &self.upstream.genesis)?, Verdict::FileDamaged)
        {
            let failure = findings.wrong_about(&file);
            self.manifest.mark_unverified(&file.name);
            self.save()?;
            return Err(failure);
        }
        self.manifest.mark_damaged(&file.name);
        self.save()?;
        let packed = packed.map_err(|failure| {
            let why = format!("{why}, and cannot be written again: {failure}");
            place.fail(&file.name, &why).advise(
                "name another validator, put the file back from a copy, or back up to a new place",
            )
        })?;
        place.put(&file.name, &packed)?;
        file.bytes = packed.len() as u64;
        let after = before.after_file(place, &file)?;
        note!("{place}/{} {why}: it was written again", file.name);
        after.record(&mut self.manifest);
        self.manifest.mark_repaired(&file.name);
        self.manifest.files[at] = file;
        self.save()?;
        Ok(after)
    }

    /// Adds the blocks after the last file.
    fn append(&mut self, mut chain: CertifiedChain) -> Result<(), Failure> {
        let mut progress: Option<Progress> = None;
        loop {
            self.check_interrupt()?;
            let (records, height) = self.upstream.blocks_from(self.manifest.height + 1)?;
            if records.is_empty() {
                break;
            }
            chain = self.add_file(&records, &chain)?;
            progress
                .get_or_insert_with(|| Progress::blocks("backing up", height).alone())
                .at(self.manifest.height);
        }
        if let Some(progress) = progress {
            progress.done();
        }
        Ok(())
    }

    /// Writes a file, reads it back, and adds it to the manifest. Returns the chain after it.
    fn add_file(
        &mut self,
        records: &[u8],
        before: &CertifiedChain,
    ) -> Result<CertifiedChain, Failure> {
        let (place, (count, sha256)) = (self.place, summary(records));
        let (first, last) = (self.manifest.height + 1, self.manifest.height + count);
        let (name, packed) = (self.manifest.name_for(first, last, &sha256), pack(records, before)?);
        let mut file = BlocksFile { name, first, last, bytes: packed.len() as u64, sha256 };
        // Another validator may have written these blocks, with its certificates: its file stays.
        if place.put_if(&file.name, packed.clone(), None)?.is_none() {
            match before.after_file(place, &file) {
                Ok(_) => file.bytes = place.size(&file.name)?.unwrap_or_default(),
                Err(error) => error.into_damage().and_then(|_| place.put(&file.name, &packed))?,
            }
        }
        let (after, earlier) = (before.after_file(place, &file)?, self.manifest.clone());
        after.record(&mut self.manifest);
        self.manifest.height = last;
        self.manifest.files.push(file.clone());
        self.file.replace(&self.manifest).inspect_err(|_| discard(place, &file, &earlier))?;
        Ok(after)
    }

    /// Writes the manifest, unless this would begin a backup without its blocks.
    fn save(&mut self) -> Result<(), Failure> {
        if self.file.manifest().is_none() { Ok(()) } else { self.file.replace(&self.manifest) }
    }

    fn check_interrupt(&self) -> Result<(), Failure> {
        let next = self.manifest.certified + 1;
        let advice = format!("the same command continues at block {next}");
        self.interrupt.check().map_err(|failure| failure.advise(&advice))
    }
}

/// Checks and compresses the next blocks of a chain.
fn pack(records: &[u8], chain: &CertifiedChain) -> Result<Vec<u8>, Failure> {
    chain.after(records).map_err(|why| Failure::general(format!("the validator's {why}")))?;
    let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
    packed.write_all(records).and_then(|()| packed.finish()).map_err(Failure::general)
}

/// Removes a file that was to follow the manifest `earlier`, if no command can add it any more.
fn discard(place: &Place, file: &BlocksFile, earlier: &Manifest) {
    let Ok(now) = ManifestFile::read(place) else { return };
    // Without a manifest, the backup was deleted, or its first one may still arrive.
    let is_unused = now.manifest().map_or(earlier.height > 0, |now| {
        let is_passed = !now.continues(earlier) || now.height > earlier.height;
        is_passed && now.files.iter().all(|it| it.name != file.name)
    });
    if is_unused {
        // Ignore errors: a leftover file only wastes space.
        let _ = place.remove(&file.name);
    }
}
