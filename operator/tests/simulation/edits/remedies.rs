//! Administrators who take only the steps that the conditions name.

use cairn_operator::crd::UpdateStrategy;

use super::world::{Edit, KeySource, World, secret_named};

/// A step for one validator. Returns whether it could be taken.
type Remedy = fn(&mut World, &str) -> bool;

/// Words in the message of a condition, where `NAME` is a validator, and the step that they name.
const REMEDIES: &[(&str, Remedy)] = &[
    ("spec.readmit.NAME to", World::readmit),
    ("NAME: ContainerNotCreated: secret not found", create_secret),
    ("NAME: KeyMismatch: the key file is missing", restore_key),
    ("give NAME the member key", restore_key),
    ("NAME keeps its member key", keep_secret),
    ("delete the claim data-demo-NAME and the pod", empty_volume),
    ("NAME: restart that validator, on an empty volume", empty_volume),
    ("put NAME back into spec.validators", put_back),
    ("NAME has a vote and no StatefulSet", put_back),
    ("NAME: change the power in steps", lower_power),
    ("to OnDelete, and delete the pod demo-NAME-0", update_by_hand),
    ("kubectl cairn recover", |world, _| world.chain.recover()),
    ("the keys of NAME is missing", replace_lost),
    ("NAME: KeyMismatch: the key file is missing", replace_lost),
    ("the spec lacks the validator NAME", follow_election),
    ("former or unelected validator NAME", follow_election),
    ("an election has given NAME", follow_election),
];

/// Lifts fences, lets the organisations agree, and takes named steps until all objects are Ready. Returns the
/// words of the steps.
pub(super) fn lead_to_ready(world: &mut World) -> Vec<&'static str> {
    world.history.push("the end of the edits".into());
    world.organisations.iter_mut().for_each(|it| it.edit().fenced_validators.clear());
    let mut taken = Vec::new();
    for _ in 0..20 {
        world.settle();
        if world.is_ready() {
            return taken;
        }
        if !world.agree() {
            let Some(words) = take_step(world) else { break };
            taken.push(words);
        }
    }
    panic!("a dead end\n{}", world.describe());
}

fn take_step(world: &mut World) -> Option<&'static str> {
    let conditions = world.organisations.iter().flat_map(|it| it.conditions());
    let messages: Vec<_> = conditions.map(|it| it.message.clone()).collect();
    let statuses = world.organisations.iter().flat_map(|it| &it.simulation.cluster.status);
    let names: Vec<_> = statuses.flat_map(|it| &it.members).map(|it| it.name.clone()).collect();
    for (words, remedy) in REMEDIES {
        for name in &names {
            let named = words.replace("NAME", name);
            if messages.iter().any(|it| it.contains(&named)) && remedy(world, name) {
                world.history.push(format!("({named})"));
                return Some(words);
            }
        }
    }
    None
}

fn follow_election(world: &mut World, name: &str) -> bool {
    world.follow_election(name);
    true
}

fn create_secret(world: &mut World, name: &str) -> bool {
    let key = world.chain.new_key();
    let owner = world.owner(name);
    let missing = owner.secret_in_template(name).filter(|it| !owner.secrets.contains_key(it));
    missing.is_some_and(|secret| owner.secrets.insert(secret, key).is_none())
}

/// Names a Secret with the key that the chain knows.
fn restore_key(world: &mut World, name: &str) -> bool {
    if world.copy_of_key(name).is_none() {
        return false;
    }
    world.edit(name, Edit::Key(KeySource::CopiedSecret));
    world.entry(name).is_some()
}

fn keep_secret(world: &mut World, name: &str) -> bool {
    let secret = world.owner(name).secret_in_template(name).map(secret_named);
    world.entry(name).unwrap().member_key_secret = secret;
    true
}

fn empty_volume(world: &mut World, name: &str) -> bool {
    world.owner(name).lose_volume(name);
    true
}

fn put_back(world: &mut World, name: &str) -> bool {
    let Some(entry) = world.removed.remove(name).filter(|_| world.entry(name).is_none()) else {
        return false;
    };
    world.owner(name).edit().validators.push(entry);
    true
}

fn lower_power(world: &mut World, name: &str) -> bool {
    put_back(world, name) | (std::mem::replace(&mut world.entry(name).unwrap().power, 1) != 1)
}

fn update_by_hand(world: &mut World, name: &str) -> bool {
    world.owner(name).edit().update.strategy = UpdateStrategy::OnDelete;
    world.settle();
    world.edit(name, Edit::DeletePod);
    world.settle();
    world.owner(name).edit().update.strategy = UpdateStrategy::RollingUpdate;
    true
}

/// Removes it and adds it again. The last validator of an organisation gets a Secret instead.
fn replace_lost(world: &mut World, name: &str) -> bool {
    world.edit(name, Edit::Remove);
    world.agree();
    world.settle();
    put_back(world, name);
    if world.chain.validator(name).is_some() {
        world.edit(name, Edit::Key(KeySource::NewSecret));
    }
    true
}
