//! Routes for the cluster's status and digests, and for changing members.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::BytesRejection;
use axum::extract::{Path, State};
use nexus_contract::ApiError;
use nexus_contract::colleagues::OwnerRequest;
use nexus_contract::http::{
    ClusterView, DigestView, Done, KeysRequest, RenameRequest, TripRequest,
};
use nexus_node_admin::departure;
use nexus_node_admin::members::{self, Removal};
use nexus_node_admin::owners;
use nexus_node_admin::{status, trips};

use crate::Shared;
use crate::query::{self, Query};
use crate::respond::ErrorResponse;

/// The longest time that one request waits for an index. Callers can ask again.
const WAIT_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for checkpointing the running tasks before this machine leaves its cluster.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(20);

/// `GET /api/cluster`.
pub(super) async fn view(State(shared): State<Arc<Shared>>) -> Json<ClusterView> {
    Json(status::view_with_work(&shared.node.context).await)
}

/// The query of `GET /api/digest`.
#[derive(Debug, Default)]
pub(super) struct DigestQuery {
    /// Answer once this index is applied.
    index: Option<u64>,
}

impl query::QueryParams for DigestQuery {
    const USAGE: &str = "give wait=INDEX, or nothing";

    fn set(&mut self, name: &str, value: String) -> Option<Result<(), ApiError>> {
        (name == "wait").then(|| {
            let not_index = |_error| query::bad_query("wait is not an index: give a whole number");
            self.index = Some(value.parse().map_err(not_index)?);
            Ok(())
        })
    }
}

/// `GET /api/digest`.
pub(super) async fn digest(
    State(shared): State<Arc<Shared>>,
    Query(query): Query<DigestQuery>,
) -> Result<Json<DigestView>, ErrorResponse> {
    let node = &shared.node;
    if let Some(index) = query.index {
        node.cluster.wait_applied(index, WAIT_TIMEOUT).await;
    }
    Ok(Json(status::digest(&node.cluster)?))
}

/// The query of the routes that remove or replace a member.
#[derive(Debug, Default)]
pub(super) struct RemoveQuery {
    options: Removal,
}

impl query::QueryParams for RemoveQuery {
    const USAGE: &str = "give force=true, lost=true, or nothing";

    fn set(&mut self, name: &str, value: String) -> Option<Result<(), ApiError>> {
        let option = match name {
            "force" => &mut self.options.accepts_losing_key,
            "lost" => &mut self.options.is_lost,
            _ => return None,
        };
        Some(query::parse_bool(name, &value).map(|yes| *option = yes))
    }
}

/// `DELETE /api/members/{name}`.
pub(super) async fn remove(
    State(shared): State<Arc<Shared>>,
    name: Result<Path<String>, axum::extract::rejection::PathRejection>,
    Query(query): Query<RemoveQuery>,
) -> Result<Json<Done>, ErrorResponse> {
    let name = crate::respond::path_segment(name, "machine name")?;
    Ok(Json(members::remove(&shared.node.context, &name, query.options).await?))
}

/// `POST /api/members/{name}/owner`.
pub(super) async fn set_owner(
    State(shared): State<Arc<Shared>>,
    name: Result<Path<String>, axum::extract::rejection::PathRejection>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<Done>, ErrorResponse> {
    let name = crate::respond::path_segment(name, "machine name")?;
    let request: OwnerRequest = crate::respond::parse_body(body)?;
    Ok(Json(owners::set(&shared.node.context, &name, &request.owner).await?))
}

/// `POST /api/keys`.
pub(super) async fn import_keys(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<Done>, ErrorResponse> {
    let request: KeysRequest = crate::respond::parse_body(body)?;
    nexus_node_core::keys::import(&shared.node.context, request.keys).await?;
    let message = "This machine now has the keys of the backup, and can read their messages.";
    Ok(Json(Done::new(message)))
}

/// `POST /api/name`.
pub(super) async fn rename(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<Done>, ErrorResponse> {
    let request: RenameRequest = crate::respond::parse_body(body)?;
    Ok(Json(members::rename(&shared.node.context, &shared.node.lan, &request.name).await?))
}

/// `POST /api/members/{name}/always-on`.
pub(super) async fn set_always_on(
    State(shared): State<Arc<Shared>>,
    name: Result<Path<String>, axum::extract::rejection::PathRejection>,
) -> Result<Json<Done>, ErrorResponse> {
    let name = crate::respond::path_segment(name, "machine name")?;
    Ok(Json(trips::set_always_on(&shared.node.cluster, &name).await?))
}

/// `POST /api/members/{name}/replace`.
pub(super) async fn replace(
    State(shared): State<Arc<Shared>>,
    name: Result<Path<String>, axum::extract::rejection::PathRejection>,
    Query(query): Query<RemoveQuery>,
) -> Result<Json<Done>, ErrorResponse> {
    let name = crate::respond::path_segment(name, "machine name")?;
    let node = &shared.node;
    Ok(Json(departure::replace(&node.context, &node.lan, &name, query.options).await?))
}

/// `POST /api/leave`.
pub(super) async fn leave(State(shared): State<Arc<Shared>>) -> Result<Json<Done>, ErrorResponse> {
    let node = &shared.node;
    node.agents.worker.hand_over(CHECKPOINT_TIMEOUT).await;
    let left = departure::leave(&node.context).await;
    Ok(Json(left.inspect_err(|_refused| node.agents.worker.wake_up())?))
}

/// `POST /api/away`.
pub(super) async fn begin_trip(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<Done>, ErrorResponse> {
    let request: TripRequest = crate::respond::parse_body(body)?;
    Ok(Json(trips::begin(&shared.node.cluster, &request).await?))
}

/// `DELETE /api/away`.
pub(super) async fn end_trip(
    State(shared): State<Arc<Shared>>,
) -> Result<Json<Done>, ErrorResponse> {
    Ok(Json(trips::end(&shared.node.cluster).await?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_query_accepts_only_an_index() {
        let wait = |query: &str| {
            let uri = format!("/api/digest{query}").parse().unwrap();
            query::parse::<DigestQuery>(&uri).map(|query| query.index)
        };
        assert_eq!(wait("").unwrap(), None);
        assert_eq!(wait("?wait=7").unwrap(), Some(7));
        for (query, named) in [
            ("?index=7", "index is not a parameter here: give wait=INDEX"),
            ("?Wait=7", "Wait is not a parameter here"),
            ("?wait=zz", "wait is not an index"),
            ("?wait=", "wait is not an index"),
            ("?wait=-1", "wait is not an index"),
            ("?wait=1&wait=2", "wait is given twice"),
        ] {
            let error = wait(query).unwrap_err();
            assert!(error.to_string().contains(named), "{query}: {error}");
        }
    }
}
