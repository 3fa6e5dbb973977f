//! Routes for the quota on the total size of project files.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::extract::rejection::BytesRejection;
use nexus_contract::http::{QuotaRequest, QuotaView};
use nexus_node_admin::quota;

use crate::Shared;
use crate::respond::{ErrorResponse, parse_body};

/// `GET /api/quota`.
pub(super) async fn view(
    State(shared): State<Arc<Shared>>,
) -> Result<Json<QuotaView>, ErrorResponse> {
    Ok(Json(quota::view(&shared.node.cluster).await?))
}

/// `PUT /api/quota`.
pub(super) async fn set(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<QuotaView>, ErrorResponse> {
    let request: QuotaRequest = parse_body(body)?;
    Ok(Json(quota::set(&shared.node.cluster, &request).await?))
}
