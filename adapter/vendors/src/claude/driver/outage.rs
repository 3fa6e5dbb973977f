//! Recognizes usage limits and outages of the model in Claude Code's output.

use nexus_contract::agents::Outage;
use serde_json::Value;

use crate::driver::Event;
use crate::driver::events::text_at;

/// Remembers the reset time, which precedes the error in a line of its own.
#[derive(Debug, Default)]
pub(super) struct OutageDetector {
    resets_at: Option<u64>,
}

impl OutageDetector {
    /// Returns the outage that a line reports. Claude Code has finished its own retries by then.
    pub(super) fn on_line(&mut self, line: &Value) -> Option<Event> {
        // The parent agent continues after an error of its subagent.
        let is_subagent = line.get("parent_tool_use_id").is_some_and(|id| !id.is_null());
        let outage = match (text_at(line, "/type"), text_at(line, "/error")) {
            ("rate_limit_event", _) => {
                let is_rejected = text_at(line, "/rate_limit_info/status") == "rejected";
                let resets_at = line.pointer("/rate_limit_info/resetsAt").and_then(Value::as_u64);
                self.resets_at = if is_rejected { resets_at } else { None };
                None
            }
            _ if is_subagent => None,
            ("assistant", "rate_limit" | "billing_error") => {
                Some(Outage::usage_limit(self.resets_at))
            }
            ("assistant", "authentication_failed") => Some(Outage::LOGGED_OUT),
            ("assistant", "server_error") => Some(Outage::UNAVAILABLE),
            // Other codes name a fault of this request, such as a full context.
            ("assistant", "unknown") => return Some(Event::UnknownApiError),
            _ => None,
        };
        outage.map(Event::Outage)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn outage_after(status: &str, error: &str) -> Option<Outage> {
        let mut detector = OutageDetector::default();
        let info = json!({"status": status, "resetsAt": 1_798_291_527});
        let limit = json!({"type": "rate_limit_event", "rate_limit_info": info});
        assert_eq!(detector.on_line(&limit), None);
        let line = json!({"type": "assistant", "parent_tool_use_id": null, "error": error});
        let event = detector.on_line(&line);
        assert_eq!(event == Some(Event::UnknownApiError), error == "unknown");
        if let Some(Event::Outage(outage)) = event { Some(outage) } else { None }
    }

    #[test]
    fn only_an_exhausted_limit_gives_the_reset_time() {
        let exhausted = Outage::usage_limit(Some(1_798_291_527));
        assert_eq!(outage_after("rejected", "rate_limit"), Some(exhausted));
        assert_eq!(outage_after("allowed_warning", "rate_limit"), Some(Outage::usage_limit(None)));
    }

    #[test]
    fn server_errors_are_outages_and_bad_requests_are_not() {
        assert_eq!(outage_after("allowed", "server_error"), Some(Outage::UNAVAILABLE));
        assert!(outage_after("rejected", "authentication_failed").unwrap().needs_login);
        for error in ["unknown", "invalid_request", ""] {
            assert_eq!(outage_after("rejected", error), None, "{error}");
        }
    }
}
