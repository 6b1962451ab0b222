//! The work of blocks: the most expensive input of each kind, and large classes.

use std::time::{Duration, Instant};

use super::*;
use crate::{
    execution::{self, Candidate, Decisions, Overrun},
    limits::{BLOCK_BYTES_MAX, BLOCK_STEPS_MAX, BLOCK_TRANSACTIONS_MAX},
    link::{Notice, to_text},
    rules::Reads,
    work::Meter,
};

/// A schema, and a value that fits it.
struct Case {
    name: &'static str,
    schema: Value,
    value: Value,
}

/// Applies a schema to a value so often, rounded down to a square.
fn repeated(times: usize, schema: Value) -> Value {
    let all_of = |name: &str| json!({"allOf": vec![json!({"$ref": name}); times.isqrt()]});
    let mut whole = all_of("#/$defs/many");
    whole["$defs"] = json!({"many": all_of("#/$defs/one"), "one": schema});
    whole
}

/// Each takes most of the steps of one check.
fn expensive_values() -> Vec<Case> {
    let list = |count, value: Value| json!(vec![value; count]);
    let names = || (0..500).map(|it| format!("a common beginning {it}"));
    let object = |value: Value| Value::from_iter(names().map(|it| (it, value.clone())));
    let fractions = Value::from_iter((0..2000).map(|it| f64::from(it) / 7.0));
    let ranges = String::from_iter((0x4E00..0x9000).step_by(4).filter_map(char::from_u32));
    let each = |schema: Value| json!({"items": schema});
    let inner = json!({"items": {"minimum": 0}});
    #[rustfmt::skip]
    let table = [
        ("references",       400,  each(json!({})),                           list(1000, json!(null))),
        ("small constants",  900,  json!({"not": {"const": 1}}),              list(30_000, json!(1))),
        ("large constant",   36,   json!({"const": list(10_000, json!(1))}),  list(10_000, json!(1))),
        ("enum",             100,  each(json!({"enum": Vec::from_iter(names())})), Value::from_iter(names())),
        ("bounds",           25,   each(json!({"minimum": 0, "maximum": 9})), list(1500, json!(1))),
        ("fractions",        4,    each(json!({"minimum": 0})),               fractions.clone()),
        ("multiples",        9,    each(json!({"multipleOf": 1e-300})),       list(1000, json!(1))),
        ("unique",           4,    json!({"uniqueItems": true}),              fractions),
        ("unique texts",     100,  json!({"uniqueItems": true}),              Value::from_iter(names())),
        ("required",         289,  json!({"required": Vec::from_iter(names())}), object(json!(1))),
        ("properties",       289,  json!({"properties": object(json!(true))}), object(json!(1))),
        ("names",            289,  json!({"propertyNames": {}}),              object(json!(1))),
        ("lengths",          2500, json!({"maxLength": 60_000}),              json!("é".repeat(30_000))),
        ("states",           1,    json!({"pattern": "[ab]{1,200}$"}),        json!("a".repeat(5000))),
        ("short matches",    25,   each(json!({"pattern": "a"})),             list(1000, json!("a"))),
        ("look-arounds",     1,    each(json!({"pattern": "(?=)".repeat(200)})), list(150, json!(""))),
        ("large set",        9,    json!({"pattern": format!("^[{ranges}]*$")}), json!(ranges.repeat(4))),
        ("compiling",        1,    json!({"pattern": "^a{0,9000}"}),          json!("")),
        ("decimal strings",  9,    json!({"allOf": [each(json!({"format": "decimal"})), inner]}), list(400, json!("1.5"))),
    ];
    let case = |(name, times, schema, value)| Case { name, schema: repeated(times, schema), value };
    table.into_iter().map(case).collect()
}

/// Each nearly fills a class.
fn large_schemas() -> Vec<Case> {
    let nested = (0..40).fold(json!({}), |inner, _| json!({"not": inner}));
    let table = [
        ("class of schemas", json!({"anyOf": vec![nested; 90]})),
        ("class of numbers", json!({"not": {"enum": vec![1e300; 4000]}})),
        ("class of a pattern", json!({"pattern": format!("[{}]", r"\S".repeat(10_000))})),
    ];
    table.into_iter().map(|(name, schema)| Case { name, schema, value: json!(1) }).collect()
}

