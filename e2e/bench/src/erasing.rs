//! How long erasures take that are spread over a whole ledger, and what they cost the writes meanwhile.

use std::{path::Path, sync::Arc, thread, time::Duration};

use anyhow::{Context, ensure};
use cairn_api_types::erasures::PlanRequest;
use cairn_client::{ClassDefinition, Client, Create, ErasureDefinition, SigningKey, TransactionId};
use cairn_ledger::erasure::Ground;

use crate::{
    clock::now,
    corpus::{self, Label},
    federation::Federation,
    flags::{Flags, Plan},
    growth::fill,
    load::{self, Schedule},
    progress::say,
    workload::{Request, good_requests},
};

/// One of so many transactions is erased.
const ONE_IN: usize = 100;

/// Transactions that are signed at a time, and sent between two looks at the erasure.
const PIECE: usize = 20_000;

/// The most transactions in a plan.
const PLAN_MAX: usize = 10_000;

/// The time for which the rate before the erasure is measured.
const BASELINE: Duration = Duration::from_secs(8);

const CLASS: &str = "customer";

/// Fills a ledger, erases a part of it under full load, and prints time and rates.
pub(crate) async fn measure(
    flags: &Flags,
    plan: &Plan,
    data: &Path,
    ledger: usize,
) -> anyhow::Result<()> {
    ensure!(ledger >= 10 * ONE_IN, "--erase needs at least {} transactions", 10 * ONE_IN);
    let federation =
        Federation::start(&flags.cairn, &data.join("erasing"), flags.base_port, &plan.kinds)
            .await?;
    let addresses = federation.addresses();
    let size = plan.size(0, 100);
    let piece = PIECE.min(ledger / 10);
    let client = Client::new([format!("http://{}", addresses[0])])?;
    let key = SigningKey::from_seed([7; 32]);
    let erasure = Some(ErasureDefinition { by: vec![Ground::Issuer], retention_seconds: None });
    client.declare_class(
        &ClassDefinition { erasure, ..ClassDefinition::new(CLASS, key.public()) },
        &[&key],
    )?;
    let mut targets = Vec::new();
    let mut writing = Duration::ZERO;
    for filled in (0..ledger).step_by(piece) {
        let mut made = corpus::creates(&Label::next(), piece.min(ledger - filled), size.payload);
        for slot in made.iter_mut().step_by(ONE_IN) {
            let customer =
                Create::new(format!(r#"{{"name":"customer {}"}}"#, targets.len())).class(CLASS);
            *slot = corpus::signed(client.sign_create(&customer, &key)?.bytes);
            targets.push(slot.id);
        }
        let start = now();
        fill(&addresses, made, size.per_request).await?;
        writing += start.elapsed();
    }
    say(&format!("  {ledger} transactions"));

    // Enough for the baseline and a minute, but at most twice the ledger, because all are held in memory.
    let ledgers = ((BASELINE.as_secs_f64() + 60.0) / writing.as_secs_f64()).min(2.0);
    let count = ((ledger / piece) as f64 * ledgers).ceil().max(4.0) as usize;
    let sign =
        |_| good_requests(corpus::creates(&Label::next(), piece, size.payload), size.per_request);
    let mut pieces = (0..count).map(sign).collect::<Vec<_>>().into_iter();
    let (before, _) =
        write(&addresses, pieces.by_ref().take(count / 4), |took| took >= BASELINE).await?;
    let erased = targets.len();
    let erasing = thread::spawn(move || erase(&client, &key, &targets));
    let (during, loaded) = write(&addresses, pieces, |_| erasing.is_finished()).await?;
    let took = erasing.join().ok().context("erasing has panicked")??.as_secs_f64();
    println!(
        "{erased} erasures in {ledger} transactions: all validators have confirmed after {took:.1} s; writes {before:.0}/s \
         before, {during:.0}/s for the next {loaded:.1} s; ratio {:.3}",
        during / before
    );
    federation.remove().await
}

/// Sends pieces until none is left or `is_over` holds. Returns the rate and the seconds.
async fn write(
    addresses: &[String],
    pieces: impl Iterator<Item = Vec<Request>>,
    is_over: impl Fn(Duration) -> bool,
) -> anyhow::Result<(f64, f64)> {
    let start = now();
    let mut committed = 0;
    for piece in pieces {
        let seen = load::run(addresses, 16, Arc::new(piece), Schedule::Closed).await?;
        ensure!(seen.wrong == 0, "a write has failed: {:?}", seen.first_wrong);
        committed += seen.committed;
        if is_over(start.elapsed()) {
            break;
        }
    }
    let seconds = start.elapsed().as_secs_f64();
    Ok((committed as f64 / seconds, seconds))
}

/// The time from the first request to the confirmation of the last validator.
fn erase(client: &Client, key: &SigningKey, targets: &[TransactionId]) -> anyhow::Result<Duration> {
    let start = now();
    for part in targets.chunks(PLAN_MAX) {
        let request = PlanRequest {
            transactions: part.to_vec(),
            signers: vec![key.public()],
            ..PlanRequest::default()
        };
        client.erase(&client.plan_erasure(&request)?, &[key])?;
    }
    let is_complete = || match client.newest_erasure()? {
        Some(newest) => {
            client.erasure_status(&newest.id).map(|it| it.is_some_and(|it| it.complete))
        }
        None => Ok(false),
    };
    while !is_complete()
        .or_else(|error| if error.is_transient() { Ok(false) } else { Err(error) })?
    {
        ensure!(
            start.elapsed() < Duration::from_secs(300),
            "the erasures are not confirmed after five minutes"
        );
        thread::sleep(Duration::from_millis(500));
    }
    let took = start.elapsed();
    for id in targets.iter().step_by(ONE_IN) {
        ensure!(client.transaction(id)?.mark().is_some(), "{id} is not erased");
    }
    Ok(took)
}
