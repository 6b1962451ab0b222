//! `GET /api/v2/stream`: decided transactions and blocks as Server-Sent Events or over a WebSocket,
//! from any position of the chain.

use std::{convert::Infallible, sync::Arc};

use axum::{
    body::Body,
    extract::{
        Query, State,
        ws::{WebSocketUpgrade, rejection::WebSocketUpgradeRejection},
    },
    http::{HeaderMap, HeaderValue, Uri, header},
    response::{IntoResponse, Response},
};
use bytes::Bytes;
use cairn_api_types::{EventKind, Problem, WholeTransactionEvent, operation_named};
use cairn_base::text::bare;
use cairn_ledger::{ids::Height, transaction::Operation};
use futures_util::stream;

use super::{
    super::{
        Api, ApiState,
        error::ApiError,
        reads::asset_ids,
        stream_stop::StreamStop,
        websocket::{self, MessageFormat},
    },
    filters::{CLASS_NAME, class_name},
    openapi::CommonFailures,
    parameters, respond,
};
use cairn_query::streams::{
    Details, DisconnectReason, EventId, EventStream, Filter, StreamKind, StreamPosition,
    StreamUpdate, events,
};

const LOG_TARGET: &str = "cairn_node::api::v2::stream";

/// Maximum number of filter values in a request. Each transaction is compared with all of them.
const VALUES_MAX: usize = 64;

/// The parameter that replaces the header `Last-Event-ID`.
const LAST_EVENT: &str = "lastEventId";

/// Parameters of a query, besides `min_height`.
const PARAMETERS: &[&str] = &[
    "from",
    LAST_EVENT,
    "asset_id",
    "operation",
    "public_key",
    "class",
    "issuer",
    "events",
    "refused",
    "include",
];

/// How long a disconnected client waits before it connects again, in milliseconds.
const RETRY_MS: u32 = 1000;

