//! Parses the usage of a run: tokens with each answer of the model, dollars at the end.

use nexus_contract::agents::Usage;
use serde_json::Value;

use crate::driver::events::{count_at, text_at};

/// Returns the usage that a line reports.
pub(super) fn of(line: &Value) -> Option<Usage> {
    match (text_at(line, "/type"), text_at(line, "/event/type")) {
        ("stream_event", "message_start") => {
            let usage = line.pointer("/event/message/usage")?;
            let cached_input_tokens = count_at(usage, "/cache_read_input_tokens");
            let input_tokens = count_at(usage, "/input_tokens")
                .saturating_add(count_at(usage, "/cache_creation_input_tokens"))
                .saturating_add(cached_input_tokens);
            Some(Usage { input_tokens, cached_input_tokens, ..Usage::default() })
        }
        ("stream_event", "message_delta") => {
            let output_tokens = line.pointer("/event/usage/output_tokens")?.as_u64()?;
            Some(Usage { output_tokens, ..Usage::default() })
        }
        ("result", _) => {
            let session_cost_usd = Some(line.get("total_cost_usd")?.as_f64()?);
            Some(Usage { session_cost_usd, ..Usage::default() })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn tokens_and_dollars_are_counted_once() {
        let usage = json!({
            "input_tokens": 3, "cache_creation_input_tokens": 20, "cache_read_input_tokens": 100,
            "output_tokens": 1,
        });
        let event = json!({"type": "message_start", "message": {"usage": usage}});
        let read = of(&json!({"type": "stream_event", "event": event})).unwrap();
        assert_eq!(
            (read.input_tokens, read.cached_input_tokens, read.output_tokens),
            (123, 100, 0)
        );
        assert_eq!(of(&json!({"type": "assistant", "message": {"usage": usage}})), None);
        let end = of(&json!({"type": "result", "total_cost_usd": 0.25, "usage": usage}));
        assert_eq!(end, Some(Usage { session_cost_usd: Some(0.25), ..Usage::default() }));
    }
}
