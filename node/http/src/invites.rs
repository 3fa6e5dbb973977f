//! Routes for invites, and for closing the LAN.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::{BytesRejection, PathRejection};
use axum::extract::{Path, State};
use nexus_contract::http::{Done, InviteList, InviteRequest, NewInvite};
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_admin::{invites, tokens};
use nexus_rt::boxed;

use crate::Shared;
use crate::respond::{ErrorResponse, parse_body, path_segment};

/// `POST /api/invites`.
pub(super) async fn create(
    State(shared): State<Arc<Shared>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<NewInvite>, ErrorResponse> {
    let request: InviteRequest = parse_body(body)?;
    Ok(Json(shared.invite(&request).await?))
}

impl Shared {
    /// Creates an invite, and starts serving the binary to the invited machine.
    ///
    /// # Errors
    /// If the cluster's port cannot be opened, or the log refuses the invite.
    #[boxed]
    pub async fn invite(&self, request: &InviteRequest) -> Result<NewInvite, ApiError> {
        let created = invites::create(&self.node.cluster, &self.node.lan, request).await?;
        if created.reusable.is_some() {
            // Workers have nexus in their image, and the download port must not stay open for days.
            return Ok(created);
        }
        if created.mine {
            // After a failure nobody gets the code, so the invite cannot be used.
            self.node.agents.own_machines.add_invite(&created.id)?;
        }
        let served = self.bootstrap_server.with_download(&self.node.name(), &created).await;
        Ok(served.unwrap_or(created))
    }
}

/// `GET /api/invites`.
pub(super) async fn list(
    State(shared): State<Arc<Shared>>,
) -> Result<Json<InviteList>, ErrorResponse> {
    Ok(Json(invites::list(&shared.node.cluster).await?))
}

/// `DELETE /api/invites/{id}`.
pub(super) async fn withdraw(
    State(shared): State<Arc<Shared>>,
    id: Result<Path<String>, PathRejection>,
) -> Result<Json<Done>, ErrorResponse> {
    let id = path_segment(id, "invite id")?;
    Ok(Json(invites::withdraw(&shared.node.cluster, &id).await?))
}

/// `DELETE /api/lan`.
pub(super) async fn close_lan(
    State(shared): State<Arc<Shared>>,
) -> Result<Json<Done>, ErrorResponse> {
    if tokens::needs_lan(&shared.node.context) {
        let text = "agent tokens for the LAN exist: revoke them first with `nexus token revoke`";
        return Err(ErrorResponse(ApiError::new(ErrorCode::Conflict, text)));
    }
    Ok(Json(invites::close_lan(&shared.node.cluster, &shared.node.lan).await?))
}
