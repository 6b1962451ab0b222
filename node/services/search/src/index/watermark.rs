//! The note that each commit of the index stores together with its documents, so that both always have the same height.

use cairn_ledger::ids::{BlockId, ChainId, Height};

use super::columns::Columns;

/// The version of the *layout*: the terms, words and columns that a transaction gets. An index with another version is
/// rebuilt, so a change of the layout needs a new version.
const LAYOUT: u32 = 13;

/// The position of an index, and what identifies it.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(super) struct Watermark {
    layout: u32,
    chain: ChainId,
    /// The last indexed block.
    pub(super) height: Height,
    /// The id of that block; at height 0, the id of the chain.
    pub(super) block: BlockId,
    /// The paths that have a column, from [`Columns::encode`].
    pub(super) columns: Vec<String>,
    /// Number of documents. It detects damage of the list of files, which has no checksum.
    #[serde(default)]
    pub(super) documents: Option<u64>,
    /// CRC-32 of the watermark without this field. Only the encoded text has it; in memory it is `None`. This field
    /// and `documents` are missing only in old layouts. Their watermarks still decode, so that such an index is
    /// reported as being of another layout, and not as damaged.
    #[serde(default)]
    checksum: Option<u32>,
}

impl Watermark {
    /// The watermark of an index without blocks.
    pub(super) fn empty(chain: ChainId) -> Self {
        Self {
            layout: LAYOUT,
            chain,
            height: Height(0),
            block: BlockId(chain.0),
            columns: Vec::new(),
            documents: Some(0),
            checksum: None,
        }
    }

    /// Whether the index is of this chain, and has the current layout.
    pub(super) fn is_compatible(&self, chain: ChainId) -> bool {
        self.layout == LAYOUT && self.chain == chain
    }

    /// Moves to the next block, which has added this number of documents.
    pub(super) fn advance(&mut self, height: Height, block: BlockId, documents: usize) {
        self.height = height;
        self.block = block;
        if let Some(total) = &mut self.documents {
            *total += documents as u64;
        }
    }

    pub(super) fn set_columns(&mut self, columns: &Columns) {
        self.columns = columns.encode();
    }

    pub(super) fn encode(&self) -> String {
        let checksum = Some(self.compute_checksum());
        serde_json::to_string(&Self { checksum, ..self.clone() })
            .expect("a watermark is plain data")
    }

    /// `None` if the text is damaged.
    pub(super) fn decode(text: &str) -> Option<Self> {
        let mut watermark: Self = serde_json::from_str(text).ok()?;
        if let Some(checksum) = watermark.checksum.take()
            && checksum != watermark.compute_checksum()
        {
            return None;
        }
        Some(watermark)
    }

    fn compute_checksum(&self) -> u32 {
        let without_checksum = Self { checksum: None, ..self.clone() };
        crc32fast::hash(&serde_json::to_vec(&without_checksum).expect("a watermark is plain data"))
    }
}
