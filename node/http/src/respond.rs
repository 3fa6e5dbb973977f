//! Parses requests, and sends errors in the one form that all paths share.

use std::any::Any;

use axum::Json;
use axum::body::Bytes;
use axum::extract::Path;
use axum::extract::rejection::{BytesRejection, PathRejection};
use axum::http::header::{CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use nexus_contract::http::{Body, ToolAnswer};
use nexus_contract::{ApiError, ErrorCode, json};

/// The initial size of a response's buffer, which most results of writes fit into.
const RESPONSE_CAPACITY: usize = 512;

/// An error as an HTTP response.
#[derive(Debug)]
pub struct ErrorResponse(pub ApiError);

impl From<ApiError> for ErrorResponse {
    fn from(error: ApiError) -> Self {
        Self(error)
    }
}

impl IntoResponse for ErrorResponse {
    fn into_response(self) -> Response {
        let Self(error) = self;
        let status =
            StatusCode::from_u16(error.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let mut response = (status, Json(error.to_json())).into_response();
        if let Some(seconds) = error.retry_after {
            response.headers_mut().insert(RETRY_AFTER, HeaderValue::from(seconds));
        }
        if error.code == ErrorCode::Unauthorized {
            response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        response
    }
}

/// Returns the response of a successful tool call. It takes half the time of [`Json`], which
/// writes into a small buffer that is slow to grow.
pub(crate) fn tool_response(answer: &ToolAnswer) -> Response {
    let mut body = Vec::with_capacity(RESPONSE_CAPACITY);
    match serde_json::to_writer(&mut body, answer) {
        Ok(()) => {
            ([(CONTENT_TYPE, HeaderValue::from_static("application/json"))], body).into_response()
        }
        Err(error) => ErrorResponse(ApiError::internal(error.to_string())).into_response(),
    }
}

/// Parses a body as JSON. An empty body counts as an empty object.
///
/// # Errors
/// If the body is too large, or is not valid JSON of this type.
pub fn parse_body<T: Body>(body: Result<Bytes, BytesRejection>) -> Result<T, ApiError> {
    let body = body.map_err(|rejection| {
        if rejection.status() == StatusCode::PAYLOAD_TOO_LARGE {
            let bytes_max = T::BYTES_MAX;
            let beyond = T::TOO_LARGE_HINT.map(|text| format!("; {text}")).unwrap_or_default();
            let text = format!("body is over {bytes_max} bytes: send less{beyond}");
            ApiError::new(ErrorCode::TooLarge, text)
        } else {
            ApiError::new(ErrorCode::BadRequest, "body did not arrive whole: send it again")
        }
    })?;
    let text = json::decode(&body);
    let text: &[u8] = if text.trim_ascii().is_empty() { b"{}" } else { &text };
    let value = json::parse(text).map_err(|error| {
        let text = format!("body {error}; give {}", T::EXAMPLE);
        ApiError::new(ErrorCode::BadRequest, text)
    })?;
    T::read(value)
        .map_err(|what| ApiError::new(ErrorCode::BadRequest, format!("body is invalid: {what}")))
}

/// Returns the last segment of a path. `what` names it in the error.
///
/// # Errors
/// If the segment is not valid UTF-8.
pub fn path_segment(
    segment: Result<Path<String>, PathRejection>,
    what: &str,
) -> Result<String, ApiError> {
    let not_utf8 = |_error| {
        let text = format!("{what} in the path is not UTF-8: give it percent-encoded");
        ApiError::new(ErrorCode::BadRequest, text)
    };
    segment.map(|Path(name)| name).map_err(not_utf8)
}

/// Logs the message of a panic in a handler, and returns the error for its caller.
pub fn panicked(panic: &(dyn Any + Send)) -> ApiError {
    let message = panic.downcast_ref::<&str>().copied();
    let message = message.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    tracing::error!(
        "a request handler panicked: {}",
        message.unwrap_or("a value that is not text")
    );
    let text = "a bug in nexus interrupted the request; it may or may not have been done: check \
                before you repeat it, and report the node's log";
    ApiError::internal(text)
}
