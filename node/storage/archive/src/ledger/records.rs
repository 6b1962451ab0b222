//! Reads and writes the two formats of an exported ledger.

use std::{
    fs::{self, File},
    io::{self, BufReader, BufWriter, Read, Write},
    path::{Path, PathBuf},
};

use cairn_base::files::{exists, sync_directory_of};
use cairn_ledger::{block::Block, genesis::Genesis, ids::Height, limits::FRAME_BYTES_MAX};
use sha2::{Digest, Sha256};

use crate::{Error, error::LedgerFault};

const APART: &[u8; 22] = b"cairn ledger export 1\n";
const STREAM: &[u8; 22] = b"cairn ledger stream 1\n";

/// Reads an exported ledger.
pub struct LedgerReader {
    pub(super) name: String,
    chain: Box<dyn Read>,
    /// The file of certificates; `None` for a stream, which contains them.
    certificates: Option<Box<dyn Read>>,
    /// The number of bytes that were read, and their total if it is known.
    pub(super) bytes: u64,
    pub(super) size: Option<u64>,
}

impl LedgerReader {
    /// Opens a stream, or a chain and its certificates, and checks the chain id.
    pub fn open(path: &Path, genesis: &Genesis) -> Result<Self, Error> {
        let name = path.display().to_string();
        let (mut chain, size) = open(path)?;
        if head(&mut chain, &name, genesis)? {
            return Ok(Self { size: Some(size), ..Self::records(name, Box::new(chain)) });
        }
        let proof = certificates_of(path);
        let (mut certificates, _) = open(&proof)?;
        let proof = proof.display().to_string();
        if head(&mut certificates, &proof, genesis)? {
            return Err(Error::ledger(&proof, LedgerFault::NoCertificates(name)));
        }
        let chain = Box::new(chain);
        let certificates = Box::new(certificates);
        Ok(Self { name, chain, certificates: Some(certificates), bytes: 0, size: Some(size) })
    }

    /// Opens a stream, and checks the chain id. Errors call it `name`.
    pub fn stream(name: &str, mut from: Box<dyn Read>, genesis: &Genesis) -> Result<Self, Error> {
        if !head(&mut from, name, genesis)? {
            return Err(Error::ledger(name, LedgerFault::NoStream));
        }
        Ok(Self::records(name.to_owned(), from))
    }

    /// Reads a stream without its header.
    pub(crate) fn records(name: String, chain: Box<dyn Read>) -> Self {
        Self { name, chain, certificates: None, bytes: 0, size: None }
    }

    /// The complete block at a height; `None` at the end.
    pub(crate) fn next(&mut self, height: Height) -> Result<Option<Vec<u8>>, Box<LedgerFault>> {
        let after = height.0.saturating_sub(1);
        let Some(chain) = next_record(&mut self.chain, height)? else {
            return match &mut self.certificates {
                None => Err(LedgerFault::NoEnd { after }.into()),
                Some(certificates) => match next_record(certificates, height)? {
                    None => Ok(None),
                    Some(_) => Err(LedgerFault::BlockMissing { after, height }.into()),
                },
            };
        };
        self.bytes += 4 + chain.len() as u64;
        if chain.is_empty() && self.certificates.is_none() {
            return self.end(after).map(|()| None);
        }
        let certificate = match &mut self.certificates {
            Some(certificates) => next_record(certificates, height)?,
            None => next_record(&mut self.chain, height)?
                .inspect(|certificate| self.bytes += 4 + certificate.len() as u64),
        };
        let certificate = certificate.ok_or(LedgerFault::CertificateMissing(height))?;
        let whole = Block::join(&chain, &certificate);
        whole.map(Some).map_err(|source| LedgerFault::Malformed { height, source }.into())
    }

    /// Checks the end of a stream.
    fn end(&mut self, after: u64) -> Result<(), Box<LedgerFault>> {
        let mut last = [0; 8];
        self.chain.read_exact(&mut last).map_err(|_| LedgerFault::EndsInEnd { after })?;
        let stated = u64::from_be_bytes(last);
        if stated != after {
            return Err(LedgerFault::WrongEnd { stated, after }.into());
        }
        match self.chain.read(&mut [0]) {
            Ok(0) => Ok(()),
            _ => Err(LedgerFault::DataAfterEnd { after }.into()),
        }
    }
}

/// The file with the certificates of an exported chain.
pub fn certificates_of(chain: &Path) -> PathBuf {
    beside(chain, ".certificates")
}

fn beside(path: &Path, ending: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(ending);
    name.into()
}

fn open(path: &Path) -> Result<(BufReader<File>, u64), Error> {
    let fail = |error| Error::ledger(&path.display().to_string(), LedgerFault::Unreadable(error));
    let file = File::open(path).map_err(fail)?;
    let size = file.metadata().map_err(fail)?.len();
    Ok((BufReader::with_capacity(1 << 20, file), size))
}

