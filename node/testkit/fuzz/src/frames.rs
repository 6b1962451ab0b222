//! The frames of the mesh, and the consensus messages, reports, batches and notes in them.

use std::sync::{Arc, LazyLock};

use bytes::BytesMut;
use cairn_consensus::{
    direct::{Note, Origin, SignedBatch},
    message::{
        self, Message, PolkaCertificate, RoundCertificate, RoundCertificateKind, RoundSignature,
        SeenVotes, SignedProposal, SignedVote, Status,
    },
    reports::Report,
};
use cairn_ledger::{
    block::Header,
    encoding::{Reader, Writer},
    limits::VALIDATORS_MAX,
    protocol::Protocol,
    signature::SigningKey,
    transaction::build::{self, Share},
    vote::{VoteKind, proposal_sign_bytes},
};
use cairn_mesh::{Channel, Frame, FrameError, packing, take_frame};

use crate::{
    Target, bounded,
    federation::{self, GENESIS, HEIGHT, KEYS, ROUND, VALIDATORS},
    round_trip,
};

/// The input is read twice: as the bytes of a connection, and as the payload of one frame.
pub const TARGET: Target = Target { name: "frames", check, seeds };

/// The only block that the validators have proposed and voted for.
static HEADER: LazyLock<Header> = LazyLock::new(|| federation::block(Protocol::V3, &[]).header);

/// The only batch that a validator has signed.
static BATCH: LazyLock<SignedBatch> = LazyLock::new(|| {
    let origin = Origin { validator: 0, height: HEIGHT, sequence: 1, previous: None };
    let member = SigningKey::from_seed([100; 32]);
    SignedBatch::sign(GENESIS.chain(), &member, origin, vec![b"{}".as_slice().into()])
});

fn check(input: &[u8]) {
    let (frames, error) = bounded(input, || receive(input, input.len().max(1)));
    let piece = 1 + input.len() % 13;
    assert_eq!(receive(input, piece), (frames.clone(), error), "in pieces of {piece} bytes");
    let mut sent = Vec::new();
    for frame in &frames {
        sent.extend_from_slice(&frame.head());
        sent.extend_from_slice(&frame.payload);
        check_payload(&frame.payload);
    }
    assert!(input.starts_with(&sent), "the frames are those that were sent");
    check_payload(input);
}

fn seeds() -> Vec<Vec<u8>> {
    let key = Some(KEYS[0].public());
    let report = Report { unix_ms: 7, votes: true, height: HEIGHT, voted: HEIGHT, key };
    let mut payloads: Vec<_> = messages().iter().map(Message::encode).collect();
    payloads.extend([report.encode(), BATCH.bytes().to_vec()]);
    let notes = [
        Note::Contents(HEADER.id(), vec![BATCH.id()]),
        Note::Holds(vec![(0, BATCH.id())]),
        Note::Relay { messages: 6, batches: 2 },
    ];
    payloads.extend(notes.iter().map(Note::encode));
    let mut body = Writer::default();
    body.u32(2).bytes(&transaction()).bytes(&transaction());
    let body = body.finish();
    payloads.push(packing::pack(&body).expect("transactions become shorter").to_vec());
    payloads.push(body);
    assert!(SignedBatch::verify(BATCH.bytes().clone(), GENESIS.set()).is_ok(), "the seed is valid");
    let frame = |kind: u8, payload: &[u8]| {
        let mut frame = Writer::default();
        frame.u8(Channel::Chain as u8).u8(kind).u64(9).raw(payload);
        let mut whole = Writer::default();
        whole.bytes(&frame.finish());
        whole.finish()
    };
    let stream = [frame(0, &[]), frame(1, &payloads[0]), frame(3, &report.encode())].concat();
    assert_eq!(receive(&stream, 1).0.len(), 3, "the seed is valid");
    payloads.into_iter().chain([stream]).collect()
}

