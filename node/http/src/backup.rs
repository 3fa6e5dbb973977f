//! The route that downloads a backup.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::{HeaderName, HeaderValue};
use axum::response::{IntoResponse as _, Response};
use data_encoding::BASE64;
use futures::stream;
use nexus_contract::ApiError;
use nexus_contract::http::{HEADER_AS_OF, HEADER_STALE, HEADER_WARNINGS};
use nexus_node_admin::backup;

use crate::Shared;
use crate::query::{Query, QueryParams, parse_bool};
use crate::respond::ErrorResponse;

/// The query parameters.
#[derive(Debug, Default)]
pub(super) struct BackupQuery {
    /// Leaves out the objects of repositories.
    state_only: bool,
}

impl QueryParams for BackupQuery {
    const USAGE: &str = "give stateOnly=true, or nothing";

    fn set(&mut self, name: &str, value: String) -> Option<Result<(), ApiError>> {
        (name == "stateOnly").then(|| parse_bool(name, &value).map(|it| self.state_only = it))
    }
}

/// `GET /api/backup`.
pub(super) async fn get(
    State(shared): State<Arc<Shared>>,
    Query(query): Query<BackupQuery>,
) -> Result<Response, ErrorResponse> {
    let replicas = (!query.state_only).then_some(&*shared.node.agents.repos.replicas);
    let outgoing = backup::backup(&shared.node.context, replicas).await?;
    let parts = stream::unfold(outgoing.parts, |mut parts| async move {
        let part = parts.recv().await?;
        Some((part, parts))
    });
    let mut response = Body::from_stream(parts).into_response();
    let headers = response.headers_mut();
    headers.insert(CONTENT_LENGTH, HeaderValue::from(outgoing.bytes));
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-tar"));
    if outgoing.marks.stale == Some(true) {
        headers.insert(HeaderName::from_static(HEADER_STALE), HeaderValue::from_static("true"));
        let as_of = outgoing.marks.as_of.and_then(|text| HeaderValue::from_str(&text).ok());
        as_of.map(|as_of| headers.insert(HeaderName::from_static(HEADER_AS_OF), as_of));
    }
    if !outgoing.warnings.is_empty() {
        let text = BASE64.encode(outgoing.warnings.join("\0").as_bytes());
        let value = HeaderValue::from_str(&text).ok();
        value.map(|value| headers.insert(HeaderName::from_static(HEADER_WARNINGS), value));
    }
    Ok(response)
}