/// Reads the header. Returns whether it is that of a stream.
fn head(reader: &mut impl Read, name: &str, genesis: &Genesis) -> Result<bool, Error> {
    let fail = |fault| Error::ledger(name, fault);
    let mut magic = [0; APART.len()];
    let mut chain = [0; 32];
    let read = reader.read_exact(&mut magic).and_then(|()| reader.read_exact(&mut chain));
    read.map_err(|_| fail(LedgerFault::NoHeader))?;
    if magic != *APART && magic != *STREAM {
        return Err(fail(LedgerFault::UnknownVersion));
    }
    if chain != genesis.chain().0 {
        return Err(fail(LedgerFault::OtherChain {
            found: hex::encode(chain),
            expected: genesis.chain(),
        }));
    }
    Ok(magic == *STREAM)
}

/// The next record; `None` at the end of the file.
fn next_record(
    reader: &mut impl Read,
    height: Height,
) -> Result<Option<Vec<u8>>, Box<LedgerFault>> {
    let cut = || Box::new(LedgerFault::EndsInBlock(height));
    let unreadable = |source| Box::new(LedgerFault::UnreadableBlock { height, source });
    let mut length = [0; 4];
    let mut got = 0;
    while got < length.len() {
        match reader.read(&mut length[got..]) {
            Ok(0) if got == 0 => return Ok(None),
            Ok(0) => return Err(cut()),
            Ok(more) => got += more,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(unreadable(error)),
        }
    }
    let length = u32::from_be_bytes(length) as usize;
    if length > FRAME_BYTES_MAX {
        return Err(LedgerFault::RecordTooLarge { height, bytes: length }.into());
    }
    // The buffer grows with the data, so a damaged length does not allocate memory.
    let mut bytes = Vec::new();
    let read = reader.take(length as u64).read_to_end(&mut bytes);
    read.map_err(unreadable)?;
    if bytes.len() < length { Err(cut()) } else { Ok(Some(bytes)) }
}

/// Writes one of the formats, and counts and hashes the bytes.
pub(super) struct RecordWriter<W: Write> {
    to: BufWriter<W>,
    hash: Sha256,
    bytes: u64,
}

impl<W: Write> RecordWriter<W> {
    /// Writes the header of one of the two files.
    pub(super) fn apart(to: W, genesis: &Genesis) -> io::Result<Self> {
        Self::begin(to, APART, genesis)
    }

    /// Writes the header of a stream.
    pub(super) fn stream(to: W, genesis: &Genesis) -> io::Result<Self> {
        Self::begin(to, STREAM, genesis)
    }

    fn begin(to: W, magic: &[u8], genesis: &Genesis) -> io::Result<Self> {
        let to = BufWriter::with_capacity(1 << 18, to);
        let mut output = Self { to, hash: Sha256::new(), bytes: 0 };
        output.put(magic)?;
        output.put(&genesis.chain().0)?;
        Ok(output)
    }

    pub(super) fn put_record(&mut self, bytes: &[u8]) -> io::Result<()> {
        let length = u32::try_from(bytes.len()).expect("a block is one frame");
        self.put(&length.to_be_bytes())?;
        self.put(bytes)
    }

    /// Writes the end of a stream.
    pub(super) fn put_end(&mut self, last: Height) -> io::Result<()> {
        self.put_record(&[])?;
        self.put(&last.0.to_be_bytes())
    }

    fn put(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.hash.update(bytes);
        self.bytes += bytes.len() as u64;
        self.to.write_all(bytes)
    }

    /// Flushes. Returns the writer, the number of bytes and their SHA-256.
    pub(super) fn finish(self) -> io::Result<(W, u64, String)> {
        let to = self.to.into_inner().map_err(io::IntoInnerError::into_error)?;
        Ok((to, self.bytes, hex::encode(self.hash.finalize())))
    }
}

/// A file that is written under a temporary name and renamed when it is complete. It is removed
/// when dropped, unless it was published.
pub(super) struct DraftFile {
    path: PathBuf,
    draft: PathBuf,
    pub(super) file: File,
}

impl DraftFile {
    /// An existing file is an error.
    pub(super) fn new(path: &Path) -> Result<Self, Error> {
        refuse_existing(path)?;
        let draft = beside(path, ".part");
        let open = || {
            let file = File::options().write(true).create(true).truncate(false).open(&draft)?;
            // The draft of an export that was killed is overwritten; one that another process is
            // writing is locked.
            file.try_lock().map_err(io::Error::from)?;
            file.set_len(0)?;
            Ok(file)
        };
        let file = open().map_err(|error| Error::unwritable(&draft, error))?;
        Ok(Self { path: path.to_owned(), draft, file })
    }

    /// Syncs the file and renames it.
    pub(super) fn publish(self) -> Result<(), Error> {
        refuse_existing(&self.path)?;
        let fail = |error: io::Error| Error::unwritable(&self.path, error);
        self.file.sync_all().map_err(fail)?;
        fs::rename(&self.draft, &self.path).map_err(fail)?;
        sync_directory_of(&self.path).map_err(fail)
    }
}

impl Drop for DraftFile {
    fn drop(&mut self) {
        // Fails after a successful rename, which moved the file.
        let _ = fs::remove_file(&self.draft);
    }
}

fn refuse_existing(path: &Path) -> Result<(), Error> {
    if exists(path).map_err(|error| Error::unwritable(path, error))? {
        return Err(Error::Exists(path.to_owned()));
    }
    Ok(())
}
