//! Routes for upgrades: fetching a newer binary from another machine, and restarting.

use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::header::CONTENT_LENGTH;
use axum::response::{IntoResponse as _, Response};
use nexus_contract::ApiError;
use nexus_contract::http::Done;
use nexus_contract::upgrade::{BinaryView, Rollout};
use nexus_node_admin::upgrade;

use crate::Shared;
use crate::query::{Query, QueryParams, bad_query};
use crate::respond::ErrorResponse;

/// The query: the machine to fetch the binary from.
#[derive(Default)]
pub(super) struct SourceQuery {
    from: Option<String>,
}

impl QueryParams for SourceQuery {
    const USAGE: &str = "give from=NAME";

    fn set(&mut self, name: &str, value: String) -> Option<Result<(), ApiError>> {
        (name == "from").then(|| {
            self.from = Some(value);
            Ok(())
        })
    }
}

/// `GET /api/program`.
pub(super) async fn view(
    State(shared): State<Arc<Shared>>,
    Query(SourceQuery { from }): Query<SourceQuery>,
) -> Result<Json<BinaryView>, ErrorResponse> {
    Ok(Json(upgrade::program(&shared.node.context, from.as_deref()).await?))
}

/// `GET /api/program/archive`.
pub(super) async fn archive(
    State(shared): State<Arc<Shared>>,
    Query(SourceQuery { from }): Query<SourceQuery>,
) -> Result<Response, ErrorResponse> {
    let from = from.ok_or_else(|| bad_query("from is missing: give from=NAME".to_owned()))?;
    let (bytes, parts) = upgrade::archive(&shared.node.context, &from).await?;
    Ok(([(CONTENT_LENGTH, bytes)], Body::from_stream(parts)).into_response())
}

/// `GET /api/program/rollout`.
pub(super) async fn rollout(
    State(shared): State<Arc<Shared>>,
) -> Result<Json<Rollout>, ErrorResponse> {
    Ok(Json(shared.node.rollouts.view().await?))
}

/// `POST /api/program/rollout`.
pub(super) async fn roll_out(
    State(shared): State<Arc<Shared>>,
) -> Result<Json<Rollout>, ErrorResponse> {
    Ok(Json(shared.node.rollouts.start().await?))
}

/// `POST /api/node/restart`.
pub(super) async fn restart(State(shared): State<Arc<Shared>>) -> Json<Done> {
    tracing::info!("restart requested");
    shared.node.request_restart();
    Json(Done::new("the node is restarting with the installed binary"))
}
