//! Routes for repositories. None of them is open to a caller without the token.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::{BytesRejection, PathRejection};
use axum::extract::{Path, State};
use nexus_contract::ApiError;
use nexus_contract::http::Done;
use nexus_contract::repos::{
    Added, Baseline, CloneSource, Progress, Removed, RepoList, TryRequest,
};

use crate::Shared;
use crate::query::{ByPerson, Query};
use crate::respond::{ErrorResponse, parse_body, path_segment};

/// The segment of a path that has a repository's name or id.
type Name = Result<Path<String>, PathRejection>;

/// `GET /api/repos`.
pub(super) async fn list(
    State(shared): State<Arc<Shared>>,
) -> Result<Json<RepoList>, ErrorResponse> {
    Ok(Json(shared.node.agents.repos.registry.list().await?))
}

/// `POST /api/repos`.
pub(super) async fn add(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<Added>, ErrorResponse> {
    let agents = &shared.node.agents;
    let check_agent = |agent: &str, full: bool, is_in_image: bool| {
        agents.worker.settings.check_agent(agent, full, is_in_image)
    };
    Ok(Json(Box::pin(agents.repos.registry.add(parse_body(body)?, &check_agent)).await?))
}

/// `DELETE /api/repos/{name}`.
pub(super) async fn remove(
    State(shared): State<Arc<Shared>>,
    name: Name,
    Query(ByPerson { by }): Query<ByPerson>,
) -> Result<Json<Removed>, ErrorResponse> {
    let name = parse_name(name)?;
    Ok(Json(Box::pin(shared.node.agents.repos.registry.remove(&name, &by)).await?))
}

/// `POST /api/repos/{name}/sync`.
pub(super) async fn sync(
    State(shared): State<Arc<Shared>>,
    name: Name,
) -> Result<Json<Done>, ErrorResponse> {
    let name = parse_name(name)?;
    Box::pin(shared.node.agents.repos.registry.sync(&name)).await?;
    Ok(Json(Done::new("This machine's copy is up to date.")))
}

/// `POST /api/repos/{name}/check`.
pub(super) async fn check(
    State(shared): State<Arc<Shared>>,
    name: Name,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<Baseline>, ErrorResponse> {
    let name = parse_name(name)?;
    let TryRequest { reuse } = parse_body(body)?;
    let agents = &shared.node.agents;
    let (repo, found) = agents.repos.registry.try_commands(&name, reuse).await?;
    Ok(Json(Baseline { agent: agents.worker.try_agent(&repo).await, ..found }))
}

/// `POST /api/repos/{name}/push`.
pub(super) async fn push(
    State(shared): State<Arc<Shared>>,
    name: Name,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<Done>, ErrorResponse> {
    let name = parse_name(name)?;
    let request = parse_body(body)?;
    Box::pin(shared.node.agents.repos.registry.push(&name, request)).await?;
    Ok(Json(Done::new("The branch has moved.")))
}

/// `POST /api/repos/{name}/wait-for-origin`.
pub(super) async fn wait_for_origin(
    State(shared): State<Arc<Shared>>,
    name: Name,
) -> Result<Json<bool>, ErrorResponse> {
    let name = parse_name(name)?;
    Ok(Json(Box::pin(shared.node.agents.repos.registry.wait_for_push(&name)).await?))
}

/// `POST /api/repos/{name}/clone`.
pub(super) async fn prepare_clone(
    State(shared): State<Arc<Shared>>,
    name: Name,
) -> Result<Json<CloneSource>, ErrorResponse> {
    let name = parse_name(name)?;
    Ok(Json(Box::pin(shared.node.agents.repos.registry.prepare_clone(&name)).await?))
}

/// `GET /api/repo-progress`.
pub(super) async fn progress(State(shared): State<Arc<Shared>>) -> Json<Progress> {
    Json(shared.node.agents.repos.registry.progress().await)
}

fn parse_name(name: Name) -> Result<String, ApiError> {
    path_segment(name, "the repository's name")
}
