//! Routes for the messages and changes to tasks that are queued on this machine.

use std::sync::Arc;

use axum::Json;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use nexus_contract::http::Done;
use nexus_contract::outbox::ActionList;

use crate::Shared;
use crate::respond::{ErrorResponse, path_segment};

/// `GET /api/outbox`.
pub(super) async fn list(State(shared): State<Arc<Shared>>) -> Json<ActionList> {
    Json(ActionList { actions: nexus_node_core::posting::unsent(&shared.node.context) })
}

/// `DELETE /api/outbox/{id}`.
pub(super) async fn discard(
    State(shared): State<Arc<Shared>>,
    id: Result<Path<String>, PathRejection>,
) -> Result<Json<Done>, ErrorResponse> {
    let id = path_segment(id, "the id")?;
    Ok(Json(nexus_node_admin::outbox::discard(&shared.node.context, &id).await?))
}
