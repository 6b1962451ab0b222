//! The first bytes after the TLS handshake, in each direction, before any frame:
//! `tag | version u16 | chain id | index u16 | incarnation u64`, big-endian.

use cairn_ledger::{
    encoding::{Reader, Writer},
    ids::{ChainId, PublicKey},
};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::Peer;

const TAG: &[u8; 16] = b"cairn/mesh/hello";

/// The index that says nothing: the two sides may know other validators.
pub(super) const ANY_INDEX: Peer = Peer::MAX;

/// The version that released programs speak.
pub(super) const VERSION: u16 = 1;

/// The same messages between the validators of a chain whose first protocol released programs overlook. They would
/// vote by other rules, and refuse this version instead.
pub(super) const VERSION_WITHOUT_RELEASED: u16 = 2;

/// Tag and version, which every version begins with.
const OPENING_BYTES: usize = TAG.len() + 2;

/// Chain id, index, incarnation.
const REST_BYTES: usize = 32 + 2 + 8;

/// The identity of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Hello {
    pub(super) version: u16,
    pub(super) chain: ChainId,
    pub(super) index: Peer,
    /// Random for each start of a process: distinguishes a restart from a reconnect.
    pub(super) incarnation: u64,
}

/// Why a connection ends at the hello.
#[derive(Debug, thiserror::Error)]
pub(super) enum HelloError {
    #[error("{0}")]
    Broken(#[from] std::io::Error),
    #[error("it does not begin with a mesh hello")]
    Tag,
    #[error(
        "it speaks mesh version {theirs}, this validator {ours}: both need the same genesis file, and a version of Cairn that supports its protocol"
    )]
    Version { theirs: u16, ours: u16 },
    #[error("it is of chain {theirs}, this validator of {ours}")]
    Chain { theirs: ChainId, ours: ChainId },
    #[error("it says to be validator {said}, its key is that of {known}")]
    Index { said: Peer, known: Peer },
    #[error("its proof of the consensus key {0} does not hold")]
    Key(PublicKey),
}

impl HelloError {
    /// The stable code, for logs.
    pub(super) fn code(&self) -> &'static str {
        match self {
            Self::Broken(_) => "HELLO_BROKEN",
            Self::Tag => "HELLO_TAG",
            Self::Version { .. } => "HELLO_VERSION",
            Self::Chain { .. } => "HELLO_CHAIN_ID",
            Self::Index { .. } => "HELLO_INDEX",
            Self::Key(_) => "HELLO_KEY",
        }
    }
}

fn encode(hello: &Hello, version: u16) -> Vec<u8> {
    let mut writer = Writer::tagged(TAG);
    writer.u16(version).raw(hello.chain.as_bytes()).u16(hello.index).u64(hello.incarnation);
    writer.finish()
}

/// Sends the own hello and reads the peer's. `known` is the validator whose key the peer proved to hold.
pub(super) async fn exchange(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    mine: &Hello,
    known: Peer,
) -> Result<Hello, HelloError> {
    stream.write_all(&encode(mine, mine.version)).await?;
    stream.flush().await?;
    let mut opening = [0; OPENING_BYTES];
    stream.read_exact(&mut opening).await?;
    let (tag, version) = opening.split_at(TAG.len());
    if tag != TAG {
        return Err(HelloError::Tag);
    }
    let version = u16::from_be_bytes([version[0], version[1]]);
    if version != mine.version {
        return Err(HelloError::Version { theirs: version, ours: mine.version });
    }
    let mut rest = [0; REST_BYTES];
    stream.read_exact(&mut rest).await?;
    let theirs = decode(version, &rest);
    if theirs.chain != mine.chain {
        return Err(HelloError::Chain { theirs: theirs.chain, ours: mine.chain });
    }
    // A peer that catches up from the genesis names the index that it had there.
    if theirs.index != known && ![theirs.index, mine.index].contains(&ANY_INDEX) {
        return Err(HelloError::Index { said: theirs.index, known });
    }
    Ok(Hello { index: known, ..theirs })
}

fn decode(version: u16, rest: &[u8; REST_BYTES]) -> Hello {
    const FIXED: &str = "the buffer has the layout's exact length";
    let mut reader = Reader::new("hello", rest);
    Hello {
        version,
        chain: ChainId(reader.array().expect(FIXED)),
        index: reader.u16().expect(FIXED),
        incarnation: reader.u64().expect(FIXED),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hello(chain: u8, index: Peer) -> Hello {
        Hello { version: VERSION, chain: ChainId([chain; 32]), index, incarnation: 77 }
    }

    async fn received(theirs: Vec<u8>) -> Result<Hello, HelloError> {
        let (mut here, mut there) = tokio::io::duplex(1024);
        there.write_all(&theirs).await.unwrap();
        drop(there.shutdown().await);
        exchange(&mut here, &hello(1, 0), 3).await
    }

    #[tokio::test]
    async fn only_a_hello_of_the_proven_member_of_this_chain_and_version_is_accepted() {
        assert_eq!(received(encode(&hello(1, 3), VERSION)).await.unwrap(), hello(1, 3));
        let mut no_tag = encode(&hello(1, 3), VERSION);
        no_tag[0] ^= 1;
        let cut = encode(&hello(1, 3), VERSION)[..40].to_vec();
        #[rustfmt::skip]
        let table = [
            (encode(&hello(2, 3), VERSION),     "HELLO_CHAIN_ID", "another chain"),
            (encode(&hello(1, 2), VERSION),     "HELLO_INDEX",    "another's index"),
            (encode(&hello(1, 3), VERSION + 1), "HELLO_VERSION",  "a later version"),
            (encode(&hello(1, 3), 0),           "HELLO_VERSION",  "an earlier one"),
            (no_tag,                            "HELLO_TAG",      "another protocol"),
            (cut,                               "HELLO_BROKEN",   "it closes the stream"),
        ];
        for (bytes, code, why) in table {
            assert_eq!(received(bytes).await.unwrap_err().code(), code, "{why}");
        }
    }

    #[tokio::test]
    async fn a_chain_without_released_programs_refuses_their_hello() {
        let (mut here, mut there) = tokio::io::duplex(1024);
        let mine = Hello { version: VERSION_WITHOUT_RELEASED, ..hello(1, 0) };
        let released = hello(1, 3);
        let (ours, theirs) =
            tokio::join!(exchange(&mut here, &mine, 3), exchange(&mut there, &released, 0));
        assert_eq!([ours, theirs].map(|it| it.unwrap_err().code()), ["HELLO_VERSION"; 2]);
    }
}
