//! What a sink gets from its host, and its feed of blocks.

use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use cairn_ledger::ids::Height;
use tokio::{
    sync::{mpsc, watch},
    task::JoinHandle,
};

use crate::{Block, Ledger, Position, Reporter, SinkError, cursor::Cursor};

/// The surroundings of a sink.
#[derive(Clone, Debug)]
pub struct Context {
    /// The chain.
    pub ledger: Ledger,
    /// Takes progress and errors.
    pub reporter: Reporter,
    /// Whether it ends when it has caught up.
    pub once: bool,
    /// Whether a person has allowed it to go back to the last common block of a restored chain.
    pub rewind: bool,
    /// Its name.
    pub name: String,
    /// Inside a node, a directory of its own, which may not exist yet.
    pub directory: Option<PathBuf>,
    stop: watch::Receiver<bool>,
    /// Whether a feed has found its position in the chain. `rewind` does not cover a restore after that.
    was_on_chain: Arc<AtomicBool>,
}

impl Context {
    /// The context of a sink that runs until `stop` is true or its sender is dropped.
    pub fn new(ledger: Ledger, reporter: Reporter, stop: watch::Receiver<bool>) -> Self {
        let name = reporter.name().to_owned();
        let was_on_chain = Arc::default();
        Self {
            ledger,
            reporter,
            once: false,
            rewind: false,
            name,
            directory: None,
            stop,
            was_on_chain,
        }
    }

    /// Starts to read the blocks after a position, which the sink's target has reached.
    pub fn follow(&self, after: &Position) -> Feed {
        self.reporter.resumed(after);
        let (sender, batches) = mpsc::channel(1);
        let context = self.clone();
        let after = after.clone();
        let reader = tokio::spawn(async move {
            let end = context.read(after, &sender).await;
            let _ = sender.send(end.map(|()| None)).await;
        });
        Feed { context: self.clone(), batches, reader, end: None }
    }

    /// Returns when the sink is to end.
    pub async fn stopping(&self) {
        let _ = self.stop.clone().wait_for(|stop| *stop).await;
    }

    /// Whether the sink is to end.
    pub fn is_stopping(&self) -> bool {
        *self.stop.borrow()
    }

    async fn read(&self, after: Position, batches: &mpsc::Sender<Next>) -> Result<(), SinkError> {
        let mut cursor = Cursor::start(self, after).await?;
        // The place is reserved first, so that one batch is read ahead and not two.
        while let Ok(place) = batches.reserve().await {
            let next = cursor.next().await;
            self.was_on_chain.fetch_or(cursor.was_on_chain, Relaxed);
            match next {
                Ok(None) => break,
                Ok(batch) => place.send(Ok(batch)),
                Err(error @ SinkError::Restored { .. })
                    if self.rewind && self.was_on_chain.load(Relaxed) =>
                {
                    return Err(SinkError::Stop(error.into()));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

type Next = Result<Option<Batch>, SinkError>;

/// Verified blocks in order, without a gap.
#[derive(Debug)]
pub struct Feed {
    context: Context,
    batches: mpsc::Receiver<Next>,
    reader: JoinHandle<()>,
    end: Option<Result<(), SinkError>>,
}

impl Feed {
    /// Waits for the next blocks; `None` when the sink is to end. A call that is cancelled loses nothing.
    ///
    /// # Errors
    /// When the chain was restored or is not trusted. With [`Context::once`], also when no source serves it.
    pub async fn next(&mut self) -> Next {
        if let Some(end) = &self.end {
            return end.clone().map(|()| None);
        }
        let next = tokio::select! {
            biased;
            () = self.context.stopping() => Ok(None),
            next = self.batches.recv() => next.unwrap_or_else(|| Err(SinkError::stop("the feed has panicked"))),
        };
        if !matches!(next, Ok(Some(_))) {
            self.end = Some(next.clone().map(drop));
        }
        next
    }
}

impl Drop for Feed {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

/// Consecutive blocks of about 2 MiB, or up to one block more.
#[derive(Clone, Debug)]
pub struct Batch {
    /// At least one.
    pub blocks: Vec<Block>,
    /// The height of the chain by the word of one source.
    pub tip: Height,
}

impl Batch {
    /// The position after the last block.
    pub fn position(&self) -> &Position {
        &self.blocks.last().expect("a batch has a block").position
    }

    /// Whether its source had no further block.
    pub fn is_at_tip(&self) -> bool {
        self.position().height >= self.tip
    }
}
