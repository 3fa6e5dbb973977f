//! Permission prompts that reach the node without a hook: from a run or an agent's shared server.

use std::pin::Pin;
use std::sync::Weak;

use data_encoding::HEXLOWER;
use nexus_adapter::hook::permission;
use nexus_agents::runs::{ApprovalHandler, ApprovalPrompt, Decision};
use nexus_contract::agents::{Purpose, Run};
use nexus_contract::approvals::{ACTION_TOOL, AskCall};
use nexus_domain::command::agents::End;
use serde_json::Value;

use super::pending::Approvals;
use crate::purposes;

/// Forwards agents' prompts to people as approvals.
#[derive(Debug)]
pub(crate) struct PromptForwarder(pub(crate) Weak<Approvals>);

/// A guard that ends an open prompt when its agent stops waiting for the answer.
struct OpenPrompt<'a> {
    approvals: &'a Approvals,
    call: &'a AskCall,
}

impl Drop for OpenPrompt<'_> {
    fn drop(&mut self) {
        let is_run = self.approvals.runs.is_live(self.call.agent, &self.call.session_id);
        let has_keyboard = !is_run && self.call.tool != ACTION_TOOL;
        self.approvals
            .dialogs
            .end(&self.call.id, if has_keyboard { End::Keyboard } else { End::Gone });
    }
}

impl ApprovalHandler for PromptForwarder {
    fn answer(&self, asked: ApprovalPrompt) -> Pin<Box<dyn Future<Output = Decision> + Send>> {
        let approvals = self.0.upgrade();
        let input = asked.input.clone();
        let call = AskCall {
            id: HEXLOWER.encode(&nexus_rt::unique_bytes::<8>()),
            agent: asked.agent,
            session_id: asked.session_id,
            cwd: asked.folder.display().to_string(),
            tool: asked.tool,
            input: asked.input,
            // This prompt has no hook and no keyboard.
            input_hash: String::new(),
            idle_seconds: None,
        };
        Box::pin(async move {
            let Some(approvals) = approvals else { return denial("the nexus node is stopping.") };
            // Nobody watches a turn in a meeting, and the other members wait for it.
            let is_turn = |run: &Run| {
                run.ended_at.is_none()
                    && run.session_id == call.session_id
                    && purposes::of(run) == Purpose::MeetingTurn
            };
            if approvals.runs.list(usize::MAX).iter().any(is_turn) {
                let why = "nobody approves tools during a meeting: read files, and answer in text.";
                return Decision::DenyWithReason(why.to_owned());
            }
            let _open = OpenPrompt { approvals: &approvals, call: &call };
            loop {
                let answer = approvals.wait_for_answer(call.clone()).await;
                if let Some(output) = answer.output {
                    return match permission::read(&output) {
                        Err(reason) if answer.explained => {
                            Decision::DenyWithReason(reason.to_owned())
                        }
                        Ok(_) | Err(_) => decision(&output, input),
                    };
                }
                if answer.ended {
                    return denial("too many approval requests are pending on this machine.");
                }
            }
        })
    }
}

fn denial(reason: &str) -> Decision {
    Decision::Deny(format!("This request was denied: {reason}"))
}

/// Converts hook output to a decision.
fn decision(output: &Value, input: Value) -> Decision {
    permission::read(output)
        .map_or_else(denial, |new| Decision::Allow(new.cloned().unwrap_or(input)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn hook_output_converts_to_a_decision() {
        let of = |word: Value| {
            decision(&json!({"hookSpecificOutput": {"decision": word}}), json!({"a": 1}))
        };
        assert_eq!(of(json!({"behavior": "allow"})), Decision::Allow(json!({"a": 1})));
        let changed = json!({"behavior": "allow", "updatedInput": {"a": 2}});
        assert_eq!(of(changed), Decision::Allow(json!({"a": 2})));
        let denied = of(json!({"behavior": "deny", "message": "anna denied this request."}));
        assert!(
            matches!(denied, Decision::Deny(text) if text.contains("anna denied this request"))
        );
    }
}
