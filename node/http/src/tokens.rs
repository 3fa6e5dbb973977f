//! Routes that create, list and revoke agent tokens. They need the node's token.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::{BytesRejection, PathRejection};
use axum::extract::{Path, State};
use nexus_contract::ApiError;
use nexus_contract::http::Done;
use nexus_contract::tokens::{NewToken, TokenList, TokenRequest};
use nexus_node_admin::tokens;
use nexus_node_core::agent_tokens;

use crate::Shared;
use crate::query::{self, Query};
use crate::respond::{ErrorResponse, parse_body, path_segment};

/// `POST /api/tokens`.
pub(super) async fn create(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<NewToken>, ErrorResponse> {
    let request: TokenRequest = parse_body(body)?;
    Ok(Json(tokens::create(&shared.node.context, &request).await?))
}

/// The query of `GET /api/tokens`.
#[derive(Debug, Default)]
pub(super) struct ListQuery {
    all: bool,
}

impl query::QueryParams for ListQuery {
    const USAGE: &str = "give all=true, or nothing";

    fn set(&mut self, name: &str, value: String) -> Option<Result<(), ApiError>> {
        (name == "all").then(|| query::parse_bool(name, &value).map(|yes| self.all = yes))
    }
}

/// `GET /api/tokens`.
pub(super) async fn list(
    State(shared): State<Arc<Shared>>,
    Query(query): Query<ListQuery>,
) -> Result<Json<TokenList>, ErrorResponse> {
    Ok(Json(tokens::list(&shared.node.context, query.all).await?))
}

/// `DELETE /api/tokens/{name}`.
pub(super) async fn revoke(
    State(shared): State<Arc<Shared>>,
    name: Result<Path<String>, PathRejection>,
) -> Result<Json<Done>, ErrorResponse> {
    let name = path_segment(name, "token name")?;
    agent_tokens::revoke(&shared.node.context, &name).await?;
    Ok(Json(Done::new(format!("Revoked token {name}."))))
}
