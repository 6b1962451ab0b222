//! A condition in the record of a move. In JSON it is a key, or `{threshold, of}`.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{
    condition::Condition,
    encoding::{DecodeError, Reader, Writer},
    field::Field,
    ids::PublicKey,
    limits::{CONDITION_DEPTH_MAX, CONDITION_KEYS_MAX},
    refusal::Refusal,
};

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Owner {
    Key(PublicKey),
    Threshold { threshold: u32, of: Vec<Nested> },
}

#[derive(Serialize, Deserialize)]
struct Nested(#[serde(with = "self")] Condition);

pub(super) fn serialize<S: Serializer>(
    condition: &Condition,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let owner = match condition.clone() {
        Condition::Ed25519(key) => Owner::Key(key),
        Condition::Threshold { threshold, subconditions } => {
            Owner::Threshold { threshold, of: subconditions.into_iter().map(Nested).collect() }
        }
    };
    owner.serialize(serializer)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Condition, D::Error> {
    Ok(match Owner::deserialize(deserializer)? {
        Owner::Key(key) => Condition::Ed25519(key),
        Owner::Threshold { threshold, of } => Condition::Threshold {
            threshold,
            subconditions: of.into_iter().map(|Nested(condition)| condition).collect(),
        },
    })
}

pub(super) fn read(field: Field<'_>) -> Result<Condition, Refusal> {
    if field.value.as_object().is_none() {
        return field.key().map(Condition::Ed25519);
    }
    field.only(&["threshold", "of"])?;
    let owner = Condition::Threshold {
        threshold: field.required("threshold")?.integer(1..=CONDITION_KEYS_MAX as u32)?,
        subconditions: field.required("of")?.list(CONDITION_KEYS_MAX, read)?,
    };
    let checked = owner.check().and_then(|()| owner.check_keys_once());
    checked.map_err(|why| field.must_be(format_args!("a valid condition: {why}")))?;
    Ok(owner)
}

/// Writes the byte 0 and a key; or a threshold and the number of its subconditions, in a byte each, and then those.
pub(super) fn encode_to(writer: &mut Writer, owner: &Condition) {
    match owner {
        Condition::Ed25519(key) => {
            writer.u8(0).raw(&key.0);
        }
        Condition::Threshold { threshold, subconditions } => {
            writer.u8(*threshold as u8).u8(subconditions.len() as u8);
            for subcondition in subconditions {
                encode_to(writer, subcondition);
            }
        }
    }
}

/// Reads the layout of [`encode_to`]. Unlike [`read`], it accepts a key that occurs twice. No shares reach such an
/// owner, because a payout repeats its move in JSON, and `read` refuses that.
pub(super) fn decode_from(reader: &mut Reader<'_>, depth: usize) -> Result<Condition, DecodeError> {
    let threshold = match reader.u8()? {
        0 => return Ok(Condition::Ed25519(PublicKey(reader.array()?))),
        _ if depth == CONDITION_DEPTH_MAX => return Err(reader.malformed()),
        threshold => threshold.into(),
    };
    let subconditions = (0..reader.u8()?).map(|_| decode_from(reader, depth + 1));
    let subconditions = subconditions.collect::<Result<_, _>>()?;
    let owner = Condition::Threshold { threshold, subconditions };
    owner.check().map_err(|_| reader.malformed())?;
    Ok(owner)
}
