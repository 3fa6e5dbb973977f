//! Error responses: their text, and their meaning for the run.

use nexus_contract::agents::Outage;
use serde_json::Value;

use crate::driver::RunContext;
use crate::driver::events::text_at;
use crate::sessions::text::one_line;

/// Maximum length of an agent's own words in an error. A run keeps 300 characters.
const QUOTED_CHARS_MAX: usize = 180;

const AUTHENTICATION_REQUIRED: i64 = -32_000;
const RESOURCE_NOT_FOUND: i64 = -32_002;
pub(super) const METHOD_NOT_FOUND: i64 = -32_601;

/// The reason why a handshake failed.
#[derive(Debug)]
pub(super) enum HandshakeError {
    /// The agent does not have the session, or cannot load any.
    UnknownSession,
    /// Any other failure, with the error of the run.
    Failed(String),
}

fn code(error: &Value) -> Option<i64> {
    error.get("code")?.as_i64()
}

/// Shortens an agent's own words for an error message.
pub(super) fn quoted(text: &str) -> String {
    nexus_rt::terminal::revealed(&one_line(text, QUOTED_CHARS_MAX))
}

/// Returns the most specific text of an error.
pub(super) fn text(error: &Value) -> String {
    let message = text_at(error, "/message");
    // Gemini CLI passes on the body of its provider's response.
    let body: Value = serde_json::from_str(message).unwrap_or_default();
    let texts = [text_at(error, "/data/details"), text_at(&body, "/error/message"), message];
    quoted(texts.into_iter().find(|text| !text.is_empty()).unwrap_or("no reason given"))
}

/// Returns the error of a run, if the agent needs a login.
pub(super) fn login(error: &Value, context: Option<&RunContext>) -> Option<String> {
    if code(error) != Some(AUTHENTICATION_REQUIRED) {
        return None;
    }
    let vendor = context.and_then(|context| crate::of(context.agent));
    let command = vendor.map(|vendor| vendor.info().login_command).filter(|it| !it.is_empty());
    let fix = command.map_or_else(|| "log in".to_owned(), |command| format!("run `{command}`"));
    Some(format!("the agent needs a login ({}): {fix} on the agent's machine", text(error)))
}

/// Returns true if an error of `session/load` means that a new session must be started.
pub(super) fn is_unknown_session(error: &Value) -> bool {
    const PHRASES: [&str; 5] =
        ["not found", "invalid session", "unknown session", "no such session", "no previous"];
    let text = text(error).to_lowercase();
    matches!(code(error), Some(RESOURCE_NOT_FOUND | METHOD_NOT_FOUND))
        || PHRASES.iter().any(|phrase| text.contains(phrase))
}

/// Returns the outage that the error of a prompt reports. The protocol has no code for one, so
/// this reads the provider's HTTP status from the code or the text.
pub(super) fn outage(error: &Value) -> Option<Outage> {
    const LIMITS: [&str; 3] = ["rate limit", "rate-limit", "quota"];
    const FAILURES: [&str; 4] = ["overloaded", "connection error", "fetch failed", "econnrefused"];
    let text = format!("{} {}", text(error), text_at(error, "/data/errorName")).to_lowercase();
    let leading = || text.split([' ', ':']).next()?.parse::<i64>().ok();
    let status = code(error).filter(|code| *code > 0).or_else(leading).unwrap_or_default();
    let has = |phrases: &[&str]| phrases.iter().any(|phrase| text.contains(phrase));
    if status == 429 || has(&LIMITS) {
        return Some(Outage::usage_limit(None));
    }
    ((500..600).contains(&status) || has(&FAILURES)).then_some(Outage::UNAVAILABLE)
}
