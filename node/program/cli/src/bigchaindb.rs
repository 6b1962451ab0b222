//! `cairn import bigchaindb`: sends the transactions of a BigchainDB 2.x network to a federation, in the
//! order in which they were decided there. Ids, signatures and owners stay as they are.

mod block;

use std::{
    collections::BTreeMap,
    ops::Range,
    path::{Path, PathBuf},
    thread,
    time::Duration,
};

use cairn_base::{
    exit::{ExitCode, Failure},
    http,
};
use cairn_ledger::limits::TRANSACTION_BYTES_MAX;
use cairn_tables::{items::ITEM_BYTES_MAX, json::Json};
use clap::Args;
use serde_json::json;
use ureq::Agent;

use crate::{
    console::{
        interrupt::Interrupt,
        print::{Printed, out},
        progress::Progress,
    },
    context::{
        Context,
        bulk::{Bulk, Counts, Item},
        client::{self, Client},
        profile::{Connection, source_url},
    },
};

/// How many blocks are read before their transactions are sent, and by how many threads.
const WINDOW: u64 = 64;
const READERS: u64 = 8;

/// The limits of a request to BigchainDB. A block there has at most some megabytes.
const TIMEOUT: Duration = Duration::from_secs(60);
const BLOCK_BYTES_MAX: u64 = 256 << 20;
const ATTEMPTS: u32 = 4;

/// The pause before a block is asked for again that is missing below later ones; it doubles each time.
const GAP_PAUSE: Duration = Duration::from_millis(250);
/// How many times the distance doubles at which later blocks are looked for after an empty window.
const GAP_DOUBLINGS: u32 = 16;

#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// URL of the API of a BigchainDB 2.x node
    #[arg(value_name = "URL")]
    source: String,
    /// Height of the first block to read
    #[arg(long, value_name = "HEIGHT", default_value_t = 1)]
    from: u64,
    /// Write the refused transactions to this file, one a line, with block and reason
    #[arg(long, value_name = "FILE")]
    refused: Option<PathBuf>,
    #[command(flatten)]
    connection: Connection,
}

/// What was read.
#[derive(Default)]
struct Read {
    blocks: u64,
    elections: u64,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let client = Client::new(&arguments.connection, context)?;
    let source = Source::open(&arguments.source, &arguments.connection, context)?;
    if source.is_chain_of(&client)? {
        return Err(Failure::general(format!(
            "{} is a validator of the federation that --url names: name the old network first, and \
             the new one with --url",
            source.url
        )));
    }
    let list = arguments.refused.as_deref().map(|path| (path, arguments.from > 1));
    let mut bulk = Bulk::new(&client, list)?;
    let interrupt = Interrupt::listen_while_sending()?;
    let progress = Progress::counted("importing", "blocks").alone();
    let mut read = Read::default();
    let mut next = arguments.from.max(1);
    loop {
        let moved = interrupt.check().and_then(|()| {
            let blocks = source.blocks_from(next)?;
            let mut transactions = Vec::new();
            for (from, text) in (next..).zip(&blocks) {
                let content = block::read(text).map_err(|why| {
                    let url = &source.url;
                    Failure::general(format!(
                        "{url}/api/v1/blocks/{from} is no block of BigchainDB: {why}"
                    ))
                })?;
                read.elections += content.elections;
                transactions
                    .extend(content.transactions.into_iter().map(|line| Item { from, line }));
            }
            let (sent, large): (Vec<_>, Vec<_>) =
                transactions.into_iter().partition(|item| item.line.len() <= ITEM_BYTES_MAX);
            large.iter().try_for_each(|item| bulk.count(item, &too_large()))?;
            bulk.send(&sent, |_, _| {})?;
            Ok(blocks.len() as u64)
        });
        let count =
            moved.map_err(|failure| failure.advise(&format!("to continue: --from {next}")))?;
        if count == 0 {
            break;
        }
        read.blocks += count;
        next += count;
        progress.at(read.blocks);
    }
    progress.done();
    if read.blocks == 0 {
        let url = &source.url;
        let from = arguments.from;
        return Err(Failure::general(if source.is_bigchaindb() {
            format!("{url} has no block {from}, and none after it")
        } else {
            format!("{url} is not the API of a BigchainDB node")
        }));
    }
    summary(&read, &bulk.counts, arguments, context)
}

/// What a validator would say of a transaction that is too large to be sent with others.
fn too_large() -> Json {
    let message = format!("a transaction has at most {TRANSACTION_BYTES_MAX} bytes");
    json!({ "status": "refused", "reason": { "code": "TX_TOO_LARGE", "message": message } }).into()
}

/// Prints what was done. The exit code says whether everything is there now.
fn summary(
    Read { blocks, elections }: &Read,
    counts: &Counts,
    arguments: &Arguments,
    context: &Context,
) -> Result<Printed, Failure> {
    let Counts { committed, known, refused } = counts;
    let fields = [
        ("blocks", blocks.to_string()),
        ("committed", format!("{committed} transactions, and {known} were there before")),
        ("refused", counts.reasons()),
        ("left out", format!("{elections} elections and votes")),
    ];
    let json = json!({
        "blocks": blocks, "committed": committed, "known": known, "refused": refused, "elections": elections,
    });
    let printed = Printed::fields(&fields, json);
    let number = counts.refused();
    if number == 0 {
        return Ok(printed);
    }
    out(&printed.text(context.output))?;
    let advice = match &arguments.refused {
        Some(file) => format!("{} lists them", file.display()),
        None => "--refused FILE lists them".to_owned(),
    };
    Err(Failure::general(format!("{number} transactions were refused; {advice}")))
}

