//! The routes by which an agent token fetches and pushes the code of its task.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::rejection::{BytesRejection, PathRejection};
use axum::extract::{Path, State};
use axum::http::header::CONTENT_LENGTH;
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use nexus_contract::http::Done;
use nexus_contract::tokens::{PATH_TASK_CODE, PUSH_BYTES_MAX, PackRequest, TaskBranches};
use nexus_contract::{ApiError, Reason};
use nexus_domain::{CommitId, TaskId};
use nexus_node_core::agent_tokens::Bearer;
use tokio::io::AsyncReadExt as _;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::{AgentServer, Answer};
use crate::respond::{ErrorResponse, parse_body};

/// The maximum number of fetches at once, each with a temporary file, and of pushes, each with a
/// pack in memory.
const TRANSFERS_MAX: usize = 4;
/// The time for which a fetch waits for its turn.
const FETCH_QUEUE_TIMEOUT: Duration = Duration::from_secs(120);
/// The same for a push. Its client gives up if the body is not read for 3 s.
const PUSH_QUEUE_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for receiving a pack.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(300);
/// The size of one part of a response.
const CHUNK_BYTES: usize = 256 * 1024;

/// The permits for transfers.
#[derive(Debug)]
pub(super) struct Transfers {
    fetches: Arc<Semaphore>,
    pushes: Arc<Semaphore>,
}

impl Transfers {
    pub(super) fn new() -> Self {
        let permits = || Arc::new(Semaphore::new(TRANSFERS_MAX));
        Self { fetches: permits(), pushes: permits() }
    }
}

pub(super) fn routes() -> Router<Arc<AgentServer>> {
    Router::new()
        .route(&format!("{PATH_TASK_CODE}/{{task}}"), get(branches))
        .route(&format!("{PATH_TASK_CODE}/{{task}}/fetch"), post(fetch))
        .route(&format!("{PATH_TASK_CODE}/{{task}}/push/{{commit}}"), post(push))
}

async fn branches(
    State(server): State<Arc<AgentServer>>,
    Extension(bearer): Extension<Bearer>,
    path: Result<Path<u64>, PathRejection>,
) -> Answer<TaskBranches> {
    let token = token_name(&bearer)?;
    let task = TaskId(parse_path(path)?);
    Ok(Json(server.shared.node.agents.repos.registry.token_branches(token, task).await?))
}

async fn fetch(
    State(server): State<Arc<AgentServer>>,
    Extension(bearer): Extension<Bearer>,
    path: Result<Path<u64>, PathRejection>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Response, ErrorResponse> {
    let token = token_name(&bearer)?;
    let task = TaskId(parse_path(path)?);
    let request: PackRequest = parse_body(body)?;
    let permit = acquire(&server.transfers.fetches, FETCH_QUEUE_TIMEOUT).await?;
    let registry = &server.shared.node.agents.repos.registry;
    let (file, bytes) = registry.token_fetch(token, task, request).await?;
    let file = tokio::fs::File::from_std(file);
    let parts = futures::stream::try_unfold((file, permit), |(mut file, permit)| async move {
        let mut part = vec![0_u8; CHUNK_BYTES];
        let count = file.read(&mut part).await?;
        part.truncate(count);
        Ok::<_, std::io::Error>((count > 0).then_some((part, (file, permit))))
    });
    Ok(([(CONTENT_LENGTH, bytes)], Body::from_stream(parts)).into_response())
}

async fn push(
    State(server): State<Arc<AgentServer>>,
    Extension(bearer): Extension<Bearer>,
    path: Result<Path<(u64, String)>, PathRejection>,
    body: Body,
) -> Answer<Done> {
    let token = token_name(&bearer)?;
    let (task, commit) = parse_path(path)?;
    let registry = &server.shared.node.agents.repos.registry;
    // A token without access must not take a permit.
    registry.token_branches(token, TaskId(task)).await?;
    let _permit = acquire(&server.transfers.pushes, PUSH_QUEUE_TIMEOUT).await?;
    let Ok(Ok(pack)) = timeout(UPLOAD_TIMEOUT, to_bytes(body, PUSH_BYTES_MAX)).await else {
        let text = "the pack is incomplete or over 64 MiB: push fewer commits at once";
        return Err(ErrorResponse(ApiError::invalid(text)));
    };
    registry.token_push(token, TaskId(task), CommitId(commit), pack).await?;
    Ok(Json(Done::new("The branch has moved.")))
}

fn token_name(bearer: &Bearer) -> Result<&str, ApiError> {
    if bearer.is_run() {
        let text = "a run cannot fetch or push: nexus submits its workspace when the turn ends";
        return Err(ApiError::because(Reason::NotAllowed, text));
    }
    Ok(bearer.name())
}

fn parse_path<T>(path: Result<Path<T>, PathRejection>) -> Result<T, ApiError> {
    let invalid = || ApiError::invalid("invalid task in the path: give its number");
    path.ok().map(|path| path.0).ok_or_else(invalid)
}

async fn acquire(of: &Arc<Semaphore>, wait: Duration) -> Result<OwnedSemaphorePermit, ApiError> {
    let permit = timeout(wait, Arc::clone(of).acquire_owned()).await.ok().and_then(Result::ok);
    permit.ok_or_else(|| ApiError::busy("too many transfers are running: try again in a moment"))
}
