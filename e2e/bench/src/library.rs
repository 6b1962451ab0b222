//! What an application gets: one key pays through the Rust library, and signs inside the window.

use std::{path::Path, thread, time::Duration};

use anyhow::{Context, ensure};
use cairn_client::{Client, Create, PublicKey, SigningKey, TransactionId, Transfer};
use rustix::process::Pid;
use serde::Serialize;

use crate::{
    clock::now,
    federation::Federation,
    flags::{Flags, Output, Plan},
    latency::{Latencies, Percentiles, median},
    progress::say,
    usage::Meter,
};

/// The numbers of threads that pay at the same time.
const CALLERS: [usize; 2] = [1, 64];
const SUPPLY: u64 = 1_000_000_000;
/// Payments in one call, while a key gets its history.
const PIECE: usize = 1000;
const SHOPS: u8 = 100;

/// A key with an asset of its own.
struct Payer<'a> {
    client: &'a Client,
    key: SigningKey,
    asset: TransactionId,
    shops: Vec<PublicKey>,
    paid: usize,
}

/// One measurement.
#[derive(Serialize)]
struct Window {
    is_aged: bool,
    callers: usize,
    per_second: f64,
    latency: Percentiles,
    payments_per_block: f64,
    /// One validator's processor time for a payment.
    validator_us: f64,
}

/// Measures a new key and one that has paid `age` times, in turns.
pub(crate) async fn measure(
    flags: &Flags,
    plan: &Plan,
    data: &Path,
    age: usize,
) -> anyhow::Result<()> {
    let federation =
        Federation::start(&flags.cairn, &data.join("library"), flags.base_port, &plan.kinds)
            .await?;
    let urls: Vec<String> =
        federation.addresses().iter().map(|it| format!("http://{it}")).collect();
    let validators = federation.processes();
    let length = Duration::from_secs_f64(plan.seconds);
    let windows = tokio::task::block_in_place(|| {
        let client = Client::new(&urls)?;
        let mut aged = Payer::new(&client)?;
        aged.pay_many(age)?;
        say(&format!("  a key has paid {age} times"));
        let mut windows = Vec::new();
        for _ in 0..flags.rounds {
            for callers in CALLERS {
                let mut new = Payer::new(&client)?;
                windows.push(new.measure(callers, length, &validators)?);
                new.check_balance(&urls)?;
                windows
                    .push(Window { is_aged: true, ..aged.measure(callers, length, &validators)? });
            }
        }
        aged.check_balance(&urls)?;
        anyhow::Ok(windows)
    })?;
    match flags.output {
        Output::Table => print_medians(&windows),
        Output::Json => println!("{}", serde_json::to_string(&windows)?),
    }
    federation.remove().await
}

impl<'a> Payer<'a> {
    fn new(client: &'a Client) -> anyhow::Result<Self> {
        let key = cairn_client::keys::generate();
        let points = Create::new(r#"{"name":"Points"}"#).to(key.public(), SUPPLY);
        let asset = client.create(&points, &key)?.asset;
        let shops = (1..=SHOPS).map(|seed| SigningKey::from_seed([seed; 32]).public()).collect();
        Ok(Self { client, key, asset, shops, paid: 0 })
    }

    fn payment(&self, number: usize) -> Transfer {
        Transfer::of(self.asset).to(self.shops[number % self.shops.len()], 1)
    }

    fn pay_many(&mut self, count: usize) -> anyhow::Result<()> {
        for first in (0..count).step_by(PIECE) {
            let numbers = first..count.min(first + PIECE);
            let payments: Vec<Transfer> = numbers.map(|number| self.payment(number)).collect();
            for outcome in self.client.transfer_each(&payments, &[&self.key]) {
                outcome?;
            }
        }
        self.paid += count;
        Ok(())
    }

    /// Each caller makes its next payment when its last one is committed.
    fn measure(
        &mut self,
        callers: usize,
        length: Duration,
        validators: &[Pid],
    ) -> anyhow::Result<Window> {
        let first_height = self.client.current_height()?;
        let mut meter = Meter::start(validators);
        let start = now();
        let call_repeatedly = || {
            let mut times = Vec::new();
            while start.elapsed() < length {
                let called = now();
                self.client.transfer(&self.payment(times.len()), &[&self.key])?;
                times.push(called.elapsed());
            }
            anyhow::Ok(times)
        };
        let times = thread::scope(|scope| {
            let threads: Vec<_> = (0..callers).map(|_| scope.spawn(call_repeatedly)).collect();
            let mut times = Vec::new();
            for thread in threads {
                times.extend(thread.join().ok().context("a caller has panicked")??);
            }
            anyhow::Ok(times)
        })?;
        let seconds = start.elapsed().as_secs_f64();
        meter.update();
        let blocks = self.client.current_height()?.0 - first_height.0;
        let count = times.len() as f64;
        self.paid += times.len();
        Ok(Window {
            is_aged: false,
            callers,
            per_second: count / seconds,
            latency: Latencies::of(times).percentiles(),
            payments_per_block: count / blocks as f64,
            validator_us: meter.seconds() * 1e6 / validators.len() as f64 / count,
        })
    }

    /// Every validator must have each payment once.
    fn check_balance(&self, urls: &[String]) -> anyhow::Result<()> {
        let expected = SUPPLY - self.paid as u64;
        for url in urls {
            let client = Client::new([url])?;
            client.current_height()?;
            let balance = client.balance(&self.key.public(), &self.asset)?;
            ensure!(balance == expected, "{url} has the balance {balance}, and not {expected}");
        }
        Ok(())
    }
}

fn print_medians(windows: &[Window]) {
    println!("key   callers  payments/s  p50 ms  p99 ms  per block  validator µs");
    for callers in CALLERS {
        for is_aged in [false, true] {
            let middle = |figure: fn(&Window) -> f64| {
                let alike =
                    windows.iter().filter(|it| it.callers == callers && it.is_aged == is_aged);
                median(&alike.map(figure).collect::<Vec<_>>()).unwrap_or(0.0)
            };
            println!(
                "{:<4}  {callers:>7}  {:>10.0}  {:>6.1}  {:>6.1}  {:>9.1}  {:>12.0}",
                if is_aged { "aged" } else { "new" },
                middle(|it| it.per_second),
                middle(|it| it.latency.p50_ms),
                middle(|it| it.latency.p99_ms),
                middle(|it| it.payments_per_block),
                middle(|it| it.validator_us),
            );
        }
    }
}
