//! Routes that upload, download and delete project files of up to 256 MiB.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::rejection::PathRejection;
use axum::extract::{ConnectInfo, Path, State};
use axum::http::header::{
    ACCEPT_RANGES, CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, ETAG,
    X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use futures::{Stream, stream};
use nexus_contract::http::{HEADER_AS_OF, HEADER_STALE, ToolCall};
use nexus_contract::{ApiError, ErrorCode, ids};
use nexus_domain::bodies;
use nexus_node_core::caller;
use nexus_node_format::to_u64;
use nexus_node_tools::content::assets::{self, AssetPath, AssetRequest, FoundAsset, hex};
use nexus_rt::boxed;

use crate::query::{self, Query};
use crate::ranges::{self, Selection};
use crate::respond::ErrorResponse;
use crate::{Shared, conditions};

/// The operations, as error messages name them.
const PUT: &str = "PUT of an asset";
const DELETE: &str = "DELETE of an asset";
const GET: &str = "GET of an asset";

/// Content types by file extension. Other files are `application/octet-stream`.
const CONTENT_TYPES: [(&str, &str); 18] = [
    ("css", "text/css; charset=utf-8"),
    ("csv", "text/csv; charset=utf-8"),
    ("gif", "image/gif"),
    ("gz", "application/gzip"),
    ("htm", "text/html; charset=utf-8"),
    ("html", "text/html; charset=utf-8"),
    ("jpeg", "image/jpeg"),
    ("jpg", "image/jpeg"),
    ("js", "text/javascript; charset=utf-8"),
    ("json", "application/json"),
    ("md", "text/markdown; charset=utf-8"),
    ("mp4", "video/mp4"),
    ("pdf", "application/pdf"),
    ("png", "image/png"),
    ("svg", "image/svg+xml"),
    ("txt", "text/plain; charset=utf-8"),
    ("webp", "image/webp"),
    ("zip", "application/zip"),
];

type AssetPathResult = Result<Path<(String, String)>, PathRejection>;

/// The query parameters: the caller and the request id.
#[derive(Debug, Default)]
pub(super) struct AssetQuery {
    instance_id: Option<String>,
    request_id: Option<String>,
}

impl query::QueryParams for AssetQuery {
    const USAGE: &str = "give instanceId=ID, or requestId=ID";

    fn set(&mut self, name: &str, value: String) -> Option<Result<(), ApiError>> {
        match name {
            "instanceId" => self.instance_id = Some(value),
            "requestId" => self.request_id = Some(value),
            _ => return None,
        }
        Some(Ok(()))
    }
}

/// `PUT /api/projects/{id}/assets/{name}`.
pub(super) async fn put(
    State(shared): State<Arc<Shared>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    path: AssetPathResult,
    Query(query): Query<AssetQuery>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, ErrorResponse> {
    let path = asset_path(path, PUT)?;
    let mut request = asset_request(&shared, PUT, query, peer)?;
    request.expected = conditions::read(&headers)?;
    let node = &shared.node;
    let work = async {
        assets::check_project_exists(&node.context, &path).await?;
        let spooled =
            shared.spool.receive(body.into_data_stream(), content_length(&headers)).await?;
        let stored = assets::put_asset(&node.context, &request, &path, spooled.file).await;
        drop(spooled.slot);
        stored
    };
    // A file may take a minute, and a stopping node does not wait that long.
    let stopping = || {
        let text =
            "the node is stopping, and the file was not stored: send it again once it is back";
        ApiError::new(ErrorCode::Stopping, text).with_retry_after(1)
    };
    let stored = tokio::select! {
        biased;
        () = node.wait_for_stop() => Err(stopping()),
        stored = work => stored,
    };
    conditions::respond(stored, &headers)
}

/// `DELETE /api/projects/{id}/assets/{name}`.
pub(super) async fn delete(
    State(shared): State<Arc<Shared>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    path: AssetPathResult,
    Query(query): Query<AssetQuery>,
    headers: HeaderMap,
) -> Result<Response, ErrorResponse> {
    let path = asset_path(path, DELETE)?;
    let mut request = asset_request(&shared, DELETE, query, peer)?;
    request.expected = conditions::read(&headers)?;
    let deleted = assets::delete_asset(&shared.node.context, &request, &path).await;
    conditions::respond(deleted, &headers)
}

/// `GET /api/projects/{id}/assets/{name}`.
///
/// # Errors
/// If the path is invalid, or there is no such file.
#[boxed]
pub async fn get(
    State(shared): State<Arc<Shared>>,
    path: AssetPathResult,
    request: HeaderMap,
) -> Result<Response, ErrorResponse> {
    let path = asset_path(path, GET)?;
    let FoundAsset { asset, marks } = assets::asset(&shared.node.context, &path).await?;
    let size = asset.body.size;
    let tag = format!("\"{}\"", hex(&asset.sha256));
    let (range, is_partial) = match ranges::select(&request, size, &tag) {
        Selection::Whole => (0..size, false),
        Selection::Part(range) => (range, true),
        Selection::Unsatisfiable => {
            let text = format!("Range selects no byte of the file, which has {size} bytes");
            let error = ErrorResponse(ApiError::new(ErrorCode::BadRequest, text));
            let header = [(CONTENT_RANGE, format!("bytes */{size}"))];
            return Ok((StatusCode::RANGE_NOT_SATISFIABLE, header, error).into_response());
        }
    };
    let body = Body::from_stream(parts(Arc::clone(&shared), asset.body, range.clone()));
    let mut response = if is_partial {
        let served = format!("bytes {}-{}/{size}", range.start, range.end - 1);
        (StatusCode::PARTIAL_CONTENT, [(CONTENT_RANGE, served)], body).into_response()
    } else {
        body.into_response()
    };
    let headers = response.headers_mut();
    headers.insert(ACCEPT_RANGES, HeaderValue::from_static("bytes"));
    headers.insert(CONTENT_LENGTH, HeaderValue::from(range.end - range.start));
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type(&asset.name)));
    // Browsers must not render an uploaded file as a page of this origin.
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(CONTENT_DISPOSITION, HeaderValue::from_static("attachment"));
    if let Ok(tag) = HeaderValue::from_str(&tag) {
        headers.insert(ETAG, tag);
    }
    let as_of = marks.as_of.and_then(|text| HeaderValue::from_str(&text).ok());
    if marks.stale == Some(true) {
        headers.insert(HeaderName::from_static(HEADER_STALE), HeaderValue::from_static("true"));
        as_of.map(|as_of| headers.insert(HeaderName::from_static(HEADER_AS_OF), as_of));
    }
    Ok(response)
}

