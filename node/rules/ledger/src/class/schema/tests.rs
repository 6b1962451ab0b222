use super::*;
use crate::json::Strictness;

fn read(schema: &str) -> Result<Schema, Refusal> {
    let value = json::parse(schema.as_bytes(), Strictness::Strict).unwrap();
    Schema::read(Field::root(&value, "schema"))
}

#[test]
fn each_keyword_accepts_and_refuses_as_json_schema_does() {
    #[rustfmt::skip]
    let table = [
        (r#"{"type":"integer"}"#,                  "[1, 1.0, -0, 1e3, 123456789012345678901234567890]", r#"[1.5, "1", true, null]"#),
        (r#"{"type":["number","null"]}"#,          "[1, 1.5, null]",              r#"["1", [], {}, false]"#),
        (r#"{"enum":["D",0,2.5,null]}"#,           r#"["\u0044", -0.0, 2.50, null]"#, r#"["d", "0", false, [], "null"]"#),
        (r#"{"enum":[1,2],"const":2}"#,            "[2, 2.0]",                    "[1, 3]"),
        (r#"{"minLength":2,"maxLength":3}"#,       r#"["ab", "💎💎💎", 7]"#,       r#"["💎", "abcd"]"#),
        (r#"{"minItems":1,"maxItems":2}"#,         r#"[[1], [1, 2], ""]"#,        "[[], [1, 2, 3]]"),
        (r#"{"minimum":0.5,"maximum":9007199254740991}"#, r#"[0.5, 9007199254740991, "0"]"#, "[0.49, 9007199254740992, 9007199254740993]"),
        (r#"{"exclusiveMinimum":0,"exclusiveMaximum":1}"#, "[1e-300, 0.99]",      "[0, -0.0, 1]"),
        (r#"{"items":{"type":"boolean"}}"#,        "[[], [true], 1]",             "[[true, 1]]"),
        (r#"{"required":["a"]}"#,                  r#"[{"a":null}, []]"#,         r#"[{}, {"b":1}]"#),
        (r#"{"properties":{"a":true},"additionalProperties":false}"#, r#"[{}, {"a":1}]"#, r#"[{"a":1,"b":1}]"#),
    ];
    for (text, valid, invalid) in table {
        let schema = read(text).unwrap();
        for (values, fits) in [(valid, true), (invalid, false)] {
            let values = json::parse(values.as_bytes(), Strictness::Strict).unwrap();
            for value in values.as_array().unwrap() {
                assert_eq!(
                    schema.check_at(value, &Path::Root("it"), &[]).is_ok(),
                    fits,
                    "{text} {value:?}"
                );
            }
        }
    }
}

#[test]
fn a_refusal_names_the_field_and_the_keyword() {
    let schema = read(r#"{"required":["a"],"properties":{"a":{"items":{"maximum":3}}}}"#).unwrap();
    let refusal = |data: &str| {
        let data = json::parse(data.as_bytes(), Strictness::Strict).unwrap();
        schema.check(&data, "asset.data").unwrap_err().to_string()
    };
    let expected = "`asset.data.a[1]` must be at most 3 (`maximum` in the schema of the class)";
    assert_eq!(refusal(r#"{"a":[1,4]}"#), expected);
    assert!(refusal("null").starts_with("`asset.data.a` must be present (`required`"));
}

#[test]
fn a_keyword_that_would_not_be_enforced_is_refused() {
    for (text, expected) in [
        (
            r#"{"properties":{"a":{"pattern":"x"}}}"#,
            "`schema.properties.a` has no member `pattern`",
        ),
        (r#"{"type":"text"}"#, "`schema.type` must be one of"),
        (r#"{"type":[]}"#, "`schema.type` must be one of"),
        (r#"{"items":[{}]}"#, "`schema.items` must be an object"),
        (r#"{"enum":[{}]}"#, "`schema.enum[0]` must be a string"),
        (r#"{"maximum":9007199254740992}"#, "`schema.maximum` must be a number between"),
    ] {
        let refusal = read(text).unwrap_err().to_string();
        assert!(refusal.starts_with(expected), "{refusal}");
    }
}
