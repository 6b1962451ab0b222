//! Signs people in where the API needs a key or token. A cookie keeps it. It counts for these pages, and for
//! reads of API v2, to which they link. Browsers do not send it with requests from other pages.
//!
//! A further cookie names the session. `session.js` reads it, and ends every page and key of an earlier one.

use axum::{
    extract::{Request, State},
    http::{HeaderMap, StatusCode, Uri, header},
    response::{AppendHeaders, IntoResponse, Response},
};
use cairn_api::{
    Api, ApiState,
    pages::{ApiError, QueryParameters, origin, signed_in},
};
use cairn_base::{clock, text::bare};
use maud::{Markup, html};

use crate::{
    PATH, Page, is_public,
    prefix::{self, Referrer},
    respond, takes_session,
};

/// The cookies with the beginning and the rest of a key or token.
const COOKIES: [&str; 2] = ["cairn_explorer", "cairn_explorer_rest"];

/// The cookie that gets a random value whenever somebody signs in or out. It gives no rights.
const SESSION: &str = "cairn_session";

/// How the script begins that value when somebody signs out, so that this also works without an answer of the server.
const SIGNED_OUT: &str = "out-";

/// Maximum bytes of a cookie's value. Browsers drop cookies of more than 4,096 bytes, and proxies reject header
/// lines of more than 8 KiB, so there is no third part.
const COOKIE_BYTES_MAX: usize = 4000;

/// Largest form, in bytes. Tokens may have some kilobytes.
const FORM_BYTES_MAX: usize = 16 * 1024;

/// The key or token of a person who has signed in.
pub(crate) fn credential(request: &Request) -> Option<String> {
    let has_ended = cookie(request.headers(), SESSION).is_some_and(|it| it.starts_with(SIGNED_OUT));
    if has_ended || !takes_session(request.method(), request.uri().path()) {
        return None;
    }
    let [first, rest] = COOKIES.map(|name| cookie(request.headers(), name).unwrap_or_default());
    (!first.is_empty()).then(|| format!("{first}{rest}"))
}

/// The value of a cookie. Browsers send the one with the longest path first.
fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let cookies = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    let mut pairs = cookies.flat_map(|text| text.split(';')).map(str::trim);
    pairs.find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
}

/// The form for a key or token.
pub(super) fn form(was_rejected: bool) -> Markup {
    html! {
        @if was_rejected { p.warning role="alert" { "This key or token was not accepted, or has expired." } }
        p { "This ledger is shown to those who have an API key or a token. Its administrators give them out." }
        form.sign-in method="post" action="/explorer/sign-in" {
            label { "API key or token" input name="credential" type="password" autocomplete="current-password" required; }
            button { "Sign in" }
        }
        @if was_rejected { (sign_out()) }
    }
}

/// The button with which a person signs out.
pub(super) fn sign_out() -> Markup {
    html! {
        form.sign-out method="post" action="/explorer/sign-in" {
            input type="hidden" name="credential" value="";
            button { "Sign out" }
        }
    }
}

pub(super) async fn page(State(api): ApiState) -> Response {
    let content = html! {
        h1 { "Sign in" }
        @if let Some(person) = signed_in() { p { "You are signed in as " code { (person) } "." } }
        @if signed_in().is_some() { (sign_out()) (form(false)) } @else { (form(false)) (sign_out()) }
    };
    respond(&api, Ok(Page::new("Sign in", api.query.height(), content)))
}

pub(super) async fn sign_in(State(api): ApiState, request: Request) -> Response {
    let from = Referrer::of(request.headers());
    let (path, limits) = attributes(&api, &request, from.as_ref());
    let had_rest = cookie(request.headers(), COOKIES[1]).is_some();
    let credential = match accepted(&api, request).await {
        Ok(credential) => credential,
        Err(failure) => return respond(&api, Err(failure)),
    };
    let (first, rest) = credential.split_at(credential.len().min(COOKIE_BYTES_MAX));
    let used = if had_rest || !rest.is_empty() { 2 } else { 1 };
    let cookies = COOKIES.into_iter().zip([first, rest]).take(used);
    let cookies = cookies.map(|(name, it)| format!("{name}={it}; {path}; HttpOnly; {limits}"));
    let session = format!("{SESSION}={}; {path}; {limits}", hex::encode(clock::random::<8>()));
    let cookies = cookies.chain([session]).map(|it| (header::SET_COOKIE, it));
    // Returns to the page that asked for the key, or to the first one. The next person must not see the last address.
    let back = from.map(|from| from.page).filter(|page| !is_public(page) && !credential.is_empty());
    let back = [(header::LOCATION, back.unwrap_or_else(|| PATH.to_owned()))];
    (StatusCode::SEE_OTHER, AppendHeaders(cookies), back).into_response()
}

/// The attributes of the cookies. They keep the key from other applications of the host if this server has a
/// prefix, and from connections without TLS if the browser uses it.
fn attributes(api: &Api, request: &Request, from: Option<&Referrer>) -> (String, String) {
    let prefix = from.map(|from| from.prefix.as_str()).or(prefix::forwarded(request.headers()));
    let is_https = |origin: &str| origin.starts_with("https:");
    let is_secure = api.settings.tls
        || is_https(&origin(&api.settings, request))
        || from.is_some_and(|from| is_https(&from.origin));
    let secure = if is_secure { "; Secure" } else { "" };
    (format!("Path={}/", prefix.unwrap_or_default()), format!("SameSite=Strict{secure}"))
}

async fn accepted(api: &Api, request: Request) -> Result<String, ApiError> {
    let body = api.body(request, FORM_BYTES_MAX).await?;
    // Forms have the format of queries.
    let form = String::from_utf8_lossy(&body.bytes);
    let form = format!("{PATH}?{form}").parse::<Uri>().map_err(|_| REJECTED)?;
    let form = QueryParameters::parse(&form, &["credential"])?;
    let credential = bare(form.text("credential").unwrap_or_default());
    let most = COOKIES.len() * COOKIE_BYTES_MAX;
    if credential.len() > most {
        return Err(ApiError::TooMuch(format!(
            "This token is too long for the cookies of a browser: it has {} bytes, and {most} fit. Sign in with \
             an API key, or with a token that has fewer claims.",
            credential.len()
        )));
    }
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~+/=".contains(&byte);
    if credential.bytes().all(fits) { Ok(credential.to_owned()) } else { Err(REJECTED) }
}

const REJECTED: ApiError = ApiError::BadToken("it is neither an API key nor a token");
