//! The routes that revert a landed task, and purge one that has not landed.

use std::sync::Arc;

use axum::Json;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use nexus_contract::repos::{Purged, Reverted};
use nexus_node_tools::work::tasks::parse_task_id;

use crate::Shared;
use crate::query::{ByPerson, Query};
use crate::respond::{ErrorResponse, path_segment};

/// `POST /api/tasks/{id}/revert`.
pub(super) async fn revert(
    State(shared): State<Arc<Shared>>,
    id: Result<Path<String>, PathRejection>,
    Query(ByPerson { by }): Query<ByPerson>,
) -> Result<Json<Reverted>, ErrorResponse> {
    let id = parse_task_id("id", &path_segment(id, "the task's id")?)?;
    Ok(Json(shared.node.agents.repos.revert(id, &by).await?))
}

/// `POST /api/tasks/{id}/purge`.
pub(super) async fn purge(
    State(shared): State<Arc<Shared>>,
    id: Result<Path<String>, PathRejection>,
    Query(ByPerson { by }): Query<ByPerson>,
) -> Result<Json<Purged>, ErrorResponse> {
    let id = parse_task_id("id", &path_segment(id, "the task's id")?)?;
    Ok(Json(shared.node.agents.repos.purge(id, &by).await?))
}
