//! A frame on the wire: `length u32 | channel u8 | kind u8 | request id u64 | payload`,
//! big-endian; the length counts everything after itself.

use bytes::{Buf, Bytes, BytesMut};
use cairn_ledger::limits::FRAME_BYTES_MAX;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::{Channel, packing::READS_PACKED};

/// Channel, kind and request id.
const HEAD_BYTES: usize = 1 + 1 + 8;

/// Bytes of the length itself.
const LENGTH_BYTES: usize = 4;

/// Largest payload of one frame, in bytes.
pub const PAYLOAD_BYTES_MAX: usize = FRAME_BYTES_MAX - HEAD_BYTES;

/// A payload up to this size is copied out of the read buffer: a vote that is kept must not keep the buffer
/// of a whole block allocated.
const COPIED_BYTES_MAX: usize = 16 * 1024;

/// How far the read buffer grows ahead of the bytes received, whatever length a frame claims.
const READ_AHEAD_BYTES: usize = 256 * 1024;

/// How the receiver treats a frame. The numbers are part of the wire format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Kind {
    /// Keeps an idle connection open. Its id says that the sender reads packed frames.
    Ping = 0,
    /// Has no answer.
    OneWay = 1,
    /// Has an answer with the same id.
    Request = 2,
    /// The answer.
    Answer = 3,
    /// The request was declined; the payload is the reason as text.
    Declined = 4,
    /// A request with a packed payload. Only for a receiver that has said that it reads them.
    PackedRequest = 5,
    /// An answer with a packed payload, under the same condition.
    PackedAnswer = 6,
}

/// One message between validators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    pub(super) channel: Channel,
    pub(super) kind: Kind,
    /// A request and its answer have the same id. A ping has flags here, and a one-way message 0.
    pub(super) id: u64,
    /// The bytes for the service of the channel.
    pub payload: Bytes,
}

/// A malformed frame. The connection is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The length is out of range.
    #[error("a frame of {0} bytes; {HEAD_BYTES} to {FRAME_BYTES_MAX} are allowed")]
    Length(u32),
    /// The channel or the kind is unknown.
    #[error("a frame of the unknown channel {channel} or kind {kind}")]
    Kind {
        /// The byte of the channel.
        channel: u8,
        /// The byte of the kind.
        kind: u8,
    },
    /// A packed payload cannot be restored.
    #[error("a frame whose packed payload is malformed or past a limit")]
    Packed,
}

impl FrameError {
    /// The stable code, for logs.
    pub(super) fn code(self) -> &'static str {
        match self {
            Self::Length(_) => "FRAME_LENGTH",
            Self::Kind { .. } => "FRAME_KIND",
            Self::Packed => "FRAME_PACKED",
        }
    }
}

impl Frame {
    /// `None` if the payload is larger than [`PAYLOAD_BYTES_MAX`].
    pub(super) fn try_new(channel: Channel, kind: Kind, id: u64, payload: Bytes) -> Option<Self> {
        if payload.len() > PAYLOAD_BYTES_MAX {
            return None;
        }
        Some(Self { channel, kind, id, payload })
    }

    pub(super) fn ping() -> Self {
        Self { channel: Channel::Chain, kind: Kind::Ping, id: READS_PACKED, payload: Bytes::new() }
    }

    /// Its size on the wire.
    pub(super) fn wire_bytes(&self) -> usize {
        LENGTH_BYTES + HEAD_BYTES + self.payload.len()
    }

    /// The bytes before the payload.
    ///
    /// # Panics
    /// When the payload is larger than [`PAYLOAD_BYTES_MAX`], which senders check.
    pub fn head(&self) -> [u8; LENGTH_BYTES + HEAD_BYTES] {
        assert!(self.payload.len() <= PAYLOAD_BYTES_MAX, "the sender checks the payload's size");
        let length = u32::try_from(HEAD_BYTES + self.payload.len()).expect("checked just above");
        let mut head = [0; LENGTH_BYTES + HEAD_BYTES];
        head[..4].copy_from_slice(&length.to_be_bytes());
        head[4] = self.channel as u8;
        head[5] = self.kind as u8;
        head[6..].copy_from_slice(&self.id.to_be_bytes());
        head
    }

    /// Writes the frame and flushes the stream.
    pub(super) async fn write(
        &self,
        stream: &mut (impl AsyncWrite + Unpin),
    ) -> std::io::Result<()> {
        stream.write_all(&self.head()).await?;
        stream.write_all(&self.payload).await?;
        stream.flush().await
    }
}

/// Reads the first frame of a stream, and drops any bytes that arrived behind it. `None` if the stream ends before, the
/// frame is malformed, or it is still incomplete once `max_bytes` have arrived. The limit is checked between reads, so
/// a frame may exceed it by the bytes of one read.
pub(super) async fn read(stream: &mut (impl AsyncRead + Unpin), max_bytes: usize) -> Option<Frame> {
    let mut arrived = BytesMut::new();
    while arrived.len() < max_bytes && stream.read_buf(&mut arrived).await.ok()? > 0 {
        if let Some(frame) = take(&mut arrived).ok()? {
            return Some(frame);
        }
    }
    None
}

