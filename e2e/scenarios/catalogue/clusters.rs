//! Five organisations follow their tutorial on two clusters, while a client writes in each. Each cluster has its own
//! API server and operator, and reaches only the mesh port of the other's load balancers.
//!
//! `balancer.sh` stands in for a cloud's load balancers, and unistore for TiKV.

mod member;

use std::time::Duration;

use anyhow::{Context, ensure};

use self::member::Member;
use crate::{
    client::{Client, ClientRecord},
    guide::Guide,
    scenario::{Scenario, TIMEOUT},
    validator::{Run, text},
};

/// The user of the scenario's and the tutorial's commands.
const ADMINISTRATOR: &str = "admin";

pub(super) fn run(scenario: &mut Scenario) -> anyhow::Result<()> {
    let first = scenario.cluster;
    let second = first.second()?;
    let members = [
        Member::new(scenario, first, "alice")?,
        Member::new(scenario, &second, "bob")?,
        Member::new(scenario, first, "carol")?,
        Member::new(scenario, &second, "dave")?,
        Member::new(scenario, first, "erin")?,
    ];
    let outcome = follow_tutorial(scenario, &members);
    for Member { place, name, .. } in &members {
        match outcome {
            Ok(()) => {
                place.kubectl_quiet(&["delete", "namespace", &place.namespace, "--wait=false"])?;
            }
            Err(_) => place.write_bundle(&format!("clusters-{name}")),
        }
    }
    outcome
}

fn follow_tutorial(scenario: &mut Scenario, members: &[Member; 5]) -> anyhow::Result<()> {
    let [alice, bob, carol, dave, erin] = members;
    let founders = [alice, bob, carol, dave];
    let all = members.each_ref();
    let remaining = [alice, bob, carol, erin];
    let mut guide = Guide::open(scenario, "docs/tutorials/organisations.md")?;
    guide.use_contexts(&all.map(|it| (it.name, &it.place)))?;

    guide.follow(scenario, "Found the federation")?;
    let store = dave.object()?["spec"]["store"]["type"].take();
    ensure!(store == "TiKV", "the store of dave is {store}");
    let clients = start_clients([alice, bob])?;
    settle(scenario, &founders, &clients)?;

    let before = runs(&founders)?;
    guide.follow(scenario, "Add a fifth member")?;
    settle(scenario, &all, &clients)?;
    ensure!(runs(&founders)? == before, "a founder was restarted for the newcomer");

    let before = runs(&all)?;
    change_an_address(scenario, &mut guide, bob, &clients)?;
    settle(scenario, &all, &clients)?;
    ensure!(runs(&all)? == before, "a validator was restarted for the new address");

    let others = [alice, bob, dave, erin];
    let before = runs(&others)?;
    let volume = carol.volume()?;
    let address = carol.address()?;
    guide.follow(scenario, "Lose a cluster and return")?;
    ensure!(carol.volume()? != volume, "carol has kept her volume");
    ensure!(carol.address()? != address, "carol has kept her address");
    settle(scenario, &all, &clients)?;
    ensure!(runs(&others)? == before, "another validator was restarted for the return");

    upgrade_at_once(scenario, &mut guide, &all)?;
    settle(scenario, &all, &clients)?;
    // The chain in TiKV can be read only until its member leaves.
    let mut seen = ClientRecord::default();
    let silence = stop_clients(clients, &mut seen);
    check(scenario, &all, &seen, silence)?;
    // The report counts the transactions once.
    scenario.checked.pop();

    let clients = start_clients([alice, bob])?;
    let before = runs(&remaining)?;
    guide.follow(scenario, "Remove a member")?;
    guide.finish()?;
    settle(scenario, &remaining, &clients)?;
    ensure!(runs(&remaining)? == before, "a validator was restarted for the removal");
    let silence = silence.max(stop_clients(clients, &mut seen));
    for member in all {
        let deletions = member.place.pod_deletions()?;
        let by_hand = deletions.iter().find(|it| it.user == ADMINISTRATOR);
        ensure!(by_hand.is_none(), "a pod was deleted by hand: {by_hand:?}");
    }
    check(scenario, &remaining, &seen, silence)
}

