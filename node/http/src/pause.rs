//! Routes that pause and resume all of a person's work.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::extract::rejection::BytesRejection;
use nexus_contract::ApiError;
use nexus_contract::pause::{PauseRequest, PersonWork};
use nexus_node_tools::work::pause;

use crate::Shared;
use crate::query::{Query, QueryParams, bad_query};
use crate::respond::{ErrorResponse, parse_body};

/// The query: the person whose work is requested.
#[derive(Debug, Default)]
pub(super) struct PauseQuery {
    by: Option<String>,
}

impl QueryParams for PauseQuery {
    const USAGE: &str = "give by=person:NAME";

    fn set(&mut self, name: &str, value: String) -> Option<Result<(), ApiError>> {
        if name != "by" {
            return None;
        }
        self.by = Some(value);
        Some(Ok(()))
    }
}

/// `GET /api/pause`.
pub(super) async fn view(
    State(shared): State<Arc<Shared>>,
    Query(PauseQuery { by }): Query<PauseQuery>,
) -> Result<Json<PersonWork>, ErrorResponse> {
    let person = by.ok_or_else(|| bad_query("by is missing: give by=person:NAME"))?;
    Ok(Json(pause::view(&shared.node.context, &shared.node.agents, &person).await?))
}

/// `POST /api/pause`.
pub(super) async fn set(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<PersonWork>, ErrorResponse> {
    let request: PauseRequest = parse_body(body)?;
    let node = &shared.node;
    pause::set(&node.context, &request).await?;
    Ok(Json(pause::view(&node.context, &node.agents, &request.by).await?))
}
