//! Checks of the ids that callers give: of instances, conversations, calls, projects and documents.
//!
//! The command line and the node both use them, so that they refuse the same ids.

use crate::limits::{ID_CHARS_MAX, PROJECT_ID_CHARS_MAX};
use crate::validate::Violation;
use crate::{CallerId as _, text};

/// The characters that an id of a caller may have.
const ALLOWED: &str = "A-Z a-z 0-9 . _ @ # + = ~ -";

/// Checks the id of an instance.
///
/// # Errors
/// Fails if the id is invalid. The error names the field.
pub fn check_instance(field: &str, id: &str) -> Result<(), Violation> {
    if id.caller_kind().is_conversation() {
        let message = format!(
            "contains a colon, which is reserved for session ids; give 1 to {ID_CHARS_MAX} of \
             {ALLOWED}"
        );
        return Err(Violation::new(field, message));
    }
    check_caller(field, id)
}

/// Checks the id of a conversation, as given by its client.
///
/// # Errors
/// As [`check_instance`].
pub fn check_session(field: &str, id: &str) -> Result<(), Violation> {
    check_caller(field, id)
}

/// Checks the request id of a call.
///
/// # Errors
/// As [`check_instance`].
pub fn check_request(field: &str, id: &str) -> Result<(), Violation> {
    let problem = if id.is_empty() {
        "is empty".to_owned()
    } else if !fits(id, ID_CHARS_MAX) {
        format!("has {} bytes", id.len())
    } else if let Err(error) = text::check_line(id) {
        error.problem
    } else {
        return Ok(());
    };
    let expected = format!("give 1 to {ID_CHARS_MAX} bytes of one line, or leave it out");
    Err(Violation::new(field, format!("{problem}; {expected}")))
}

/// Checks the id of a project or document, which is used in paths and URLs.
///
/// # Errors
/// As [`check_instance`].
pub fn check_project(field: &str, id: &str) -> Result<(), Violation> {
    let allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    let problem = if id.is_empty() {
        "is empty".to_owned()
    } else if !fits(id, PROJECT_ID_CHARS_MAX) {
        format!("has {} bytes", id.len())
    } else if let Some(bad) = id.chars().find(|c| !allowed(*c)) {
        format!("contains {bad:?}")
    } else if matches!(id, "." | "..") {
        format!("is {id:?}, which has a special meaning in paths")
    } else {
        return Ok(());
    };
    let expected = format!("give 1 to {PROJECT_ID_CHARS_MAX} of A-Z a-z 0-9 . _ -");
    Err(Violation::new(field, format!("{problem}; {expected}")))
}

fn check_caller(field: &str, id: &str) -> Result<(), Violation> {
    let allowed = |c: char| c.is_ascii_alphanumeric() || "._:@#+=~-".contains(c);
    let problem = if id.is_empty() {
        "is empty".to_owned()
    } else if !fits(id, ID_CHARS_MAX) {
        format!("has {} bytes", id.len())
    } else if let Some(bad) = id.chars().find(|c| !allowed(*c)) {
        format!("contains {bad:?}")
    } else {
        return Ok(());
    };
    Err(Violation::new(field, format!("{problem}; give 1 to {ID_CHARS_MAX} of {ALLOWED}")))
}

fn fits(id: &str, bytes_max: u32) -> bool {
    u32::try_from(id.len()).is_ok_and(|bytes| bytes <= bytes_max)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(outcome: Result<(), Violation>) -> String {
        outcome.unwrap_err().to_string()
    }

    #[test]
    fn ids_are_short_and_have_only_allowed_characters() {
        for good in ["a", "cli-user", "mcp-desk-0a1b-claude-code-n7", "a.b_c@d#e+f=g~h"] {
            assert_eq!(check_instance("id", good), Ok(()));
        }
        assert_eq!(check_session("id", "codex:0-1"), Ok(()));
        assert_eq!(
            error(check_instance("id", "")),
            format!("id: is empty; give 1 to 200 of {ALLOWED}")
        );
        assert!(
            error(check_instance("id", "a b"))
                .starts_with("id: contains ' '; give 1 to 200 of A-Z")
        );
        assert!(
            error(check_instance("id", "a:b c"))
                .starts_with("id: contains a colon, which is reserved")
        );
        assert!(
            error(check_instance("id", &"x".repeat(201))).starts_with("id: has 201 bytes; give 1")
        );
        assert!(
            error(check_session("caller.sessionId", "ä"))
                .starts_with("caller.sessionId: contains 'ä'")
        );
        for good in ["web_shop", "a.b-C", "...", &"x".repeat(128)] {
            assert_eq!(check_project("newId", good), Ok(()));
        }
        for (bad, problem) in [
            ("", "is empty"),
            ("a/b", "contains '/'"),
            ("a\\b", "contains '\\\\'"),
            ("ä", "contains 'ä'"),
            ("..", "is \"..\", which has a special meaning in paths"),
            (".", "is \".\", which has a special meaning in paths"),
            (&"x".repeat(129), "has 129 bytes"),
        ] {
            let expected = "give 1 to 128 of A-Z a-z 0-9 . _ -";
            assert_eq!(error(check_project("newId", bad)), format!("newId: {problem}; {expected}"));
        }
        for good in ["1", "s-1/c-1", "ü x"] {
            assert_eq!(check_request("requestId", good), Ok(()));
        }
        for bad in ["", " ", "a\0", "a\nb", &"x".repeat(201)] {
            let text = error(check_request("requestId", bad));
            assert!(text.contains("give 1 to 200 bytes of one line"), "{text}");
        }
    }
}
