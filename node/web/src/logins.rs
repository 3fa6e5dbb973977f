//! Routes that create login links, and list and revoke web UI sessions, for `nexus open`.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::{BytesRejection, PathRejection};
use axum::extract::{Path, State};
use nexus_contract::browsers::{BrowserLink, BrowserList, BrowserRequest, PERSON};
use nexus_contract::http::{Done, InviteRequest, NewInvite};
use nexus_contract::{ApiError, CallerId as _, ErrorCode, Violation, ids};
use nexus_discovery::interfaces;
use nexus_node_admin::invites;
use nexus_node_config::check_name;
use nexus_node_format::time;
use nexus_node_http::respond::{ErrorResponse, parse_body, path_segment};

use crate::sessions::Browser;
use crate::{ENTER, WebUi, phone_hosts};

/// The pause between attempts to withdraw the invites of a revoked session.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// `POST /api/browsers`: creates a login link.
pub(super) async fn create(
    State(web): State<Arc<WebUi>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<BrowserLink>, ErrorResponse> {
    let BrowserRequest { person, phone, host } = parse_body(body)?;
    check_person(&person)?;
    nexus_node_core::owner::check_caller(&web.node.cluster, &person)?;
    if phone {
        return Ok(Json(web.phone_link(&person, host.as_deref(), None).await?));
    }
    if host.is_some() {
        let text = "applies only to phones: set phone to true";
        return Err(ApiError::of_field(ErrorCode::InvalidArguments, "host", text).into());
    }
    let key = web.browsers.create_link(&person, None, None).ok_or_else(signed_out)?;
    Ok(Json(web.link(&person, web.api.guard.url().to_owned(), key)))
}

impl WebUi {
    /// Creates a login link for a phone, and starts serving the web UI on the network. `host` is
    /// the user's choice, and `created_by` the session that asks for the link.
    pub(super) async fn phone_link(
        self: &Arc<Self>,
        person: &str,
        host: Option<&str>,
        created_by: Option<&str>,
    ) -> Result<BrowserLink, ApiError> {
        let cannot_serve = |error: std::io::Error| {
            let text =
                format!("cannot serve the web UI to phones: {}", nexus_rt::error_chain(&error));
            ApiError::new(ErrorCode::Conflict, text)
        };
        let mut hosts = phone_hosts::list(&self.node).map_err(cannot_serve)?;
        let host = phone_hosts::choose(&hosts, host)?;
        hosts.retain(|other| other.host != host);
        let is_own = phone_hosts::is_own(&host, &interfaces::list().map_err(cannot_serve)?);
        let certificate = self.phones.certificate().await.map_err(cannot_serve)?;
        let key =
            self.browsers.create_link(person, Some(&host), created_by).ok_or_else(signed_out)?;
        if is_own {
            self.browsers.mark_own_address(&host);
        }
        let port = self.phones.serve(self).await.map_err(cannot_serve)?;
        Ok(BrowserLink {
            certificate: Some(certificate.fingerprint()),
            custom_certificate: certificate.is_custom,
            other_hosts: hosts,
            ..self.link(person, phone_hosts::base_url(&host, port), key)
        })
    }

    /// Returns the login link with a key, and registers its person.
    fn link(&self, person: &str, base_url: String, (key, ends): (String, u64)) -> BrowserLink {
        self.node.visitors.register_in_background(person);
        BrowserLink {
            url: format!("{base_url}/{ENTER}/{key}"),
            expires_at: time::text(ends),
            certificate: None,
            custom_certificate: false,
            base_url: Some(base_url),
            other_hosts: Vec::new(),
        }
    }

    /// Creates an invite that is withdrawn when the session is revoked.
    pub(super) async fn invite_from(
        self: &Arc<Self>,
        session: &Browser,
        request: &InviteRequest,
    ) -> Result<NewInvite, ApiError> {
        let invite = self.api.invite(request).await?;
        let is_valid = self.browsers.add_invite(session, &invite.id);
        self.browsers.save().await?;
        if !is_valid {
            self.withdraw_revoked_invites_later();
            return Err(signed_out());
        }
        Ok(invite)
    }

    /// Withdraws the open invites of revoked sessions, and returns a sentence for each that was
    /// open or used.
    async fn withdraw_revoked_invites(&self) -> Result<Vec<String>, ApiError> {
        let cluster = &self.node.cluster;
        let mut report = Vec::new();
        for id in self.browsers.revoked_invites() {
            match invites::withdraw(cluster, &id).await {
                Ok(done) => report.push(done.message),
                Err(error) if error.status() >= 500 || error.status() == 429 => return Err(error),
                Err(_closed) => {
                    let mut all = invites::list(cluster).await?.invites.into_iter();
                    let joined = all.find(|invite| invite.id == id).and_then(|it| it.joined);
                    report.extend(joined.map(|name| {
                        format!("{name} joined with invite {id} and is still in the cluster.")
                    }));
                }
            }
            self.browsers.forget_invite(&id);
            self.browsers.save().await?;
        }
        Ok(report)
    }

    /// Retries the withdrawal in the background, since it needs a quorum, until it succeeds or the
    /// node stops.
    pub(crate) fn withdraw_revoked_invites_later(self: &Arc<Self>) {
        let web = Arc::clone(self);
        let token = self.jobs.token();
        let retry = async move {
            while web.withdraw_revoked_invites().await.is_err() {
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        };
        self.jobs.spawn("withdraw invites", async move {
            token.run_until_cancelled(Box::pin(retry)).await;
        });
    }
}

fn signed_out() -> ApiError {
    ApiError::new(ErrorCode::Unauthorized, "this browser is signed out: run `nexus open`")
}

/// `GET /api/browsers`.
pub(super) async fn list(State(web): State<Arc<WebUi>>) -> Json<BrowserList> {
    let phone_port = web.phones.port().await;
    Json(web.browsers.list(phone_port))
}

/// `DELETE /api/browsers/{id}`: revokes a session with its phones, login links and invites.
pub(super) async fn revoke(
    State(web): State<Arc<WebUi>>,
    id: Result<Path<String>, PathRejection>,
) -> Result<Json<Done>, ErrorResponse> {
    let id = path_segment(id, "browser id")?;
    let revoked = web.browsers.revoke(&id);
    if revoked.is_empty() {
        let text = format!("browser {id} is not signed in; `nexus open list` shows those that are");
        return Err(ApiError::new(ErrorCode::NotFound, text).into());
    }
    let saved = web.browsers.save().await;
    let withdrawn = web.withdraw_revoked_invites().await.map_err(|error| {
        web.withdraw_revoked_invites_later();
        error.wrap(format!(
            "browser {id} is revoked, but its invites are not revoked yet; the node keeps trying: \
             {error}"
        ))
    });
    saved?;
    let mut report: Vec<_> = revoked.iter().map(|id| format!("Browser {id} is revoked.")).collect();
    report.extend(withdrawn?);
    Ok(Json(Done::new(report.join(" "))))
}

/// Checks the id of a person.
fn check_person(person: &str) -> Result<(), ApiError> {
    let invalid = |violation| ApiError::invalid_arguments("browsers", violation);
    ids::check_session("person", person).map_err(invalid)?;
    let name = person.caller_kind().person().unwrap_or_default();
    check_name(name).map_err(|expected| {
        invalid(Violation::new("person", format!("is not {PERSON}NAME; {expected}")))
    })
}
