//! One request, as a task: its checks, its log, and what its handler needs.

pub(crate) mod log;
mod parties;

use std::{
    slice,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use axum::http::{HeaderMap, header::IF_MATCH};
use cairn_api::{
    guard::AdmittedRequest,
    pages::{ApiError, QueryParameters},
};
use cairn_base::clock::Stopwatch;
use cairn_client::{
    Client, Decimals, ErrorCode, PublicKey, Query, Seals, SigningKey,
    keys::parse_key,
    ledger::{
        json::{self, JsonError, Strictness, Value},
        limits::AMOUNT_MAX,
    },
    writes::RequestEnd,
};
use percent_encoding::percent_decode_str;

use crate::{
    grants::{Grant, Mention, authorize},
    handlers::{Answer, accounts::wait_until_final, lists, secrets},
    keys::{IN_HEADER, idempotency_key},
    ledger::Ledger,
    rejection::Rejection,
    routes::{Handler, Route},
    schema::{Fields, Kind},
    service::Service,
    writes,
};

/// The `amount` for all that can be paid.
pub(crate) const EVERYTHING: &str = "everything";

/// A request, or an element of a list, that is well-formed and permitted.
#[derive(Clone)]
pub(crate) struct Call<'a> {
    pub(crate) service: &'a Service,
    pub(crate) ledger: &'a Ledger,
    /// That of the first shard, which has the classes.
    pub(crate) client: &'a Client,
    pub(crate) request: &'a AdmittedRequest,
    pub(crate) body: Fields<'a>,
    /// Those of the path and of the query.
    pub(crate) parameters: Fields<'a>,
    /// The values of the header `If-Match`.
    pub(crate) if_match: Vec<&'a str>,
    /// All accounts and keys that it names.
    pub(crate) mentions: Vec<Mention<'a>>,
    pub(crate) idempotency_key: Option<&'a str>,
    pub(crate) route: &'static Route,
    /// The grants that may permit it. `None` if the gateway permits everything.
    pub(crate) grants: Option<&'a [Grant]>,
    /// All grants when the request began, of which an atomic list chooses one.
    pub(crate) all_grants: Option<&'a [Grant]>,
    pub(crate) end: &'a RequestEnd,
    pub(crate) request_id: &'a str,
    /// When the request, or the list of an element, has begun.
    pub(crate) began: Stopwatch,
    /// [`Client::recoveries_noticed`] before the present plans of the request were made.
    pub(crate) recoveries: &'a AtomicU64,
    /// Its index, if it is an element of a list.
    pub(crate) element: Option<usize>,
    /// The transactions before its own in an atomic list.
    pub(crate) steps_before: usize,
}

/// Checks a request and runs its handler.
pub(crate) async fn run(
    service: &Service,
    route: &'static Route,
    request: &AdmittedRequest,
    request_id: &str,
    end: &RequestEnd,
) -> Answer {
    let texts = parameter_texts(route, request)?;
    let parameters = parameter_values(route, &texts);
    let body = if route.takes_events() { Value::Null } else { parse_body(route, request.body())? };
    let headers = &request.head.headers;
    let recoveries = AtomicU64::new(service.ledger.first().recoveries_noticed());
    let grants = service.grants.as_ref().map(|grants| Arc::clone(&grants.read()));
    let mut call = Call {
        service,
        ledger: &service.ledger,
        client: service.ledger.first(),
        request,
        body: Fields::of(&body),
        parameters: Fields::of(&parameters),
        if_match: tags(headers),
        mentions: Vec::new(),
        idempotency_key: None,
        route,
        grants: grants.as_deref(),
        all_grants: grants.as_deref(),
        end,
        request_id,
        began: Stopwatch::start(),
        recoveries: &recoveries,
        element: None,
        steps_before: 0,
    };
    call.parameters.check(route.parameters, &mut call.mentions).map_err(as_parameter)?;
    call.body.check(route.fields(), &mut call.mentions)?;
    if !route.is_list() {
        call.authorize_by(call.grants)?;
    }
    if route.is_write() {
        call.idempotency_key = idempotency_key(headers)?;
        call.require_key(IN_HEADER)?;
    }
    if !route.is_write() || route.is_list() || route.takes_events() {
        return handle(&call).await;
    }
    log::begun(&call);
    let result = handle(&call).await;
    log::ended(&call, result.as_ref());
    result
}

/// The first answer of the ledger may show that the remembered names and decimals are void, or that an account has moved.
/// The handler then runs again.
async fn handle(call: &Call<'_>) -> Answer {
    let result = handle_once(call).await;
    let has_no_effect = !call.route.is_write()
        || !call.route.takes_events() && result.as_ref().is_err_and(|it| !it.is_unknown());
    let is_stale = has_no_effect
        && (call.notices_recovery() || call.notices_moves(result.as_ref().err()).await);
    let mut result = if is_stale { handle_once(call).await } else { result };
    if call.route.is_write() {
        call.confirm_conflicts(slice::from_mut(&mut result)).await;
    }
    call.name_parties(slice::from_mut(&mut result)).await;
    result
}

