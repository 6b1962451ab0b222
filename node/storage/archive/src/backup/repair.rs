//! Certifies the files of a backup, and writes the damaged ones again.
//!
//! A file that no source can replace is a *gap*. It may have changed the validators, so the certificates after it are
//! checked only once it is closed. Until then `certified` stays before it.

use std::cell::OnceCell;

use cairn_ledger::block;

use super::{
    Notice,
    certified::{CertifiedChain, CheckedBlocks},
    create::Writer,
    damage::stored_genesis,
    findings::{Findings, Verdict},
    manifest::{BlocksFile, GENESIS},
    reader::{compress, content, pairs, summary},
    spare::Spare,
};
use crate::{
    Error,
    error::{Damage, Gap, ValidatorFault},
};

/// The result of a repair.
pub(super) struct Repaired {
    /// The chain after the last file.
    pub(super) chain: CertifiedChain,
    pub(super) gaps: Vec<Gap>,
}

impl<'a> Writer<'a, '_> {
    /// Checks the files that are not certified, up to the first gap. After it, only damaged files are read.
    pub(super) fn repair(&mut self) -> Result<Repaired, Error> {
        let mut chain = self.resume()?;
        // The claims stay lowered if the repair fails.
        self.save()?;
        if let Err(error) = stored_genesis(self.place, &self.manifest) {
            let Damage { defect, .. } = error.into_damage()?;
            self.place.put(GENESIS, &self.upstream.genesis_text)?;
            self.place.notify(Notice::Rewritten { file: GENESIS, defect: &defect });
        }
        self.manifest.mark_repaired(GENESIS);
        let unlisted = OnceCell::new();
        let listed = self.manifest.files.clone();
        let mut gaps = Vec::new();
        let certified =
            self.manifest.files.partition_point(|it| it.last <= self.manifest.certified);
        for at in certified..self.manifest.files.len() {
            self.check_interrupt()?;
            let file = &self.manifest.files[at];
            if !gaps.is_empty() && !self.manifest.damaged.contains(&file.name) {
                continue;
            }
            let before =
                if gaps.is_empty() { chain.clone() } else { chain.past_gap(file.first - 1) };
            match self.check_or_rewrite(at, &before, &unlisted)? {
                Ok(after) if gaps.is_empty() => chain = after,
                Ok(_) => {}
                Err(gap) => gaps.push(gap),
            }
        }
        if gaps.is_empty() {
            self.manifest.damaged.clear();
            self.manifest.unchecked_from = None;
            self.manifest.has_erasures_past_gap = false;
        } else {
            // A repair may have brought erased data back.
            let mut files = listed.iter().zip(&self.manifest.files);
            if files.any(|(before, now)| before.sha256 != now.sha256) {
                self.manifest.has_erasures_past_gap = true;
            }
            chain.record(&mut self.manifest);
            chain = self.chain_past_gap(&chain)?;
        }
        self.save()?;
        Ok(Repaired { chain, gaps })
    }

    /// The chain after the certified blocks.
    fn resume(&mut self) -> Result<CertifiedChain, Error> {
        let place = self.place;
        let genesis = &self.upstream.genesis;
        CertifiedChain::resume(place, &self.manifest, genesis.clone()).or_else(|error| {
            self.manifest.mark_damaged(&error.into_damage()?.file);
            CertifiedChain::resume(place, &self.manifest, genesis.clone())
        })
    }

    /// The chain after the last file. It knows the last block, unless that file is damaged.
    fn chain_past_gap(&mut self, certified: &CertifiedChain) -> Result<CertifiedChain, Error> {
        let last = self.manifest.files.last().expect("a gap is a file").clone();
        match certified.past_gap(last.first - 1).after_file(self.place, &last) {
            Ok(after) => Ok(after),
            Err(error) => {
                self.manifest.mark_damaged(&error.into_damage()?.file);
                Ok(certified.past_gap(last.last))
            }
        }
    }

    /// Checks the file at an index. Returns the chain after it, or the gap.
    fn check_or_rewrite(
        &mut self,
        at: usize,
        before: &CertifiedChain,
        unlisted: &OnceCell<Spare<'a>>,
    ) -> Result<Result<CertifiedChain, Gap>, Error> {
        let place = self.place;
        let file = self.manifest.files[at].clone();
        let damage = match before.after_file(place, &file) {
            Ok(after) => {
                after.record(&mut self.manifest);
                self.manifest.mark_repaired(&file.name);
                // Another validator may have written the file, with its certificates.
                self.manifest.files[at].bytes = place.size(&file.name)?.unwrap_or(file.bytes);
                return Ok(Ok(after));
            }
            Err(error) => error.into_damage()?,
        };
        let unlisted = unlisted.get_or_init(|| Spare::unlisted(place, &self.manifest));
        let fetched = self.fetch_again(&file, before, unlisted);
        let is_same = fetched.as_ref().is_ok_and(|it| summary(&it.records).1 == file.sha256);
        let findings = Findings { place, read: &self.manifest };
        if !is_same
            && before.is_certified()
            && !matches!(findings.judge(&file, &self.upstream.genesis)?, Verdict::FileDamaged)
        {
            let error = findings.wrong_about(&file);
            self.manifest.mark_unverified(&file.name);
            self.save()?;
            return Err(error);
        }
        self.manifest.mark_damaged(&file.name);
        self.save()?;
        let CheckedBlocks { records, after } = match fetched {
            Ok(fetched) => fetched,
            Err(cause) => return Ok(Err(Gap { damage, cause })),
        };
        if is_same {
            let packed = compress(&records);
            place.put(&file.name, &packed)?;
            self.manifest.files[at].bytes = packed.len() as u64;
            before.after_file(place, &file)?;
        } else {
            self.manifest.supersede_copies(file.first..=file.last);
            self.replace(at, &records)?;
        }
        place.notify(Notice::Rewritten { file: &file.name, defect: &damage.defect });
        after.record(&mut self.manifest);
        self.manifest.mark_repaired(&file.name);
        self.save()?;
        Ok(Ok(after))
    }

    /// The blocks of a file, from all sources together. Only erasures may make them differ from it.
    fn fetch_again(
        &self,
        file: &BlocksFile,
        before: &CertifiedChain,
        unlisted: &Spare<'_>,
    ) -> Result<CheckedBlocks, Error> {
        let mut fetched = CheckedBlocks { records: Vec::new(), after: before.clone() };
        while fetched.after.height() < file.last {
            fetched.extend(self.upstream.next_blocks(&fetched.after, file.last, Some(unlisted))?);
        }
        // Certified blocks replace those that a validator has made up past a gap.
        let is_better = before.is_certified() && self.manifest.is_unchecked(file);
        if is_better || summary(&fetched.records).1 == file.sha256 {
            return Ok(fetched);
        }
        let next =
            self.manifest.file_with(file.last + 1).and_then(|it| content(self.place, it).ok());
        let next = next.and_then(|it| pairs(&it).next().and_then(|it| block::front(it.0).ok()));
        // Past a gap only the next file proves blocks. The last file needs no more proof than a new one.
        let needs_no_next = before.is_certified() || file.last == self.manifest.height;
        let is_proven = next.map_or(needs_no_next, |it| Some(it.parent) == fetched.after.block());
        let has_erasures = self.manifest.erased_to.is_some() || fetched.after.has_erasures();
        if is_proven && has_erasures {
            Ok(fetched)
        } else {
            Err(ValidatorFault::OtherBlocks.into())
        }
    }
}
