//! Routes for health, readiness, the node's proof of identity, metrics, and stopping.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use nexus_adapter::proof::Answer;
use nexus_contract::http::{Done, Health};
use nexus_contract::stop::StopAnswer;
use nexus_contract::{ApiError, CONTRACT_VERSION};
use nexus_node_config::VERSION;
use nexus_node_core::posting;

use crate::Shared;
use crate::query::{Query, QueryParams, bad_query};
use crate::respond::ErrorResponse;

/// The maximum length of a nonce: twice that of nexus's own.
const NONCE_CHARS_MAX: usize = 64;

/// `GET /health`.
pub(super) async fn health(State(shared): State<Arc<Shared>>) -> Json<Health> {
    let node = &shared.node;
    Json(Health {
        ok: true,
        name: "nexus".to_owned(),
        version: VERSION.to_owned(),
        contract_version: CONTRACT_VERSION,
        node: node.name(),
        cluster: node.cluster.cluster_id(),
        ready: node.readiness_error().is_none(),
    })
}

/// `GET /ready`.
pub(super) async fn ready(State(shared): State<Arc<Shared>>) -> Result<Json<Done>, ErrorResponse> {
    match shared.node.readiness_error() {
        None => Ok(Json(Done::new("the node is ready for reads and writes"))),
        Some(error) => Err(ErrorResponse(error)),
    }
}

/// The parameters of `GET /api/proof`.
#[derive(Default)]
pub(super) struct ProofQuery {
    nonce: String,
}

impl QueryParams for ProofQuery {
    const USAGE: &str = "give nonce=HEX";

    fn set(&mut self, name: &str, value: String) -> Option<Result<(), ApiError>> {
        (name == "nonce").then(|| {
            self.nonce = value;
            Ok(())
        })
    }
}

/// `GET /api/proof`, which clients call before they send their token.
pub(super) async fn proof(
    State(shared): State<Arc<Shared>>,
    Query(ProofQuery { nonce }): Query<ProofQuery>,
) -> Result<Json<Answer>, ErrorResponse> {
    let is_hex = nonce.chars().all(|letter| letter.is_ascii_hexdigit());
    if !is_hex || nonce.is_empty() || nonce.len() > NONCE_CHARS_MAX {
        let text = format!("invalid nonce: give nonce=HEX, 1 to {NONCE_CHARS_MAX} characters");
        return Err(ErrorResponse(bad_query(text)));
    }
    Ok(Json(shared.guard.prove(&nonce)))
}

/// `GET /metrics`.
pub(super) async fn metrics(State(shared): State<Arc<Shared>>) -> impl IntoResponse {
    let text = shared.node.metrics_text();
    ([(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text)
}

/// `POST /api/node/stop`.
pub(super) async fn stop(State(shared): State<Arc<Shared>>) -> Json<StopAnswer> {
    tracing::info!("asked to stop");
    shared.node.request_stop();
    Json(StopAnswer::new(posting::queued_count(&shared.node.context)))
}
