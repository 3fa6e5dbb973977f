//! The routes with which a person tries a task's result: in a preview, or in its workspace.

use std::sync::Arc;

use axum::Json;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use nexus_contract::repos::{OpenedWorkspace, Preview};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::TaskId;
use nexus_node_tools::work::tasks::parse_task_id;

use crate::Shared;
use crate::respond::{ErrorResponse, path_segment};

type Id = Result<Path<String>, PathRejection>;

/// `POST /api/tasks/{id}/preview`.
pub(super) async fn start(
    State(shared): State<Arc<Shared>>,
    id: Id,
) -> Result<Json<Preview>, ErrorResponse> {
    Ok(Json(shared.node.agents.repos.previews.start(task_id(id)?).await?))
}

/// `GET /api/tasks/{id}/preview`.
pub(super) async fn get(
    State(shared): State<Arc<Shared>>,
    id: Id,
) -> Result<Json<Preview>, ErrorResponse> {
    let id = task_id(id)?;
    Ok(Json(shared.node.agents.repos.previews.find(id).ok_or_else(|| none_for(id))?))
}

/// `DELETE /api/tasks/{id}/preview`.
pub(super) async fn stop(
    State(shared): State<Arc<Shared>>,
    id: Id,
) -> Result<Json<Preview>, ErrorResponse> {
    let id = task_id(id)?;
    Ok(Json(shared.node.agents.repos.previews.stop(id).ok_or_else(|| none_for(id))?))
}

/// `POST /api/tasks/{id}/open`.
pub(super) async fn open_workspace(
    State(shared): State<Arc<Shared>>,
    id: Id,
) -> Result<Json<Option<OpenedWorkspace>>, ErrorResponse> {
    Ok(Json(shared.node.agents.worker.opener.open(task_id(id)?).await?))
}

fn task_id(id: Id) -> Result<TaskId, ErrorResponse> {
    Ok(parse_task_id("id", &path_segment(id, "the task's id")?)?)
}

fn none_for(id: TaskId) -> ApiError {
    let text = format!(
        "task {id} has no preview on this machine: start one with `nexus task preview {id}`"
    );
    ApiError::new(ErrorCode::NotFound, text)
}
