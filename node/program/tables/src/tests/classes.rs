//! Tables with the schema of a class, and with columns for owner and amount.

use super::{Case, check, plan};

pub(super) const SCHEMA: &str = r#"{"properties": {
    "serial": {"type": "string"}, "found": {"type": "string", "title": "Date"}, "grade": {"enum": ["1", "2"]},
    "code": {"type": ["number", "null"]}, "isCut": {"type": "boolean"}, "tags": {"type": "array"},
    "price": {"type": ["number", "string", "null"], "format": "decimal"},
    "either": {"type": ["string", "number"]}, "size": {"additionalProperties": {"type": "string"}},
    "cents": {"type": "string", "format": "decimal", "pattern": "^\\d+\\.\\d{2}$"},
    "local": {"type": "string", "pattern": "^\\d\\d\\.\\d\\d\\.\\d{4}$"},
    "bike": {"properties": {"frame_no": {"type": "string"}}}, "remark": {"type": ["string", "null"]}
}, "required": ["remark"]}"#;

#[test]
fn cells_get_the_types_of_the_schema() {
    #[rustfmt::skip]
    let cases: &[Case<'_>] = &[
        ("serial;grade\n17;1\nA-1;2",       "--class x", Ok("{grade:'1',serial:'17'} {grade:'2',serial:'A-1'}")),
        ("SERIAL;Is cut\n1.10;Yes\n1.1;0",  "--class x", Ok("{isCut:true,serial:'1.10'} {isCut:false,serial:'1.1'}")),
        ("code;either\n007;5\n8,5;6",       "--class x", Ok("{code:7,either:5} {code:8.5,either:6}")),
        ("serial;price\nA;1.234,50\nB;0,1234567890123456789", "--class x", Ok("{price:'1234.50',serial:'A'} {price:'0.1234567890123456789',serial:'B'}")),
        ("found;tags\n31.12.2026;[1]",      "--class x", Ok("{found:'2026-12-31',tags:[1]}")),
        ("serial;price\nA;12.00\nB;1e3",    "--class x", Ok("{price:'12.00',serial:'A'} {price:'1000',serial:'B'}")),
        ("serial;cents\nA;12\nB;1,5",       "--class x", Ok("{cents:'12.00',serial:'A'} {cents:'1.50',serial:'B'}")),
        ("serial;cents\nA;0.1255",          "--class x", Ok("{cents:'0.1255',serial:'A'}")),
        ("serial;local\nA;31.12.2026",      "--class x", Ok("{local:'31.12.2026',serial:'A'}")),
        ("serial;Bike.Frame no\nA;17",      "--class x", Ok("{bike:{frame_no:'17'},serial:'A'}")),
        ("serial;remark\nA;\nB;",           "--class x", Ok("{remark:null,serial:'A'} {remark:null,serial:'B'}")),
        ("a;b\n1;2",       "--class x --field a=size.a", Ok("{b:2,size:{a:'1'}}")),
        ("serial;found\nA;1/2/2026",        "--class x", Err("can mean two days")),
        ("serial;found\nA;46342",           "--class x", Err("may be a date")),
        ("serial;code\nA;1,234",            "--class x", Err("can mean two numbers")),
        ("serial;code\nA;1\nB;n/a",         "--class x", Err("row 3…is no number…--empty")),
        ("serial;code\n4.00638E+12;1",      "--class x", Err("\"serial\", row 2…shortens")),
        ("serial;code\nA;4.00638E+12",      "--class x", Err("\"code\", row 2…shortens")),
        ("serial;code\n#N/A;1",             "--class x", Err("error of a spreadsheet")),
        ("serial;isCut\nA;maybe",           "--class x", Err("neither true nor false")),
        ("serial;tags\nA;red",              "--class x", Err("no JSON")),
        ("serial;Serial\nA;B",              "--class x", Err("two columns become the field")),
    ];
    check(cases, |text| text.as_bytes().to_vec());
}

#[test]
fn owner_and_amount_are_no_data_unless_a_field_asks_for_them() {
    let flags = "--owner-column to --amount-column code";
    #[rustfmt::skip]
    let table = [
        ("a;To;code\n1;007;1 200",                "",              r#"{"a":1}"#),
        ("a;to;code\n1;007;1200.00",              "--class x",     r#"{"a":1,"code":1200}"#),
        ("a;to;code\n1;007;1200",                 "--field to=b",  r#"{"a":1,"b":"007"}"#),
        (r#"[{"a":1.50,"to":"007","code":1200}]"#, "",             r#"{"a":1.50}"#),
        (r#"[{"a":1,"to":"007","code":1.2E3}]"#,   "",             r#"{"a":1}"#),
        (r#"[{"a":1,"to":"007","code":1200.0}]"#,  "",             r#"{"a":1}"#),
    ];
    for (file, more, data) in table {
        let asset = &plan(file.as_bytes(), &format!("{flags} {more}")).unwrap().assets[0];
        let found = (asset.data.as_str(), asset.owner.as_deref(), asset.amount.as_deref());
        assert_eq!(found, (data, Some("007"), Some("1200")), "{file}");
    }
    assert!(plan(b"a;to\n1;x", flags).err().unwrap().contains("no column \"code\""));
}

#[test]
fn an_amount_is_also_a_field_of_the_type_that_the_schema_has() {
    #[rustfmt::skip]
    let table = [
        ("a;cents\n1;12,5",  "--amount-column cents",                 r#"{"a":1,"cents":"12.50"}"#),
        ("a;due\n1;12,50",   "--amount-column due --field due=cents", r#"{"a":1,"cents":"12.50"}"#),
        ("a;serial\n1;12.5", "--amount-column serial",                r#"{"a":1,"serial":"12.5"}"#),
        ("a;price\n1;12.5",  "--amount-column price",                 r#"{"a":1,"price":12.5}"#),
    ];
    for (file, flags, data) in table {
        let asset = &plan(file.as_bytes(), &format!("--class x {flags}")).unwrap().assets[0];
        let amount = asset.amount.as_deref().map(|amount| amount.trim_end_matches('0'));
        assert_eq!((asset.data.as_str(), amount), (data, Some("12.5")), "{file}");
    }
}
