//! The parameters that the routes for accounts share: the height of the response, and the page.

use std::sync::Arc;

use axum::{Json, http::Uri, response::Response};
use cairn_accounts::Listed;
use cairn_api_types::accounts::{AccountPage, Cutoff};
use cairn_ledger::ids::{Height, TransactionId};
use serde::Serialize;

use super::check_asset_exists;
use crate::{
    Api,
    error::ApiError,
    heights::last_height_until,
    reads::assets::resolve_height,
    v2::{
        criteria::{CLASS_NAME, Period, parse_class_name, unknown_class},
        cursor::{Cursor, CursorScope},
        parameters::QueryParameters,
    },
    with_height,
};

/// The last byte of the token of a list that is read without the index.
const UNINDEXED: u8 = 1;

/// The height and the page that a request selects.
pub(super) struct AccountRequest {
    pub(super) parameters: QueryParameters,
    pub(super) cutoff: Cutoff,
    /// The position at which the page begins; `None` for the first page.
    pub(super) from: Option<u64>,
    /// Whether the positions are those of a list that is read without the index.
    pub(super) is_unindexed: bool,
    pub(super) limit: usize,
    period: Period,
    scope: CursorScope,
}

impl AccountRequest {
    /// Parses a query that may have `as_of`, `until` and the `known` parameters, and waits for its height.
    pub(super) async fn parse(api: &Arc<Api>, uri: &Uri, known: &[&str]) -> Result<Self, ApiError> {
        let known = [known, &["as_of", "until"]].concat();
        let parameters = QueryParameters::parse_and_wait(api, uri, &known).await?;
        let limit = parameters.limit()?;
        let requested_height = parameters.height("as_of")?;
        let path = uri.path().trim_end_matches('/');
        let scope = CursorScope::new(api.query.genesis().chain(), path, &parameters);
        let cursor = Cursor::from_parameters(&parameters, &scope, requested_height)?;
        let period = Period::parse(&parameters)?;

        let mut from = None;
        let mut is_unindexed = false;
        let cutoff = if let Some(mut cursor) = cursor {
            // `next_cursor` writes this token.
            is_unindexed = cursor.token.get(9..) == Some(&[UNINDEXED]);
            if is_unindexed {
                cursor.token.pop();
            }
            let [position @ .., is_final] = cursor.fixed_token::<9>()?;
            from = Some(u64::from_be_bytes(position));
            Cutoff {
                as_of: resolve_height(api, Some(cursor.as_of)).await?,
                is_final: is_final != 0,
            }
        } else if let Some(until_ms) = period.until_ms {
            if requested_height.is_some() {
                return Err(ApiError::Parameter { name: "until", text: "excludes `as_of`" });
            }
            let tip = api.latest_height();
            let height = last_height_until(api, until_ms, tip).await?;
            // Only a later block proves that no further block falls before `until`. The height is stored already;
            // `resolve_height` records it as the height of a certified read.
            Cutoff { as_of: resolve_height(api, Some(height)).await?, is_final: height < tip }
        } else {
            Cutoff { as_of: resolve_height(api, requested_height).await?, is_final: true }
        };
        Ok(Self { parameters, cutoff, from, is_unindexed, limit, period, scope })
    }

    /// Whether it asks for the first page at the latest height.
    pub(super) fn is_of_the_present(&self) -> bool {
        self.from.is_none() && !self.parameters.has("as_of") && !self.parameters.has("until")
    }

    /// Returns the parameter `asset_id`. It fails if there is no such asset.
    pub(super) async fn check_asset(&self, api: &Api) -> Result<Option<TransactionId>, ApiError> {
        let Some(id) = self.parameters.transaction_id("asset_id")? else { return Ok(None) };
        check_asset_exists(api, id).await?;
        Ok(Some(id))
    }

    /// Returns the parameter `class`. It fails if there is no such class, so that a typing error is not answered with
    /// an empty list.
    pub(super) async fn check_class(&self, api: &Api) -> Result<Option<String>, ApiError> {
        let Some(name) = self.parameters.parse_value("class", CLASS_NAME, parse_class_name)? else {
            return Ok(None);
        };
        let height = api.latest_height();
        api.read_blocking(move |query| {
            if query.class_version_at(&name, height)? == 0 {
                return Err(unknown_class(&name));
            }
            Ok(Some(name))
        })
        .await
    }

    /// The last block before the period of an account statement, from the parameter `opening_height` or `since`.
    pub(super) async fn opening_height(&self, api: &Arc<Api>) -> Result<Height, ApiError> {
        let closing_height = self.cutoff.as_of;
        match (self.parameters.height("opening_height")?, self.period.since_ms) {
            (Some(_), Some(_)) => {
                Err(ApiError::Parameter { name: "since", text: "excludes `opening_height`" })
            }
            (Some(height), None) if height > closing_height => Err(ApiError::Parameter {
                name: "opening_height",
                text: "must not be after the end of the period",
            }),
            (Some(height), None) => Ok(height),
            (None, None | Some(0)) => Ok(Height(0)),
            // `since` belongs to the period, so the period opens after the last block before that millisecond.
            (None, Some(since_ms)) => last_height_until(api, since_ms - 1, closing_height).await,
        }
    }

    /// The cursor of the page that begins at the position `next`. Its token is that position in 8 bytes, a byte
    /// that says whether the cutoff is final, and possibly [`UNINDEXED`].
    pub(super) fn next_cursor(&self, next: Option<u64>) -> Option<String> {
        let mut token = next?.to_be_bytes().to_vec();
        token.push(u8::from(self.cutoff.is_final));
        token.extend(self.is_unindexed.then_some(UNINDEXED));
        Some(Cursor { as_of: self.cutoff.as_of, token }.encode(&self.scope))
    }

    pub(super) fn page_response<T: Serialize>(&self, listed: Listed<T>) -> Response {
        let next_cursor = self.next_cursor(listed.next);
        let page = AccountPage { cutoff: self.cutoff, items: listed.items, next_cursor };
        with_height(self.cutoff.as_of, Json(page))
    }
}
