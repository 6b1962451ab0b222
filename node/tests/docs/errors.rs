//! `docs/reference/errors.md` is generated from the lists of codes.

use std::{collections::BTreeMap, fmt::Write};

use cairn_ledger::refusal::RecordedRefusal;
use cairn_node::{
    api::codes::{Code, ErrorCode, INTERNAL_ERROR, OF_REFUSALS, OF_REQUESTS},
    exit::ExitCode,
};

use crate::root;

const INTRODUCTION: &str = "\
# Errors

Every code of the HTTP API and every exit code of `cairn`, with cause and remedy.

Generated from `node/sdk/api-types/src/codes.rs` and `node/platform/base/src/exit.rs` by
`UPDATE_GOLDENFILES=1 cargo test -p cairn-node --test docs`.

API v2 answers errors as `application/problem+json` (RFC 9457). Programs rely on `code`, which is
stable; `cause` is the one below, and `detail` describes the single case:

```json
{
  \"type\": \"about:blank\",
  \"title\": \"Conflict\",
  \"cause\": \"An input was already spent by another transaction\",
  \"status\": 409,
  \"code\": \"DOUBLE_SPEND\",
  \"detail\": \"input `…` was already spent by transaction …\",
  \"request_id\": \"7a0837e1942e61bf\"
}
```

`request_id` finds the request in the [log](logs.md#follow-one-request) of the validator. API v1 has
the texts of BigchainDB 2.x instead of codes: [API v1](api-v1.md#errors).
";

const REFUSALS: &str = "
## Refused transactions

A transaction is refused for the same reason by every validator. In an answer to several
transactions, each has its own code. Blocks and [receipts](receipt.md) record the number instead of
the code.

| code | status | number | cause | remedy |
|---|---|---|---|---|
";

const EXIT_CODES: &str = "
## Exit codes

| code | cause | remedy |
|---|---|---|
";

fn page() -> String {
    let mut numbers: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for number in 1..1000 {
        let code = RecordedRefusal { number, text: String::new() }.code();
        numbers.entry(code).or_default().push(number.to_string());
    }
    numbers.insert("UNKNOWN", vec!["others".to_owned()]);
    let mut page = format!(
        "{INTRODUCTION}\n## Requests\n\n| code | status | cause | remedy |\n|---|---|---|---|\n"
    );
    for Code { name, status, cause, remedy } in OF_REQUESTS {
        let name = match ErrorCode::named(name) {
            ErrorCode::InternalError => format!("`{INTERNAL_ERROR}`, sent as `{name}`"),
            _ => format!("`{name}`"),
        };
        writeln!(page, "| {name} | {status} | {cause} | {remedy} |").expect("a text grows");
    }
    page.push_str(REFUSALS);
    for Code { name, status, cause, remedy } in OF_REFUSALS {
        let numbers = numbers[name].join(", ");
        writeln!(page, "| `{name}` | {status} | {numbers} | {cause} | {remedy} |")
            .expect("a text grows");
    }
    page.push_str(EXIT_CODES);
    for code in ExitCode::ALL {
        let (cause, remedy) = code.meaning();
        writeln!(page, "| {} | {cause} | {remedy} |", code as u8).expect("a text grows");
    }
    page
}

#[test]
fn the_page_lists_every_code() {
    let path = root().join("docs/reference/errors.md");
    cairn_testing::assert_golden(&path, &page());
}

#[test]
fn each_cause_that_needs_a_person_has_a_row_an_alert_and_a_runbook() {
    let read = |path: &str| std::fs::read_to_string(root().join(path)).expect(path);
    let guide = read("docs/guides/monitoring.md");
    let rules = read("dashboards/rules/cairn-validators.yaml");
    for cause in cairn_client::api::attention::Cause::ALL {
        let name = format!("| `{}` |", cause.name());
        let alert = cause.alert();
        let row = guide.lines().find(|line| line.starts_with(&name)).expect(&name);
        assert!(row.contains(&format!("(../runbooks/{alert}.md)")), "{row}");
        assert!(rules.contains(&format!("alert: {alert}\n")), "{alert}");
    }
}
