//! The route for the delivery status of a conversation's direct messages. It works on any node.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use nexus_contract::ApiError;
use nexus_node_tools::messaging::receipts::{self, ReceiptQuery};
use serde_json::{Map, Value};

use crate::Shared;
use crate::query::{self, Query};
use crate::respond::ErrorResponse;

impl query::QueryParams for ReceiptQuery {
    const USAGE: &str = "give of=SESSION, and optionally message=ID, before=ID or limit=N";

    fn set(&mut self, name: &str, value: String) -> Option<Result<(), ApiError>> {
        match name {
            "of" => self.of = value,
            "message" => self.message = Some(value),
            "before" => self.before = Some(value),
            "limit" => match value.parse() {
                Ok(number) => self.limit = Some(number),
                Err(_no_number) => return Some(Err(query::bad_query(receipts::LIMIT_ERROR))),
            },
            _ => return None,
        }
        Some(Ok(()))
    }
}

/// `GET /api/receipts`.
pub(super) async fn list(
    State(shared): State<Arc<Shared>>,
    Query(query): Query<ReceiptQuery>,
) -> Result<Json<Map<String, Value>>, ErrorResponse> {
    Ok(Json(receipts::list(&shared.node.context, &query).await?))
}
