//! Bugs that are planted in the program: mends that are taken out again, and a bug for each further part. The
//! simulation must find each.
//!
//! A test runs the seeds in their order. To save time it passes over those whose plan lacks what the bug needs,
//! and leaves out the register and the threats that it does not need.

use cairn_base::planted;
use cairn_testing::Random;

use crate::{plan::Plan, run_with, world::KEPT_THREATS};

/// A bug must be found within so many seeds that are run.
const RUNS_MAX: usize = 40;

/// `needs` has names of the plan; `a|b` is either, and `!a` its absence. `failure` is a part of the line that
/// reports the broken promise, or several with `|` between them.
fn finds(bug: &str, needs: &[&str], failure: &str) {
    if cairn_simulator::skipped() {
        return;
    }
    let has_chance = |seed: &u64| {
        let drawn = Plan::draw(&mut Random::new(*seed)).names();
        let has = |name: &str| {
            name.strip_prefix('!').map_or(drawn.contains(name), |it| !drawn.contains(it))
        };
        needs.iter().all(|either| either.split('|').any(has))
    };
    for (runs, seed) in (1..).zip((0..).filter(has_chance).take(RUNS_MAX)) {
        let variables = [(planted::VARIABLE, bug.to_owned()), (KEPT_THREATS, needs.join(" "))];
        let report = run_with(seed, variables.map(|(name, it)| (name.to_owned(), it)).into());
        if !report.has_passed() {
            let line = report.output.split_once("FAILED: ").map_or("", |it| it.1);
            let is_expected = failure.split('|').any(|it| line.contains(it));
            assert!(is_expected, "seed {seed} fails otherwise:\n{}", report.output);
            eprintln!("{bug}: run {runs}, seed {seed}: {:.200}", line.lines().next().unwrap());
            return;
        }
    }
    panic!("{RUNS_MAX} seeds have not found {bug}");
}

macro_rules! bugs {
    ($($name:ident: $needs:expr => $failure:literal,)*) => {$(
        #[test]
        fn $name() {
            finds(&stringify!($name).replace('_', "-"), &$needs, $failure);
        }
    )*};
}

#[rustfmt::skip]
bugs! {
    // Epochs.
    elected_address_only: ["AddMember|RemoveMember", "RestoreAll"] => "not connected",
    // Server and command.
    recovery_hides_pruning: ["Pruning", "All", "LostQuorum", "One", "!Link"] => "blocks, and",
    certified_outputs_need_blocks: ["Pruning"] => "is certified",
    status_counts_only_readiness: ["FullDisk"] => "status hides",
    // Client.
    voucher_needs_its_block: ["Pruning", "All", "Link", "South", "!Observer"] => "MOVE_ASSET",
    full_disk_stops_writes: ["FullDisk"] => "stops a batch",
    // Pruning.
    joining_relies_on_pruners: ["Pruning", "All", "NewVolumes|LostVolume"] => "that no backup has",
    observer_needs_no_history: ["Pruning", "All", "Observer", "NewVolumes"] => "ready without history",
    // Eraser.
    pruned_data_never_expires: ["Pruning", "All", "Expiry", "Observer"] => "has erased text",
    new_volume_forgets_what_expires: ["Pruning", "All", "Expiry", "NewVolumes"] => "has erased text",
    // Mempool, mesh, observers and carriers.
    mempool_answers_before_the_block: ["Observer"] => "denies",
    mesh_dials_once: [] => "all nodes are well|not connected",
    observer_never_catches_up: ["Observer"] => "observer denies",
    carrier_never_settles: ["Link"] => "moves are open",
    // The tree of blocks.
    block_tree_has_wrong_leaves: ["Protocol4", "RestoreOne|RestoreAll"] => "extends a digest",
    // Readers beside a liar.
    signer_believes_marks: ["FalseMark", "!Pruning"] => "false absence",
    sink_leaves_its_checkpoint: ["OldKeys", "BeforeCheckpoint"] => "stops a sink|a sink delivers",
    observer_counts_replaced_machines: ["ReplacedMachines"] => "observer denies",
    restore_ignores_the_trust_file: ["OldKeys"] => "a restore takes",
    join_ignores_the_trust_file: ["OldKeys", "AfterCheckpoint"] => "a joining node",
    client_takes_old_proofs: ["LyingProxy"] => "believes a lying proxy",
    carrier_keeps_its_source: ["LyingProxy", "Link"] => "moves are open|shares move again|is under way",
    // Hostile writers.
    erased_bytes_hold_up_erasures: ["ErasedBytes"] => "hold up an erasure",
    payer_chooses_pruned_gifts: ["Gifts", "Pruning", "All"] => "a gift stops",
}
