//! Verified reads from one node.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use cairn_api_types::feed::{FeedPage, HEAD_BYTES_MAX, PAGE_BYTES_MAX};
use cairn_ledger::{
    block::{self, Header},
    federation::FederationTip,
    ids::{Hash, Height},
    planted,
    trust::Trust,
};
use parking_lot::Mutex;

use crate::{
    Block, Position, Request, Transport, error::Fault, transport::rejection, verify::Voters,
};

/// How long a source holds a request at the end of its chain.
pub(crate) const WAIT: Duration = Duration::from_secs(10);

/// The times in which a head and a page must arrive, besides the wait.
const HEAD_TIMEOUT: Duration = Duration::from_secs(5);
pub(crate) const PAGE_TIMEOUT: Duration = Duration::from_secs(30);

const FEDERATIONS_KEPT: usize = 32;

/// A node from which blocks are read.
#[derive(Debug)]
pub(crate) struct Source {
    pub(crate) transport: Arc<dyn Transport>,
    trust: Arc<Trust>,
    /// Records that were derived from the genesis, with their hashes; the latest first.
    federations: Mutex<VecDeque<(Hash, FederationTip)>>,
}

impl Source {
    pub(crate) fn new(transport: Arc<dyn Transport>, trust: Arc<Trust>) -> Self {
        Self { transport, trust, federations: Mutex::default() }
    }

    /// A sentence about a fault of this source.
    pub(crate) fn describe(&self, fault: &Fault) -> String {
        format!("{} {fault}", self.transport.name())
    }

    /// The last block of this source. With `beyond`, it first waits for a block after that height.
    ///
    /// A source without the checkpoint has no tip, so its chain is never taken for a restored one.
    pub(crate) async fn tip(&self, beyond: Option<Height>) -> Result<Position, Fault> {
        let (from, wait) = beyond.map_or((Height(1), Duration::ZERO), |it| (it.next(), WAIT));
        let tip = self.head(format!("from={from}"), wait).await?;
        if planted!(SinkLeavesItsCheckpoint) {
            return Ok(tip);
        }
        match self.trust.checkpoint().map(|it| it.block.height) {
            Some(checkpoint) if tip.height < checkpoint => Err(Fault::Lagging(checkpoint)),
            _ => self.check_checkpoint().await.map(|()| tip),
        }
    }

    /// Fails unless this source has the block of the checkpoint. If it has pruned that block, only the
    /// validators and the recoveries of its later headers are compared with the trust file.
    pub(crate) async fn check_checkpoint(&self) -> Result<(), Fault> {
        let Some(checkpoint) = self.trust.checkpoint() else { return Ok(()) };
        if planted!(SinkLeavesItsCheckpoint) {
            return Ok(());
        }
        match self.position_at(checkpoint.block.height).await {
            Ok(_) | Err(Fault::Pruned(_)) => Ok(()),
            Err(fault) => Err(fault),
        }
    }

    pub(crate) async fn position_at(&self, height: Height) -> Result<Position, Fault> {
        let position = self.head(format!("to={height}"), Duration::ZERO).await?;
        if position.height == height { Ok(position) } else { Err(Fault::Lagging(height)) }
    }

    /// A certified block at this height, of any branch; `None` if the source has none.
    pub(crate) async fn block_at(&self, height: Height) -> Result<Option<Block>, Fault> {
        let page = self.page(format!("from={height}&to={height}"), Duration::ZERO).await?;
        let (_, headers) = self.outline(&page)?;
        let Some(header) = headers.first().filter(|it| it.height == height) else {
            return Ok(None);
        };
        Ok(self.verify(self.voters_of(header).await?, page).await?.1.into_iter().next())
    }

    /// A page that is not verified yet.
    pub(crate) async fn page(&self, query: String, wait: Duration) -> Result<Vec<u8>, Fault> {
        self.get(query, wait, (PAGE_BYTES_MAX, PAGE_TIMEOUT)).await
    }

    /// The head of a page, and the headers of its blocks. They are not verified.
    pub(crate) fn outline(&self, page: &[u8]) -> Result<(Option<Header>, Vec<Header>), Fault> {
        let FeedPage { head, blocks } = self.decode(page)?;
        let headers: Result<_, _> = blocks.into_iter().map(block::front).collect();
        Ok((head.map(|(header, _)| header), headers.map_err(Fault::invalid)?))
    }

    /// Verifies the blocks of a page apart from their parents. Returns the validators after them too.
    pub(crate) async fn verify(
        &self,
        mut voters: Voters,
        page: Vec<u8>,
    ) -> Result<(Voters, Vec<Block>), Fault> {
        let trust = Arc::clone(&self.trust);
        let verify = move || {
            let blocks = FeedPage::decode(&page).map_err(Fault::invalid)?.blocks.into_iter();
            let blocks: Result<_, _> = blocks.map(|bytes| voters.take(bytes, &trust)).collect();
            Ok((voters, blocks?))
        };
        tokio::task::spawn_blocking(verify).await.map_err(Fault::invalid)?
    }

