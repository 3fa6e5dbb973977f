//! Routes for the worker settings of machines.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::extract::rejection::BytesRejection;
use nexus_contract::workers::WorkerList;

use crate::Shared;
use crate::respond::{ErrorResponse, parse_body};

/// `GET /api/workshops`.
pub(super) async fn list(
    State(shared): State<Arc<Shared>>,
) -> Result<Json<WorkerList>, ErrorResponse> {
    Ok(Json(shared.node.agents.worker.settings.list().await?))
}

/// `POST /api/workshops`.
pub(super) async fn set(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<WorkerList>, ErrorResponse> {
    Ok(Json(shared.node.agents.worker.settings.update(parse_body(body)?).await?))
}

/// `GET /api/sleep-risk`.
pub(super) async fn sleep_risk(State(shared): State<Arc<Shared>>) -> Json<Option<String>> {
    Json(shared.node.agents.worker.settings.sleep_risk().await)
}
