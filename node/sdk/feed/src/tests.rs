mod world;

use std::{sync::Arc, time::Duration};

use cairn_api_types::SinkState;
use cairn_ledger::{
    block,
    execution::Outcome,
    ids::Height,
    refusal::RecordedRefusal,
    trust::{Checkpoint, Trust},
};
use cairn_telemetry::metrics::Metrics;
use tokio::{sync::watch, time::timeout};

use self::world::{Chain, Lie, Node};
use super::*;

/// The tests run on tokio's paused clock.
const MINUTE: Duration = Duration::from_secs(60);

struct TestSink {
    context: Context,
    metrics: Arc<Metrics>,
    _stop: watch::Sender<bool>,
}

impl TestSink {
    fn of(nodes: &[&Arc<Node>]) -> Self {
        let trust = Trust::of(Arc::clone(&nodes[0].chain.borrow().genesis));
        Self::trusting(nodes, trust, Recoveries::Signed)
    }

    fn trusting(nodes: &[&Arc<Node>], trust: Trust, recoveries: Recoveries) -> Self {
        let ledger =
            Ledger::open(nodes.iter().map(|it| Arc::clone(it) as _).collect(), trust, recoveries);
        let metrics = Arc::new(Metrics::new());
        let (_stop, stop) = watch::channel(false);
        let context = Context::new(ledger, Reporter::new("test", Arc::clone(&metrics)), stop);
        Self { context, metrics, _stop }
    }

    /// Catches up from a position, by default the beginning.
    async fn read(&self, after: Option<&Position>) -> (Vec<Block>, Option<SinkError>) {
        let mut context = self.context.clone();
        let mut blocks = Vec::new();
        context.once = true;
        let mut feed = context.follow(after.unwrap_or(&context.ledger.beginning()));
        loop {
            match timeout(MINUTE * 10, feed.next()).await.unwrap() {
                Ok(Some(batch)) => blocks.extend(batch.blocks),
                end => return (blocks, end.err()),
            }
        }
    }

    async fn assert_reads(&self, after: Option<&Position>, chain: &Chain) {
        let (blocks, error) = self.read(after).await;
        assert_eq!(error, None);
        let wanted = &chain.blocks[after.map_or(0, |it| it.height.0 as usize)..];
        assert_eq!(blocks.into_iter().map(as_decided).collect::<Vec<_>>(), wanted);
    }

    fn faults(&self, kind: &str) -> u64 {
        self.metrics.sink_source_faults.with_label_values(&["test", kind]).get()
    }
}

fn as_decided(Block { header, certificate, transactions, .. }: Block) -> block::Block {
    let decided = transactions.into_iter().map(|it| match it {
        Transaction::Committed(parsed) => (Arc::clone(parsed.bytes()), Outcome::Committed),
        Transaction::Refused { bytes, refusal, .. } => (bytes, Outcome::Refused(refusal)),
    });
    let (body, outcomes) = decided.unzip();
    block::Block { header, body, outcomes, certificate }
}

