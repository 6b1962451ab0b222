//! Exports the ledger of a stopped validator.

use std::{fs, io::Write, path::Path, sync::Arc};

use cairn_history::History;
use cairn_ledger::{
    block::Block,
    erasure::{Claims, ErasureSet},
    genesis::Genesis,
    ids::Height,
};
use cairn_store::Store;

use super::records::{DraftFile, RecordWriter, certificates_of};
use crate::{Error, Monitor, monitor::check_interrupt};

/// The blocks to export. Each certificate is verified before it is written.
pub struct Export<'a> {
    pub(super) store: &'a dyn Store,
    pub(super) genesis: &'a Genesis,
    /// Who voted on each block.
    pub(super) history: History,
}

/// The result of an export.
#[derive(Debug)]
pub struct Exported {
    /// The last block.
    pub height: Height,
    /// The number of transactions in all blocks.
    pub transactions: u64,
    /// The size of the stream, or of the file without the certificates.
    pub bytes: u64,
    /// The hash of these bytes, in hexadecimal.
    pub sha256: String,
}

impl<'a> Export<'a> {
    /// Prepares the export of an open store. `data` is its data directory.
    pub fn new(store: &'a dyn Store, genesis: &'a Genesis, data: &Path) -> Result<Self, Error> {
        if store.pruned_to() > Height(0) {
            return Err(Error::StorePruned(store.pruned_to()));
        }
        if store.snapshots().is_some_and(|store| store.absent_count() > 0) {
            return Err(Error::StoreIncomplete);
        }
        Ok(Self { store, genesis, history: History::read(store, genesis, data)? })
    }

    /// Writes a stream.
    pub fn to_stream(&self, to: impl Write, monitor: &dyn Monitor) -> Result<Exported, Error> {
        let fail = |error| Error::unwritable("the stream", error);
        let mut output = RecordWriter::stream(to, self.genesis).map_err(fail)?;
        let (height, transactions) = self.each(monitor, |chain, certificate| {
            output.put_record(chain).and_then(|()| output.put_record(certificate)).map_err(fail)
        })?;
        output.put_end(height).map_err(fail)?;
        let (mut to, bytes, sha256) = output.finish().map_err(fail)?;
        to.flush().map_err(fail)?;
        Ok(Exported { height, transactions, bytes, sha256 })
    }

    /// Writes `out` and the file of its certificates, which must not exist. A failed export leaves no files.
    pub fn to_files(&self, out: &Path, monitor: &dyn Monitor) -> Result<Exported, Error> {
        let proof = certificates_of(out);
        let chain_draft = DraftFile::new(out)?;
        let proof_draft = DraftFile::new(&proof)?;
        let fail = |error| Error::unwritable(out, error);
        let mut chain = RecordWriter::apart(&chain_draft.file, self.genesis).map_err(fail)?;
        let mut certificates =
            RecordWriter::apart(&proof_draft.file, self.genesis).map_err(fail)?;
        let (height, transactions) = self.each(monitor, |block, certificate| {
            chain
                .put_record(block)
                .and_then(|()| certificates.put_record(certificate))
                .map_err(fail)
        })?;
        let (_, bytes, sha256) = chain.finish().map_err(fail)?;
        certificates.finish().map_err(fail)?;
        // The chain is published last: if it exists, so do its certificates.
        proof_draft.publish()?;
        if let Err(error) = chain_draft.publish() {
            let _ = fs::remove_file(&proof);
            return Err(error);
        }
        Ok(Exported { height, transactions, bytes, sha256 })
    }

    /// Reads all erasures, which the validator may not have carried out yet, and checks the marks.
    fn erasures(&self, monitor: &dyn Monitor) -> Result<ErasureSet, Error> {
        let mut erasures = ErasureSet::default();
        let mut claims = Claims::default();
        let mut next = Height(1);
        while let Some(block) = self.store.block(next)? {
            check_interrupt(monitor)?;
            claims.note(&block).map_err(Error::StoredMark)?;
            erasures.add(block.erasures());
            next = next.next();
        }
        Ok(erasures)
    }

    /// Passes every block to a function after checking its certificate. Returns the numbers of
    /// blocks and transactions.
    fn each(
        &self,
        monitor: &dyn Monitor,
        mut take: impl FnMut(&[u8], &[u8]) -> Result<(), Error>,
    ) -> Result<(Height, u64), Error> {
        let mut last = Height(0);
        let mut transactions = 0;
        let total = self.store.tip().height.0;
        let erasures = self.erasures(monitor)?;
        while let Some(block) = self.store.block(last.next())? {
            check_interrupt(monitor)?;
            let height = last.next();
            self.history
                .verify(&block)
                .map_err(|source| Error::StoredCertificate { height, source })?;
            let mut block = Arc::unwrap_or_clone(block);
            erasures.apply(&mut block);
            let (chain, certificate) = Block::encode_apart(&block, self.genesis.validators().len());
            take(&chain, &certificate)?;
            transactions += u64::from(block.header.transactions);
            last = height;
            monitor.progress(height.0, Some(total));
        }
        monitor.finish();
        Ok((last, transactions))
    }
}