async fn handle_once(call: &Call<'_>) -> Answer {
    let threads = &call.service.threads;
    if !call.ledger.is_known_to_serve(call.route.is_write())
        && let Some(answer) = threads.run(|| unserved(call)).await
    {
        return answer;
    }
    if call.route.waits_until_final {
        wait_until_final(call).await?;
    }
    match call.route.handler {
        Handler::Direct(answer) | Handler::Offer(answer) | Handler::Events(answer) => {
            threads.run(|| answer(call)).await
        }
        Handler::ListOfWrites => lists::write(call).await,
        Handler::SecretChange => secrets::change(call).await,
        Handler::Write { plan, answer } => writes::commit(call, plan, answer).await,
    }
}

/// The answer if the gateway has only a part of the ledger, or the ledger is too old for a write.
fn unserved(call: &Call<'_>) -> Option<Answer> {
    if let Err(rejection) = call.ledger.check() {
        return Some(Err(rejection));
    }
    let too_old = call.route.is_write().then(|| call.ledger.too_old())??;
    Some(match call.route.handler {
        // It may repeat a write of an earlier version.
        Handler::Write { answer, .. } => writes::unplanned(call, too_old, answer),
        _ => Err(too_old),
    })
}

fn tags(headers: &HeaderMap) -> Vec<&str> {
    headers.get_all(IF_MATCH).iter().map(|tag| tag.to_str().unwrap_or("")).collect()
}

/// The parameters by name, sorted.
fn parameter_texts(
    route: &Route,
    request: &AdmittedRequest,
) -> Result<Vec<(&'static str, String)>, Rejection> {
    let mut texts = Vec::new();
    if route.parameters.is_empty() && request.head.uri.query().is_none() {
        return Ok(texts);
    }
    let (in_path, in_query) = route.split_parameters();
    // API v2 checks the query of a request that passes through.
    let Some(segment) = route.parameter_in(request.head.uri.path()) else { return Ok(texts) };
    let segment = percent_decode_str(segment).decode_utf8_lossy();
    texts.extend(in_path.iter().map(|it| (it.name, segment.to_string())));
    let names = Vec::from_iter(in_query.iter().map(|it| it.name));
    let unknown = |name: &str| {
        let why = format!("is unknown: the parameters are [{}]", names.join(", "));
        Rejection::at(name, ErrorCode::ParamUnknown, &why)
    };
    let query = match QueryParameters::parse(&request.head.uri, &names) {
        Err(ApiError::UnknownParameter { name, .. }) => return Err(unknown(&name)),
        // API v2 takes it everywhere.
        Ok(query) if query.text("min_height").is_some() => return Err(unknown("min_height")),
        query => query?,
    };
    texts.extend(names.into_iter().filter_map(|name| Some((name, query.text(name)?.to_owned()))));
    texts.sort();
    Ok(texts)
}

fn parameter_values<'a>(route: &Route, texts: &'a [(&'static str, String)]) -> Value<'a> {
    let is_number = |name: &str| {
        route.parameters.iter().any(|it| it.name == name && matches!(it.kind, Kind::Integer(_)))
    };
    let member = |(name, text): &'a (&'static str, String)| {
        let value =
            if is_number(name) { Value::Number(text) } else { Value::String(text.clone().into()) };
        ((*name).into(), value)
    };
    Value::Object(texts.iter().map(member).collect())
}

fn as_parameter(rejection: Rejection) -> Rejection {
    let field = rejection.0.field.unwrap_or_default();
    Rejection::new(ErrorCode::ParamInvalid, rejection.0.detail).in_field(&field)
}

fn parse_body<'a>(route: &Route, bytes: &'a [u8]) -> Result<Value<'a>, Rejection> {
    match json::parse(bytes, Strictness::Strict) {
        Ok(object @ Value::Object(_)) => Ok(object),
        Ok(_) => Err(Rejection::new(ErrorCode::FieldType, "the body must be a JSON object")),
        Err(JsonError::Empty) if route.body.is_none() => Ok(Value::Null),
        Err(error @ JsonError::Empty) => Err(Rejection::new(ErrorCode::JsonEmpty, error)),
        Err(error @ JsonError::Syntax { .. }) => Err(Rejection::new(ErrorCode::JsonSyntax, error)),
        Err(JsonError::DuplicateKey { path }) => {
            Err(Rejection::at(&path, ErrorCode::JsonDuplicateKey, "is there twice"))
        }
    }
}

