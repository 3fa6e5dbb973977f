//! The notifications of Codex's server during a turn.

use nexus_contract::agents::{Phase, Usage};
use serde_json::Value;

use super::{AppServerTurn, outage, sandboxed, tool};
use crate::driver::events::{count_at, text_at};
use crate::driver::{Event, TurnEnd, WorkKind};

impl AppServerTurn {
    pub(super) fn on_notification(&mut self, method: &str, params: &Value) -> Vec<Event> {
        if method == "account/rateLimits/updated" {
            self.resets_at = outage::reset_time(params);
            return Vec::new();
        }
        if let (Some(sandbox), "mcpServer/startupStatus/updated") = (&self.sandbox, method) {
            return sandboxed::failed_servers(sandbox, params);
        }
        self.track_background_work(method, params);
        let is_other = text_at(params, "/threadId") != self.thread;
        if is_other {
            return self.on_subagent(method, params);
        }
        let item = params.get("item");
        let events = match method {
            "turn/started" => {
                text_at(params, "/turn/id").clone_into(&mut self.turn);
                None
            }
            "item/agentMessage/delta" => self.messages.on_delta(text_at(params, "/delta")),
            "item/started" => {
                self.approvals.note(item);
                tool(item, Phase::Started)
            }
            "item/completed" if text_at(params, "/item/type") == "agentMessage" => {
                item.map(|item| self.on_message(item))
            }
            "item/completed" => tool(item, Phase::Completed),
            "thread/tokenUsage/updated" => self.usage_event(params),
            "serverRequest/resolved" => {
                let id = params.get("requestId").map(ToString::to_string);
                id.and_then(|id| self.approvals.forget(&id).then_some(Event::ApprovalWithdrawn(id)))
            }
            // Reconnects are reported this way too, and the turn continues.
            "error" => Some(Event::Warning(text_at(params, "/error/message").to_owned())),
            "turn/completed" => return self.on_turn_end(params),
            _ => None,
        };
        events.into_iter().collect()
    }

    fn on_message(&mut self, item: &Value) -> Event {
        let event = self.messages.on_message(item);
        let Event::Ending(ending) = event else { return event };
        Event::Ending(self.background.complete_ending(ending))
    }

    /// Shows the steps of a subagent, whose messages are addressed to its parent. Codex starts no
    /// turn when a subagent finishes, so a parent that waits is continued here.
    fn on_subagent(&mut self, method: &str, params: &Value) -> Vec<Event> {
        if method == "turn/completed" && self.waits_for_subagents {
            return self.continue_or_end();
        }
        if method != "item/started" || self.is_shared {
            return Vec::new();
        }
        match tool(params.get("item"), Phase::Note) {
            Some(Event::Tool { phase, text, counts }) => {
                vec![Event::Tool { phase, text: format!("subagent: {text}"), counts }]
            }
            Some(_) | None => Vec::new(),
        }
    }

    fn on_turn_end(&mut self, params: &Value) -> Vec<Event> {
        self.result = Some(match text_at(params, "/turn/status") {
            "completed" if !self.is_interrupted => return self.continue_or_end(),
            "completed" => Ok(String::new()),
            "interrupted" => Err("the turn was interrupted".to_owned()),
            _ => {
                let reasons = [text_at(params, "/turn/error/message"), "the turn failed"];
                let reason = reasons.into_iter().find(|reason| !reason.is_empty());
                Err(without_json(reason.unwrap_or_default()))
            }
        });
        let error = params.pointer("/turn/error");
        let outage = error.and_then(|error| outage::event(error, self.resets_at));
        outage.into_iter().chain(self.unsubscribe()).collect()
    }

    /// Ends a turn that the model has completed, unless its background work needs more.
    fn continue_or_end(&mut self) -> Vec<Event> {
        let end = self.background.at_end_of_turn();
        self.waits_for_subagents = end == TurnEnd::Wait;
        let stopped = match end {
            TurnEnd::Wait => return Vec::new(),
            TurnEnd::Continue(text) => return vec![self.begin_turn(text)],
            TurnEnd::Over(stopped) => stopped,
        };
        self.result = Some(Ok(String::new()));
        let mut events = Vec::from_iter(self.messages.at_end());
        events.extend((!stopped.is_empty()).then_some(Event::StoppedWork(stopped)));
        events.extend(self.unsubscribe());
        events
    }

    /// A shared server has the threads of other terminals, and keeps its work running.
    fn track_background_work(&mut self, method: &str, params: &Value) {
        if self.is_shared {
            return;
        }
        let thread = text_at(params, "/threadId");
        let item = text_at(params, "/item/id");
        let is_command = text_at(params, "/item/type") == "commandExecution";
        match method {
            "item/started" if is_command => {
                self.background.start(item, WorkKind::Command, text_at(params, "/item/command"));
            }
            "item/completed" if is_command => self.background.finish(item),
            "turn/started" if thread != self.thread => {
                self.background.start(thread, WorkKind::Subagent, "");
            }
            "turn/completed" if thread != self.thread => self.background.finish(thread),
            _ => {}
        }
        // A model that waits with a tool gets the subagent's result as that tool's.
        let is_step = !matches!(
            text_at(params, "/item/type"),
            "agentMessage" | "reasoning" | "subAgentActivity"
        );
        if method == "item/completed" && thread == self.thread && is_step {
            self.background.note_request();
        }
    }

    /// Parses the tokens of the model's last answer. The server sometimes repeats them, and reports
    /// those of an earlier turn when a thread is opened.
    fn usage_event(&mut self, params: &Value) -> Option<Event> {
        let tokens = count_at(params, "/tokenUsage/total/totalTokens");
        let is_new = std::mem::replace(&mut self.tokens, tokens) != tokens;
        let is_own = !self.turn.is_empty() && text_at(params, "/turnId") == self.turn;
        let last = params.pointer("/tokenUsage/last")?;
        if !is_new || !is_own {
            return None;
        }
        Some(Event::Usage(Usage {
            input_tokens: count_at(last, "/inputTokens"),
            cached_input_tokens: count_at(last, "/cachedInputTokens"),
            output_tokens: count_at(last, "/outputTokens"),
            session_cost_usd: None,
        }))
    }
}

/// Returns the message in a provider's error, whose whole body Codex passes on.
fn without_json(error: &str) -> String {
    let body = serde_json::from_str::<Value>(error).unwrap_or_default();
    body.pointer("/error/message").and_then(Value::as_str).unwrap_or(error).to_owned()
}

#[cfg(test)]
mod tests {
    use super::without_json;

    #[test]
    fn provider_error_is_reduced_to_its_message() {
        assert_eq!(without_json(r#"{"error": {"message": "No credit"}}"#), "No credit");
        assert_eq!(without_json("stream disconnected"), "stream disconnected");
    }
}
