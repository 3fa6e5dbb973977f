//! Recognizes usage limits and outages of the model in Codex's errors.

use nexus_contract::agents::Outage;
use serde_json::Value;

use crate::driver::Event;
use crate::driver::events::text_at;

/// The codes of `codex app-server generate-json-schema`, by their meaning.
const LIMIT_CODES: [&str; 5] = [
    "usageLimitExceeded",
    "rateLimitExceeded",
    "apiKeySpendLimitExceeded",
    "projectSpendLimitExceeded",
    "organizationSpendLimitExceeded",
];
const UNAVAILABLE_CODES: [&str; 4] =
    ["internalServerError", "serverOverloaded", "flexUnavailable", "policyCapacityUnavailable"];
/// The codes of errors that another task would not have.
const TURN_CODES: [&str; 11] = [
    "contextWindowExceeded",
    "sessionBudgetExceeded",
    "modelNotFound",
    "cyberPolicy",
    "bioPolicy",
    "misalignmentPolicyViolation",
    "tooManyDenials",
    "threadRollbackFailed",
    "sandboxError",
    "inferenceHookDenied",
    "activeTurnNotSteerable",
];

/// Phrases of errors that have no code: those of `codex exec`, and of a broken connection.
const LIMIT_PHRASES: [&str; 2] = ["hit your usage limit", "last status: 429"];
const LOGIN_PHRASES: [&str; 4] = [
    "unexpected status 401",
    "Failed to refresh token",
    "could not be refreshed",
    "Missing environment variable",
];
const UNAVAILABLE_PHRASES: [&str; 3] =
    ["stream disconnected before completion", "unexpected status 5", "experiencing high demand"];

/// Returns the time at which all exhausted limits of an `account/rateLimits/updated` have reset.
pub(super) fn reset_time(params: &Value) -> Option<u64> {
    let reset_of = |name: &str| {
        let window = params.get("rateLimits")?.get(name)?;
        let is_exhausted = window.get("usedPercent")?.as_f64()? >= 100.0;
        if is_exhausted { window.get("resetsAt")?.as_u64() } else { None }
    };
    reset_of("primary").max(reset_of("secondary"))
}

/// Returns the event for the error of a failed turn, unless the error is the turn's own.
pub(super) fn event(error: &Value, resets_at: Option<u64>) -> Option<Event> {
    let info = error.get("codexErrorInfo");
    let key = info.and_then(|info| info.as_object()?.keys().next()).map(String::as_str);
    if TURN_CODES.contains(&key.unwrap_or(text_at(error, "/codexErrorInfo"))) || error.is_null() {
        return None;
    }
    Some(of(error, resets_at).map_or(Event::UnknownApiError, Event::Outage))
}

/// Returns the outage that caused the error of a failed turn, if one did.
fn of(error: &Value, resets_at: Option<u64>) -> Option<Outage> {
    // The code is a string, or the only key of an object that holds an HTTP status.
    let details = error.get("codexErrorInfo").and_then(|info| info.as_object()?.values().next());
    let status = details.and_then(|details| details.get("httpStatusCode")).map(Value::as_u64);
    let mentions =
        |phrases: &[&str]| phrases.iter().any(|phrase| text_at(error, "/message").contains(phrase));
    match (text_at(error, "/codexErrorInfo"), status) {
        (code, _) if LIMIT_CODES.contains(&code) => Some(Outage::usage_limit(resets_at)),
        (_, Some(Some(429))) => Some(Outage::usage_limit(resets_at)),
        ("unauthorized", _) | (_, Some(Some(401))) => Some(Outage::LOGGED_OUT),
        // The status is null if no server answered.
        (_, Some(None | Some(500..))) => Some(Outage::UNAVAILABLE),
        (code, _) if UNAVAILABLE_CODES.contains(&code) => Some(Outage::UNAVAILABLE),
        _ if mentions(&LOGIN_PHRASES) => Some(Outage::LOGGED_OUT),
        _ if mentions(&LIMIT_PHRASES) => Some(Outage::usage_limit(resets_at)),
        _ => mentions(&UNAVAILABLE_PHRASES).then_some(Outage::UNAVAILABLE),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn limits_and_server_errors_are_outages_and_bad_requests_are_not() {
        let http = |status: Value| json!({"httpConnectionFailed": {"httpStatusCode": status}});
        let limit = Some(Outage::usage_limit(Some(7)));
        let unavailable = Some(Outage::UNAVAILABLE);
        let logged_out = Some(Outage { needs_login: true, ..Outage::UNAVAILABLE });
        for (info, message, expected) in [
            (json!("usageLimitExceeded"), "", limit),
            (json!({"responseTooManyFailedAttempts": {"httpStatusCode": 429}}), "", limit),
            (Value::Null, "You’ve hit your usage limit. Upgrade to Pro", limit),
            (json!("internalServerError"), "", unavailable),
            (http(json!(503)), "", unavailable),
            (http(Value::Null), "", unavailable),
            (json!("other"), "stream disconnected before completion: error sending", unavailable),
            (http(json!(401)), "unexpected status 401 Unauthorized", logged_out),
            (json!("other"), "Failed to refresh token: 400 Bad Request", logged_out),
            (json!("contextWindowExceeded"), "", None),
        ] {
            let error = json!({"codexErrorInfo": info, "message": message});
            assert_eq!(of(&error, Some(7)), expected, "{error}");
        }
    }

    #[test]
    fn error_is_an_outage_or_unknown_unless_it_is_the_turns_own() {
        let of_code = |info: Value| event(&json!({"codexErrorInfo": info, "message": ""}), None);
        let limit = Some(Event::Outage(Outage::usage_limit(None)));
        assert_eq!(of_code(json!("rateLimitExceeded")), limit);
        assert_eq!(of_code(json!("projectSpendLimitExceeded")), limit);
        for code in ["badRequest", "other", "nextYearsCode"] {
            assert_eq!(of_code(json!(code)), Some(Event::UnknownApiError), "{code}");
        }
        assert_eq!(of_code(json!("contextWindowExceeded")), None);
        assert_eq!(of_code(json!({"inferenceHookDenied": {}})), None);
    }

    #[test]
    fn the_reset_time_is_that_of_the_last_exhausted_limit() {
        let reset = |primary: u32, secondary: u32| {
            reset_time(&json!({"rateLimits": {
                "primary": {"usedPercent": primary, "resetsAt": 10},
                "secondary": {"usedPercent": secondary, "resetsAt": 20},
            }}))
        };
        assert_eq!([reset(99, 80), reset(100, 80), reset(100, 100)], [None, Some(10), Some(20)]);
    }
}
