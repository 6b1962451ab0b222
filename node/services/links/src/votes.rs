//! Votes for the links in the file, and puts them in force once they are elected.
//!
//! The id of a chain proves its genesis, and each set of validators proves the next. A file neither opens a frozen
//! link nor closes one.
//!
//! The transactions are those of `cairn link vote`. That command's steps are not shared, because they go through the
//! HTTP API, and a validator reads its own state and writes to its own mempool.

use std::sync::Arc;

use cairn_api_types::{
    VoteCount,
    links::{LinkVotes, NoticePage, NoticeRequest},
};
use cairn_keys::member::{Draft, MemberKey, SignerError};
use cairn_ledger::{
    block::Lineage,
    chain::check_decided,
    federation::hash_of_parts,
    ids::{ChainId, Height},
    json::Strictness,
    link::{Link, LinkProof, LinkState},
    recovery::is_recovery,
    refusal::Refusal,
    signature::SigningKey,
    transaction,
    trust::Trust,
};
use cairn_moves::Author;
use cairn_store::StoreError;
use futures_util::future::join_all;

use crate::{
    LOG_TARGET, Linker,
    deliver::{CarryError, Submitted, decided, decoded},
    file::{FileEntries, FileEntry},
    sources::{Endpoints, Source},
};

/// The validators and recoveries of a ledger after each of its changes, from the genesis on.
type Succession = Vec<(Height, Lineage)>;