/// Event stream
///
/// Server-Sent Events, or a WebSocket if the request asks for one. There is a `transaction` event
/// for each transaction of a block, followed by a `block` event, all in chain order and at least
/// once, from any height. Every event has an id (`height:index` for a transaction, `height` for a
/// block), which is the same on every validator. To continue after a disconnect, send the id of the
/// last received event as `Last-Event-ID`, to any validator. If there is no selected event for 15 s
/// or for 256 blocks, the stream sends an id without an event (over a WebSocket: a `progress`
/// event), so that a client that reconnects does not start from old blocks.
/// A client that does not read for 10 s is disconnected.
#[utoipa::path(
    get,
    path = "/api/v2/stream",
    operation_id = "follow",
    tag = "stream",
    params(
        ("from" = Option<String>, Query, description = "The start of the stream: a height \
            (all events from that block on; 0 or 1 is the beginning), or the event id of a transaction \
            (all events after it). The stream waits for a height that is not decided yet. By default, \
            it has only new events."),
        ("asset_id" = Option<Vec<String>>, Query, description = "Only transactions of these assets, \
            and their freezes and handovers. \
            Repeat it for several."),
        ("operation" = Option<Vec<String>>, Query, description = "Only transactions with one of \
            these operations, for example CREATE. Repeat it for several."),
        ("public_key" = Option<Vec<String>>, Query, description = "Only transactions with one of these \
            among the owners of their inputs or outputs, also if an authority signs for them. The freezes of a key, \
            and the handovers to it, count too. Repeat it for several."),
        ("class" = Option<Vec<String>>, Query, description = "Only committed transactions of assets of \
            these classes, and the freezes and handovers within them. Repeat it for several."),
        ("issuer" = Option<Vec<String>>, Query, description = "Only committed transactions of assets that \
            one of these keys has issued. Repeat it for several."),
        ("include" = Option<Vec<String>>, Query, description = "Further fields of events: `transaction`, \
            or `asset` with kind, class and issuers. Repeat it for both."),
        ("events" = Option<Vec<String>>, Query, description = "Only events of this kind: transaction or block."),
        ("refused" = Option<bool>, Query, description = "Whether to include refused transactions, with their reasons."),
        ("lastEventId" = Option<String>, Query, description = "The same as the header `Last-Event-ID`, for clients that cannot set it."),
        ("Last-Event-ID" = Option<String>, Header, description = "Continue after this event; takes precedence over `from`."),
    ),
    responses(
        (status = 200, description = "Events until one side ends the connection", body = WholeTransactionEvent,
            content_type = "text/event-stream"),
        (status = 101, description = "The same events over a WebSocket, each as one text message"),
        (status = 426, description = "UPGRADE_REQUIRED: the WebSocket handshake is invalid",
            body = Problem, content_type = "application/problem+json"),
        CommonFailures,
    ),
)]
pub(super) async fn get(
    State(api): ApiState,
    uri: Uri,
    headers: HeaderMap,
    stop: StreamStop,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Response {
    respond(follow(&api, &uri, &headers, stop, upgrade).await)
}

async fn follow(
    api: &Arc<Api>,
    uri: &Uri,
    headers: &HeaderMap,
    stop: StreamStop,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Result<Response, ApiError> {
    let StreamQuery { mut next, filter, min_height } = parse_query(uri)?;
    if let Some(height) = min_height {
        parameters::stored(api, height).await?;
    }
    // Clients that reconnect send the header with their last position, and the URL with their first
    // one.
    if let Some(last) = headers.get("last-event-id") {
        next = Some(behind("Last-Event-ID", last.to_str().ok())?);
    }
    asset_ids::check_filters(api, "asset_id", filter.assets.clone()).await?;
    api.streams.check_kept(next, &filter)?;
    let full = || ApiError::TooManyStreams(api.streams.limits().streams);
    let wants_upgrade = headers
        .get(header::UPGRADE)
        .is_some_and(|protocol| protocol.as_bytes().eq_ignore_ascii_case(b"websocket"));
    if wants_upgrade {
        let upgrade = upgrade.map_err(|_| ApiError::NoUpgrade)?;
        let event_stream =
            api.streams.follow(StreamKind::WebSocket, next, filter).ok_or_else(full)?;
        return Ok(websocket::serve_stream(upgrade, event_stream, MessageFormat::V2, stop));
    }
    let event_stream = api.streams.follow(StreamKind::Sse, next, filter).ok_or_else(full)?;
    Ok(server_sent(event_stream, stop))
}

fn behind(name: &'static str, last: Option<&str>) -> Result<StreamPosition, ApiError> {
    let id: Option<EventId> = last.and_then(|text| text.parse().ok());
    let wanted = "must be an event id, such as 1042 or 1042:7".to_owned();
    id.map(StreamPosition::after).ok_or(ApiError::Value { name, wanted })
}

/// The parameters of a stream.
struct StreamQuery {
    next: Option<StreamPosition>,
    filter: Filter,
    min_height: Option<Height>,
}

/// Parses the query.
fn parse_query(uri: &Uri) -> Result<StreamQuery, ApiError> {
    let pairs: Result<Query<Vec<(String, String)>>, _> = Query::try_from_uri(uri);
    let Query(pairs) = pairs.map_err(|_| invalid("query", "it cannot be decoded"))?;
    if pairs.len() > VALUES_MAX {
        let wanted = format!("at most {VALUES_MAX} values are taken");
        return Err(ApiError::Value { name: "query", wanted });
    }
    let mut filter = Filter::default();
    let mut last_event = None;
    let mut next = None;
    let mut kinds = Vec::new();
    let mut min_height = None;
    for (at, (name, text)) in pairs.iter().enumerate() {
        let once = ["from", "refused", "min_height"].contains(&name.as_str());
        if once && pairs[..at].iter().any(|(before, _)| before == name) {
            return Err(invalid("query", &format!("{name} must not be repeated")));
        }
        match name.as_str() {
            "from" => next = Some(from(text)?),
            // Replacements for `EventSource` cannot set the header. They add the parameter anew each
            // time they reconnect, so the last one counts.
            LAST_EVENT if text.is_empty() => {}
            LAST_EVENT => last_event = Some(behind(LAST_EVENT, Some(text))?),
            "asset_id" => {
                let hash = bare(text).parse().ok();
                filter.assets.push(
                    hash.ok_or_else(|| invalid("asset_id", "must be 64 hexadecimal digits"))?,
                );
            }
            "operation" => {
                let known = operation_named(&text.to_ascii_uppercase());
                filter.operations.push(known.ok_or_else(unknown_operation)?);
            }
            "public_key" => filter.owners.push(parameters::parse_public_key("public_key", text)?),
            "issuer" => filter.issuers.push(parameters::parse_public_key("issuer", text)?),
            "class" => {
                let wrong = || invalid("class", &format!("must be {CLASS_NAME}"));
                filter.classes.push(class_name(text).ok_or_else(wrong)?);
            }
            "include" => include(text, &mut filter.details)?,
            "events" => kinds.push(kind(text)?),
            "refused" => {
                let said = text.to_ascii_lowercase().parse().ok();
                filter.refused = said.ok_or_else(|| invalid("refused", "must be true or false"))?;
            }
            "min_height" => {
                let height = parameters::height(text);
                min_height =
                    Some(height.ok_or_else(|| {
                        invalid("min_height", "must be a height (a whole number)")
                    })?);
            }
            _ => return Err(parameters::unknown(name.clone(), PARAMETERS)),
        }
    }
    if !kinds.is_empty() {
        filter.transactions = kinds.contains(&EventKind::Transaction);
        filter.blocks = kinds.contains(&EventKind::Block);
    }
    Ok(StreamQuery { next: last_event.or(next), filter, min_height })
}

/// A height is the first block to send. The id of an event is the last one that the client has.
fn from(text: &str) -> Result<StreamPosition, ApiError> {
    let id: EventId = text
        .parse()
        .map_err(|_| invalid("from", "must be a height or an event id, such as 1042 or 1042:7"))?;
    Ok(match id.index {
        Some(_) => StreamPosition::after(id),
        None => StreamPosition::start_of(id.height),
    })
}

fn include(fields: &str, details: &mut Details) -> Result<(), ApiError> {
    for field in fields.split(',') {
        match field {
            "asset" => details.asset = true,
            "transaction" => details.transaction = true,
            _ => return Err(invalid("include", "must be asset or transaction")),
        }
    }
    Ok(())
}

fn kind(text: &str) -> Result<EventKind, ApiError> {
    match text {
        "transaction" => Ok(EventKind::Transaction),
        "block" => Ok(EventKind::Block),
        _ => Err(invalid("events", "must be transaction or block")),
    }
}

fn unknown_operation() -> ApiError {
    let [others @ .., last] = Operation::ALL.map(Operation::name);
    invalid("operation", &format!("must be {} or {last}", others.join(", ")))
}

fn invalid(name: &'static str, wanted: &str) -> ApiError {
    ApiError::Value { name, wanted: wanted.to_owned() }
}

/// A response whose body is the stream. Its parts are made when the client reads them.
fn server_sent(event_stream: EventStream, stop: StreamStop) -> Response {
    let body = EventBody { event_stream, stop, has_begun: false };
    let body = Body::from_stream(stream::unfold(Some(body), next_chunk));
    let headers = [
        (header::CONTENT_TYPE, HeaderValue::from_static("text/event-stream")),
        (header::CACHE_CONTROL, HeaderValue::from_static("no-store")),
        // Prevents proxies from buffering the response.
        (header::HeaderName::from_static("x-accel-buffering"), HeaderValue::from_static("no")),
    ];
    (headers, body).into_response()
}

struct EventBody {
    event_stream: EventStream,
    stop: StreamStop,
    has_begun: bool,
}

type BodyChunk = Result<Bytes, Infallible>;

/// The next part of the body. The body ends with its [`StreamStop`], or with a comment that says why a
/// block cannot be read.
async fn next_chunk(body: Option<EventBody>) -> Option<(BodyChunk, Option<EventBody>)> {
    let mut body = body?;
    if !body.has_begun {
        // Sent first, so that a client that is disconnected before its first event continues at its
        // position.
        body.has_begun = true;
        let retry = format!("retry: {RETRY_MS}\n");
        let at = events::progress_lines(body.event_stream.last_passed());
        return Some((Ok([retry.as_bytes(), &at].concat().into()), Some(body)));
    }
    let EventBody { event_stream, stop, .. } = &mut body;
    let update = tokio::select! {
        biased;
        _ = stop.reason() => return None,
        update = event_stream.next_update() => update,
    };
    match update {
        Ok(StreamUpdate::Events(portion)) => Some((Ok(portion.lines()), Some(body))),
        Ok(StreamUpdate::Progress(at)) => Some((Ok(events::progress_lines(at)), Some(body))),
        Err(error) => {
            tracing::warn!(target: LOG_TARGET, %error, "a stream ended");
            body.event_stream.end(DisconnectReason::ReadError);
            let why = ApiError::from(error).to_string().replace(['\r', '\n'], " ");
            Some((Ok(format!(": error: {why}\n\n").into()), None))
        }
    }
}