    /// The federation that votes on a header.
    pub(crate) async fn federation_before(&self, header: &Header) -> Result<FederationTip, Fault> {
        match &header.federation {
            Some(link) => self.federation(link.changed, link.current).await,
            None => Ok(FederationTip::founded(self.trust.genesis())),
        }
    }

    /// The federation that votes on the block after a header.
    pub(crate) async fn federation_after(&self, header: &Header) -> Result<FederationTip, Fault> {
        match header.federation.as_ref().filter(|_| header.changes_federation()) {
            Some(link) => self.federation(header.height, link.next).await,
            None => self.federation_before(header).await,
        }
    }

    async fn voters_of(&self, header: &Header) -> Result<Voters, Fault> {
        let federation = self.federation_before(header).await?;
        if !header.changes_federation() && federation.follow(header, []).is_none() {
            return Err(Fault::in_block(header.height, "it names other validators"));
        }
        Ok(Voters::of(federation))
    }

    async fn head(&self, query: String, wait: Duration) -> Result<Position, Fault> {
        let page = self.get(query + "&blocks=none", wait, (HEAD_BYTES_MAX, HEAD_TIMEOUT)).await?;
        let Some((header, certificate)) = self.decode(&page)?.head else {
            return Ok(Position::beginning(self.trust.genesis()));
        };
        let mut voters = self.voters_of(&header).await?;
        voters.check(&header, &certificate, &self.trust)?;
        if let Some(link) = header.federation.as_ref().filter(|_| header.changes_federation()) {
            voters = Voters::of(self.federation(header.height, link.next).await?);
        }
        Ok(Position::after(&header, voters.membership))
    }

    /// The record with this hash, which the block at `changed` made.
    async fn federation(&self, changed: Height, hash: Hash) -> Result<FederationTip, Fault> {
        let earlier = {
            let known = self.federations.lock();
            let is_wanted = |it: &&(Hash, FederationTip)| (it.0, it.1.changed()) == (hash, changed);
            if let Some((_, federation)) = known.iter().find(is_wanted) {
                return Ok(federation.clone());
            }
            known.iter().map(|(_, it)| it).find(|it| it.changed() < changed).cloned()
        };
        let mut fault = Fault::invalid("a header names validators that no block has made");
        // The earlier record may be of a branch that was abandoned since.
        for from in earlier.into_iter().chain([FederationTip::founded(self.trust.genesis())]) {
            match self.replay(from, changed).await {
                Ok(federation)
                    if (federation.record().hash(), federation.changed()) == (hash, changed) =>
                {
                    let mut known = self.federations.lock();
                    known.truncate(FEDERATIONS_KEPT - 1);
                    known.push_front((hash, federation.clone()));
                    return Ok(federation);
                }
                Ok(_) => {}
                Err(failed) => fault = failed,
            }
        }
        Err(fault)
    }

    /// Executes the blocks that changed the federation. Each names the record before it, so none can be left out.
    async fn replay(
        &self,
        mut federation: FederationTip,
        to: Height,
    ) -> Result<FederationTip, Fault> {
        while federation.changed() < to {
            let from = federation.changed().next();
            let page =
                self.page(format!("blocks=changes&from={from}&to={to}"), Duration::ZERO).await?;
            let next = self.verify(Voters::of(federation), page).await?.0.federation;
            federation = next.filter(|it| it.changed() >= from).ok_or(Fault::Withholding(to))?;
        }
        Ok(federation)
    }

    fn decode<'a>(&self, page: &'a [u8]) -> Result<FeedPage<'a>, Fault> {
        let page = FeedPage::decode(page).map_err(Fault::invalid)?;
        let trusted = self.trust.genesis().chain();
        match &page.head {
            Some((Header { chain, .. }, _)) if *chain != trusted => Err(Fault::invalid(format!(
                "it has chain {chain}, and the genesis is of chain {trusted}"
            ))),
            _ => Ok(page),
        }
    }

    async fn get(
        &self,
        query: String,
        wait: Duration,
        (bytes_max, timeout): (usize, Duration),
    ) -> Result<Vec<u8>, Fault> {
        let path = format!("/api/v2/feed?{query}&wait_ms={}", wait.as_millis());
        let request = Request { path, body: None, bytes_max, timeout: wait + timeout };
        match self.transport.send(request).await.map_err(|it| Fault::Unreachable(it.to_string()))? {
            (200, page) => Ok(page),
            (410, body) => Err(Fault::Pruned(rejection(410, &body))),
            (status, body) => Err(Fault::Unreachable(rejection(status, &body))),
        }
    }
}
