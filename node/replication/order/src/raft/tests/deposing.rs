//! Leaders that do not serve, and members that say so falsely.

use openraft::raft::{AppendEntriesRequest, VoteRequest};
use tokio::time::sleep;

use super::*;
use crate::{
    faults::{append_until_deposed, complaint},
    supervision::rules::{BAN_MIN, PATIENCE},
};

const ALL: [Peer; 4] = [0, 1, 2, 3];

/// Four members, their leader, and the three others.
async fn four() -> (Cluster, Peer, [Peer; 3]) {
    let cluster = Cluster::new(4).await;
    cluster.works(&ALL, 1).await;
    let leader = cluster.leader().await;
    (cluster, leader, [1, 2, 3].map(|place| (leader + place) % 4))
}

impl Cluster {
    fn complain(&self, by: Peer, leader: Peer) {
        Line { router: Arc::clone(&self.router), me: by }.send_to_all(complaint(&CHAIN, leader));
    }
}

#[tokio::test(start_paused = true)]
async fn one_busy_member_has_a_leader_replaced_that_does_not_serve() {
    for fault in Fault::ALL {
        let (cluster, leader, others) = four().await;
        cluster.router.faults.lock().insert(leader, fault);
        assert_eq!(append_until_deposed(&cluster.view(others[1])).await, [leader], "{fault:?}");
        cluster.works(&[others[1], others[0], others[2], leader], 2).await;
        assert_ne!(cluster.leader().await, leader, "{fault:?}");
        assert_eq!(cluster.view(others[0]).deposed(), [leader], "{fault:?}");
        cluster.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_deposed_leader_gains_nothing_by_higher_terms_until_its_ban_ends() {
    let (cluster, liar, others) = four().await;
    others.iter().for_each(|by| cluster.complain(*by, liar));
    cluster.works(&others, 2).await;
    let term = cluster.view(others[0]).term();
    let vote = Vote::new_committed(term + 5, node_of(liar));
    let append =
        AppendEntriesRequest { vote, prev_log_id: None, entries: vec![], leader_commit: None };
    let append = RaftRequest::Append(append).encode(&CHAIN);
    let stand = RaftRequest::Vote(VoteRequest::new(vote, None)).encode(&CHAIN);
    let service = cluster.router.services.lock()[&others[0]].clone();
    for request in [&append, &stand] {
        assert!(service.answer(liar, request.clone()).await.is_err());
    }
    cluster.router.higher_votes.lock().insert(liar, vote);
    cluster.works(&others, 3).await;
    sleep(PATIENCE).await;
    assert_eq!(cluster.view(others[0]).term(), term);
    cluster.router.higher_votes.lock().clear();
    sleep(BAN_MIN).await;
    assert!(service.answer(liar, append).await.is_ok());
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_liar_deposes_no_leader_that_is_far_away_and_stalls() {
    let (cluster, leader, [liar, busy, _]) = four().await;
    let term = cluster.view(leader).term();
    *cluster.router.round_trip.lock() = Duration::from_millis(250);
    for seed in 2..12 {
        ALL.iter().for_each(|accused| cluster.complain(liar, *accused));
        if seed % 2 == 0 {
            let end = tokio::time::Instant::now() + Duration::from_secs(2);
            *cluster.router.stalled_until.lock() = Some(end);
        }
        cluster.works(&[busy], seed).await;
        sleep(Duration::from_secs(1)).await;
    }
    for member in ALL {
        assert_eq!((cluster.view(member).deposed(), cluster.view(member).term()), (vec![], term));
    }
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_deposed_leader_leads_again_if_no_other_can() {
    let (mut cluster, leader, others) = four().await;
    cluster.kill(others[2]).await;
    // The leader gets an entry that the others lack, so it votes for none of them.
    cluster.router.cut.lock().insert(leader);
    let view = cluster.view(leader);
    let lone = batch(2, 1, 1);
    drop(tokio::time::timeout(PAUSE, view.append(&lone)).await);
    for member in &others[..2] {
        let service = cluster.router.services.lock()[member].clone();
        others.iter().for_each(|by| service.notify(*by, complaint(&CHAIN, leader)));
    }
    cluster.router.cut.lock().clear();
    assert_eq!(cluster.view(others[0]).deposed(), [leader]);
    let served = tokio::time::timeout(BAN_MIN / 2, cluster.works(&others[..2], 3)).await;
    served.expect("the ban ends early");
    cluster.stop().await;
}
