//! The routes of `nexus notify`. They are in this crate because the default link is a phone's.

use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::{BytesRejection, PathRejection};
use axum::extract::{Path, State};
use nexus_contract::http::Done;
use nexus_contract::notifications::{
    AddRequest, AddedTarget, DesktopRequest, DesktopView, TargetList, TestReport, TestRequest,
};
use nexus_contract::{ApiError, CallerId as _, ErrorCode};
use nexus_node_config::check_name;
use nexus_node_http::query::{ByPerson, Query};
use nexus_node_http::respond::{ErrorResponse, parse_body, path_segment};

use crate::{WebUi, logins};

/// `GET /api/notifications`.
pub(crate) async fn list(
    State(web): State<Arc<WebUi>>,
    Query(ByPerson { by }): Query<ByPerson>,
) -> Result<Json<TargetList>, ErrorResponse> {
    check_person(&by)?;
    Ok(Json(web.node.notifier.list(&by).await?))
}

/// `POST /api/notifications`.
pub(crate) async fn add(
    State(web): State<Arc<WebUi>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<AddedTarget>, ErrorResponse> {
    let request: AddRequest = parse_body(body)?;
    check_person(&request.by)?;
    nexus_node_core::owner::check_caller(&web.node.cluster, &request.by)?;
    let phone_url = phone_url(&web, &request.by).await;
    Ok(Json(Box::pin(web.node.notifier.add(request, phone_url)).await?))
}

/// `DELETE /api/notifications/{id}`.
pub(crate) async fn remove(
    State(web): State<Arc<WebUi>>,
    id: Result<Path<String>, PathRejection>,
    Query(ByPerson { by }): Query<ByPerson>,
) -> Result<Json<Done>, ErrorResponse> {
    let id = path_segment(id, "the target's id")?;
    check_person(&by)?;
    Box::pin(web.node.notifier.remove(&by, &id)).await?;
    Ok(Json(Done::new(format!("Removed {id}."))))
}

/// `POST /api/notifications/test`.
pub(crate) async fn test(
    State(web): State<Arc<WebUi>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<TestReport>, ErrorResponse> {
    let TestRequest { by, id } = parse_body(body)?;
    check_person(&by)?;
    Ok(Json(Box::pin(web.node.notifier.test(&by, id.as_deref())).await?))
}

/// `POST /api/notifications/desktop`.
pub(crate) async fn set_desktop(
    State(web): State<Arc<WebUi>>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<DesktopView>, ErrorResponse> {
    let DesktopRequest { by, on } = parse_body(body)?;
    check_person(&by)?;
    Ok(Json(Box::pin(web.node.notifier.set_desktop(&by, on)).await?))
}

/// Returns the base URL at which a person's latest phone reaches this machine, or else any phone.
pub(super) async fn phone_url(web: &Arc<WebUi>, person: &str) -> Option<String> {
    let Json(list) = logins::list(State(Arc::clone(web))).await;
    let phones = list.browsers.into_iter().filter(|browser| browser.url.is_some());
    phones.min_by_key(|phone| phone.person != person)?.url
}

fn check_person(by: &str) -> Result<(), ApiError> {
    if by.caller_kind().person().is_some_and(|name| check_name(name).is_ok()) {
        return Ok(());
    }
    Err(ApiError::of_field(ErrorCode::InvalidArguments, "by", "must be a person: use person:NAME"))
}