/// The API of a BigchainDB node.
struct Source {
    agent: Agent,
    url: String,
}

impl Source {
    fn open(url: &str, connection: &Connection, context: &Context) -> Result<Self, Failure> {
        if Path::new(url).exists() {
            let why = format!(
                "{url} is no URL: for a MongoDB dump, start a BigchainDB node on it, and name that"
            );
            return Err(Failure::new(ExitCode::Usage, why));
        }
        let url = source_url(url).map_err(|why| Failure::new(ExitCode::Usage, why))?;
        let settings = context.profile.settings(connection)?;
        let tls = client::tls(settings.ca.as_deref())?;
        let config = http::settings_for(std::slice::from_ref(&url), tls)
            .max_redirects(http::REDIRECTS_MAX)
            .timeout_global(Some(TIMEOUT));
        Ok(Self { agent: config.build().into(), url })
    }

    /// Whether the API has BigchainDB's list of links.
    fn is_bigchaindb(&self) -> bool {
        let links = self.agent.get(format!("{}/api/v1/", self.url)).call();
        let links = links.and_then(|mut answer| answer.body_mut().read_to_vec());
        links.is_ok_and(|text| Json::parse(&text).is_ok_and(|it| !it["transactions"].is_null()))
    }

    /// Whether the transactions would go to the chain that they come from.
    fn is_chain_of(&self, client: &Client) -> Result<bool, Failure> {
        let status = self.agent.get(format!("{}/api/v2/status", self.url)).call();
        let status = status.and_then(|mut answer| answer.body_mut().read_to_vec());
        let chain = status.ok().and_then(|text| Json::parse(&text).ok());
        let Some(chain) = chain.filter(|status| !status["chain_id"].is_null()) else {
            return Ok(false);
        };
        Ok(client.get("/api/v2/status")?.json()?["chain_id"] == chain["chain_id"])
    }

    /// Consecutive blocks from a height on; none at the end of the chain. A block that is missing below
    /// later ones is asked for again: it was decided meanwhile, or a node that lags has answered.
    fn blocks_from(&self, first: u64) -> Result<Vec<Vec<u8>>, Failure> {
        let mut blocks = self.blocks(first..first.saturating_add(WINDOW))?;
        if blocks.iter().all(Option::is_none) && !self.has_far_block(first)? {
            return Ok(Vec::new());
        }
        let last = blocks.iter().rposition(Option::is_some).unwrap_or(0);
        let mut found = Vec::new();
        for (at, block) in blocks.iter_mut().enumerate().take(last + 1) {
            let height = first + at as u64;
            for attempt in 0..ATTEMPTS - 1 {
                if block.is_none() {
                    thread::sleep(GAP_PAUSE * (1 << attempt));
                    *block = self.block(height)?;
                }
            }
            match block.take() {
                Some(block) => found.push(block),
                // The blocks before the gap are sent first.
                None if at > 0 => break,
                None => {
                    let why = format!("{} has no block {height}, but later ones", self.url);
                    return Err(Failure::general(why).advise("name a node that has all blocks"));
                }
            }
        }
        Ok(found)
    }

    /// Whether a block is found beyond the window that begins at a height.
    fn has_far_block(&self, first: u64) -> Result<bool, Failure> {
        for doubling in 0..GAP_DOUBLINGS {
            if self.block(first.saturating_add(WINDOW << doubling))?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The blocks at these heights, several at a time. `None` for one that is not there.
    fn blocks(&self, heights: Range<u64>) -> Result<Vec<Option<Vec<u8>>>, Failure> {
        thread::scope(|scope| {
            let read = |first: u64| {
                let heights = (first..heights.end).step_by(READERS as usize);
                heights
                    .map(|height| Ok((height, self.block(height)?)))
                    .collect::<Result<Vec<_>, Failure>>()
            };
            let firsts = heights.start..heights.end.min(heights.start.saturating_add(READERS));
            let readers: Vec<_> = firsts.map(|first| scope.spawn(move || read(first))).collect();
            let mut blocks = BTreeMap::new();
            for reader in readers {
                let read = reader.join().map_err(|_| Failure::general("a reader has failed"))?;
                blocks.extend(read?);
            }
            Ok(blocks.into_values().collect())
        })
    }

    fn block(&self, height: u64) -> Result<Option<Vec<u8>>, Failure> {
        let url = format!("{}/api/v1/blocks/{height}", self.url);
        let mut attempt = 1;
        loop {
            let answer = self.agent.get(&url).call().and_then(|mut response| {
                let status = response.status().as_u16();
                let body = response.body_mut().with_config().limit(BLOCK_BYTES_MAX);
                Ok((status, body.read_to_vec()?))
            });
            let why = match answer {
                Ok((200, body)) => return Ok(Some(body)),
                Ok((404, _)) => return Ok(None),
                Ok((status, _)) => format!("{url} answered {status}"),
                Err(error) => format!("{url}: {error}"),
            };
            if attempt == ATTEMPTS {
                return Err(Failure::general(why));
            }
            thread::sleep(Duration::from_secs(1 << attempt));
            attempt += 1;
        }
    }
}
