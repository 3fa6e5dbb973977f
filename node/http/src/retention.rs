//! Routes for the cluster's retention periods.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::extract::rejection::BytesRejection;
use nexus_contract::maintenance::{RetentionRequest, RetentionView};
use nexus_node_tools::messaging::maintenance;

use crate::Shared;
use crate::respond::{ErrorResponse, parse_body};

/// `GET /api/retention`.
pub(super) async fn view(
    State(shared): State<Arc<Shared>>,
) -> Result<Json<RetentionView>, ErrorResponse> {
    Ok(Json(maintenance::retention(&shared.node.context).await?))
}

/// `PUT /api/retention`.
pub(super) async fn set(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<RetentionView>, ErrorResponse> {
    let request: RetentionRequest = parse_body(body)?;
    Ok(Json(maintenance::set_retention(&shared.node.context, &request).await?))
}
