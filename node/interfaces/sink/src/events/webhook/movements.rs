//! Delivers the feed of a gateway in place of the ledger's events.
//!
//! The gateway's cursor is saved after each page, so a killed process repeats at most one page. No movement becomes a
//! dead letter, because the receiver's books would have a gap.

use std::{fs, path::PathBuf, sync::Arc, time::Duration};

use cairn_base::{backoff::jitter, terminal::harmless};
use cairn_feed::{Reporter, Request, SinkError, Transport};
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use tokio::time::sleep;

use super::{
    BACKOFF, GONE, Settings,
    endpoint::Endpoint,
    files::{self, failed},
};
use crate::{
    events::{Selection, Start},
    supervisor::retry,
};

/// The pause after a page that has reached the end of the feed.
const PAUSE: Duration = Duration::from_millis(500);

/// A gateway waits ten seconds for its index.
const PAGE_TIMEOUT: Duration = Duration::from_secs(60);
const PAGE_BYTES_MAX: usize = 32 << 20;

/// A webhook for movements.
pub(crate) struct Movements<'a> {
    pub(crate) settings: &'a Settings,
    /// Parameters of the gateway's route, such as `prefix=customers:`.
    pub(crate) query: &'a str,
    /// The replicas of the gateway.
    pub(crate) gateways: Vec<Arc<dyn Transport>>,
    pub(crate) reporter: &'a Reporter,
    pub(crate) once: bool,
    pub(crate) rewind: bool,
}

#[derive(Deserialize)]
struct Page {
    items: Vec<Box<RawValue>>,
    next: Option<String>,
    cursor: String,
    #[serde(default)]
    restored: Vec<Box<RawValue>>,
    #[serde(default)]
    erased_names: u64,
}

#[derive(Deserialize)]
struct Movement {
    id: String,
    time: String,
}

#[derive(Default, Deserialize)]
struct Problem {
    code: String,
    detail: String,
}

#[derive(Serialize)]
struct Envelope<'a> {
    specversion: &'a str,
    id: &'a str,
    source: &'a str,
    r#type: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    time: Option<&'a str>,
    datacontenttype: &'a str,
    data: &'a RawValue,
}

