//! Routes for profiles. None of them is open to a caller without the token.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::{BytesRejection, PathRejection};
use axum::extract::{Path, State};
use nexus_contract::ApiError;
use nexus_contract::http::Done;
use nexus_contract::profiles::{PATH_PROFILES, ProfileList, ProfileView};

use crate::Shared;
use crate::query::{ByPerson, Query};
use crate::respond::{ErrorResponse, parse_body, path_segment};
use crate::route_table::Routes;

/// The segment of a path that has a profile's name.
type Name = Result<Path<String>, PathRejection>;

/// Returns the routes.
pub(super) fn routes() -> Routes<Arc<Shared>> {
    Routes::default()
        .get(PATH_PROFILES, list, "List the profiles of agents")
        .get(&format!("{PATH_PROFILES}/{{name}}"), show, "Get a profile")
        .put(&format!("{PATH_PROFILES}/{{name}}"), add, "Add a profile")
        .post(&format!("{PATH_PROFILES}/{{name}}"), set, "Change a profile's settings")
        .delete(&format!("{PATH_PROFILES}/{{name}}"), remove, "Remove a profile (`by=person:NAME`)")
        .post(
            &format!("{PATH_PROFILES}/{{name}}/trust"),
            trust,
            "Let this machine run a profile that another machine wrote (`revision`)",
        )
}

async fn list(State(shared): State<Arc<Shared>>) -> Result<Json<ProfileList>, ErrorResponse> {
    Ok(Json(shared.node.agents.profiles.list().await?))
}

async fn show(
    State(shared): State<Arc<Shared>>,
    name: Name,
) -> Result<Json<ProfileView>, ErrorResponse> {
    let name = parse_name(name)?;
    Ok(Json(shared.node.agents.profiles.show(&name).await?))
}

async fn add(
    State(shared): State<Arc<Shared>>,
    name: Name,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<ProfileView>, ErrorResponse> {
    let name = parse_name(name)?;
    let request = parse_body(body)?;
    Ok(Json(Box::pin(shared.node.agents.profiles.add(&name, request)).await?))
}

async fn set(
    State(shared): State<Arc<Shared>>,
    name: Name,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<ProfileView>, ErrorResponse> {
    let name = parse_name(name)?;
    let request = parse_body(body)?;
    Ok(Json(Box::pin(shared.node.agents.profiles.set(&name, request)).await?))
}

async fn trust(
    State(shared): State<Arc<Shared>>,
    name: Name,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<ProfileView>, ErrorResponse> {
    let name = parse_name(name)?;
    let request = parse_body(body)?;
    Ok(Json(Box::pin(shared.node.agents.profiles.trust(&name, request)).await?))
}

async fn remove(
    State(shared): State<Arc<Shared>>,
    name: Name,
    Query(ByPerson { by }): Query<ByPerson>,
) -> Result<Json<Done>, ErrorResponse> {
    let name = parse_name(name)?;
    Box::pin(shared.node.agents.profiles.remove(&name, &by)).await?;
    Ok(Json(Done::new(format!("Removed the profile {name}."))))
}

fn parse_name(name: Name) -> Result<String, ApiError> {
    path_segment(name, "the profile's name")
}
