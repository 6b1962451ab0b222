//! The init containers against real PD, with unistore in place of TiKV's stores. The scenario `tikv` replaces a PD.

use std::{fs, path::PathBuf};

use cairn_testing::Scratch;

use super::{
    pd::Pd,
    prepare::{self, Member, PrepareError},
};

fn empty_volume(name: &str) -> (Scratch, PathBuf) {
    let folder = Scratch::new(name);
    let data = folder.0.join("data");
    fs::create_dir_all(data.join("lost+found")).unwrap();
    (folder, data)
}

#[test]
fn a_pd_without_data_founds_only_a_cluster_that_has_never_existed() {
    let (_folder, data) = empty_volume("prepare-pd");
    let endpoints = ["pd-0.pd:2379", "pd-1.pd:2379", "pd-2.pd:2379"].map(String::from);
    let member = Member { name: "pd-1", endpoints: &endpoints, peer_port: 2380, data: &data };
    // Without certificates no request is sent, as if no PD answered.
    let silent = Pd::new(member.other_endpoints(), Some(data.clone()));
    let founders = "initial-cluster = \"pd-0=https://pd-0.pd:2380,pd-1=https://pd-1.pd:2380,pd-2=https://pd-2.pd:2380\"\n";
    assert_eq!(member.prepare(&silent, "").unwrap(), founders);
    assert!(matches!(member.prepare(&silent, "7"), Err(PrepareError::NoQuorum(_))));
    fs::create_dir_all(data.join("member/snap")).unwrap();
    assert!(member.prepare(&silent, "7").is_err(), "an interrupted join has left no log");
    fs::create_dir(data.join("member/wal")).unwrap();
    assert_eq!(member.prepare(&silent, "7").unwrap(), founders, "with data it asks nobody");
}

mod cluster {
    use cairn_testing::tikv::{Servers, skipped};

    use super::*;
    use crate::components::tikv::{Store, StoreState};

    fn until(what: &str, holds: impl Fn() -> bool) {
        for _ in 0..1200 {
            if holds() {
                return;
            }
            std::thread::sleep(std::time::Duration::from_millis(100));
        }
        panic!("waited in vain until {what}");
    }

    #[test]
    fn a_lost_store_is_retired_only_when_it_is_silent_and_the_others_have_a_majority() {
        if skipped() {
            return;
        }
        let (folder, data) = empty_volume("prepare-store");
        let servers = Servers::start(&folder.0.join("tikv"));
        let pd = Pd::new(servers.endpoints(), None);
        until("every store has reported its size", || {
            let stores = pd.view().unwrap().stores;
            stores.len() == 3
                && stores
                    .iter()
                    .all(|store| store.available > 0 && store.capacity >= store.available)
        });
        let view = pd.view().unwrap();
        assert!(
            view.members.iter().all(|member| member.is_healthy)
                && view.members.iter().any(|member| member.leads)
        );
        let processes = servers.addresses();
        let process_of = |store: &Store| {
            &processes.iter().find(|(_, address)| *address == store.name).unwrap().0
        };
        let state_of = |store: &Store| {
            pd.stores().unwrap().iter().find(|other| other.id == store.id).unwrap().state
        };
        let [lost, other] = [&view.stores[0], &view.stores[1]];
        let prepare = || prepare::store(&pd, &lost.name, &data, || ());

        prepare::store(&pd, "a-new-store", &data, || ()).unwrap();
        assert!(matches!(prepare(), Err(PrepareError::StillUp(id)) if id == lost.id));

        servers.kill(process_of(lost));
        until("it is silent", || state_of(lost) == StoreState::Silent);
        let lose_other = || {
            servers.pause(process_of(other));
            until("the other is silent", || state_of(other) == StoreState::Silent);
        };
        let both_lost = prepare::store(&pd, &lost.name, &data, lose_other);
        assert!(matches!(both_lost, Err(PrepareError::NoMajority { .. })));

        servers.resume(process_of(other));
        until("the other is up", || state_of(other) == StoreState::Up);
        fs::write(data.join("LOCK"), "").unwrap();
        prepare().unwrap();
        assert_eq!(state_of(lost), StoreState::Silent, "a store with data stays what it is");

        fs::remove_file(data.join("LOCK")).unwrap();
        for _ in 0..2 {
            prepare().unwrap();
            assert_eq!(state_of(lost), StoreState::Leaving);
        }
    }
}
