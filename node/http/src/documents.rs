//! The route that deletes a document, for `nexus doc delete`.

use std::sync::Arc;

use axum::Json;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use nexus_contract::CallerId as _;
use nexus_node_config::check_name;
use nexus_node_tools::content::documents;
use serde_json::{Map, Value};

use crate::Shared;
use crate::query::{ByPerson, Query, bad_query};
use crate::respond::{ErrorResponse, path_segment};

/// `DELETE /api/documents/{id}`.
pub(super) async fn delete(
    State(shared): State<Arc<Shared>>,
    id: Result<Path<String>, PathRejection>,
    Query(ByPerson { by }): Query<ByPerson>,
) -> Result<Json<Map<String, Value>>, ErrorResponse> {
    let id = path_segment(id, "the document's id")?;
    if by.caller_kind().person().is_none_or(|name| check_name(name).is_err()) {
        return Err(bad_query("by does not name a person: give by=person:NAME").into());
    }
    Ok(Json(documents::delete_document(&shared.node.context, &by, id, None).await?))
}
