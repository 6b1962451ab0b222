//! Reads paginated responses of API v2: each page contains the cursor of the next.

use serde::Deserialize;
use serde_json::value::RawValue;

use super::{
    client::{Client, query},
    json::Json,
    print::Row,
};
use cairn_base::exit::Failure;

/// One page of results.
#[derive(Debug, Deserialize)]
pub(super) struct ResultPage {
    pub(super) items: Vec<Box<RawValue>>,
    /// Cursor of the next page; `None` on the last one.
    #[serde(rename = "next_cursor", default)]
    pub(super) next: Option<String>,
    /// The index that served the page, if `explain` was requested.
    #[serde(default)]
    pub(super) explain: Option<Box<RawValue>>,
}

impl ResultPage {
    /// The index of the first item with this property.
    pub(super) fn position(&self, has: impl Fn(&Json) -> bool) -> Option<usize> {
        let parsed = |item: &RawValue| Json::parse(item.get().as_bytes()).unwrap_or_default();
        self.items.iter().position(|item| has(&parsed(item)))
    }

    /// Converts the items to rows.
    pub(super) fn rows(&self, lines: impl Fn(&Json) -> Vec<Vec<String>>) -> Vec<Row> {
        self.items.iter().map(|item| Row::raw(item, &lines)).collect()
    }
}

/// Iterates over the pages of one query.
pub(super) struct Pages<'a> {
    client: &'a Client,
    path: &'a str,
    pairs: Vec<(&'static str, String)>,
    done: bool,
}

impl<'a> Pages<'a> {
    pub(super) fn new(
        client: &'a Client,
        path: &'a str,
        pairs: Vec<(&'static str, String)>,
    ) -> Self {
        Self { client, path, pairs, done: false }
    }

    /// Changes a query parameter for the following pages.
    pub(super) fn set(&mut self, name: &'static str, value: String) {
        self.pairs.retain(|(known, _)| *known != name);
        self.pairs.push((name, value));
    }

    /// Fetches the next page; `None` after the last.
    pub(super) fn next(&mut self) -> Result<Option<ResultPage>, Failure> {
        if self.done {
            return Ok(None);
        }
        let answer = self.client.get(&format!("{}{}", self.path, query(self.pairs.clone())))?;
        let page: ResultPage = serde_json::from_slice(&answer.body).map_err(|error| {
            Failure::general(format!("{} returned an invalid page: {error}", answer.url))
        })?;
        let next = &page.next;
        let before = self.pairs.iter().find(|(name, _)| *name == "cursor").map(|(_, at)| at);
        if next.is_some() && next.as_ref() == before {
            let url = &answer.url;
            return Err(Failure::general(format!("{url} returned the same page twice")));
        }
        match next.clone() {
            Some(cursor) => self.set("cursor", cursor),
            None => self.done = true,
        }
        Ok(Some(page))
    }
}

#[cfg(test)]
mod tests {
    use super::{super::stub::Stub, *};

    #[test]
    fn pages_are_read_until_there_is_no_cursor() {
        let stub = Stub::start(vec![
            (200, r#"{"as_of":3,"items":[1,2],"next_cursor":"a+b"}"#),
            (200, r#"{"as_of":3,"items":[3],"next_cursor":null}"#),
        ]);
        let client = stub.client();
        let mut pages = Pages::new(&client, "/x", vec![("limit", "2".to_owned())]);
        assert_eq!(pages.next().unwrap().unwrap().items.len(), 2);
        assert_eq!(pages.next().unwrap().unwrap().items.len(), 1);
        assert!(pages.next().unwrap().is_none());
        assert_eq!(stub.asked(), ["GET /x?limit=2", "GET /x?limit=2&cursor=a%2Bb"]);
    }

    #[test]
    fn a_repeated_cursor_is_an_error() {
        let page = (200, r#"{"items":[1],"next_cursor":"a"}"#);
        let stub = Stub::start(vec![page, page]);
        let client = stub.client();
        let mut pages = Pages::new(&client, "/x", Vec::new());
        pages.next().unwrap();
        assert!(pages.next().unwrap_err().message.contains("same page twice"));
    }
}
