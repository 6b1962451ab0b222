//! `cairn verify read`: verifies a certified read, or all pages of a list.

use std::path::PathBuf;

use cairn_api_types::Unseen;
use cairn_base::{clock::unix_ms, exit::Failure};
use cairn_tables::json::Json;
use cairn_verifier::{
    Trust,
    read::{Expected, MaxAge, ProvenRead, Question, READ_BYTES_MAX},
};
use clap::{ArgGroup, Args};
use serde_json::json;

use super::{Basis, read_up_to};
use crate::{
    certified::signers,
    console::{
        number,
        print::{Printed, harmless},
    },
    context::{dates, deadline},
};

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("recency").required(true).multiple(true)))]
pub(crate) struct Arguments {
    /// The certified read, or the pages of one list in their order; `-` reads one from stdin
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Your trust file, or the genesis of the chain that you trust
    #[arg(long, visible_alias = "trust", value_name = "FILE")]
    genesis: PathBuf,
    /// Maximum age, such as 30s or 1h: the answer's block must have been the latest within this time
    #[arg(long, value_name = "DURATION", value_parser = deadline::duration, group = "recency")]
    max_age: Option<u64>,
    /// Minimum height of the answer's block
    #[arg(long, value_name = "HEIGHT", value_parser = number::within(0, u64::MAX), group = "recency")]
    min_height: Option<u64>,
    /// The path and query, or the URL, that the read must answer
    #[arg(long, value_name = "PATH", value_parser = question)]
    question: Option<Question>,
    /// Accept a read of the state at an earlier block; --min-height and --max-age then apply to the validators'
    /// signatures
    #[arg(long)]
    allow_past: bool,
    /// Accept a list without its first or last pages, or whose filter could not see erased or sealed rows
    #[arg(long)]
    allow_partial: bool,
}

pub(super) fn run(arguments: &Arguments) -> Result<Printed, Failure> {
    let (trust, basis) = Basis::read(&arguments.genesis)?;
    let pages = verify(arguments, &trust)?;
    let first = &pages[0];
    let last = &pages[pages.len() - 1];
    let missing = match (first.is_first_page(), &last.next_cursor) {
        (false, _) => Some("the first page".to_owned()),
        (true, cursor) => cursor.as_ref().map(|it| format!("the page with cursor={it}")),
    };
    if let Some(page) = missing.as_ref().filter(|_| !arguments.allow_partial) {
        let why = format!("the list is not complete: add {page}, or pass --allow-partial");
        return Err(Failure::general(harmless(&why)));
    }
    let answers = pages.iter().filter_map(|page| page.claim.result.as_deref());
    let unseen =
        answers.map(|text| Unseen::in_answer(text.as_bytes())).fold(Unseen::default(), Unseen::or);
    let doubt = unseen.warning();
    if let Some(doubt) =
        doubt.as_ref().filter(|_| unseen.needs_consent(true) && !arguments.allow_partial)
    {
        let why = format!("{doubt}. Certify it without the filter, or pass --allow-partial");
        return Err(Failure::general(why));
    }
    let claim = &first.claim;
    let mut fields = vec![
        ("proven", format!("the federation of {} gave this answer", first.chain)),
        ("question", claim.question.to_string()),
        ("true after", format!("block {}", claim.height)),
        ("latest block", format!("{} at {}", claim.latest.height, dates::utc(claim.time_ms))),
        ("signed by", signers(first)),
    ];
    fields.extend(basis.rows(&first.signers, first.signed_power, first.total_power));
    fields.extend(missing.as_ref().map(|page| ("not complete", format!("it lacks {page}"))));
    fields.extend(doubt.map(|text| ("not complete", text)));
    let results = pages.iter().map(|page| page.claim.result.as_deref());
    fields
        .extend(results.clone().map(|it| ("result", it.unwrap_or("it does not exist").to_owned())));
    if results.clone().flatten().any(|it| it.contains(r#""amount":"#) || it.contains(r#""own":"#)) {
        let (name, text) = crate::context::scales::UNIT_UNKNOWN;
        fields.push((name, text.to_owned()));
    }
    let results = results.map(|it| Json::parse(it.unwrap_or("null").as_bytes()));
    let results = results.collect::<Result<Vec<_>, _>>();
    let mut results =
        results.map_err(|why| Failure::general(format!("the result is invalid: {why}")))?;
    let mut json = Json::from(first.to_json());
    json.set("result", results.remove(0));
    json.set("further_pages", Json::Array(results));
    json.set("next_cursor", json!(last.next_cursor));
    json.set("rests_on", basis.json(&first.signers, first.signed_power, first.total_power));
    json.set("complete", json!(missing.is_none() && !unseen.is_any()));
    Ok(Printed::fields(&fields, json))
}

fn verify(arguments: &Arguments, trust: &Trust) -> Result<Vec<ProvenRead>, Failure> {
    let mut pages = Vec::<ProvenRead>::new();
    for file in &arguments.files {
        let fail = |why: String| Failure::general(harmless(&format!("{}: {why}", file.display())));
        let text = read_up_to(READ_BYTES_MAX, file).map_err(fail)?;
        let expected = Expected {
            question: arguments.question.clone().filter(|_| pages.is_empty()),
            min_height: arguments.min_height.unwrap_or(0),
            max_age: arguments.max_age.map(|ms| MaxAge { ms, now_ms: unix_ms() }),
            allows_past: true,
        };
        let page = trust.verify_read(&text, &expected);
        let page = page.map_err(|invalid| fail(format!("proves nothing: {invalid}")))?;
        let height = page.claim.height;
        let latest = page.claim.latest.height;
        match pages.last() {
            Some(before) if !page.continues(before) => {
                return Err(fail("is not the page after the file before it".to_owned()));
            }
            None if height < latest && !arguments.allow_past => {
                let why = format!("asks for block {height}, and the latest was {latest}");
                return Err(fail(why).advise("--allow-past accepts that"));
            }
            _ => pages.push(page),
        }
    }
    Ok(pages)
}

fn question(text: &str) -> Result<Question, &'static str> {
    let question = text.find("/api/v2/").and_then(|at| Question::parse(text[at..].trim_end()));
    question.ok_or("must be a path such as /api/v2/outputs?spent=false, with each parameter once")
}
