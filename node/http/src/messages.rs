//! The route for a person's earlier direct messages.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use nexus_contract::ApiError;
use nexus_contract::inbox::EarlierMessages;
use nexus_node_tools::people::earlier;

use crate::Shared;
use crate::query::{Query, QueryParams, bad_query};
use crate::respond::ErrorResponse;

#[derive(Debug, Default)]
pub(super) struct MessagesQuery {
    by: String,
    words: Option<String>,
}

impl QueryParams for MessagesQuery {
    const USAGE: &str = "give by=person:NAME, and optionally words=TEXT";

    fn set(&mut self, name: &str, value: String) -> Option<Result<(), ApiError>> {
        match name {
            "by" => self.by = value,
            "words" => self.words = Some(value),
            _ => return None,
        }
        Some(Ok(()))
    }
}

/// `GET /api/messages`.
pub(super) async fn list(
    State(shared): State<Arc<Shared>>,
    Query(MessagesQuery { by, words }): Query<MessagesQuery>,
) -> Result<Json<EarlierMessages>, ErrorResponse> {
    if !nexus_domain::people::is_person(&by) {
        return Err(bad_query(MessagesQuery::USAGE).into());
    }
    let context = &shared.node.context;
    let messages = match &words {
        Some(words) => earlier::search(context, &by, words).await?,
        None => earlier::list(context, &by).await?,
    };
    Ok(Json(EarlierMessages { messages }))
}
