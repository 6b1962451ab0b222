//! Reads the transactions of a block as the API of BigchainDB returns it.

use std::collections::HashMap;

use cairn_tables::items::Items;
use serde::Deserialize;
use serde_json::value::RawValue;

/// The content of a block.
pub(super) struct BlockContent {
    /// Each on one line, and after the transactions that it spends from.
    pub(super) transactions: Vec<Vec<u8>>,
    /// The number of elections and votes, which are left out.
    pub(super) elections: u64,
}

#[derive(Deserialize)]
struct ServedBlock<'a> {
    #[serde(borrow)]
    transactions: &'a RawValue,
}

/// The fields that decide whether and when a transaction is sent. The federation checks their types.
#[derive(Deserialize)]
struct Links {
    operation: String,
    #[serde(default)]
    id: serde_json::Value,
    #[serde(default)]
    inputs: serde_json::Value,
}

pub(super) fn read(text: &[u8]) -> Result<BlockContent, String> {
    let block: ServedBlock<'_> = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    let text = unescaped(block.transactions.get());
    let mut items = Items::up_to(text.len(), text.as_bytes());
    let mut links = Vec::new();
    let mut lines = Vec::new();
    let mut elections = 0;
    while let Some(line) = items.next_item().map_err(|error| error.to_string())? {
        let read: Links = serde_json::from_slice(&line).map_err(|error| error.to_string())?;
        if matches!(read.operation.as_str(), "CREATE" | "TRANSFER") {
            links.push(read);
            lines.push(line);
        } else {
            elections += 1;
        }
    }
    let ordered = parents_first(&links).into_iter().map(|at| std::mem::take(&mut lines[at]));
    Ok(BlockContent { transactions: ordered.collect(), elections })
}

/// The indices of the transactions, each after those that it spends from. BigchainDB lists a block in the
/// order of MongoDB, which need not be the order of the decision.
fn parents_first(links: &[Links]) -> Vec<usize> {
    let ids = links.iter().enumerate().filter_map(|(at, it)| Some((it.id.as_str()?, at)));
    let ids: HashMap<&str, usize> = ids.collect();
    let mut order = Vec::new();
    let mut is_seen = vec![false; links.len()];
    // An index, and whether its parents are in the order.
    let mut stack: Vec<_> = (0..links.len()).rev().map(|at| (at, false)).collect();
    while let Some((at, is_ready)) = stack.pop() {
        if is_ready {
            order.push(at);
        } else if !std::mem::replace(&mut is_seen[at], true) {
            stack.push((at, true));
            let inputs = links[at].inputs.as_array().into_iter().flatten();
            let parents =
                inputs.filter_map(|it| ids.get(it["fulfills"]["transaction_id"].as_str()?));
            stack.extend(parents.map(|parent| (*parent, false)));
        }
    }
    order
}

/// The same JSON with characters in place of needless escapes. BigchainDB serves all that is not ASCII as
/// `\uXXXX`, in up to three times the bytes that the client sent. Ids do not depend on escapes.
fn unescaped(mut json: &str) -> String {
    let mut text = String::with_capacity(json.len());
    while let Some(at) = json.find('\\') {
        text.push_str(&json[..at]);
        json = &json[at..];
        // A character has one escape, or a pair of surrogates.
        let decoded = [6, 12].into_iter().filter(|_| json.starts_with("\\u")).find_map(|length| {
            let decoded: char =
                serde_json::from_str(&format!("\"{}\"", json.get(..length)?)).ok()?;
            Some((decoded, length)).filter(|_| decoded > '~')
        });
        let length = decoded.map_or(if json.starts_with("\\\\") { 2 } else { 1 }, |it| it.1);
        match decoded {
            Some((decoded, _)) => text.push(decoded),
            None => text.push_str(&json[..length]),
        }
        json = &json[length..];
    }
    text + json
}

#[cfg(test)]
mod tests {
    use cairn_tables::items::ITEM_BYTES_MAX;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_transaction_of_any_size_is_read() {
        let transaction = |size: usize| {
            format!(r#"{{"operation": "CREATE", "metadata": {{"text": "{}"}}}}"#, "x".repeat(size))
        };
        let vote = r#"{"operation": "VALIDATOR_ELECTION"}"#;
        let small = transaction(1);
        let large = transaction(2 * ITEM_BYTES_MAX);
        let block = format!(r#"{{"height": 5, "transactions": [{small}, {vote}, {large}]}}"#);
        let BlockContent { transactions, elections } = read(block.as_bytes()).unwrap();
        let sizes: Vec<_> = transactions.iter().map(|line| line.len() > ITEM_BYTES_MAX).collect();
        assert_eq!((&*sizes, elections), (&[false, true][..], 1));
    }

    #[test]
    fn only_needless_escapes_become_characters() {
        // `%` stands for the beginning of an escape.
        #[rustfmt::skip]
        let table = [
            ("%0416%00E9 %20ac",  "Жé €"),
            ("%d83d%deb2",        "🚲"),
            ("%d83d%0416",        "%d83dЖ"),
            ("%deb2%d83d",        "%deb2%d83d"),
            ("%0022%005c%001f",   "%0022%005c%001f"),
            (r"\%0416",           r"\%0416"),
            (r#"\\%0416\n\"Ж"#,   r#"\\Ж\n\"Ж"#),
            ("%04ЖЖ %",           "%04ЖЖ %"),
        ];
        for (served, sent) in table {
            assert_eq!(unescaped(&served.replace('%', "\\u")), sent.replace('%', "\\u"));
        }
    }

    #[test]
    fn a_transfer_follows_its_parents() {
        // A word is a transaction: its id, then the ids that it spends from.
        #[rustfmt::skip]
        let table = [
            ("a b c",       "abc"),
            ("ba a",        "ab"),
            ("cb x ba a",   "abcx"),
            ("dbc ca ba a", "acbd"),
            ("bz a",        "ba"),
            ("ab ba",       "ba"),
        ];
        for (listed, sent) in table {
            let transaction = |word: &str| {
                let inputs =
                    word[1..].chars().map(|id| json!({"fulfills": {"transaction_id": id}}));
                json!({"operation": "TRANSFER", "id": word[..1], "inputs": inputs.collect::<Vec<_>>()})
            };
            let block =
                json!({"transactions": listed.split(' ').map(transaction).collect::<Vec<_>>()});
            let lines = read(block.to_string().as_bytes()).unwrap().transactions;
            let id = |line: &Vec<u8>| serde_json::from_slice::<Links>(line).unwrap().id;
            let ids = lines.iter().map(|line| id(line).as_str().unwrap().to_owned());
            assert_eq!(ids.collect::<String>(), sent, "{listed}");
        }
    }
}