fn checked(body: impl Iterator<Item = Vec<u8>>) -> Vec<Candidate> {
    candidates(&Vec::from_iter(body.map(Arc::from)), |_| None)
}

/// A ledger with so many classes of the schema, and a block with so many assets of them.
fn block_of(case: &Case, protocol: u16, classes: usize, assets: usize) -> (Ledger, Vec<Candidate>) {
    let mut ledger = ledger(protocol);
    let chain = founders_of(protocol, &[1; 4]).0.chain();
    let create = |data: Value, mut terms: Value| {
        terms["chain"] = json!(chain);
        let metadata = json!({"$cairn": terms}).to_string();
        build::create(&data.to_string(), &metadata, &[to(1, 1)], &key(1)).unwrap()
    };
    let mut schema = json!({"properties": {"v": case.schema}});
    if let Some(targets) = schema["properties"]["v"].as_object_mut().unwrap().remove("$defs") {
        schema["$defs"] = targets;
    }
    for number in 0..classes {
        let class = json!({
            "name": format!("c{number}"), "version": 1, "administrators": [], "issuers": [public(1)],
            "data_schema": schema,
        });
        expect(&mut ledger, &[(&create(class, json!({"declares": "class"})), "ok")]);
    }
    let asset = |number: usize| {
        let class = json!({"name": format!("c{}", number % classes), "version": 1});
        create(json!({"n": number, "v": case.value}), json!({"class": class}))
    };
    let count = assets.min(BLOCK_BYTES_MAX / (asset(0).len() + 8));
    (ledger, checked((0..count).map(asset)))
}

fn decide(ledger: &Ledger, block: &[Candidate], limit: usize) -> Result<Decisions, Overrun> {
    let read = |reads: &Reads| Ok::<_, ()>(ledger.view(reads));
    execution::decide(read, &ledger.electorate, 0, block, Meter::up_to(limit)).unwrap()
}

/// The steps of a block, which must be committed whole.
fn steps(ledger: &Ledger, block: &[Candidate], name: &str) -> usize {
    let read = |reads: &Reads| Ok::<_, ()>(ledger.view(reads));
    let view = ledger.view(&crate::execution::reads_of(block, &ledger.electorate));
    let counted = crate::registry::Registry::with(read, |registry| {
        let time = crate::rules::Time::of_block(0);
        let mut checker = crate::rules::Checker { electorate: &ledger.electorate, registry, time };
        for transaction in block {
            assert_eq!(checker.check(&view, transaction.admitted().unwrap()), Ok(()), "{name}");
        }
        checker.registry.meter.count().total()
    });
    counted.unwrap()
}

/// Allocations stand for the time, which depends on the machine.
#[test]
fn no_keyword_and_no_class_allocates_more_than_its_steps_pay_for() {
    for case in expensive_values().into_iter().chain(large_schemas()) {
        let (ledger, block) = block_of(&case, 5, 1, 1);
        let mut counted = 0;
        // A new thread has kept no class.
        let used = std::thread::scope(|scope| {
            let measure =
                || allocation_counter::measure(|| counted = steps(&ledger, &block, case.name));
            scope.spawn(measure).join().unwrap()
        });
        let is_paid =
            used.count_total <= counted as u64 / 3 && used.bytes_total <= 200 * counted as u64;
        assert!(is_paid, "{}: {counted} steps, {used:?}", case.name);
    }
}

#[test]
fn execution_stops_at_the_limit_in_every_protocol() {
    let case =
        Case { name: "nodes", schema: repeated(400, json!({})), value: json!("a".repeat(200)) };
    for protocol in [4, 5] {
        let (ledger, block) = block_of(&case, protocol, 1, 20);
        let all = steps(&ledger, &block, case.name);
        assert_eq!(decide(&ledger, &block, all).unwrap().outcomes, vec![Outcome::Committed; 20]);
        assert_eq!(decide(&ledger, &block, all - 1).unwrap_err().steps.len(), 20);
        let half = decide(&ledger, &block, all / 2).unwrap_err().steps;
        assert!(half.len() <= 10, "{half:?}");
        assert_eq!(half.iter().sum::<usize>(), all / 2 + 1, "it stops within a check");
    }
}