impl Movements<'_> {
    /// Runs until it fails, or with `once` to the present end of the feed.
    pub(crate) async fn run(&self) -> Result<(), SinkError> {
        let directory = self.checked_directory()?;
        let endpoint = Endpoint::new(self.settings.target()?)?;
        fs::create_dir_all(&directory).map_err(failed(&directory))?;
        let _lock = files::lock(&directory.join("lock"))?;
        let path = directory.join("movements.json");
        let mut cursor = if path.try_exists().map_err(failed(&path))? {
            Some(files::read_json::<String>(&path)?)
        } else {
            (self.settings.from == Start::Now).then(|| "now".to_owned())
        };
        let erased_path = directory.join("erased-names.json");
        let has_told = erased_path.try_exists().map_err(failed(&erased_path))?;
        let mut erased: u64 = if has_told { files::read_json(&erased_path)? } else { 0 };
        let mut rewind = self.rewind;
        loop {
            let page =
                retry(self.reporter, self.once, || self.page(cursor.as_deref(), rewind)).await?;
            rewind = false;
            for (at, data) in page.restored.iter().enumerate() {
                let id = format!("restored-{at}-{}", cursor.as_deref().unwrap_or_default());
                self.deliver(&endpoint, &id, "io.cairndb.chain.restored", None, data).await?;
            }
            // Only a restore lowers the number.
            if page.erased_names > erased || !page.restored.is_empty() && page.erased_names < erased
            {
                erased = page.erased_names;
                let data = to_raw_value(&serde_json::json!({ "erased_names": erased }));
                let (id, data) = (format!("erased-names-{erased}"), data.map_err(SinkError::stop)?);
                self.deliver(&endpoint, &id, "io.cairndb.names.erased", None, &data).await?;
                retry(self.reporter, self.once, || {
                    files::replace(&erased_path, erased.to_string())
                })
                .await?;
            }
            for data in &page.items {
                let Movement { id, time } =
                    serde_json::from_str(data.get()).map_err(SinkError::stop)?;
                self.deliver(&endpoint, &id, "io.cairndb.movement", Some(&time), data).await?;
            }
            if cursor.as_ref() != Some(&page.cursor) {
                let text = serde_json::json!(page.cursor).to_string();
                retry(self.reporter, self.once, || files::replace(&path, text.clone())).await?;
                cursor = Some(page.cursor);
            }
            self.reporter.working();
            match page.next {
                Some(_) => {}
                None if self.once => return Ok(()),
                None => sleep(PAUSE).await,
            }
        }
    }

    fn checked_directory(&self) -> Result<PathBuf, SinkError> {
        let Settings { filter, from, state_dir, .. } = self.settings;
        self.settings.check()?;
        if *filter != Selection::default() || matches!(from, Start::At(_)) {
            return Err(SinkError::config(
                "--movements takes no height and no filter of events: select with --movements='prefix=customers:&since=2027-01-01'",
            ));
        }
        state_dir.clone().ok_or_else(|| SinkError::config("--movements needs --state-dir"))
    }

    /// Asks each replica until one has the page.
    async fn page(&self, cursor: Option<&str>, rewind: bool) -> Result<Page, SinkError> {
        let cursor = cursor.map(|cursor| format!("cursor={cursor}"));
        let parts = [Some(self.query), cursor.as_deref(), rewind.then_some("rewind=true")];
        let query = Vec::from_iter(parts.into_iter().flatten().filter(|part| !part.is_empty()));
        let path = format!("/v1/movements?{}", query.join("&"));
        let request =
            Request { path, body: None, bytes_max: PAGE_BYTES_MAX, timeout: PAGE_TIMEOUT };
        let mut faults = Vec::new();
        for gateway in &self.gateways {
            let name = gateway.name();
            let (status, body) = match gateway.send(request.clone()).await {
                Ok(answer) => answer,
                Err(error) => {
                    faults.push(format!("{name} does not answer: {error}"));
                    continue;
                }
            };
            if let (200, Ok(page)) = (status, serde_json::from_slice(&body)) {
                return Ok(page);
            }
            let Problem { code, detail } = serde_json::from_slice(&body).unwrap_or_default();
            let why = format!("{name} answers {status} {}", harmless(&format!("{code}: {detail}")));
            match (status, code.as_str()) {
                (_, "LEDGER_RESTORED") => {
                    return Err(SinkError::stop(format!("{why}. Run the sink once with --rewind")));
                }
                // A key or its grant can be mended, and an account opened, while the sink runs.
                (401 | 403 | 408 | 409 | 429 | 500.., _) => faults.push(why),
                (_, "" | "NOT_FOUND") => {
                    return Err(SinkError::config(format!(
                        "{why}. With --movements, --url must name a gateway"
                    )));
                }
                _ => return Err(SinkError::stop(why)),
            }
        }
        Err(SinkError::retry(faults.join("; ")))
    }

    async fn deliver(
        &self,
        endpoint: &Endpoint,
        id: &str,
        r#type: &str,
        time: Option<&str>,
        data: &RawValue,
    ) -> Result<(), SinkError> {
        let (specversion, source, datacontenttype) =
            ("1.0", "urn:cairn:movements", "application/json");
        let envelope = Envelope { specversion, id, source, r#type, time, datacontenttype, data };
        let body = serde_json::to_string(&envelope).expect("all keys are texts");
        let mut failures = 0;
        while let Err(failure) = endpoint.post(id, &body).await {
            failures += 1;
            let why = format!("event {id} is not delivered: {}", failure.why);
            if failure.status == Some(GONE) || (self.once && failures >= self.settings.attempts) {
                return Err(SinkError::stop(why));
            }
            self.reporter.trouble(why);
            sleep(jitter(BACKOFF.after_failures(failures), 0.75..1.0).max(failure.retry_after))
                .await;
        }
        self.reporter.delivered(1);
        Ok(())
    }
}
