//! The route that deletes a document, for `nexus doc delete`.

use std::sync::Arc;

use axum::Json;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use nexus_contract::ApiError;
use nexus_contract::browsers::PERSON;
use nexus_node_config::check_name;
use nexus_node_tools::content::documents;
use serde_json::{Map, Value};

use crate::Shared;
use crate::query::{Query, QueryParams, bad_query};
use crate::respond::{ErrorResponse, path_segment};

/// The query: the person who deletes the document.
#[derive(Debug, Default)]
pub(super) struct DeleteQuery {
    by: String,
}

impl QueryParams for DeleteQuery {
    const USAGE: &str = "give by=person:NAME";

    fn set(&mut self, name: &str, value: String) -> Option<Result<(), ApiError>> {
        (name == "by").then(|| {
            self.by = value;
            Ok(())
        })
    }
}

/// `DELETE /api/documents/{id}`.
pub(super) async fn delete(
    State(shared): State<Arc<Shared>>,
    id: Result<Path<String>, PathRejection>,
    Query(DeleteQuery { by }): Query<DeleteQuery>,
) -> Result<Json<Map<String, Value>>, ErrorResponse> {
    let id = path_segment(id, "the document's id")?;
    if by.strip_prefix(PERSON).is_none_or(|name| check_name(name).is_err()) {
        return Err(bad_query("by does not name a person: give by=person:NAME").into());
    }
    Ok(Json(documents::delete_document(&shared.node.context, &by, id).await?))
}
