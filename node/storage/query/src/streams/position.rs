//! The position of a stream in the chain.

pub use cairn_api_types::{EventId, InvalidEventId};
use cairn_ledger::ids::Height;

/// The position of a stream: the event that it returns next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamPosition {
    /// The height of the event's block.
    pub(super) height: Height,
    /// The event's index in the block, from 0. The last one is the event of the block.
    pub(super) event: usize,
}

impl StreamPosition {
    /// The first event of a block. Height 0 has no block and means the first one.
    pub fn start_of(height: Height) -> Self {
        Self { height: Height(height.0.max(1)), event: 0 }
    }

    /// The position after an event.
    pub fn after(id: EventId) -> Self {
        // There is no block 0, so the position is the beginning of the chain.
        if id.height == Height(0) {
            return Self::start_of(Height(1));
        }
        match id.index {
            Some(index) => Self { height: id.height, event: index as usize + 1 },
            None => Self::start_of(id.height.next()),
        }
    }

    /// The id of the last event that was passed, whether it was selected or not. A stream that
    /// begins after it continues here.
    pub fn last_passed(&self) -> EventId {
        match self.event.checked_sub(1) {
            Some(last) => EventId { height: self.height, index: u32::try_from(last).ok() },
            None => EventId::block(Height(self.height.0 - 1)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_ids_have_one_spelling() {
        for text in ["0", "7", "7:0", "7:4095", "9007199254740991", "1:4294967295"] {
            assert_eq!(text.parse::<EventId>().unwrap().to_string(), text);
        }
        #[rustfmt::skip]
        let table = [
            ("",                     "nothing"),
            ("x",                    "no number"),
            ("+7",                   "a sign"),
            (" 7",                   "a space"),
            ("7:",                   "an index was promised"),
            (":7",                   "no height"),
            ("7:1:2",                "too many parts"),
            ("-1",                   "before the beginning"),
            ("9007199254740992",     "a height beyond any chain"),
            ("99999999999999999999", "more than 64 bits"),
            ("1:4294967296",         "an index beyond any block"),
        ];
        for (text, why) in table {
            assert_eq!(text.parse::<EventId>(), Err(InvalidEventId), "{why}: {text:?}");
        }
    }

    #[test]
    fn the_position_after_the_last_passed_event_is_the_current_one() {
        for text in ["0", "1", "1:0", "7:3", "7"] {
            let id: EventId = text.parse().unwrap();
            assert_eq!(StreamPosition::after(id).last_passed(), id, "{text}");
        }
        assert_eq!(
            StreamPosition::start_of(Height(0)),
            StreamPosition::start_of(Height(1)),
            "both are the beginning"
        );
        assert_eq!(
            StreamPosition::after("0:5".parse().unwrap()),
            StreamPosition::start_of(Height(1))
        );
    }
}