/// Takes the first frame out of the received bytes; `None` while it is not complete.
///
/// The length is checked before memory is reserved, and at most [`READ_AHEAD_BYTES`] are reserved ahead of
/// the received bytes.
pub fn take(arrived: &mut BytesMut) -> Result<Option<Frame>, FrameError> {
    let Some(length) = arrived.first_chunk::<LENGTH_BYTES>() else {
        return Ok(None);
    };
    let length = u32::from_be_bytes(*length);
    let body_bytes = usize::try_from(length).unwrap_or(usize::MAX);
    if !(HEAD_BYTES..=FRAME_BYTES_MAX).contains(&body_bytes) {
        return Err(FrameError::Length(length));
    }
    let frame_bytes = LENGTH_BYTES + body_bytes;
    if arrived.len() < frame_bytes {
        arrived.reserve((frame_bytes - arrived.len()).min(READ_AHEAD_BYTES));
        return Ok(None);
    }
    let mut frame = arrived.split_to(frame_bytes);
    frame.advance(LENGTH_BYTES);
    let channel_byte = frame.get_u8();
    let kind_byte = frame.get_u8();
    let id = frame.get_u64();
    let (Some(channel), Some(kind)) = (decode_channel(channel_byte), decode_kind(kind_byte)) else {
        return Err(FrameError::Kind { channel: channel_byte, kind: kind_byte });
    };
    let payload = if frame.len() <= COPIED_BYTES_MAX {
        Bytes::copy_from_slice(&frame)
    } else {
        frame.freeze()
    };
    Ok(Some(Frame { channel, kind, id, payload }))
}

fn decode_channel(byte: u8) -> Option<Channel> {
    use Channel::{Batches, Blocks, Chain, Order, Reads, Recovery};
    [Chain, Order, Blocks, Recovery, Batches, Reads]
        .into_iter()
        .find(|channel| *channel as u8 == byte)
}

fn decode_kind(byte: u8) -> Option<Kind> {
    use Kind::{Answer, Declined, OneWay, PackedAnswer, PackedRequest, Ping, Request};
    [Ping, OneWay, Request, Answer, Declined, PackedRequest, PackedAnswer]
        .into_iter()
        .find(|kind| *kind as u8 == byte)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(payload: &[u8]) -> Frame {
        Frame {
            channel: Channel::Order,
            kind: Kind::Request,
            id: 0x0102_0304_0506_0708,
            payload: Bytes::copy_from_slice(payload),
        }
    }

    fn wire(frame: &Frame) -> BytesMut {
        let mut wire = BytesMut::from(&frame.head()[..]);
        wire.extend_from_slice(&frame.payload);
        wire
    }

    #[test]
    fn the_layout_is_fixed() {
        let layout = hex::encode(wire(&frame(b"hi")));
        assert_eq!(layout, "0000000c020201020304050607086869");
    }

    #[test]
    fn a_frame_is_read_whole_in_pieces_of_any_size() {
        let sent = [frame(b""), frame(b"small"), frame(&vec![7; COPIED_BYTES_MAX + 1])];
        let bytes: Vec<u8> = sent.iter().flat_map(|frame| wire(frame).to_vec()).collect();
        for step in [1, 3, 4096, bytes.len()] {
            let mut arrived = BytesMut::new();
            let mut taken = Vec::new();
            for piece in bytes.chunks(step) {
                arrived.extend_from_slice(piece);
                while let Some(frame) = take(&mut arrived).unwrap() {
                    taken.push(frame);
                }
            }
            assert_eq!(taken, sent, "in pieces of {step}");
            assert!(arrived.is_empty());
        }
    }

    #[test]
    fn a_length_out_of_range_is_rejected_before_memory_is_reserved() {
        let most = u32::try_from(FRAME_BYTES_MAX).unwrap();
        #[rustfmt::skip]
        let table = [
            (0,                true,  "nothing"),
            (9,                true,  "shorter than its own head"),
            (10,               false, "an empty payload"),
            (most,             false, "the longest"),
            (most + 1,         true,  "one more than the longest"),
            (u32::MAX,         true,  "as long as can be said"),
        ];
        for (length, refused, why) in table {
            let mut arrived = BytesMut::from(&length.to_be_bytes()[..]);
            let answer = take(&mut arrived);
            assert_eq!(answer == Err(FrameError::Length(length)), refused, "{why}");
            assert!(arrived.capacity() <= READ_AHEAD_BYTES + 64, "{why}");
        }
    }

    #[test]
    fn an_unknown_channel_or_kind_is_rejected() {
        for (channel, kind) in [(0, 1), (7, 1), (255, 1), (1, 7), (1, 255)] {
            let mut arrived = wire(&frame(b"x"));
            arrived[4] = channel;
            arrived[5] = kind;
            assert_eq!(take(&mut arrived), Err(FrameError::Kind { channel, kind }));
        }
    }
}
