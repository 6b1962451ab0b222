//! Tests the semantics of filters, and invalid ones.

use cairn_ledger::{
    class::Class,
    json::{self, Strictness},
};
use proptest::prelude::*;

use super::*;

const CAR: &str = r#"{"kind":"car","model":"Tango","km":1000,"big":9007199254740993,"on":true,
    "none":null,"empty":[],"tags":["a",["b",{"c":1}]],"parts":[{"n":1},{"n":[2,"x"]}],"a key":"é",
    "log":"x","log.level":"warn","user":{"home.city":"Ulm"},"No.":7,"a.$cairn-sealed":1}"#;
const NOTE: &str = r#"{"km":"far","at":-0.0,"e":1e2}"#;

fn holds(text: &str) -> bool {
    let asset = json::parse(CAR.as_bytes(), Strictness::Strict).unwrap();
    let metadata = json::parse(NOTE.as_bytes(), Strictness::Strict).unwrap();
    let content = RowContent { asset: Some(&asset), metadata: Some(&metadata) };
    Filter::parse(text).unwrap_or_else(|error| panic!("{text}: {error}")).holds(&content)
}

#[test]
fn conditions_hold_as_they_are_documented() {
    #[rustfmt::skip]
    let table = [
        (r#"asset.kind = "car""#,                         true,  "a string"),
        (r#"asset.kind = "Car""#,                         false, "by its case"),
        (r#"asset.kind != "Car""#,                        true,  "not that string"),
        (r#"asset.nothing != 1"#,                         true,  "not that, where nothing is"),
        (r#"asset.nothing = null"#,                       false, "nothing is not null"),
        (r#"asset.none = null"#,                          true,  "null is"),
        (r#"exists asset.none"#,                          false, "null is not there"),
        (r#"exists asset.parts"#,                         true,  "objects are"),
        (r#"exists asset.empty"#,                         false, "an empty array has nothing"),
        (r#"exists asset"#,                               true,  "the whole"),
        (r#"asset.on = true"#,                            true,  "a truth"),
        (r#"asset.on = 1"#,                               false, "is no number"),
        (r#"asset.km = 1e3"#,                             true,  "numbers by their value"),
        (r#"asset.km = "1000""#,                          false, "and not as strings"),
        (r#"asset.km >= 1000 and asset.km <= 1000"#,      true,  "ends of ranges"),
        (r#"asset.km > 1000 or asset.km < 1000"#,         false, "beyond them"),
        (r#"metadata.km > 1"#,                            false, "a string is not beyond a number"),
        (r#"metadata.km > "e" and metadata.km < "g""#,    true,  "strings have an order"),
        (r#"asset.big = 9007199254740992"#,               false, "the same double, other digits"),
        (r#"asset.big = 9007199254740993"#,               true,  "all digits"),
        (r#"asset.big > 9007199254740992"#,               true,  "in a range, too"),
        (r#"asset.big < 9007199254740993"#,               false, "not below itself"),
        (r#"asset.big = 9007199254740992.0"#,             true,  "a fraction is a double"),
        (r#"metadata.at = 0"#,                            true,  "minus zero is zero"),
        (r#"metadata.e = 100"#,                           true,  "exponents"),
        (r#"asset.model ^= "Tan""#,                       true,  "how it begins"),
        (r#"asset.model ^= """#,                          true,  "every string begins with nothing"),
        (r#"asset.km ^= """#,                             false, "a number does not"),
        (r#"asset.tags = "b""#,                           true,  "arrays are looked through"),
        (r#"asset.tags.c = 1"#,                           true,  "on the way, too"),
        (r#"asset.parts.n = "x" and asset.parts.n = 1"#,  true,  "any element"),
        (r#"asset.parts.n != 1"#,                         false, "no element"),
        (r#"asset."a key" = "\u00e9""#,                   true,  "keys and strings as JSON spells them"),
        (r#"asset.log.level = "warn""#,                   true,  "a name with dots"),
        (r#"asset."log.level" = "warn""#,                 true,  "in quotes, too"),
        (r#"asset.log = "x""#,                            true,  "beside its beginning"),
        (r#"asset."parts.n" = 1"#,                        true,  "nested names by one with dots"),
        (r#"asset."user.home".city = "Ulm""#,             true,  "wherever the dots are"),
        (r#"exists asset.user.home"#,                     true,  "the object that it stands for"),
        (r#"exists asset.user.hom"#,                      false, "by whole parts"),
        (r#"asset.user.home = "Ulm""#,                    false, "which is not its value"),
        (r#"asset."No." = 7 and not exists asset.No"#,    true,  "a name that ends with a dot"),
        (r#"exists asset.a."$cairn-sealed""#,             false, "no data passes for a marker"),
        (r#"not not asset.on = true"#,                    true,  "twice not"),
        (r#"asset.on=false or asset.on=true and asset.km=1"#, false, "and binds more than or"),
        (r#"(asset.on=true or asset.on=true) and not(asset.km=1)"#, true, "unless in parentheses"),
        ("\n asset.kind\t=\"car\"  ",                     true,  "space does not matter"),
        ("asset.kind\u{a0}=\u{200b} \"car\"\u{feff}",      true,  "nor do blanks of web pages"),
        (r#"ASSET.kind = "car" AND NOT asset.km < 1 Or EXISTS asset.x"#, true, "words in any case"),
        (r#"asset.on = TRUE && asset.none = Null || asset.km = 1"#, true, "as programmers write"),
        ("asset.kind = 'car' and asset.model = “Tango”",  true,  "other quotes"),
        ("asset.kind <> 'van' and asset.km == 1000 and asset.km ≥ 1000", true, "other operators"),
        ("asset.'a key' = „é“",                           true,  "keys, too"),
    ];
    for (text, expected, why) in table {
        assert_eq!(holds(text), expected, "{text}: {why}");
    }
}

#[test]
fn what_is_no_condition_is_told_with_its_place() {
    let deep = "(".repeat(40) + "asset.a = 1";
    let many = vec!["asset.a = 1"; 33].join(" or ");
    let long = format!("asset.a = \"{}\"", "x".repeat(5000));
    let far = format!("asset.a < \"{}\"", "x".repeat(201));
    #[rustfmt::skip]
    let table = [
        ("",                       1,   "a path: asset or metadata, then \".\" and a key"),
        ("asset.a",                8,   "one of = != < <= > >= ^="),
        ("asset.a = ",             11,  "a string in \"\", a number, true, false or null"),
        ("asset.a = car",          11,  "a string in \"\", a number, true, false or null"),
        ("asset.a = NaN",          11,  "a string in \"\", a number, true, false or null"),
        ("asset.a = 01",           11,  "a string in \"\", a number, true, false or null"),
        ("asset.a = \"x",          11,  "a string that ends with \""),
        ("asset.a = 'x",           11,  "a string that ends with its closing quote"),
        (r#"asset.a = "\x""#,      11,  "a string as JSON spells it"),
        ("asset.a < true",         11,  "a number or a string"),
        ("asset.a ^= 1",           12,  "a string"),
        ("asset.é\u{301} = 1",     8,   "one of = != < <= > >= ^="),
        ("asset.1 = 1",            7,   "a key: letters, digits, _ and -, or any string in \"\""),
        ("asset.a = 1 asset.b = 2", 13, "\"and\", \"or\" or the end"),
        ("(asset.a = 1",           13,  "\"and\", \"or\" or \")\""),
        ("owner = 1",              1,   "a path: asset or metadata, then \".\" and a key"),
        (&deep,                    18,  "at most 16 levels of \"not\" and \"(\""),
        (&many,                    481, "at most 32 comparisons"),
        (&long,                    1,   "the text has 5012 bytes, at most 4096 fit"),
        (&far,                     11,  "a string of at most 200 bytes, or = and a longer one"),
    ];
    for (text, at, wanted) in table {
        let expected = FilterError { at, wanted: wanted.to_owned() };
        assert_eq!(Filter::parse(text), Err(expected), "{text:.60}");
    }
}

#[test]
fn paths_are_read_and_written() {
    for text in ["asset", "metadata.a.b-c._d", r#"asset."a \"key".b"#, r#"asset."1""#, "asset.ключ"]
    {
        assert_eq!(Path::parse(text).unwrap().to_string(), text);
    }
    let error = Path::parse("asset.a b").unwrap_err();
    assert_eq!(error.to_string(), "at character 9: \".\" and a key, or the end");
    assert!(Path::parse("asset metadata").is_err());
    assert!(Path::parse("asset.").is_err());
}

fn class_with(data_schema: &str) -> String {
    let issuer = cairn_store::testing::key(1).public();
    format!(
        r#"{{"name":"a","version":1,"administrators":[],"issuers":["{issuer}"],"data_schema":{data_schema}}}"#
    )
}

/// A filter with the types of the first version, and its contradictions.
fn checked(text: &str, versions: &[String]) -> (Filter, Vec<Contradiction>) {
    let parse = |version: &String| Class::parse(version.as_bytes()).unwrap();
    let all = crate::Selection::all(crate::Rows::Assets, cairn_ledger::ids::Height(0));
    let mut selection = crate::Selection { filter: Some(Filter::parse(text).unwrap()), ..all };
    selection.apply_types(versions.first().map(parse).as_ref());
    let versions = Vec::from_iter(versions.iter().map(|it| ClassSchemas::new(parse(it), it)));
    let contradictions = selection.contradictions(&versions);
    (selection.filter.unwrap(), contradictions)
}

/// That filter, or why it is refused.
fn typed(text: &str, versions: &[String]) -> Result<Filter, String> {
    let (filter, contradictions) = checked(text, versions);
    contradictions.into_iter().next().map_or(Ok(filter), |contradiction| Err(contradiction.why))
}

fn with_row<T>(data: &str, read: impl FnOnce(&RowContent<'_>) -> T) -> T {
    let asset = json::parse(data.as_bytes(), Strictness::Strict).unwrap();
    read(&RowContent { asset: Some(&asset), metadata: None })
}

#[test]
fn a_declared_time_takes_the_shared_forms_and_no_others() {
    let times = [
        "2027-01-03T16:00:00Z",
        "2027-01-04T02:00:00Z",
        "2027-01-04T09:30[Europe/Paris]",
        "2027-01-04T14:00:00Z",
        "2027-01-04T20:00:00Z",
    ];
    #[rustfmt::skip]
    let table = [
        (r#"= "2027-01-04[Asia/Tokyo]""#,          Some(4)),
        (r#"= "2027-01-04""#,                      Some(4)),
        (r#"<= "2027-01-03""#,                     Some(1)),
        (r#"> "2027-01-04[+09:00]""#,              Some(1)),
        (r#">= "2027-01-04T09:00[Europe/Paris]""#, Some(3)),
        (r#"= "2027-01-04T08:30:00Z""#,            Some(1)),
        (r#"> "1969-12-31T23:59:59Z""#,            Some(5)),
        (r#">= 1799049600000"#,                    Some(3)),
        (r#">= "1799049600000""#,                  Some(3)),
        (r#">= 1799049600"#,                       None),
        (r#">= "2027-01-04T09:00[Nowhere/Land]""#, None),
        (r#">= "2027-03-28T02:30[Europe/Paris]""#, None),
        (r#">= "2027-01-04 09:00:00 UTC""#,        Some(2)),
        (r#">= "2027-01-04 09:00:00 CST""#,        None),
        (r#"< "2027-1-4""#,                        None),
        (r#"= "04.01.2027""#,                      None),
        (r#">= "2027/01/01""#,                     None),
        (r#">= "yesterday""#,                      None),
    ];
    let schemas = [
        r#"{"properties":{"time":{"type":"string","format":"date-time"}}}"#,
        r#"{"patternProperties":{"^ti":{"format":"date-time"}}}"#,
        r#"{"properties":{"time":{"type":"string"}},"if":{"required":["time"]},"then":{"properties":{"time":{"format":"date-time"}}}}"#,
    ];
    for schema in schemas {
        let class = [class_with(schema)];
        for (test, expected) in table {
            let count = typed(&format!("asset.time {test}"), &class).ok().map(|filter| {
                let rows = times.iter().map(|time| format!(r#"{{"time":"{time}"}}"#));
                rows.filter(|data| with_row(data, |row| filter.holds(row))).count()
            });
            assert_eq!(count, expected, "{test} under {schema}");
        }
    }
    let filter = typed(r#"asset.time >= "2027-01-04T09:00[Europe/Paris]""#, &[]).unwrap();
    assert!(with_row(r#"{"time":"2027-01-04T08:30:00Z"}"#, |row| filter.holds(row)));
    let unknown = typed(r#"asset.time >= "2027-01-04T09:00[Nowhere/Land]""#, &[]);
    assert!(unknown.unwrap_err().contains("the zone Nowhere/Land is unknown"));
}

#[test]
fn a_field_or_a_literal_that_contradicts_the_class_is_refused() {
    let class = class_with(
        r##"{"additionalProperties":false,"properties":{
            "km":{"type":"integer"},"no":{"type":"string"},"paid":{"type":"boolean"},"free":{},
            "fee":{"type":"string","format":"decimal"},"due":{"type":"string","format":"date"},
            "state":{"anyOf":[{"enum":["new","sold"]},{"type":"null"}]},
            "tags":{"type":"array","items":{"type":"string"}},"log.level":{"type":"string"},
            "part":{"$ref":"#/$defs/part"}},
            "$defs":{"part":{"type":"object","properties":{"kg":{"type":"number"},"part":{"$ref":"#/$defs/part"}}}}}"##,
    );
    #[rustfmt::skip]
    let table = [
        (r#"asset.km > 5 and asset.no ^= "A" and asset.paid = true"#, ""),
        (r#"asset.free = 1 or asset.free.x = "a" or metadata.x = 1"#, ""),
        (r#"asset.fee > 5 and asset.fee < "7.50""#,                   ""),
        (r#"asset.due >= "2027-01" and asset.due != "2027-01-31""#,   ""),
        (r#"asset.state = "new" or asset.state = null"#,              ""),
        (r#"asset.tags = "a" and asset.part.part.kg < 1"#,            ""),
        (r#"asset.log.level = "warn" and exists asset.log"#,          ""),
        (r#"asset.km = 17 or asset.km = "17" or asset.km = """#,      ""),
        (r#"exists asset."$cairn-erased""#,                           ""),
        (r#"asset.colour = "red""#,          "allows no field asset.colour"),
        (r#"not exists asset.KM"#,           "allows no field asset.KM"),
        (r#"asset.km.x = 1"#,                "allows no field asset.km.x"),
        (r#"asset.data.km = 1"#,             "write asset.km"),
        (r#"asset.km = "17""#,               "has numbers"),
        (r#"asset.km = 1 or asset.km = "2""#, "has numbers"),
        (r#"asset.km != null"#,              "has no null"),
        (r#"asset.part.part.kg ^= "1""#,     "has numbers"),
        (r#"asset.no = 17"#,                 "has texts"),
        (r#"asset.tags > 1"#,                "has texts"),
        (r#"asset."log".level = 3"#,         "has texts"),
        (r#"asset.paid = "true""#,           "has true or false"),
        (r#"asset.fee > "20,5""#,            "has decimal numbers"),
        (r#"asset.due < "31.01.2027""#,      "has dates"),
        (r#"asset.due = "2027-01""#,         "has dates"),
        (r#"asset.state = "Sold""#,          "does not allow this value"),
        (r#"asset.part = 1"#,                "name a field within it"),
    ];
    for (text, cause) in table {
        let why = typed(text, std::slice::from_ref(&class)).err().unwrap_or_default();
        assert!(why.contains(cause) && why.is_empty() == cause.is_empty(), "{text}: {why}");
    }
    let earlier = class_with(r#"{"properties":{"km":{"type":"string"},"no":{"type":"string"}}}"#);
    let versions = [class, earlier];
    assert!(typed(r#"asset.km = "17" and asset.colour = "red""#, &versions).is_ok());
    assert!(typed("asset.no = 17", &versions).is_err());
}

const OPEN_SCHEMA: &str = r#"{"properties":{"seq":{"type":"integer"},"kg":{"type":["integer","number"]},
    "action":{"enum":["login","logout"]},"level":{"const":"Low"},"log":{"type":"string"},"log.level":{},
    "labels":{"additionalProperties":{"type":"string"}},"http.codes":{"items":{"type":"integer"}},
    "user":{"properties":{"role":{"enum":["a"]},"since":{"format":"date-time"}}}}}"#;

#[test]
fn a_class_that_allows_other_fields_refuses_contradictions_too() {
    #[rustfmt::skip]
    let table = [
        (r#"asset.seq = 1.0 or asset.seq > 1.5 or asset.kg = 1.5"#,    ""),
        (r#"asset.action ^= "logo" or asset.log ^= "Log""#,            ""),
        (r#"asset.log.level = 1 or asset.labels."k8s.io/app" = "a""#,  ""),
        (r#"asset.user.name = "bob" or asset.other.x = 1"#,            ""),
        (r#"exists asset.seq."$cairn-sealed""#,                        ""),
        (r#"metadata.stand_in.events > 0 or metadata.stand_in = 1"#,   ""),
        (r#"metadata.stand_in.original.text ^= "x""#,                  ""),
        (r#"asset.seq.x = 1"#,                  "asset.seq has no fields"),
        (r#"exists asset.action.x.y"#,          "asset.action has no fields"),
        (r#"asset.action ^= "Log""#,            "that begins so"),
        (r#"asset.action ^= "Lo""#,             "that begins so"),
        (r#"asset.seq = 1.5"#,                  "has whole numbers"),
        (r#"asset.http.codes != 0.5"#,          "has whole numbers"),
        (r#"metadata.stand_in.events > "0""#,   "is a number"),
        (r#"metadata.stand_in.code = 1"#,       "is a text"),
        (r#"metadata.stand_in.event > 0"#,      "a stand-in has no field"),
    ];
    for (text, cause) in table {
        let why = typed(text, &[class_with(OPEN_SCHEMA)]).err().unwrap_or_default();
        assert!(why.contains(cause) && why.is_empty() == cause.is_empty(), "{text}: {why}");
    }
    assert!(typed(r#"metadata.stand_in.events > "0""#, &[]).is_err());
    let versions = [class_with(OPEN_SCHEMA), class_with("{}")];
    assert!(
        typed(r#"asset.seq.x = 1 or asset.seq = 1.5 or asset.action ^= "L""#, &versions).is_ok()
    );
}

#[test]
fn a_row_with_the_value_refutes_a_contradiction_unless_the_literal_is_malformed() {
    let row = r#"{"user.role":"root","seq.x":2,"user.since":"z"}"#;
    #[rustfmt::skip]
    let table = [
        (r#"asset."user.role" = "root""#,     true),
        (r#"asset.user.role != "root""#,      true),
        (r#"asset.seq.x = 1"#,                true),
        (r#"asset.user.role = "Root""#,       false),
        (r#"asset.user.since > "yesterday""#, false),
    ];
    for (text, expected) in table {
        let refutation = checked(text, &[class_with(OPEN_SCHEMA)]).1.remove(0).refutation;
        let is_refuted = refutation.is_some_and(|it| with_row(row, |row| it.holds(row)));
        assert_eq!(is_refuted, expected, "{text}");
    }
}

#[test]
fn only_a_time_is_compared_with_a_time_and_a_stand_in_without_one_is_reported_apart() {
    const STAND_IN: &str = r#"{"stand_in":{"events":1}}"#;
    // Whether the row matches, is malformed, or is an unseen stand-in.
    #[rustfmt::skip]
    let table = [
        (r#"{"time":"2027-01-04 09:30:00 +0100"}"#, "null",   [true,  false, false]),
        (r#"{"time":"2027-01-04 09:30:00 +0000"}"#, "null",   [false, false, false]),
        (r#"{"time":"04/Jan/2027:09:30:00"}"#,      "null",   [false, true,  false]),
        (r#"{"time":1799055000}"#,                  "null",   [false, true,  false]),
        (r#"{"time":""}"#,                          "null",   [false, false, false]),
        (r#"{"n":1}"#,                              "null",   [false, false, false]),
        (r#"{"time":""}"#,                          STAND_IN, [false, false, true]),
        (r#"{"time":"soon"}"#,                      STAND_IN, [false, false, true]),
        (r#"{"n":1}"#,                              STAND_IN, [false, false, true]),
        (r#"{"time":"2027-01-04T08:00:00Z"}"#,      STAND_IN, [true,  false, false]),
    ];
    for schema in ["{}", r#"{"properties":{"time":{"format":"date-time"}}}"#] {
        let filter =
            typed(r#"asset.time <= "2027-01-04T09:00:00Z""#, &[class_with(schema)]).unwrap();
        let unseen_filters = UnseenFilters::of(&filter).unwrap();
        for (data, metadata, expected) in table {
            let [asset, metadata] =
                [data, metadata].map(|it| json::parse(it.as_bytes(), Strictness::Strict).unwrap());
            let row = RowContent { asset: Some(&asset), metadata: Some(&metadata) };
            let unseen = unseen_filters.judge(&row);
            let found = [filter.holds(&row), unseen.malformed, unseen.stand_ins];
            assert_eq!(found, expected, "{data} with {metadata:?} under {schema}");
        }
    }
}

#[test]
fn a_row_is_unseen_if_a_hidden_or_malformed_value_could_decide() {
    #[rustfmt::skip]
    let table = [
        ("asset.price > 20",                    r#"{"price":"25.50"}"#,             (false, true)),
        ("not asset.price = 25.5",              r#"{"price":"25.50"}"#,             (false, true)),
        ("asset.price > 30",                    r#"{"price":"25.50"}"#,             (false, false)),
        ("asset.price > 20",                    r#"{"price":"dear"}"#,              (false, false)),
        ("asset.price > 20",                    r#"{"price":25}"#,                  (false, false)),
        (r#"asset.n = 17 or asset.n = "17""#,   r#"{"n":"17"}"#,                    (false, false)),
        (r#"asset."user.name" = "bob""#,        r#"{"user":{"$cairn-sealed":true}}"#, (true, false)),
    ];
    for (text, data, expected) in table {
        let filters = UnseenFilters::of(&Filter::parse(text).unwrap()).unwrap();
        let unseen = with_row(data, |row| filters.judge(row));
        assert_eq!((unseen.sealed, unseen.malformed), expected, "{text} for {data}");
    }
}

proptest! {
    #[test]
    fn any_text_is_a_condition_or_an_error(
        text in "\\PC{0,60}",
        near in r#"(asset|metadata|\.a|\."é\\"|"|and|or|not|exists|\(|\)|=|<|\^=| |1|-|true){0,20}"#,
    ) {
        for text in [text, near] {
            if let Err(error) = Filter::parse(&text) {
                prop_assert!(error.at <= text.chars().count() + 1);
            }
            let _ = Path::parse(&text);
        }
    }
}