/// Why a version of a link is not in force yet.
#[derive(Debug, thiserror::Error)]
enum VoteError {
    #[error(
        "it has {power} of the {needed} votes that it needs; {missing} have not voted for the same terms"
    )]
    NoQuorum { power: u64, needed: u64, missing: String },
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(transparent)]
    Unsigned(#[from] SignerError),
    #[error(transparent)]
    Unsent(#[from] CarryError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl Linker {
    /// Works towards all entries. Returns the first obstacle, which holds up no other entry.
    pub(crate) async fn elect(
        self: Arc<Self>,
        entries: FileEntries,
        links: Vec<Link>,
        member: MemberKey,
    ) -> Option<String> {
        if !self.node.query.history().rules().has_terms() {
            return Some(
                "links need protocol 3: `cairn federation upgrade` approves it".to_owned(),
            );
        }
        let wanted =
            join_all(entries.iter().map(|(name, entry)| self.wanted(name, entry, &links))).await;
        let mut problem = None;
        for (name, wanted) in entries.keys().zip(wanted) {
            let result = match wanted {
                Ok(Some(link)) => {
                    self.put_in_force(link, member.clone()).await.map_err(|it| it.to_string())
                }
                other => other.map(drop),
            };
            problem = problem.or(result.err().map(|why| format!("link {name}: {why}")));
        }
        problem
    }

    /// The next version of a link, if the entry asks for one.
    async fn wanted(
        &self,
        name: &str,
        entry: &FileEntry,
        links: &[Link],
    ) -> Result<Option<Link>, String> {
        let FileEntry { chain: Some(chain), urls, cap, shard, classes, .. } = entry.clone() else {
            return Ok(None);
        };
        let Some(link) = links.iter().find(|it| it.chain == chain || it.name == name) else {
            let (height, Lineage { voters: validators, recoveries }) =
                self.discover(chain, entry).await?;
            let name = name.to_owned();
            let state = LinkState::Open;
            return Ok(Some(Link {
                name,
                chain,
                number: 1,
                urls,
                validators,
                recoveries,
                height,
                cap,
                state,
                shard,
                classes,
            }));
        };
        if (&*link.name, link.chain, link.shard, link.classes) != (name, chain, shard, classes) {
            let Link { name, chain, shard, classes, .. } = link;
            return Err(format!(
                "the ledger has it as {name} with chain = \"{chain}\", shard = {shard} and classes = {classes}, which never change: correct the file"
            ));
        }
        let differs = link.is_open() && (&link.urls, link.cap) != (&urls, cap);
        Ok(differs.then(|| Link { number: link.number + 1, urls, cap, ..link.clone() }))
    }

    /// The latest validators that a node of the other ledger proves.
    async fn discover(
        &self,
        chain: ChainId,
        entry: &FileEntry,
    ) -> Result<(Height, Lineage), String> {
        let sources = Endpoints::of(entry, &[]).open()?;
        let answers = join_all(sources.iter().map(|it| self.succession(it, chain))).await;
        let Some(longest) = answers.iter().flatten().max_by_key(|it| it.len()) else {
            let why = answers.into_iter().find_map(Result::err).unwrap_or_default();
            return Err(format!(
                "no node of the other ledger proves its validators; node 1: {why}"
            ));
        };
        // A node can leave out the changes between two equal sets of validators.
        if !answers.iter().flatten().flatten().all(|step| longest.contains(step)) {
            return Err("nodes of the other ledger prove different validators: ask its members, and use `cairn link vote`".to_owned());
        }
        let recoveries = longest.windows(2).filter(|it| it[0].1.recoveries != it[1].1.recoveries);
        let recoveries: Vec<_> = recoveries.map(|it| it[1].0.0).collect();
        if !recoveries.iter().eq(entry.recoveries.iter().map(|it| &it.0)) {
            return Err(format!(
                "the other ledger has other recoveries than the file: if its members confirm them, write `recoveries = {recoveries:?}`"
            ));
        }
        Ok(longest[longest.len() - 1])
    }

    async fn succession(&self, source: &Source, chain: ChainId) -> Result<Succession, String> {
        let trust = Trust::from_json(&String::from_utf8_lossy(&source.trust().await?));
        let trust = trust.map_err(|_| "its answer is no trust file")?;
        if trust.genesis().chain() != chain {
            return Err(format!("it has the chain {}", trust.genesis().chain()));
        }
        let founders = trust.genesis().set();
        let mut recoveries = Vec::new();
        let mut height = Height(0);
        let mut lineage = Lineage::of(founders, &[]);
        let mut succession = vec![(height, lineage)];
        loop {
            let request = NoticeRequest { to: self.chain, height, ..NoticeRequest::default() };
            let page: NoticePage =
                decoded(chain, &source.notices(&request).await?).map_err(|it| it.to_string())?;
            for proof in &page.changes {
                // Every block proves the validators after it. If each counted, one node could choose the height.
                if let LinkProof::Change { block, validators, rest } = proof
                    && (*validators != lineage.voters || is_recovery(&block.header))
                    && block
                        .header
                        .federation
                        .as_ref()
                        .is_some_and(|it| it.next == hash_of_parts(*validators, *rest))
                    && block.header.chain == chain
                    && block.header.height > height
                    && Lineage::of(&block.voters, &recoveries) == lineage
                    && check_decided(&block.header, &block.certificate, &block.voters).is_ok()
                {
                    recoveries.extend(is_recovery(&block.header).then(|| block.header.reference()));
                    lineage = Lineage { voters: *validators, ..Lineage::of(founders, &recoveries) };
                    height = block.header.height;
                    succession.push((height, lineage));
                }
            }
            let named = page
                .head()
                .filter(|it| it.height > height && !it.changes_federation())
                .map(|it| it.federation.as_ref()?.lineage);
            match named {
                _ if height > request.height => {}
                Some(None) => return Err("it has no block of protocol 3 yet".to_owned()),
                Some(Some(named)) if named != lineage => {
                    return Err(
                        "no proof leads to its validators: use `cairn link vote`".to_owned()
                    );
                }
                _ => return Ok(succession),
            }
        }
    }

    async fn put_in_force(
        self: &Arc<Self>,
        link: Link,
        member: MemberKey,
    ) -> Result<(), VoteError> {
        let version = link.clone();
        decided(self.blocking(move |it| it.vote(&version, &member)).await?).await;
        // A refusal means that another validator was faster. The next attempt shows any other cause.
        if decided(self.blocking(move |it| it.conclude(&link)).await?).await.transactions > 0 {
            self.wake_supervision.notify_one();
        }
        Ok(())
    }

    fn vote(&self, link: &Link, member: &MemberKey) -> Result<Submitted, VoteError> {
        let cast =
            self.in_registry(|registry, view| registry.get(view, link.vote_key(&member.public())));
        if cast?.is_some() || self.is_superseded(link) {
            return Ok(Submitted::default());
        }
        self.check_alone(&Author::new(self.chain, &Draft(member.public())).vote(link))??;
        let vote = member.sign_with(|key| Author::new(self.chain, key).vote(link))?;
        tracing::info!(target: LOG_TARGET, link = link.name, chain = %link.chain, "votes for a link");
        Ok(self.submit(vec![vote])?)
    }

    /// Validators that conclude at once send the same transaction.
    fn conclude(&self, link: &Link) -> Result<Submitted, VoteError> {
        let count = self.in_registry(|registry, view| registry.link_count(view))?;
        if self.is_superseded(link) {
            return Ok(Submitted::default());
        }
        let LinkVotes { voters, power, needed, .. } = self.votes(link)?;
        if power < needed {
            let missing = VoteCount::of(&voters).missing().join(", ");
            return Err(VoteError::NoQuorum { power, needed, missing });
        }
        let election =
            Author::new(self.chain, &SigningKey::from_seed(self.chain.0)).elect(link, count);
        self.check_alone(&election)??;
        Ok(self.submit(vec![election])?)
    }

    fn is_superseded(&self, link: &Link) -> bool {
        matches!(self.link_to(link.chain), Ok(Some(now)) if now.number >= link.number)
    }

    /// Checks a transaction against the state. Without that, each attempt would add a refused transaction to a block.
    pub(crate) fn check_alone(&self, bytes: &[u8]) -> Result<Result<(), Refusal>, StoreError> {
        match transaction::parse(bytes.into(), Strictness::Strict) {
            Ok(parsed) => Ok(self.node.query.check([&parsed])?.into_iter().collect()),
            Err(refusal) => Ok(Err(refusal)),
        }
    }
}
