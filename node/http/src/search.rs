//! The search over tasks, chat, documents, projects and sessions, for `nexus search`.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use nexus_contract::chat::GLOBAL;
use nexus_contract::search::{HITS_DEFAULT, HITS_MAX, Kind, Results};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::meetings;
use nexus_node_coding::SearchRequest;

use crate::Shared;
use crate::query::{Query, QueryParams, bad_query};
use crate::respond::ErrorResponse;
use crate::third_party::coding::caller_or_owner;

/// The query of a search.
#[derive(Debug, Default)]
pub(super) struct SearchQuery {
    words: String,
    kind: Option<Kind>,
    room: Option<String>,
    limit: Option<usize>,
    by: Option<String>,
}

impl QueryParams for SearchQuery {
    const USAGE: &str = "give words, in, room, limit or by";

    fn set(&mut self, name: &str, value: String) -> Option<Result<(), ApiError>> {
        match name {
            "words" => self.words = value,
            "by" => self.by = Some(value),
            "room" => self.room = Some(value),
            "in" => match value.parse::<Kind>() {
                Ok(kind) => self.kind = Some(kind),
                Err(fix) => return Some(Err(bad_query(format!("in names no kind: {fix}")))),
            },
            "limit" => {
                self.limit = value.parse::<usize>().ok().filter(|it| (1..=HITS_MAX).contains(it));
                if self.limit.is_none() {
                    let text = format!("invalid limit: give a number from 1 to {HITS_MAX}");
                    return Some(Err(bad_query(text)));
                }
            }
            _ => return None,
        }
        Some(Ok(()))
    }
}

/// `GET /api/search`.
pub(super) async fn get(
    State(shared): State<Arc<Shared>>,
    Query(SearchQuery { words, kind, room, limit, by }): Query<SearchQuery>,
) -> Result<Json<Results>, ErrorResponse> {
    if words.trim().is_empty() {
        return Err(bad_query("words are missing: give words=TEXT").into());
    }
    let room = room.as_deref();
    if let Some(id) = room
        && id != GLOBAL
        && shared.node.context.read(|view| meetings::meeting(view, id)).await?.value.is_none()
    {
        let text = format!("room or meeting {id:?} does not exist: give its name or its full id");
        return Err(ApiError::new(ErrorCode::NotFound, text).into());
    }
    let by = caller_or_owner(&shared, by);
    let limit = limit.unwrap_or(HITS_DEFAULT);
    let request = SearchRequest { words: &words, kind, room, limit, is_quick: false };
    Ok(Json(Box::pin(shared.node.agents.search.search(&by, request)).await))
}
