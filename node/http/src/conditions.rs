//! Conditional requests for replacing or deleting a file (RFC 9110, section 13): `If-Match` with
//! the tag from `GET`, and `If-None-Match: *` for a file that must be new.
//!
//! The state machine checks the condition atomically with the change. A failed one gets status 412.

use axum::Json;
use axum::http::header::{IF_MATCH, IF_NONE_MATCH};
use axum::http::{HeaderMap, HeaderName, StatusCode};
use axum::response::{IntoResponse, Response};
use data_encoding::HEXLOWER;
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::revisions::Expected;
use serde_json::{Map, Value};

use crate::respond::ErrorResponse;

/// The tool argument that these headers stand for.
const TOOL_FIELD: &str = "expectedUpdatedAt";

/// Reads the condition of a request, if it has one.
///
/// # Errors
/// If the condition is invalid for a change of a file.
pub(super) fn read(headers: &HeaderMap) -> Result<Option<Expected>, ApiError> {
    match (value(headers, &IF_MATCH)?, value(headers, &IF_NONE_MATCH)?) {
        (None, None) => Ok(None),
        (None, Some("*")) => Ok(Some(Expected::Nothing)),
        (Some("*"), None) => Ok(Some(Expected::Something)),
        (Some(tag), None) => {
            let hash = tag.strip_prefix('"').and_then(|tag| tag.strip_suffix('"'));
            let hash = hash.and_then(|hash| HEXLOWER.decode(hash.as_bytes()).ok());
            let invalid =
                || invalid(&format!("If-Match is {tag}: give the ETag that GET returned"));
            Ok(Some(Expected::Hash(hash.ok_or_else(invalid)?)))
        }
        (None, Some(_)) => {
            Err(invalid("If-None-Match is not *: give *, which refuses to replace a file"))
        }
        (Some(_), Some(_)) => {
            Err(invalid("If-Match and If-None-Match are both given: give one of them"))
        }
    }
}

fn value<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Result<Option<&'a str>, ApiError> {
    let mut all = headers.get_all(name).iter();
    let first = all.next().map(|value| value.to_str().map(str::trim));
    match (first.transpose(), all.next()) {
        (Ok(first), None) => Ok(first),
        _ => Err(invalid(&format!("{name} is given twice or not readable: give it once"))),
    }
}

fn invalid(text: &str) -> ApiError {
    ApiError::new(ErrorCode::BadRequest, text)
}

/// Returns the response to a change of a file.
pub(super) fn respond(
    changed: Result<Map<String, Value>, ApiError>,
    headers: &HeaderMap,
) -> Result<Response, ErrorResponse> {
    let error = match changed {
        Ok(output) => return Ok(Json(output).into_response()),
        Err(error) => error,
    };
    if error.field() != Some(TOOL_FIELD) {
        return Err(error.into());
    }
    if !headers.contains_key(IF_MATCH) && !headers.contains_key(IF_NONE_MATCH) {
        // No condition has failed: the caller has not read the file, and needs that header.
        return Err(error.with_field("If-Match").into());
    }
    let name = if headers.contains_key(IF_MATCH) { "If-Match" } else { "If-None-Match" };
    let mut response = ErrorResponse(error.with_field(name)).into_response();
    *response.status_mut() = StatusCode::PRECONDITION_FAILED;
    Ok(response)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn given(all: &[(HeaderName, &str)]) -> Result<Option<Expected>, String> {
        let mut headers = HeaderMap::new();
        for (name, value) in all {
            headers.append(name, value.parse().unwrap());
        }
        read(&headers).map_err(|error| error.to_string())
    }

    #[test]
    fn parses_etags_and_wildcards() {
        let tag = format!("\"{}\"", "0f".repeat(32));
        assert_eq!(given(&[]), Ok(None));
        assert_eq!(given(&[(IF_MATCH, &tag)]), Ok(Some(Expected::Hash(vec![15; 32]))));
        assert_eq!(given(&[(IF_MATCH, "*")]), Ok(Some(Expected::Something)));
        assert_eq!(given(&[(IF_NONE_MATCH, "*")]), Ok(Some(Expected::Nothing)));
        for (headers, expected) in [
            (vec![(IF_MATCH, "0f")], "If-Match is 0f: give the ETag that GET returned"),
            (vec![(IF_NONE_MATCH, tag.as_str())], "If-None-Match is not *: give *"),
            (vec![(IF_MATCH, "*"), (IF_NONE_MATCH, "*")], "are both given: give one"),
            (vec![(IF_MATCH, "*"), (IF_MATCH, "*")], "if-match is given twice"),
        ] {
            let error = given(&headers).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
