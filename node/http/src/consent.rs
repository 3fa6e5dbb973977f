//! Routes for the consent of this machine's owner. All of them need the node's token.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::extract::rejection::BytesRejection;
use nexus_contract::ApiError;
use nexus_contract::consent::{
    ConsentAnswer, ConsentList, ConsentRequest, PATH_CONSENT, PATH_CONSENT_ANSWER,
    PATH_CONSENT_TRUST, TrustRequest,
};
use nexus_node_tools::consent;

use crate::Shared;
use crate::respond::{ErrorResponse, parse_body};
use crate::route_table::Routes;
use crate::third_party::coding::caller_or_owner;

/// Returns the routes.
pub(super) fn routes() -> Routes<Arc<Shared>> {
    Routes::default()
        .get(PATH_CONSENT, list, "List the requests for consent, and the trusted machines")
        .post(PATH_CONSENT_ANSWER, answer, "Answer a request for consent (`id`, `answer`)")
        .post(
            PATH_CONSENT_TRUST,
            trust,
            "Always consent to a person or machine (`machine` or `all`)",
        )
}

async fn list(State(shared): State<Arc<Shared>>) -> Result<Json<ConsentList>, ErrorResponse> {
    Ok(Json(consent::list(&shared.node.context).await?))
}

async fn answer(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<ConsentRequest>, ErrorResponse> {
    let ConsentAnswer { id, answer, by } = parse_body(body)?;
    Ok(Json(
        consent::answer(&shared.node.context, &caller_or_owner(&shared, by), &id, answer).await?,
    ))
}

async fn trust(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<ConsentList>, ErrorResponse> {
    let TrustRequest { machine, all, by } = parse_body(body)?;
    if all == machine.is_some() {
        return Err(ApiError::invalid("give either \"machine\": NAME or \"all\": true").into());
    }
    let context = &shared.node.context;
    consent::trust(context, &caller_or_owner(&shared, by), machine.as_deref()).await?;
    Ok(Json(consent::list(context).await?))
}
