//! The wire formats of errors, and their compatibility with older and newer versions.

use nexus_contract::error::coding::{self, CodingCode, PeerError};
use nexus_contract::{ApiError, ErrorCode, Listing, Reason, catalog, validate};
use serde_json::{Value, json};

fn parsed(body: &Value) -> ApiError {
    ApiError::from_json(body.to_string().as_bytes()).unwrap()
}

fn from_peer(answer: Value) -> ApiError {
    serde_json::from_value::<PeerError>(answer).unwrap().into()
}

fn missing_task() -> ApiError {
    let error = ApiError::new(ErrorCode::NotFound, "task 7 does not exist");
    error.with_field("taskId").with_hint(Listing::Tasks)
}

#[test]
fn the_body_has_the_complete_sentence_and_its_parts() {
    let body = missing_task().to_json();
    let expected = json!({
        "ok": false,
        "code": "not_found",
        "error": "taskId: task 7 does not exist; list_tasks shows the existing tasks",
        "details": {
            "field": "taskId",
            "message": "task 7 does not exist",
            "hint": {"kind": "list", "of": "tasks"},
        },
    });
    assert_eq!(body, expected);
    assert_eq!(parsed(&body), missing_task());
}

#[test]
fn every_invalid_field_can_be_relabelled() {
    let send = catalog::find("send").unwrap();
    let error = validate::arguments(send, json!({"to": "", "text": ""})).unwrap_err();
    assert_eq!(parsed(&error.to_json()), error);
    let text = error.describe(|field| Some(format!("<{field}>")));
    assert!(text.contains("<to>: is empty") && text.contains("<text>: is empty"), "{text}");
}

#[test]
fn unreadable_details_fall_back_to_the_sentence() {
    let mut body = missing_task().to_json();
    body["details"]["hint"] = json!({"kind": "from_a_newer_version"});
    let error = parsed(&body);
    assert_eq!((error.code, error.hint()), (ErrorCode::NotFound, None));
    assert_eq!(error.to_string(), missing_task().to_string());
}

#[test]
fn errors_without_details_keep_their_meaning() {
    let old = |code: &str, text: &str| parsed(&json!({"ok": false, "code": code, "error": text}));
    let sentence = "Invalid arguments for send: text: is empty";
    let invalid = old("invalid_arguments", sentence);
    assert_eq!(invalid.text_with_code(), sentence);
    assert_eq!(invalid.describe(|_| None), "text: is empty");
    let route = "GET /api/program is not served here; tools are called by POST /api/call";
    assert!(old("not_found", route).is(Reason::UnknownRoute));
    assert!(!old("not_found", "there is no machine \"x\"").is(Reason::UnknownRoute));
}

#[test]
fn coding_codes_keep_their_names_and_statuses() {
    for (name, status, general) in [
        ("unknown_agent", 404, ErrorCode::NotFound),
        ("unknown_action", 400, ErrorCode::InvalidArguments),
        ("usage", 400, ErrorCode::InvalidArguments),
        ("no_session", 404, ErrorCode::NotFound),
        ("no_run", 404, ErrorCode::NotFound),
        ("no_device", 404, ErrorCode::NotFound),
        ("device_offline", 409, ErrorCode::Conflict),
        ("busy", 409, ErrorCode::Busy),
        ("not_installed", 412, ErrorCode::Conflict),
        ("not_supported", 412, ErrorCode::Conflict),
        ("not_allowed", 403, ErrorCode::Conflict),
        ("too_large", 413, ErrorCode::TooLarge),
        ("failed", 502, ErrorCode::Internal),
    ] {
        let error = from_peer(json!({"code": name, "message": "why"}));
        let code = CodingCode::of(&error);
        assert_eq!((error.code, code.status(), code.to_string()), (general, status, name.into()));
        let body = coding::body(&error);
        assert_eq!((&body["code"], &body["error"]), (&json!(name), &json!("why")));
        let sent = json!(PeerError::from(error));
        assert_eq!((&sent["code"], &sent["message"]), (&json!(name), &json!("why")));
    }
}

#[test]
fn a_permission_error_under_the_code_busy_keeps_both() {
    let error = ApiError::because(Reason::NotAllowed, "you may not").with_code(ErrorCode::Busy);
    let body = coding::body(&error);
    assert_eq!(body["code"], "busy");
    assert_eq!(parsed(&body), error);
    assert_eq!(from_peer(json!(PeerError::from(error.clone()))), error);
}
