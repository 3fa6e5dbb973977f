//! Recognizes the calls that a node holds until something arrives: `read` with `waitSeconds`.

use std::borrow::Cow;
use std::time::Duration;

use nexus_contract::http::ToolCall;
use nexus_contract::mail::{Read, WAIT_SECONDS};
use nexus_contract::tool::Tool as _;
use nexus_contract::validate;

/// Returns the longest time for which a node holds a call; zero if it answers at once.
#[must_use]
pub fn duration(call: &ToolCall) -> Duration {
    if call.tool != Read::NAME || call.args.get(WAIT_SECONDS).is_none() {
        return Duration::ZERO;
    }
    // The node refuses invalid arguments at once.
    let checked = validate::input::<Read>(call.args.clone());
    checked.map_or(Duration::ZERO, |checked| checked.input.wait())
}

/// Returns the retry of a call, which waits only for the rest of its time. A whole second wait
/// would outlast the client's own timeout.
pub(crate) fn retry(call: &ToolCall, elapsed: Duration) -> Cow<'_, ToolCall> {
    let seconds = duration(call).as_secs();
    if seconds == 0 {
        return Cow::Borrowed(call);
    }

    // Without any wait, the result would lack the turns.
    let left = seconds.saturating_sub(elapsed.as_secs()).max(1);
    let mut retry = call.clone();
    if let Some(given) = retry.args.get_mut(WAIT_SECONDS) {
        *given = left.into();
    }
    Cow::Owned(retry)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn call(tool: &str, seconds: &Value) -> ToolCall {
        ToolCall {
            tool: tool.to_owned(),
            args: json!({"waitSeconds": seconds}),
            ..ToolCall::default()
        }
    }

    #[test]
    fn only_a_valid_read_waits() {
        for (tool, given, seconds) in [
            ("read", json!(45), 45),
            ("read", json!("45"), 45),
            ("read", json!(51), 0),
            ("read", json!(-1), 0),
            ("read", Value::Null, 0),
            ("peers", json!(45), 0),
        ] {
            assert_eq!(duration(&call(tool, &given)).as_secs(), seconds, "{tool} {given}");
        }
    }

    #[test]
    fn retry_waits_for_the_rest_of_the_time() {
        let first = call("read", &json!(45));
        for (elapsed, left) in [(0, 45), (30, 15), (45, 1), (3_600, 1)] {
            let retry = retry(&first, Duration::from_secs(elapsed));
            assert_eq!(duration(&retry).as_secs(), left);
        }
    }
}