/// A transaction that packing makes shorter.
pub(crate) fn transaction() -> Arc<[u8]> {
    let shares = [Share::to(KEYS[0].public(), 1)];
    let created = build::create(r#"{"note":"one"}"#, "null", &shares, &KEYS[0]);
    created.expect("it is valid").into()
}

/// A message of each kind, with valid signatures.
pub(crate) fn messages() -> [Message; 5] {
    let height = HEIGHT;
    let round = ROUND;
    let block = HEADER.id();
    let prevotes = federation::votes(VoteKind::Prevote, block);
    let (validator, signature) = prevotes[0];
    let kind = VoteKind::Prevote;
    let vote = SignedVote { kind, height, round, block: Some(block), validator, signature };

    let valid_round = Some(1);
    let signed = proposal_sign_bytes(&GENESIS.chain(), height, round, valid_round, block);
    let mut proposals = (0..).zip(&*KEYS).map(|(validator, key)| {
        let header = HEADER.clone();
        let signature = key.sign(&signed);
        Message::Proposal(Box::new(SignedProposal {
            header,
            round,
            valid_round,
            validator,
            signature,
        }))
    });
    let proposal = proposals.find(|it| message::verify(GENESIS.set(), it, 0).is_ok());

    let skip = prevotes.iter().map(|&(validator, signature)| RoundSignature {
        validator,
        kind,
        block: Some(block),
        signature,
    });
    let kind = RoundCertificateKind::Skip;
    let signatures = skip.collect();
    let seen = |round| SeenVotes { round, proposal: true, prevotes: 0b1011, precommits: 0b0001 };
    [
        Message::Vote(vote),
        proposal.expect("one validator is the proposer of the round"),
        Message::RoundCertificate(RoundCertificate { height, round, kind, signatures }),
        Message::PolkaCertificate(PolkaCertificate { height, round, block, signatures: prevotes }),
        Message::Status(Status { height, block, round: Some(round), seen: vec![seen(1), seen(2)] }),
    ]
}

/// The frames up to the first error, when the bytes arrive in pieces of this size.
fn receive(input: &[u8], piece: usize) -> (Vec<Frame>, Option<FrameError>) {
    let mut arrived = BytesMut::new();
    let mut frames = Vec::new();
    for piece in input.chunks(piece) {
        arrived.extend_from_slice(piece);
        while let Some(taken) = take_frame(&mut arrived).transpose() {
            match taken {
                Ok(frame) => frames.push(frame),
                Err(error) => return (frames, Some(error)),
            }
        }
    }
    (frames, None)
}

/// Any payload comes back from its packed form, and any packed form names the places of its texts.
fn check_packing(payload: &[u8]) {
    if let Some(packed) = packing::pack(payload) {
        assert_eq!(packing::unpack(&packed).as_deref(), Ok(payload));
    }
    let Ok(plain) = bounded(payload, || packing::unpack(payload)) else { return };
    for (place, _) in packing::texts(payload) {
        let mut reader = Reader::new("text", &plain[place.start - 4..]);
        assert_eq!(reader.bytes(place.len()), Ok(&plain[place]));
    }
}

fn check_payload(payload: &[u8]) {
    check_packing(payload);
    // A report may have fields of later versions, so it has more than one encoding.
    if let Ok(report) = bounded(payload, || Report::decode(payload)) {
        assert_eq!(Report::decode(&report.encode()), Ok(report));
    }
    round_trip(payload, Note::decode, Note::encode);
    let batch = bounded(payload, || SignedBatch::verify(payload.to_vec().into(), GENESIS.set()));
    assert!(batch.is_err() || payload == BATCH.bytes(), "verified, but never signed: {batch:?}");
    let decode = |count| round_trip(payload, |it| Message::decode(it, count), Message::encode);
    let of_few = decode(VALIDATORS);
    let of_many = decode(VALIDATORS_MAX);
    assert!(of_few.is_none() || of_few == of_many, "more validators allow more messages");
    if let Some(message) = of_many
        && message::verify(GENESIS.set(), &message, 0).is_ok()
    {
        assert!(of_few.is_some() || matches!(message, Message::Status(_)), "an unknown signer");
        assert!(was_signed(&message), "verified, but never signed: {message:?}");
    }
}

/// Whether the message says only what the validators have signed. A status is not signed.
fn was_signed(message: &Message) -> bool {
    let signed = (VoteKind::Prevote, HEIGHT, ROUND, Some(HEADER.id()));
    match message {
        Message::Vote(it) => (it.kind, it.height, it.round, it.block) == signed,
        Message::Proposal(it) => {
            (&it.header, it.round, it.valid_round) == (&*HEADER, ROUND, Some(1))
        }
        Message::PolkaCertificate(it) => {
            (VoteKind::Prevote, it.height, it.round, Some(it.block)) == signed
        }
        Message::RoundCertificate(it) => {
            it.kind == RoundCertificateKind::Skip
                && it.signatures.iter().all(|by| (by.kind, it.height, it.round, by.block) == signed)
        }
        Message::Status(_) => true,
    }
}
