//! Whether a starting validator knows enough of the chain's height to be ready. Pure.

use std::time::Duration;

use cairn_chain::role::Role;
use cairn_ledger::ids::Height;

/// How long a starting validator waits for a peer to report its height. Afterwards it is ready without
/// one, because the others may be down, and it can serve reads.
pub(super) const PEERS_WITHIN: Duration = Duration::from_secs(3);

/// What a validator knows of the height of the chain.
pub(super) struct StartFacts {
    pub(super) role: Role,
    pub(super) validators: usize,
    pub(super) expects_peers: bool,
    pub(super) best_peer: Height,
    /// For each connected peer, the height that it has reported.
    pub(super) reported: Vec<Option<Height>>,
    /// Whether it has no block of this epoch.
    pub(super) is_at_epoch_start: bool,
    pub(super) prunes: bool,
    pub(super) waited: Duration,
}

impl StartFacts {
    /// Whether it knows too little to be ready. Where validators prune, a new volume waits without a limit: once it
    /// is ready the next one may be replaced, with the last copy of some blocks.
    pub(super) fn waits_for_peers(&self) -> bool {
        // With a new volume it passes through earlier epochs, in which too few peers may connect to prove a height.
        let is_unproven = self.best_peer == Height(0);
        let may_lack_copies = is_unproven && self.is_at_epoch_start && self.prunes;
        let is_early = self.waited < PEERS_WITHIN;
        match self.role {
            // An elected member is a guest in the epochs before its election.
            Role::Guest => {
                may_lack_copies && self.reported.iter().any(|height| *height != Some(Height(0)))
            }
            // The only founder of a chain that has grown knows of the others only from its configuration.
            Role::WithoutKey(_) if self.validators == 1 => may_lack_copies && self.expects_peers,
            _ if self.validators == 1 => false,
            Role::WithoutKey(_) if is_unproven => may_lack_copies || is_early,
            Role::Voter(..) | Role::WithoutJournal(_) | Role::WithoutKey(_) | Role::Removed => {
                is_early && self.reported.is_empty()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_consensus::ValidatorIndex;
    use cairn_store::testing::Federation;

    use super::*;

    fn first() -> ValidatorIndex {
        ValidatorIndex::from_peer(Federation::new(4).genesis.set(), 0).unwrap()
    }

    fn empty(role: Role) -> StartFacts {
        StartFacts {
            role,
            validators: 4,
            expects_peers: true,
            best_peer: Height(0),
            reported: vec![Some(Height(90))],
            is_at_epoch_start: true,
            prunes: true,
            waited: Duration::MAX,
        }
    }

    #[test]
    fn time_alone_makes_no_new_volume_of_a_pruning_validator_ready() {
        for role in [Role::WithoutKey(first()), Role::Guest] {
            assert!(empty(role).waits_for_peers());
            assert!(StartFacts { reported: vec![None], ..empty(role) }.waits_for_peers());
            assert!(!StartFacts { best_peer: Height(90), ..empty(role) }.waits_for_peers());
            assert!(!StartFacts { is_at_epoch_start: false, ..empty(role) }.waits_for_peers());
            assert!(!StartFacts { prunes: false, ..empty(role) }.waits_for_peers());
            let with_one_founder = StartFacts { validators: 1, ..empty(role) };
            assert!(with_one_founder.waits_for_peers());
            let alone = StartFacts { expects_peers: false, ..with_one_founder };
            assert_eq!(alone.waits_for_peers(), role == Role::Guest);
        }
    }

    #[test]
    fn a_guest_of_a_chain_without_blocks_does_not_wait() {
        let reported = vec![Some(Height(0))];
        assert!(!StartFacts { reported, ..empty(Role::Guest) }.waits_for_peers());
    }

    #[test]
    fn a_voter_without_peers_waits_only_briefly() {
        let after =
            |waited| StartFacts { waited, reported: Vec::new(), ..empty(Role::Voter(first(), ())) };
        assert!(after(Duration::ZERO).waits_for_peers());
        assert!(!after(PEERS_WITHIN).waits_for_peers());
    }
}
