//! The routes for a person's earlier direct messages.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use nexus_contract::ApiError;
use nexus_contract::inbox::{DeletedMessages, EarlierMessages, MESSAGES_LISTED_MAX};
use nexus_node_tools::people::earlier::{self, Scope};

use crate::Shared;
use crate::query::{Query, QueryParams, bad_query};
use crate::respond::ErrorResponse;

#[derive(Debug, Default)]
pub(super) struct MessagesQuery {
    by: String,
    with: Option<String>,
    before: Option<u64>,
    limit: Option<usize>,
    words: Option<String>,
    is_abandoned: bool,
}

impl QueryParams for MessagesQuery {
    const USAGE: &str = "give by=person:NAME, and optionally with, before, limit or words";

    fn set(&mut self, name: &str, value: String) -> Option<Result<(), ApiError>> {
        match name {
            "by" => self.by = value,
            "with" => self.with = Some(value),
            "words" => self.words = Some(value),
            "abandoned" if value == "true" => self.is_abandoned = true,
            "before" => {
                self.before = earlier::parse_id(&value);
                if self.before.is_none() {
                    let text = "invalid before: give a message's id, such as dm-000000000012";
                    return Some(Err(bad_query(text)));
                }
            }
            "limit" => {
                self.limit = value.parse().ok().filter(|it| (1..=MESSAGES_LISTED_MAX).contains(it));
                if self.limit.is_none() {
                    let text = format!("invalid limit: give 1 to {MESSAGES_LISTED_MAX}");
                    return Some(Err(bad_query(text)));
                }
            }
            _ => return None,
        }
        Some(Ok(()))
    }
}

impl MessagesQuery {
    fn scope(&self) -> Result<Scope<'_>, ApiError> {
        if !nexus_domain::people::is_person(&self.by) {
            return Err(bad_query(Self::USAGE));
        }
        let before = self.before.unwrap_or(u64::MAX);
        Ok(Scope { person: &self.by, with: self.with.as_deref(), before })
    }
}

/// `GET /api/messages`.
pub(super) async fn list(
    State(shared): State<Arc<Shared>>,
    Query(query): Query<MessagesQuery>,
) -> Result<Json<EarlierMessages>, ErrorResponse> {
    if query.is_abandoned {
        return Err(bad_query(MessagesQuery::USAGE).into());
    }
    let scope = &query.scope()?;
    let node = &shared.node;
    let limit = query.limit.unwrap_or(MESSAGES_LISTED_MAX);
    let Some(words) = &query.words else {
        return Ok(Json(earlier::list(&node.context, scope, limit).await?));
    };
    if query.before.is_some() {
        return Err(bad_query("give either words or before").into());
    }
    Ok(Json(earlier::search(&node.context, &node.agents.search, scope, words, limit).await?))
}

/// `DELETE /api/messages`.
pub(super) async fn delete(
    State(shared): State<Arc<Shared>>,
    Query(query): Query<MessagesQuery>,
) -> Result<Json<DeletedMessages>, ErrorResponse> {
    let has_target = if query.is_abandoned {
        query.with.is_none() && query.before.is_none()
    } else {
        query.with.is_some()
    };
    if !has_target || query.words.is_some() || query.limit.is_some() {
        let text = "give by=person:NAME and with=NAME, and optionally before; or by and \
            abandoned=true";
        return Err(bad_query(text).into());
    }
    let context = &shared.node.context;
    let scope = query.scope()?;
    if query.is_abandoned {
        return Ok(Json(earlier::delete_abandoned(context, scope.person).await?));
    }
    Ok(Json(earlier::delete(context, &scope).await?))
}
