use cairn_ledger::{ids::Height, transaction::Operation};
use serde_json::json;

use super::*;

const ID: &str = "3b5ddc4a5a3e6bd2b3e3d2d5b5b5d3c1f6a3a7c3cbe8e1c4ad0d4c2f4f6f0a11";

#[test]
fn events_of_a_later_version_are_read() {
    let event = json!({
        "event": "transaction", "event_id": "7:2", "height": 7, "index": 2, "id": ID, "asset_id": ID,
        "operation": "SWAP", "status": "refused", "fee": 1,
        "reason": {"code": "SWAP_EXPIRED", "message": "too late", "since": 3},
    });
    let Event::Transaction(read) = serde_json::from_value(event).unwrap() else { panic!() };
    assert_eq!(read.event_id, EventId { height: Height(7), index: Some(2) });
    assert_eq!(read.operation, Some(OperationName::Other("SWAP".to_owned())));
    assert_eq!(read.reason.unwrap().code, ErrorCode::Other("SWAP_EXPIRED".to_owned()));
    let other: Event = serde_json::from_value(json!({"event": "epoch"})).unwrap();
    assert_eq!(other, Event::Other);
}

#[test]
fn an_asset_is_read_with_its_data_unchanged() {
    let moment = r#""height":1,"index":0,"time_ms":5"#;
    let text = format!(
        concat!(
            r#"{{"id":"{id}","data":{{"n":1.50}},"metadata":null,"issuers":["a"],"amount":"1","#,
            r#""created":{{{moment}}},"last_transaction":{{"id":"{id}","operation":"CREATE","#,
            r#""metadata":{{"k":1E3}},{moment}}},"holders":[{{"transaction_id":"{id}","#,
            r#""output_index":0,"public_keys":["a"],"amount":"1"}}],"holders_complete":true,"as_of":1}}"#,
        ),
        id = ID,
        moment = moment,
    );
    let asset: AssetNow = serde_json::from_str(&text).unwrap();
    assert_eq!(asset.last_transaction.operation, Operation::Create.into());
    // The text is the answer of an earlier validator, which lacks these fields.
    let added = r#""kind":"asset","class":null,"parents":[],"files":[],"last_transaction""#;
    let text = text.replace(r#""last_transaction""#, added);
    assert_eq!(serde_json::to_string(&asset).unwrap(), text);
}

#[test]
fn a_status_needs_exactly_the_fields_that_all_released_versions_have() {
    let parse = |text| serde_json::from_str::<serde_json::Map<_, _>>(text).unwrap();
    let oldest = parse(include_str!("../released/02436c9-status.json"));
    let newest = parse(include_str!("../released/fca89d8-status.json"));
    assert_eq!(serde_json::from_value::<NodeStatus>(json!(oldest)).unwrap().protocol, 0);
    let written = json!(serde_json::from_value::<NodeStatus>(json!(newest)).unwrap());
    for (name, value) in &newest {
        assert_eq!(written.get(name), Some(value), "{name}");
        let mut others = newest.clone();
        others.remove(name);
        let is_needed = oldest.get(name).is_some_and(|value| !value.is_null());
        assert_eq!(
            serde_json::from_value::<NodeStatus>(json!(others)).is_err(),
            is_needed,
            "{name}"
        );
    }
}

#[test]
fn responses_of_the_oldest_version_are_read() {
    let status = include_str!("../released/02436c9-v2-status.json");
    assert_eq!(serde_json::from_str::<Status>(status).unwrap().chain, "dev");
    let problem = json!({
        "code": "NOT_FOUND", "detail": "Not found", "request_id": "e6f66d5d1c9d89a2", "status": 404,
        "title": "there is no such thing", "type": "about:blank",
    });
    assert_eq!(serde_json::from_value::<Problem>(problem).unwrap().code, ErrorCode::NotFound);
}