fn change_an_address(
    scenario: &Scenario,
    guide: &mut Guide,
    mover: &Member,
    clients: &[Client],
) -> anyhow::Result<()> {
    let old = mover.address()?;
    guide.follow(scenario, "Change an address")?;
    scenario.until(&format!("{} has another address than {old}", mover.name), || {
        ensure!(mover.address()? != old, "it is the same");
        Ok(())
    })?;
    mover.drop_connections_to(&old)?;
    // These take longer than a validator needs to notice that a connection is dead.
    clients.iter().try_for_each(|client| client.wait_for_commits(15, TIMEOUT))
}

/// Every member gets another image, and no validator stops before the previous one has started.
fn upgrade_at_once(
    scenario: &Scenario,
    guide: &mut Guide,
    members: &[&Member],
) -> anyhow::Result<()> {
    let image = format!("{}-next", text(&members[0].object()?["status"]["image"])?);
    let (_, tag) = image.rsplit_once(':').context("the image has a tag")?;
    guide.replace(r#""restartedAt": "upgrade""#, &format!(r#""image": {{"tag": "{tag}"}}"#))?;
    let mut earlier_deletions = vec![];
    for member in members {
        earlier_deletions.push(member.place.pod_deletions()?.len());
    }
    guide.follow(scenario, "Upgrade")?;

    let mut restarts = vec![];
    for (member, earlier) in members.iter().zip(earlier_deletions) {
        let name = member.name;
        let pod = member.pod()?;
        let runs = &pod["spec"]["containers"][0]["image"];
        ensure!(*runs == image, "{name} runs {runs}");
        let mut deletions = member.place.pod_deletions()?.into_iter().skip(earlier);
        let deletion = deletions.find(|it| pod["metadata"]["name"] == it.pod);
        let stopped = deletion.with_context(|| format!("{name} has kept its pod"))?.time;
        let started =
            text(&pod["status"]["containerStatuses"][0]["state"]["running"]["startedAt"])?;
        restarts.push(Restart { stopped, started, name });
    }
    restarts.sort_by(|one, other| one.stopped.cmp(&other.stopped));
    for Restart { stopped, started, name } in &restarts {
        scenario.print(format!("{name} was stopped at {stopped}, and started at {started}"));
    }
    for pair in restarts.windows(2) {
        // Without its Z, a time in whole seconds sorts before all times within that second.
        let is_in_turn = pair[0].started.trim_end_matches('Z') < pair[1].stopped.as_str();
        ensure!(is_in_turn, "{} and {} were down together", pair[0].name, pair[1].name);
    }
    Ok(())
}

/// The restart of a validator, with times in RFC 3339 and UTC.
struct Restart {
    name: &'static str,
    stopped: String,
    started: String,
}

/// Waits until exactly these members are the federation, and each client has written to it.
fn settle(scenario: &Scenario, members: &[&Member], clients: &[Client]) -> anyhow::Result<()> {
    let names: Vec<&str> = members.iter().map(|it| it.name).collect();
    for member in members {
        let what = format!("{} is ready, votes, and has {} peers", member.name, names.len() - 1);
        scenario.until(&what, || member.is_one_of(&names))?;
    }
    clients.iter().try_for_each(|client| client.wait_for_commits(3, TIMEOUT))?;
    let count: usize = clients.iter().map(Client::count).sum();
    scenario.print(format!("the clients have written {count} transactions"));
    Ok(())
}

fn runs(members: &[&Member]) -> anyhow::Result<Vec<Run>> {
    members.iter().map(|it| it.run()).collect()
}

fn start_clients(at: [&Member; 2]) -> anyhow::Result<Vec<Client>> {
    at.iter().map(|member| Client::slow(&member.service()?)).collect()
}

/// Returns the longest time for which a client got no acknowledgement.
fn stop_clients(clients: Vec<Client>, seen: &mut ClientRecord) -> Duration {
    clients.into_iter().map(|client| client.stop_and_add_to(seen)).max().unwrap_or_default()
}

fn check(
    scenario: &mut Scenario,
    members: &[&Member],
    seen: &ClientRecord,
    silence: Duration,
) -> anyhow::Result<()> {
    let mut urls = vec![];
    for member in members {
        urls.push((member.name, member.api()?));
    }
    scenario.check_validators(&urls, seen, silence)
}
