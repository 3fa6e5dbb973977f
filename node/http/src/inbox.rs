//! The items that wait for a person, for `nexus inbox`.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::extract::rejection::BytesRejection;
use nexus_contract::ApiError;
use nexus_contract::inbox::{Dismissal, Pending};
use nexus_node_tools::inbox::{self, Inbox};
use nexus_node_tools::people::Detail;
use serde_json::{Value, json};

use crate::Shared;
use crate::node::Node;
use crate::query::{Query, QueryParams, bad_query};
use crate::respond::{ErrorResponse, parse_body};

/// The query: the person whose inbox is requested.
#[derive(Debug, Default)]
pub(super) struct InboxQuery {
    by: Option<String>,
    /// True if the person reads the answer, rather than a script.
    is_visit: bool,
}

impl QueryParams for InboxQuery {
    const USAGE: &str = "give by=person:NAME";

    fn set(&mut self, name: &str, value: String) -> Option<Result<(), ApiError>> {
        if name == "visit" {
            let is_visit = value.parse::<bool>().ok();
            self.is_visit = is_visit == Some(true);
            return Some(
                is_visit.map(drop).ok_or_else(|| bad_query("visit must be true or false")),
            );
        }
        (name == "by").then(|| {
            self.by = Some(value);
            Ok(())
        })
    }
}

/// `GET /api/inbox`.
pub(super) async fn get(
    State(shared): State<Arc<Shared>>,
    Query(InboxQuery { by, is_visit }): Query<InboxQuery>,
) -> Result<Json<Pending>, ErrorResponse> {
    let person = by.ok_or_else(|| bad_query("by is missing: give by=person:NAME"))?;
    let Node { context, agents, notifier, .. } = &*shared.node;
    let approver = &agents.approver;
    let mut inbox = Inbox::load(context, approver, &person, Detail::WithActions).await?;
    inbox.pending.approvals = approver.with_details(&person, inbox.pending.approvals).await;
    let items = inbox.items();
    notifier.mark_seen(&person, items.iter().map(|item| item.key.clone()).collect());
    let summary = Some(inbox.summary(context)?);
    if is_visit {
        notifier.mark_visit(&person);
    }
    let waiting = inbox.count();
    Ok(Json(Pending { items, waiting, summary, ..inbox.pending }))
}

/// `POST /api/inbox`.
pub(super) async fn dismiss(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<Value>, ErrorResponse> {
    let Dismissal { by, key } = parse_body(body)?;
    let Node { context, agents, .. } = &*shared.node;
    inbox::dismiss(context, &agents.approver, &by, &key).await?;
    Ok(Json(json!({"ok": true})))
}