async fn end_of(chain: &Chain) -> Position {
    TestSink::of(&[&Node::honest(chain)]).context.ledger.tip().await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn it_resumes_from_the_text_of_every_position_through_all_protocols_and_changes() {
    let chain = Chain::new(1).grown(2).upgraded().grown(1).with_new_keys().recovered().grown(1);
    let chain = chain.upgraded().grown(1).recovered().grown(2);
    assert_eq!(chain.federation.protocol(), 3);
    let node = Node::honest(&chain);
    TestSink::of(&[&node]).assert_reads(None, &chain).await;
    for Block { position, .. } in TestSink::of(&[&node]).read(None).await.0 {
        let sink = TestSink::of(&[&node]);
        sink.assert_reads(Some(&position.to_string().parse().unwrap()), &chain).await;
        assert_eq!(sink.context.ledger.position_at(position.height).await, Ok(position));
    }
}

#[tokio::test(start_paused = true)]
async fn a_source_that_lies_or_withholds_delivers_nothing_and_is_passed_over() {
    fn changed(
        mut blocks: Vec<block::Block>,
        change: fn(&mut block::Block),
    ) -> Option<Vec<block::Block>> {
        change(blocks.last_mut()?);
        Some(blocks)
    }
    const OTHER: RecordedRefusal = RecordedRefusal { number: 2, text: String::new() };
    let lies: [(&str, Lie); 10] = [
        ("invalid", |all| changed(all, |it| it.body[1] = [&it.body[1][..], b" "].concat().into())),
        ("invalid", |all| changed(all, |it| it.body[0] = Arc::default())),
        ("invalid", |all| changed(all, |it| it.outcomes[0] = Outcome::Refused(OTHER))),
        ("invalid", |all| changed(all, |it| it.certificate.signatures.truncate(2))),
        ("invalid", |all| changed(all, |it| it.certificate.signatures[0].1[0] ^= 1)),
        ("invalid", |all| changed(all, |it| it.header.time_ms += 1)),
        ("invalid", |all| changed(all, |it| it.header.parent.0[0] ^= 1)),
        ("withholding", |all| Some(all[1..].to_vec())),
        ("withholding", |all| Some(all[..1].to_vec())),
        ("withholding", |_| None),
    ];
    for chain in [1, 2, 3].map(|protocol| Chain::new(protocol).grown(3)) {
        for (at, (kind, lie)) in lies.into_iter().enumerate() {
            let liar = Node::lying(&chain, lie);
            let (blocks, error) = TestSink::of(&[&liar]).read(None).await;
            assert!(
                blocks.is_empty() && matches!(error, Some(SinkError::Retry(_))),
                "{at}: {error:?}"
            );
            let sink = TestSink::of(&[&liar, &Node::honest(&chain)]);
            sink.assert_reads(None, &chain).await;
            assert_eq!(sink.faults(kind), 1, "{at}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn replaced_keys_neither_continue_nor_restore_the_chain() {
    let before = Chain::new(3).grown(1);
    let chain = before.with_new_keys();
    let position = end_of(&chain).await;
    let mut continued = chain.clone();
    continued.keys = before.keys;
    for forged in [continued.grown(5), before.later().grown(5)] {
        let forger = Node::honest(&forged);
        let chain = chain.grown(1);
        let (blocks, error) = TestSink::of(&[&forger]).read(Some(&position)).await;
        assert!(blocks.is_empty() && matches!(error, Some(SinkError::Retry(_))), "{error:?}");
        for after in [None, Some(&position)] {
            TestSink::of(&[&forger, &Node::honest(&chain)]).assert_reads(after, &chain).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn it_waits_at_the_tip_and_leaves_a_source_that_falls_behind() {
    let chain = Chain::new(3).grown(1);
    let first = Node::honest(&chain);
    let second = Node::honest(&chain);
    let sink = TestSink::of(&[&first, &second]);
    let mut feed = sink.context.follow(&end_of(&chain).await);
    assert!(timeout(MINUTE, feed.next()).await.is_err());
    assert!(first.requests.lock().len() < 20);
    for (node, blocks, within_ms) in [(&first, 1, 1), (&second, 2, 2000)] {
        node.chain.send_replace(chain.grown(blocks));
        let batch = timeout(Duration::from_millis(within_ms), feed.next()).await.unwrap();
        assert_eq!(batch.unwrap().unwrap().position().height, Height(1 + blocks as u64));
    }
    assert_eq!((sink.faults("lagging"), sink.context.reporter.status().errors), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn a_restored_chain_of_any_length_is_noticed_with_its_last_common_block() {
    let kept = Chain::new(3).grown(2);
    let lost = end_of(&kept.grown(3)).await;
    let restored = SinkError::Restored { height: Height(5), common: Some(Height(2)) };
    for first in [kept.later().recovered(), kept.recovered(), kept.later().grown(1)] {
        for chain in (0..5).map(|blocks| first.grown(blocks)) {
            let sink = TestSink::of(&[&Node::honest(&chain)]);
            let (blocks, error) = sink.read(Some(&lost)).await;
            assert_eq!((blocks.len(), error.as_ref()), (0, Some(&restored)));
            let common = sink.context.ledger.last_common_with(&lost).await.unwrap();
            sink.assert_reads(Some(&common), &chain).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_source_that_only_lags_is_no_restored_chain() {
    let chain = Chain::new(3).grown(2);
    let node = Node::honest(&chain);
    let whole = chain.recovered().grown(2);
    let sink = TestSink::of(&[&node]);
    let mut feed = sink.context.follow(&end_of(&whole).await);
    for state in [SinkState::Failing, SinkState::Running] {
        assert!(timeout(Duration::from_secs(2), feed.next()).await.is_err());
        assert_eq!(sink.context.reporter.status().state, state);
        node.chain.send_replace(whole.clone());
    }
}

#[tokio::test(start_paused = true)]
async fn a_source_on_the_abandoned_branch_neither_hides_nor_undoes_a_recovery() {
    let kept = Chain::new(3).grown(2);
    let old = kept.grown(9);
    let new = kept.recovered().grown(1);
    let sink = TestSink::of(&[&Node::honest(&old), &Node::honest(&new)]);
    assert!(matches!(
        sink.read(Some(&end_of(&old).await)).await.1,
        Some(SinkError::Restored { .. })
    ));
    for after in [&kept, &new] {
        sink.assert_reads(Some(&end_of(after).await), &new).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_fork_of_one_source_is_no_restore_while_another_keeps_the_chain() {
    let kept = Chain::new(3).grown(2);
    let position = end_of(&kept.grown(2)).await;
    let chain = kept.grown(3);
    for blocks in [1, 2, 9] {
        let sink =
            TestSink::of(&[&Node::honest(&kept.later().grown(blocks)), &Node::honest(&chain)]);
        sink.assert_reads(Some(&position), &chain).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_trust_file_decides_which_recoveries_and_branches_count() {
    let kept = Chain::new(2).grown(2);
    let chain = kept.recovered().grown(1);
    let sink = |chain, trust: &Trust| {
        TestSink::trusting(&[&Node::honest(chain)], trust.clone(), Recoveries::Confirmed)
    };
    let mut named = Trust::of(Arc::clone(&chain.genesis));
    let recovery = chain.blocks[2].header.reference();
    let (blocks, error) = sink(&chain, &named).read(None).await;
    assert_eq!(blocks.len(), 2);
    assert!(
        matches!(error, Some(SinkError::Stop(it)) if it.message.contains(&recovery.to_string()))
    );
    let mut passed = named.clone();
    let validators = Arc::clone(chain.federation.set());
    passed.set_checkpoint(Checkpoint { block: recovery, validators }).unwrap();
    named.add_recovery(recovery).unwrap();
    let abandoned = kept.grown(3);
    for trust in [named, passed] {
        sink(&chain, &trust).assert_reads(None, &chain).await;
        for other in [&kept, &abandoned] {
            let (blocks, error) = sink(other, &trust).read(None).await;
            assert!(blocks.len() <= 2 && error.is_some());
        }
    }
}

/// Trusts the last block of a chain as its checkpoint.
fn checkpoint_at_end(chain: &Chain) -> Trust {
    let mut trust = Trust::of(Arc::clone(&chain.genesis));
    let block = chain.blocks.last().unwrap().header.reference();
    let validators = Arc::clone(chain.federation.set());
    trust.set_checkpoint(Checkpoint { block, validators }).unwrap();
    trust
}

#[tokio::test(start_paused = true)]
async fn a_source_that_leaves_the_chain_before_the_checkpoint_is_passed_over() {
    let early = Chain::new(3).grown(1);
    let changed = early.grown(2).with_new_keys();
    let trust = checkpoint_at_end(&changed.grown(1));
    let chain = changed.grown(3);
    let position = end_of(&changed.grown(2)).await;
    let end = end_of(&chain).await;
    for (forged, kind) in [
        (early.later().recovered().grown(1), "invalid"),
        (early.later().recovered().grown(9), "invalid"),
        (early.later().grown(1), "lagging"),
        (changed.later().grown(9), "invalid"),
    ] {
        let forger = Node::honest(&forged);
        let honest = Node::honest(&chain);
        for after in [None, Some(&position)] {
            let sink =
                TestSink::trusting(&[&forger, &honest], trust.clone(), Recoveries::Confirmed);
            sink.assert_reads(after, &chain).await;
            assert!(sink.faults(kind) > 0, "{kind}");
            assert_eq!(sink.context.ledger.tip().await.as_ref(), Ok(&end));

            // As the only source it gives neither a block nor a reason to rewind.
            let mut sink = TestSink::trusting(&[&forger], trust.clone(), Recoveries::Confirmed);
            sink.context.rewind = true;
            let mut feed = sink.context.follow(after.unwrap_or(&sink.context.ledger.beginning()));
            assert!(timeout(MINUTE, feed.next()).await.is_err());
            assert_eq!(sink.context.reporter.status().state, SinkState::Failing);
            assert!(sink.context.ledger.last_common_with(&position).await.is_err());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_restore_after_the_checkpoint_is_noticed() {
    let kept = Chain::new(3).grown(2);
    let lost = end_of(&kept.grown(2)).await;
    let node = Node::honest(&kept.later().grown(1));
    let sink = TestSink::trusting(&[&node], checkpoint_at_end(&kept), Recoveries::Confirmed);
    let restored = SinkError::Restored { height: Height(4), common: Some(Height(2)) };
    assert_eq!(sink.read(Some(&lost)).await.1, Some(restored));
}

#[tokio::test(start_paused = true)]
async fn rewind_does_not_cover_a_later_restore() {
    let kept = Chain::new(3).grown(1);
    let node = Node::honest(&kept.grown(2));
    let mut sink = TestSink::of(&[&node]);
    sink.context.rewind = true;
    let mut feed = sink.context.follow(&sink.context.ledger.beginning());
    feed.next().await.unwrap();
    node.chain.send_replace(kept.recovered());
    assert!(matches!(timeout(MINUTE, feed.next()).await, Ok(Err(SinkError::Stop(_)))));
}

#[tokio::test(start_paused = true)]
async fn one_source_with_the_old_blocks_does_not_hide_a_restore_without_a_recovery() {
    let kept = Chain::new(3).grown(2);
    let old = kept.grown(2);
    for blocks in [1, 2, 9] {
        let new = Node::honest(&kept.later().grown(blocks));
        let sink = TestSink::of(&[&Node::honest(&old), &new, &new]);
        let restored = SinkError::Restored { height: Height(4), common: Some(Height(2)) };
        assert_eq!(sink.read(Some(&end_of(&old).await)).await.1, Some(restored), "{blocks}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_source_that_shows_the_new_tip_delivers_no_abandoned_block() {
    let kept = Chain::new(3).grown(2);
    let old = kept.grown(3);
    let new = kept.recovered().grown(2);
    let sink = TestSink::of(&[&Node::with_blocks_of(&new, &old), &Node::honest(&new)]);
    sink.assert_reads(None, &new).await;
    let position = sink.context.ledger.position_at(Height(4)).await.unwrap();
    assert_eq!(position.block, new.blocks[3].header.id());
}

#[tokio::test(start_paused = true)]
async fn it_fails_while_all_sources_are_cut_off() {
    let chain = Chain::new(3).grown(1);
    let first = Node::honest(&chain);
    let second = Node::honest(&chain);
    let sink = TestSink::of(&[&first, &second]);
    let mut feed = sink.context.follow(&end_of(&chain).await);
    for (node, is_cut_off, state) in [
        (&first, true, SinkState::Running),
        (&second, true, SinkState::Failing),
        (&first, false, SinkState::Running),
    ] {
        *node.is_cut_off.lock() = is_cut_off;
        assert!(timeout(Duration::from_secs(11), feed.next()).await.is_err());
        assert_eq!(sink.context.reporter.status().state, state);
    }
}

#[tokio::test(start_paused = true)]
async fn data_is_missing_only_by_an_erasure_or_if_no_source_has_it_after_a_recovery() {
    let whole = Chain::new(3).grown(2);
    let erased = whole.with_erasure();
    let mark = erased.blocks[0].marks().next().unwrap().1;
    let marked = |chain: &Chain, at: usize| {
        let mut chain = chain.clone();
        assert!(chain.blocks[at].erase(1, mark).unwrap());
        chain
    };
    // The erasure covers another transaction; its block is not there; that block has no erasure.
    for (honest, at) in [(&erased, 1), (&whole, 0), (&whole.grown(1), 0)] {
        let liar = Node::honest(&marked(honest, at));
        let (blocks, error) = TestSink::of(&[&liar]).read(None).await;
        assert!(blocks.is_empty() && error.unwrap().to_string().contains("no erasure covers"));
        TestSink::of(&[&liar, &Node::honest(honest)]).assert_reads(None, honest).await;
    }
    let recovered = whole.recovered();
    let restored = marked(&recovered, 0);
    let node = Node::honest(&restored);
    TestSink::of(&[&node, &node]).assert_reads(None, &restored).await;
    TestSink::of(&[&node, &Node::honest(&recovered)]).assert_reads(None, &recovered).await;
}

#[tokio::test(start_paused = true)]
async fn in_protocol_4_a_mark_across_a_recovery_needs_a_new_erasure() {
    for whole in [Chain::new(4).grown(2).recovered(), Chain::new(3).grown(2).recovered().upgraded()]
    {
        let erased = whole.with_erasure();
        let mut restored = whole.clone();
        restored.blocks[0].erase(1, erased.blocks[0].marks().next().unwrap().1).unwrap();
        let node = Node::honest(&restored);
        let (blocks, error) = TestSink::of(&[&node, &node]).read(None).await;
        assert!(blocks.is_empty() && error.unwrap().to_string().contains("erase --unproven"));
        TestSink::of(&[&node, &Node::honest(&whole)]).assert_reads(None, &whole).await;
        TestSink::of(&[&Node::honest(&erased)]).assert_reads(None, &erased).await;
    }
}
