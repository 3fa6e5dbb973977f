//! The route that downloads a backup.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::{HeaderName, HeaderValue};
use axum::response::{IntoResponse as _, Response};
use futures::stream;
use nexus_contract::http::{HEADER_AS_OF, HEADER_STALE};
use nexus_node_admin::backup;

use crate::Shared;
use crate::respond::ErrorResponse;

/// `GET /api/backup`.
pub(super) async fn get(State(shared): State<Arc<Shared>>) -> Result<Response, ErrorResponse> {
    let outgoing = backup::backup(&shared.node.context).await?;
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
    Ok(response)
}
