//! Tests the form of errors.

use axum::body::Bytes;
use axum::http::StatusCode;
use nexus_contract::http::ToolCall;
use nexus_node_http::respond::parse_body;

use super::*;

async fn body(response: Response) -> (StatusCode, serde_json::Value) {
    let status = response.status();
    let bytes = axum::body::to_bytes(response.into_body(), BODY_BYTES_MAX).await.unwrap();
    (status, serde_json::from_slice(&bytes).unwrap())
}

#[tokio::test]
async fn panic_becomes_a_json_error() {
    let (status, body) = body(ErrorResponse(panicked(&"secret words")).into_response()).await;
    assert_eq!(status, StatusCode::INTERNAL_SERVER_ERROR);
    assert_eq!(body["code"], "internal");
    assert!(!body.to_string().contains("secret words"), "{body}");
}

#[tokio::test]
async fn errors_set_retry_and_authenticate_headers() {
    let limited = ApiError::new(ErrorCode::RateLimited, "x").with_retry_after(3);
    let response = ErrorResponse(limited).into_response();
    assert_eq!(response.headers()["retry-after"], "3");
    assert_eq!(response.status(), StatusCode::TOO_MANY_REQUESTS);
    let (_, body) = body(response).await;
    assert_eq!(body["retryAfter"], 3);
    let response = ErrorResponse(ApiError::new(ErrorCode::Unauthorized, "x")).into_response();
    assert_eq!(response.headers()["www-authenticate"], "Bearer");
    let (status, body) =
        self::body(unknown_path(&Method::GET, &Uri::from_static("/x")).into_response()).await;
    assert_eq!((status, body["code"].as_str()), (StatusCode::NOT_FOUND, Some("not_found")));
}

#[test]
fn invalid_body_error_names_the_position_or_field() {
    let call = |text: &'static str| parse_body::<ToolCall>(Ok(Bytes::from_static(text.as_bytes())));
    for (text, what) in [
        ("{", "is not JSON: EOF while parsing an object at line 1 column 1"),
        ("{\n  \"tool\": }", "at line 2 column 11"),
        (
            "{\"tool\": \"x\", \"args\": {\"message\": 1, \"message\": 2}}",
            "body has the key \"message\" twice at line 1 column 46: give each key once; give {",
        ),
        ("[]", "body is invalid: body: is an array of 0; give an object"),
        ("{}", "body is invalid: tool: is missing; give a string"),
        ("", "body is invalid: tool: is missing; give a string"),
        ("{\"tool\": true}", "body is invalid: tool: is true; give a string"),
        (
            "{\"tool\": \"x\", \"caller\": \"junk\"}",
            "caller: is the string \"junk\"; give an object",
        ),
    ] {
        let error = call(text).unwrap_err();
        assert_eq!(error.code, ErrorCode::BadRequest);
        assert!(error.to_string().contains(what), "{text}: {error}");
    }
    let deep = "[".repeat(10_000);
    let error = parse_body::<ToolCall>(Ok(Bytes::from(deep))).unwrap_err();
    assert!(error.to_string().contains("recursion limit"), "{error}");
    assert!(call("{\"tool\": \"x\", \"more\": 1}").is_ok());
}

#[test]
fn metrics_use_only_known_paths() {
    for (uri, known) in [
        ("/api/tools/call", PATH_CALL),
        ("/api/tools", PATH_TOOLS),
        ("/api/peers?includeOffline=true", PATH_PEERS),
        ("/api/invites/abc?x=1", PATH_INVITES),
        ("/api/invitesx", "other"),
        ("/nowhere", "other"),
        ("/tasks/12", "pages"),
    ] {
        assert_eq!(known_path(&Uri::from_static(uri)), known, "{uri}");
    }
}

#[test]
fn trailing_slash_is_ignored() {
    for (given, served) in [
        ("/mcp/", "/mcp"),
        ("/api/tools/call//", "/api/tools/call"),
        ("/api/peers/?includeOffline=true", "/api/peers?includeOffline=true"),
        ("/api/peers?of=a/", "/api/peers?of=a/"),
        ("/", "/"),
        ("//", "//"),
    ] {
        let request = Request::get(given).body(axum::body::Body::empty()).unwrap();
        assert_eq!(without_final_slash(request).uri(), served, "{given}");
    }
}
