//! The routes that stream the diffs of a task.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::header::{CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::response::{IntoResponse as _, Response};
use futures::TryStreamExt as _;
use nexus_node_tools::work::tasks::diffs;
use nexus_rt::boxed;

use crate::Shared;
use crate::respond::{ErrorResponse, path_segment};

/// `GET /api/tasks/{id}/diff`. An error in mid-stream aborts the connection, so that no client
/// takes a part for the whole diff.
///
/// # Errors
/// If the task does not exist or has no diff, or no machine with its commit is reachable.
#[boxed]
pub async fn diff(
    State(shared): State<Arc<Shared>>,
    id: Result<Path<String>, PathRejection>,
) -> Result<Response, ErrorResponse> {
    let id = path_segment(id, "the task's id")?;
    let diff = diffs::open(&shared.node.context, &shared.node.agents, &id).await?;
    Ok(stream(id, diff))
}

/// `GET /api/tasks/{id}/resolution`.
///
/// # Errors
/// If the task is not in review after an approval, or no machine with its commits is reachable.
#[boxed]
pub async fn resolution(
    State(shared): State<Arc<Shared>>,
    id: Result<Path<String>, PathRejection>,
) -> Result<Response, ErrorResponse> {
    let id = path_segment(id, "the task's id")?;
    let diff = diffs::resolution(&shared.node.context, &shared.node.agents, &id).await?;
    Ok(stream(id, diff))
}

fn stream(id: String, diff: diffs::Diff) -> Response {
    let parts = diff.parts.inspect_err(move |error| {
        tracing::warn!(task = %id, %error, "the transfer of a diff broke off");
    });
    let headers =
        [(CONTENT_TYPE, "text/plain; charset=utf-8"), (X_CONTENT_TYPE_OPTIONS, "nosniff")];
    (headers, Body::from_stream(parts)).into_response()
}