#[test]
fn a_block_pays_once_for_each_class_whether_or_not_the_thread_has_kept_it() {
    let case = &large_schemas()[2];
    let [one, four] = [1, 4].map(|classes| {
        let (ledger, block) = block_of(case, 5, classes, 8);
        let first = steps(&ledger, &block, case.name);
        assert_eq!(steps(&ledger, &block, case.name), first);
        first
    });
    assert!(one > 300_000 && (3 * one..4 * one).contains(&four), "{one} and {four}");
}

#[test]
fn a_short_false_notice_pays_for_the_long_class_that_it_names() {
    let (ledger, _) = block_of(&large_schemas()[2], 5, 1, 1);
    let class = json!({"name": "c0", "version": 1, "administrators": [], "issuers": [public(1)]});
    let notice = Notice::Class(class.to_string().into_bytes());
    let data = json!({"notices": to_text(&notice.encode())}).to_string();
    let chain = founders_of(5, &[1; 4]).0.chain();
    let metadata = json!({"$cairn": {"chain": chain, "declares": "notices"}}).to_string();
    let transaction = build::create(&data, &metadata, &[to(1, 1)], &key(1)).unwrap();
    let block = checked([transaction].into_iter());
    assert!(block[0].admitted().is_some());
    assert_ne!(decide(&ledger, &block, BLOCK_STEPS_MAX).unwrap().outcomes, [Outcome::Committed]);
    assert!(decide(&ledger, &block, 100_000).is_err());
}

#[expect(clippy::disallowed_methods, reason = "it measures the real time")]
fn fastest(mut work: impl FnMut()) -> Duration {
    let time = |_| {
        let start = Instant::now();
        work();
        start.elapsed()
    };
    (0..3).map(time).min().unwrap()
}

#[test]
#[ignore = "a measurement; run it with --release and --nocapture"]
fn the_worst_blocks_beside_a_full_one_of_plain_transfers() {
    let mut plain = ledger(5);
    let assets = Vec::from_iter(
        (0..BLOCK_TRANSACTIONS_MAX).map(|it| create(&[1], json!({"n": it}), json!(null))),
    );
    plain.block(&checked(assets.iter().cloned()));
    let transfers = Vec::from_iter(assets.iter().map(|it| give(1, it, "null")));
    let time = |ledger: &Ledger, block: &[Candidate]| {
        let checks = fastest(|| drop(checked(block.iter().map(|it| it.bytes().to_vec()))));
        // A new thread has kept no class.
        let run = || drop(decide(ledger, block, BLOCK_STEPS_MAX));
        (checks, fastest(|| std::thread::scope(|scope| drop(scope.spawn(run)))))
    };
    let (checks, rules) = time(&plain, &checked(transfers.into_iter()));
    println!(
        "{:20} {checks:>9.1?} to parse and verify, {rules:>9.1?} for the rules",
        "plain transfers"
    );
    let values = expensive_values().into_iter().map(|it| (it, 1));
    for (case, classes) in values.chain(large_schemas().into_iter().map(|it| (it, 48))) {
        let (ledger, first) = block_of(&case, 5, classes, classes + 1);
        let each = steps(&ledger, &first, case.name) - steps(&ledger, &first[..classes], case.name);
        let assets = if classes > 1 { classes } else { BLOCK_STEPS_MAX / each + 1 };
        let (ledger, mut block) = block_of(&case, 5, classes, assets.min(BLOCK_TRANSACTIONS_MAX));
        if let Err(overrun) = decide(&ledger, &block, BLOCK_STEPS_MAX) {
            block.truncate(overrun.steps.len());
        }
        let (own_checks, own_rules) = time(&ledger, &block);
        let ratio = (own_checks + own_rules).div_duration_f64(checks + rules);
        println!(
            "{:20} {own_checks:>9.1?} {own_rules:>9.1?} {ratio:>5.2} times, {} transactions",
            case.name,
            block.len()
        );
    }
}
