//! The items that wait for a person, for `nexus inbox`.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use nexus_contract::ApiError;
use nexus_contract::inbox::Pending;
use nexus_node_tools::inbox;

use crate::Shared;
use crate::node::Node;
use crate::query::{Query, QueryParams, bad_query};
use crate::respond::ErrorResponse;

/// The query: the person whose inbox is requested.
#[derive(Debug, Default)]
pub(super) struct InboxQuery {
    by: Option<String>,
}

impl QueryParams for InboxQuery {
    const USAGE: &str = "give by=person:NAME";

    fn set(&mut self, name: &str, value: String) -> Option<Result<(), ApiError>> {
        (name == "by").then(|| {
            self.by = Some(value);
            Ok(())
        })
    }
}

/// `GET /api/inbox`.
pub(super) async fn get(
    State(shared): State<Arc<Shared>>,
    Query(InboxQuery { by }): Query<InboxQuery>,
) -> Result<Json<Pending>, ErrorResponse> {
    let person = by.ok_or_else(|| bad_query("by is missing: give by=person:NAME"))?;
    let Node { context, agents, .. } = &*shared.node;
    let approver = &agents.approver;
    let pending = inbox::pending(context, approver, &person).await?;
    let approvals = approver.with_details(&person, pending.approvals).await;
    Ok(Json(Pending { approvals, ..pending }))
}