impl Call<'_> {
    /// Whether the chain was recovered since the last call of this function, or since the request began.
    pub(crate) fn notices_recovery(&self) -> bool {
        let noticed = self.client.recoveries_noticed();
        self.recoveries.swap(noticed, Relaxed) != noticed
    }

    /// Fails unless one of these grants permits the action of its route, and all that it mentions.
    pub(crate) fn authorize_by(&self, grants: Option<&[Grant]>) -> Result<(), Rejection> {
        let Some(grants) = grants else { return Ok(()) };
        authorize(grants, self.request.credential.as_ref(), self.route.action, &self.mentions)
    }

    /// The key of the account in a field.
    pub(crate) fn signer(
        &self,
        fields: &Fields<'_>,
        name: &str,
    ) -> Result<Arc<SigningKey>, Rejection> {
        let key = self.signing_key(fields.required(name)?);
        key.map_err(|rejection| rejection.in_field(&fields.path(name)))
    }

    /// The key of the account in the field `name`, or of the address in the field `address`.
    pub(crate) fn optional_party(
        &self,
        fields: &Fields<'_>,
        [name, address]: [&str; 2],
    ) -> Result<Option<PublicKey>, Rejection> {
        match (fields.text(name), fields.address(address)) {
            (Some(_), Some(_)) => Err(fields.rejection(
                address,
                ErrorCode::FieldValue,
                &format!("cannot be given with `{name}`"),
            )),
            (Some(account), None) => Ok(Some(self.service.accounts.public_key(account))),
            (None, key) => Ok(key),
        }
    }

    pub(crate) fn party(
        &self,
        fields: &Fields<'_>,
        names: [&str; 2],
    ) -> Result<PublicKey, Rejection> {
        let why = || format!("is missing, and so is `{}`", names[1]);
        self.optional_party(fields, names)?
            .ok_or_else(|| fields.rejection(names[0], ErrorCode::FieldMissing, &why()))
    }

    /// The keys of a list of accounts and a list of addresses.
    pub(crate) fn parties(
        &self,
        fields: &Fields<'_>,
        [names, addresses]: [&str; 2],
    ) -> Vec<PublicKey> {
        let own = fields.texts(names).into_iter().map(|it| self.service.accounts.public_key(it));
        own.chain(fields.texts(addresses).into_iter().filter_map(|it| parse_key(it).ok())).collect()
    }

    /// The account in the path.
    pub(crate) fn account(&self) -> Result<PublicKey, Rejection> {
        Ok(self.service.accounts.public_key(self.parameters.required("name")?))
    }

    /// The field `seal`.
    pub(crate) fn seals(&self, fields: &Fields<'_>) -> Result<Seals, Rejection> {
        let mut seals = Seals::default();
        for seal in fields.objects("seal") {
            seals = seals.field(
                seal.required("field")?,
                self.parties(&seal, ["readers", "reader_addresses"]),
            );
        }
        Ok(seals)
    }

    /// The query for API v2. The read then sees every write that any replica has answered.
    pub(crate) fn current_query(&self) -> Result<Query, Rejection> {
        self.ledger.catch_up()?;
        let mut query = Query::new();
        for name in ["limit", "cursor", "order", "since", "until"] {
            if let Some(value) = self.parameters.text(name) {
                query = query.parameter(name, value);
            }
        }
        if self.parameters.parsed("limit") == Some(0_u64) {
            return Err(Rejection::at("limit", ErrorCode::ParamInvalid, "must be at least 1"));
        }
        if self.parameters.has("asset") {
            query = query.asset(&self.asset(&self.parameters)?.0);
        }
        Ok(query)
    }
}

/// The field `amount` in shares, if it is given.
pub(crate) fn optional_amount(
    fields: &Fields<'_>,
    scale: Decimals,
) -> Result<Option<u64>, Rejection> {
    let Some(text) = fields.text("amount") else { return Ok(None) };
    let (code, why) = match scale.shares(text) {
        Ok(shares @ 1..=AMOUNT_MAX) => return Ok(Some(shares)),
        Ok(_) => (
            ErrorCode::AmountRange,
            format!("must be from {} to {}", scale.text(1), scale.text(AMOUNT_MAX)),
        ),
        Err(error) => (ErrorCode::AmountFormat, format!("is invalid: {error}")),
    };
    Err(fields.rejection("amount", code, &why))
}

pub(crate) fn amount(fields: &Fields<'_>, scale: Decimals) -> Result<u64, Rejection> {
    optional_amount(fields, scale)?.ok_or_else(|| fields.missing("amount"))
}

/// Whether a refund or a capture is for all that it can be.
pub(crate) fn is_for_everything(fields: &Fields<'_>) -> bool {
    fields.text("amount").is_none_or(|text| text == EVERYTHING)
}

/// The field `metadata`. Terms in it would let a request do what its route and its grant do not.
pub(crate) fn metadata(fields: &Fields<'_>) -> Result<String, Rejection> {
    if fields.object("metadata").is_some_and(|it| it.mentions("$cairn")) {
        return Err(fields.rejection(
            "metadata.$cairn",
            ErrorCode::FieldValue,
            "is reserved for the terms",
        ));
    }
    Ok(fields.json("metadata").unwrap_or_else(|| "null".to_owned()))
}

/// The field `data`.
pub(crate) fn data(fields: &Fields<'_>) -> String {
    fields.json("data").unwrap_or_else(|| "{}".to_owned())
}
