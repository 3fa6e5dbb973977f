//! The JSON answers of a hook, in the format that all agents with hooks share.

use nexus_contract::hook::{
    POST_TOOL_USE, POST_TOOL_USE_FAILURE, SESSION_START, USER_PROMPT_SUBMIT,
};
use serde_json::{Value, json};

/// Returns the output that adds a text to the model's context; `None` if the event does not support
/// that.
pub fn context(event: &str, text: &str) -> Option<Value> {
    let takes = [SESSION_START, USER_PROMPT_SUBMIT, POST_TOOL_USE, POST_TOOL_USE_FAILURE];
    takes
        .contains(&event)
        .then(|| json!({"hookSpecificOutput": {"hookEventName": event, "additionalContext": text}}))
}

/// Returns the output that blocks a prompt or the end of a turn, with a reason.
pub fn block(text: &str) -> Value {
    json!({"decision": "block", "reason": text})
}

/// Returns the output that denies a tool call, with a reason for the model.
#[must_use]
pub fn deny_tool(why: &str) -> Value {
    json!({"hookSpecificOutput": {
        "hookEventName": nexus_contract::hook::PRE_TOOL_USE,
        "permissionDecision": "deny",
        "permissionDecisionReason": format!("Tools are blocked for the rest of this turn: {why}"),
    }})
}

/// Returns the output that ends the turn after a tool, with a reason for the user.
#[must_use]
pub fn end_turn(why: &str) -> Value {
    json!({"continue": false, "stopReason": why})
}

/// Adds a line for the client's user, which its model does not get.
#[must_use]
pub fn with_system_message(output: Option<Value>, line: String) -> Value {
    let mut fields = output.as_ref().and_then(Value::as_object).cloned().unwrap_or_default();
    fields.insert("systemMessage".to_owned(), line.into());
    fields.into()
}

#[cfg(test)]
mod tests {
    use nexus_contract::agents::AgentKind;

    use super::*;

    #[test]
    fn answers_are_translated_for_other_agents() {
        let translated =
            |agent, output| nexus_vendors::hooks_of(agent).unwrap().translate_output(output);
        let news = with_system_message(context(POST_TOOL_USE, "news"), "line".to_owned());
        let top_level = json!({"additionalContext": "news", "systemMessage": "line"});
        assert_eq!(translated(AgentKind::Copilot, news.clone()), top_level);
        assert_eq!(translated(AgentKind::Gemini, news.clone()), news);
        assert_eq!(translated(AgentKind::Copilot, deny_tool("why")), deny_tool("why"));
        let reason = "Tools are blocked for the rest of this turn: why";
        let denial = json!({"decision": "deny", "reason": reason});
        assert_eq!(translated(AgentKind::Gemini, deny_tool("why")), denial);
    }
}