/// Streams a body, reading each part once the one before is sent. If the body is deleted meanwhile,
/// the response ends early, which clients detect from `Content-Length`.
fn parts(
    shared: Arc<Shared>,
    body: bodies::Body,
    Range { start, end }: Range<u64>,
) -> impl Stream<Item = Result<Vec<u8>, std::io::Error>> {
    stream::try_unfold((shared, start), move |(shared, from)| async move {
        if from >= end {
            return Ok(None);
        }
        let part = assets::asset_part(&shared.node.context, body, from);
        let part = part.map_err(std::io::Error::other)?;
        let gone = || std::io::Error::other("the asset was replaced or deleted meanwhile");
        let mut part = part.filter(|part| !part.is_empty()).ok_or_else(gone)?;
        part.truncate(usize::try_from(end - from).unwrap_or(usize::MAX));
        let next = to_u64(part.len()).saturating_add(from);
        Ok(Some((part, (shared, next))))
    })
}

/// Returns the content type of a file by its name.
fn content_type(name: &str) -> &'static str {
    let end = name.rsplit_once('.').map_or("", |(_, end)| end);
    let known = CONTENT_TYPES.iter().find(|(known, _)| known.eq_ignore_ascii_case(end));
    known.map_or("application/octet-stream", |(_, kind)| kind)
}

/// Returns the value of `Content-Length`.
fn content_length(headers: &HeaderMap) -> Option<u64> {
    headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

fn asset_path(path: AssetPathResult, what: &str) -> Result<AssetPath, ApiError> {
    let Path((project, name)) = path.map_err(|_error| {
        let text = "project or name in the path is not UTF-8: give them percent-encoded";
        ApiError::new(ErrorCode::BadRequest, text)
    })?;
    let path = AssetPath { project, name };
    path.check(what)?;
    Ok(path)
}

/// Returns the request to change an asset, with the caller from the query, and counts it towards
/// the rate limit.
fn asset_request(
    shared: &Shared,
    what: &'static str,
    query: AssetQuery,
    peer: SocketAddr,
) -> Result<AssetRequest, ApiError> {
    let mut call = tool_call(what, query)?;
    let key = caller::rate_limit_key(&call, peer.ip(), &*shared.node.presence);
    shared.limiter.take(&key, peer.ip())?;
    caller::assign_instance_id(&mut call, peer.ip());
    let invalid = |violation| ApiError::invalid_arguments(what, violation);
    let caller = caller::instance(&call, shared.node.cluster.node()).map_err(invalid)?;
    let mut caller = caller.ok_or_else(|| ApiError::internal("the call was not signed"))?;
    if let Some(id) = shared.node.presence.separate_instance(&caller.id) {
        caller.id = id;
    }
    Ok(AssetRequest { operation: what, caller, request_id: call.request_id, expected: None })
}

/// Returns the caller and the request id from the query, in the form of a tool call.
fn tool_call(what: &str, query: AssetQuery) -> Result<ToolCall, ApiError> {
    let AssetQuery { instance_id, request_id } = query;
    if let Some(id) = &request_id {
        let invalid = |violation| ApiError::invalid_arguments(what, violation);
        ids::check_request("requestId", id).map_err(invalid)?;
    }
    Ok(ToolCall { instance_given: true, instance_id, request_id, ..ToolCall::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_type_follows_the_extension() {
        for (name, expected) in [
            ("a.png", "image/png"),
            ("a.b.PNG", "image/png"),
            ("read.md", "text/markdown; charset=utf-8"),
            ("png", "application/octet-stream"),
            ("a.", "application/octet-stream"),
            ("a.exe", "application/octet-stream"),
        ] {
            assert_eq!(content_type(name), expected, "{name}");
        }
        assert!(CONTENT_TYPES.is_sorted());
    }

    #[test]
    fn query_accepts_only_instance_and_request_id() {
        let read = |query: &str| {
            let uri = format!("/api/projects/web_shop/assets/a{query}").parse().unwrap();
            query::parse(&uri).and_then(|query| tool_call(PUT, query))
        };
        let call = read("?instanceId=script&requestId=r-1").unwrap();
        assert_eq!(call.instance_id.as_deref(), Some("script"));
        assert_eq!(call.request_id.as_deref(), Some("r-1"));
        assert!(call.instance_given);
        for (query, code, named) in [
            ("?instanceid=x", ErrorCode::BadRequest, "instanceid is not a parameter here"),
            ("?instanceId=x&instanceId=y", ErrorCode::BadRequest, "instanceId is given twice"),
            ("?requestId=", ErrorCode::InvalidArguments, "requestId: is empty"),
            ("?requestId=a%01", ErrorCode::InvalidArguments, "requestId: contains"),
        ] {
            let error = read(query).unwrap_err();
            assert_eq!(error.code, code, "{error}");
            assert!(error.to_string().contains(named), "{error}");
        }
    }
}
