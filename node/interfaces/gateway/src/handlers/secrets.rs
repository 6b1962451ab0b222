//! Changes the secret, and moves an account to a signer.

use cairn_client::{
    ErrorCode, PublicKey,
    directory::{ListedName, NameFilter},
    keys::{address_of, parse_key},
    ledger::protocol::Protocol,
};
use tokio::time::sleep;

use super::{Answer, accounts::limit};
use crate::{
    LOG_TARGET,
    accounts::later::{MOVABLE_FOR, Source},
    call::Call,
    grants::{Mention, Role},
    rejection::Rejection,
    reply::{Object, Reply},
};

const PAGE_SIZE: usize = 1000;

const FINGERPRINT: &str = "fingerprint";

/// The values of the field `moves`.
pub(crate) const MOVES: [&str; 2] = ["at_next_write", "all_now"];

const AT_NEXT_WRITE: &str = "earlier secrets still control each account until its next write, and can disturb the list of \
                             names: if one has leaked, repeat this with \"moves\": \"all_now\"";

const ALL_NOW: &str = "the ledger shows that these addresses belong together. Earlier secrets still control each account \
                       whose name is not kept, such as those in `not_moved`, until its first use: give the names that you \
                       know to POST /v1/accounts";

const EFFECTS: &str =
    "The move of an account ends its allowances, its open offers and the use of its exported key";

/// Each page can be repeated, at any replica.
pub(crate) async fn change(call: &Call<'_>) -> Answer {
    let (threads, directory) = (&call.service.threads, &call.service.directory);
    let secret = threads.run(|| wanted_secret(call)).await?;
    let limit = limit(call)?.unwrap_or(PAGE_SIZE);
    let moves_all = call.body.required("moves")? == MOVES[1];
    let pairs = threads.run(|| directory.moves_to(call, secret, moves_all)).await?;
    call.replace(&pairs).await?;
    let (mut moved, mut lost, mut not_moved, mut next) = (0, Vec::new(), Vec::new(), None);
    if moves_all {
        let list = threads
            .run(|| {
                directory.list(
                    call,
                    limit,
                    NameFilter { name: &|_| true, remnant: Some(&|_| true) },
                )
            })
            .await?;
        let (names, erased) = threads.run(|| names_and_erased(call, list.names)).await?;
        let names = Vec::from_iter(names.iter().map(String::as_str));
        lost = call.move_accounts(&names, secret).await?;
        not_moved = threads.run(|| under_earlier_secrets(call, erased, secret)).await?;
        (moved, next) = (names.len() - lost.len(), list.next.as_ref().map(ToString::to_string));
    } else {
        sleep(MOVABLE_FOR).await;
    }
    let (fingerprint, is_complete) = (call.body.required(FINGERPRINT)?, next.is_none());
    let warning = if moves_all { ALL_NOW } else { AT_NEXT_WRITE };
    tracing::warn!(target: LOG_TARGET, fingerprint, is_complete, lost = lost.len(), not_moved = not_moved.len(), "a later secret is in force; earlier secrets still control the accounts that have not moved");
    let answer = Object::default()
        .json("complete", &is_complete)
        .json("accounts", &moved)
        .texts("lost", &lost)
        .texts("not_moved", &not_moved)
        .text("warning", &format!("{warning}. {EFFECTS}"));
    Ok(Reply::of(answer.optional_text("next", next)))
}

/// The names of these accounts, and the keys of those that have none. One with a remnant may have its name again.
fn names_and_erased(
    call: &Call<'_>,
    accounts: Vec<ListedName>,
) -> Result<(Vec<String>, Vec<PublicKey>), Rejection> {
    let nameless = accounts.iter().filter(|it| it.remnant.is_some()).map(|it| it.key).collect();
    let mut kept = call.service.directory.own_names(call.service, nameless)?;
    let (mut names, mut erased) = (Vec::new(), Vec::new());
    for ListedName { name, remnant, key, .. } in accounts {
        match if remnant.is_some() { kept.remove(&key) } else { Some(name) } {
            Some(name) => names.push(name),
            None => erased.push(key),
        }
    }
    Ok((names, erased))
}

/// The addresses of those accounts that an earlier secret may control. Keys follow from names, so only the number of an
/// account's moves tells: each leads to a later secret.
fn under_earlier_secrets(
    call: &Call<'_>,
    mut erased: Vec<PublicKey>,
    secret: usize,
) -> Result<Vec<String>, Rejection> {
    let accounts = &call.service.accounts;
    let with_files = Vec::from_iter(accounts.names_with_files().map(|it| accounts.public_key(it)));
    erased.retain(|key| !with_files.contains(key));
    let chains = call.client.read_each(&erased, |client, key| client.successors(key));
    let mut addresses = Vec::new();
    for (key, chain) in erased.iter().zip(chains) {
        if chain?.successors.len() < secret {
            addresses.push(address_of(key));
        }
    }
    Ok(addresses)
}

/// The number of the secret in the request, if it may come into force.
fn wanted_secret(call: &Call<'_>) -> Result<usize, Rejection> {
    call.authorize_also(&[Mention {
        field: FINGERPRINT.to_owned(),
        role: Role::AllHolders,
        name: None,
    }])?;
    let fingerprint = call.body.required(FINGERPRINT)?;
    call.client.require(Protocol::V7)?;
    let refused = |why: &str| Err(call.body.rejection(FINGERPRINT, ErrorCode::FieldValue, why));
    let known = call.service.accounts.fingerprints();
    let Some(secret @ 1..) = known.iter().position(|it| it.eq_ignore_ascii_case(fingerprint))
    else {
        return refused("is that of no secret in this replica's `later_secret_files`");
    };
    if call.service.directory.secret_in_force(call.client)?.number > secret {
        return refused("is that of a secret before the one in force");
    }
    Ok(secret)
}

pub(crate) fn move_to_signer(call: &Call<'_>) -> Answer {
    const FIELD: &str = "public_key";
    let (accounts, name) = (&call.service.accounts, call.parameters.required("name")?);
    let refused =
        |why: &str| -> Rejection { call.body.rejection(FIELD, ErrorCode::FieldValue, why) };
    let key = parse_key(call.body.required(FIELD)?).map_err(|_| refused("is no public key"))?;
    let Some(wanted @ Source::Successor(_)) = accounts.source_with(&accounts.later(), name, key)
    else {
        return Err(refused("is that of no file in this replica's `successors` of the account"));
    };
    call.client.require(Protocol::V7)?;
    call.keep_names(&[name])?;
    if call.client.present_signer(&key)? != key || call.move_to(name, wanted)? != wanted {
        return Err(refused("is that of a key before the account's present one"));
    }
    Ok(Reply::of(Object::default().text("signer", &key)))
}
