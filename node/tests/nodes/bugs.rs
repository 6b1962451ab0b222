//! Bugs that are planted in the program: mends that are taken out again, and a bug for each further part. The
//! simulation must find each.
//!
//! A test runs the seeds in their order. To save time it passes over those whose plan lacks what the bug needs
//! or has an upgrade, and leaves out the register, and the threats that it does not need.

use cairn_ledger::planted::Bug;
use cairn_testing::Random;

use crate::{ledger::planting, plan::Plan, run, world::KEPT_THREATS};

/// A bug must be found within so many seeds that are run.
const RUNS_MAX: usize = 40;

/// `needs` has names of the plan; `a|b` is either, and `!a` its absence. `failure` is a part of the line that
/// reports the broken promise, or several with `|` between them.
fn finds(bug: Bug, needs: &[&str], failure: &str) {
    if cairn_simulator::skipped() {
        return;
    }
    let has_chance = |seed: &u64| {
        let plan = Plan::draw(&mut Random::new(*seed));
        let drawn = plan.names();
        let has = |name: &str| {
            name.strip_prefix('!').map_or(drawn.contains(name), |it| !drawn.contains(it))
        };
        !plan.upgrades() && needs.iter().all(|either| either.split('|').any(has))
    };
    for (runs, seed) in (1..).zip((0..).filter(has_chance).take(RUNS_MAX)) {
        let mut variables = planting(bug);
        variables.push((KEPT_THREATS.to_owned(), needs.join(" ")));
        let report = run(seed, variables);
        if !report.has_passed() {
            let line = report.output.split_once("FAILED: ").map_or("", |it| it.1);
            let is_expected = failure.split('|').any(|it| line.contains(it));
            assert!(is_expected, "seed {seed} fails otherwise:\n{}", report.output);
            eprintln!("{bug:?}: run {runs}, seed {seed}: {:.200}", line.lines().next().unwrap());
            return;
        }
    }
    panic!("{RUNS_MAX} seeds have not found {bug:?}");
}

macro_rules! bugs {
    ($($name:ident: $bug:ident, $needs:expr => $failure:literal,)*) => {$(
        #[test]
        fn $name() {
            finds(Bug::$bug, &$needs, $failure);
        }
    )*};
}

#[rustfmt::skip]
bugs! {
    // Epochs.
    elected_address_only: ElectedAddressOnly, ["AddMember|RemoveMember", "RestoreAll"] => "not connected",
    // Server and command.
    recovery_hides_pruning: RecoveryHidesPruning, ["Pruning", "All", "LostQuorum", "One", "!Link"] => "blocks, and",
    certified_outputs_need_blocks: CertifiedOutputsNeedBlocks, ["Pruning"] => "is certified",
    status_counts_only_readiness: StatusCountsOnlyReadiness, ["FullDisk"] => "status hides",
    reads_outlive_their_quorum: ReadsOutliveTheirQuorum, ["Isolation"] => "answers a read without",
    // Client.
    voucher_needs_its_block: VoucherNeedsItsBlock, ["Pruning", "All", "Link", "South", "!Observer"] => "MOVE_ASSET",
    full_disk_stops_writes: FullDiskStopsWrites, ["FullDisk"] => "stops a batch",
    // Pruning.
    joining_relies_on_pruners: JoiningReliesOnPruners,
        ["Pruning", "All", "NewVolumes|LostVolume"] => "that no backup has",
    observer_needs_no_history: ObserverNeedsNoHistory,
        ["Pruning", "All", "Observer", "NewVolumes"] => "ready without history",
    // Eraser.
    pruned_data_never_expires: PrunedDataNeverExpires, ["Pruning", "All", "Expiry", "Observer"] => "has erased text",
    new_volume_forgets_what_expires: NewVolumeForgetsWhatExpires,
        ["Pruning", "All", "Expiry", "NewVolumes"] => "has erased text",
    // Mempool, mesh, observers and carriers.
    mempool_answers_before_the_block: MempoolAnswersBeforeTheBlock, ["Observer"] => "denies",
    mesh_dials_once: MeshDialsOnce, [] => "all nodes are well|not connected",
    observer_never_catches_up: ObserverNeverCatchesUp, ["Observer"] => "observer denies",
    carrier_never_settles: CarrierNeverSettles, ["Link"] => "moves are open",
    // Lots.
    part_outlives_parent: PartOutlivesParent, ["Register|Signers"] => "a part outlives its parent",
    recall_of_free_lot: RecallOfFreeLot, ["Register|Signers"] => "a free lot is recalled",
    // The tree of blocks.
    refund_beyond_limit: RefundBeyondLimit, ["Register|Signers"] => "too large a refund",
    block_tree_has_wrong_leaves: BlockTreeHasWrongLeaves, ["Register", "RestoreOne|RestoreAll"] => "extends a digest",
    // Rules that only the register checks.
    replaced_key_signs: ReplacedKeySigns, ["Register|Signers"] => "a replaced key signs",
    allowance_overspent: AllowanceOverspent, ["Register|Signers"] => "an allowance is exceeded",
    // Readers beside a liar.
    signer_believes_marks: SignerBelievesMarks, ["FalseMark", "!Pruning"] => "false absence",
    sink_leaves_its_checkpoint: SinkLeavesItsCheckpoint,
        ["OldKeys", "BeforeCheckpoint"] => "stops a sink|a sink delivers",
    observer_counts_replaced_machines: ObserverCountsReplacedMachines, ["ReplacedMachines"] => "observer denies",
    restore_ignores_the_trust_file: RestoreIgnoresTheTrustFile, ["OldKeys"] => "a restore takes",
    join_ignores_the_trust_file: JoinIgnoresTheTrustFile, ["OldKeys", "AfterCheckpoint"] => "a joining node",
    client_takes_old_proofs: ClientTakesOldProofs, ["LyingProxy"] => "believes a lying proxy",
    carrier_keeps_its_source: CarrierKeepsItsSource,
        ["LyingProxy", "Link"] => "moves are open|shares move again|is under way",
    // Hostile writers.
    erased_bytes_hold_up_erasures: ErasedBytesHoldUpErasures, ["ErasedBytes"] => "hold up an erasure",
    payer_chooses_pruned_gifts: PayerChoosesPrunedGifts, ["Gifts", "Pruning", "All"] => "a gift stops",
}
