//! The agent's permission requests, and the check that a restricted agent makes them.
//!
//! nexus only chooses options that apply once. Agents save the others in the owner's settings.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use serde_json::{Value, json};

use super::Acp;
use super::calls::{ToolCall, option_of};
use super::policy::{Policy, Verdict};
use crate::driver::events::text_at;
use crate::driver::{ApprovalRequest, Decision, Event, RunContext, Turn};

/// Maximum number of requests that wait for a person. An agent that makes more is ended.
pub(super) const OPEN_MAX: usize = 32;
/// The kinds of tool calls for which a restricted agent must ask.
const GUARDED_KINDS: [&str; 7] = ["read", "search", "edit", "delete", "move", "execute", "fetch"];
const DATA_FOLDER: &str = "This run has no access to the data folder of nexus.";
/// The output of the guarded shell for a command without approval.
const NOT_APPROVED: &str = "nexus did not run this command, because no approval was requested";

/// Writes a shell that runs each approved command once, and no other. Returns its path.
///
/// This is for an agent that runs some commands without asking, whatever its settings say.
pub(crate) fn write_guarded_shell(context: &RunContext) -> io::Result<PathBuf> {
    // A container cannot change the scratch folder. A command could remove the mark in `/tmp`, so
    // the mark only covers the time until `Permissions::end_call` removes the approval.
    let consume = if context.is_in_container {
        r#"mkdir "/tmp/nexus-${approved##*/}" 2>/dev/null"#
    } else {
        r#"rm "$approved""#
    };
    // The full stop keeps the command's final line breaks.
    let text = format!(
        r#"#!/bin/sh
for approved in "${{0%/*}}"/approved-*; do
    if [ "$#$1" = 2-c ] && [ -f "$approved" ] && [ "$(cat "$approved")" = "$2." ]; then
        {consume} && exec "$(command -v bash || echo /bin/sh)" "$@"
    fi
done
echo '{NOT_APPROVED}' >&2
exit 126
"#
    );
    let script = context.scratch.path().join("bash");
    nexus_rt::platform::write_script(&script, &text)?;
    Ok(script)
}

/// A denial that the model has not reacted to, or whose reason it has not seen.
#[derive(Debug)]
pub(super) struct Denial {
    pub(super) reason: String,
    /// True if a person wrote the reason.
    pub(super) is_explained: bool,
}

/// A request that has not been answered.
#[derive(Debug)]
struct Open {
    id: Value,
    /// The ids of the options that allow and reject the call once.
    allow: Option<Value>,
    reject: Option<Value>,
    call: String,
    effect: Value,
    command: Option<String>,
}

/// The permission requests of one turn.
#[derive(Debug)]
pub(super) struct Permissions {
    policy: Policy,
    is_strict: bool,
    /// The run's context, if the agent uses the guarded shell.
    guard: Option<Arc<RunContext>>,
    approved_commands: u64,
    /// The files of approved commands, each with the id of its call.
    approvals: Vec<(String, PathBuf)>,
    /// Those of background commands whose calls have ended.
    background_approvals: Vec<PathBuf>,
    /// The requests that wait for a person, by their ids in JSON form.
    open: BTreeMap<String, Open>,
    /// The latest denial. The protocol's answer has no room for its reason.
    pub(super) denial: Option<Denial>,
}

impl Permissions {
    pub(super) fn new(acp: Acp, turn: &Turn<'_>) -> Self {
        let is_strict = turn.is_strict();
        let is_guarded = is_strict && acp.restrictions.is_some_and(|it| it.has_guarded_shell);
        Self {
            policy: Policy::new(turn),
            is_strict,
            guard: if is_guarded { turn.context.cloned() } else { None },
            approved_commands: 0,
            approvals: Vec::new(),
            background_approvals: Vec::new(),
            open: BTreeMap::new(),
            denial: None,
        }
    }

    pub(super) fn open_count(&self) -> usize {
        self.open.len()
    }

    /// Answers a request, or passes it on to a person.
    pub(super) fn on_request(&mut self, id: &Value, request: &Value, call: &mut ToolCall) -> Event {
        let open = Open {
            id: id.clone(),
            allow: option_of(request, "allow_once").cloned(),
            reject: option_of(request, "reject_once").cloned(),
            call: text_at(request, "/toolCall/toolCallId").to_owned(),
            effect: call.effect(),
            command: call.command().map(str::to_owned),
        };
        if !open.call.is_empty() && call.permitted.as_ref() == Some(&open.effect) {
            return Event::Send(response(id, open.allow.as_ref()));
        }
        match self.policy.decide(call) {
            Verdict::Allow => Event::Send(self.allow(open, Some(call))),
            Verdict::Deny => Event::Send(self.deny(&open, DATA_FOLDER, false)),
            Verdict::Ask => {
                let id = id.to_string();
                let tool = call.tool().to_owned();
                let input = call.details();
                self.open.insert(id.clone(), open);
                Event::ApprovalRequested(ApprovalRequest { id, tool, input, origin: None })
            }
        }
    }

    /// Returns the line with a person's decision.
    pub(super) fn answer(
        &mut self,
        id: &str,
        decision: &Decision,
        calls: &mut BTreeMap<String, ToolCall>,
    ) -> Option<String> {
        let open = self.open.remove(id)?;
        Some(match decision {
            Decision::Allow(_) => {
                let call = calls.get_mut(&open.call);
                self.allow(open, call)
            }
            Decision::Deny(reason) => self.deny(&open, reason, false),
            Decision::DenyWithReason(reason) => self.deny(&open, reason, true),
        })
    }

    /// Cancels the open requests of one call, or of all. Returns their ids with the responses.
    pub(super) fn cancel(&mut self, call: Option<&str>) -> Vec<(String, String)> {
        let ended = self.open.extract_if(.., |_, open| call.is_none_or(|id| open.call == id));
        ended.map(|(id, open)| (id, response(&open.id, None))).collect()
    }

    /// Withdraws the approvals of a call that has ended. The shell of a background command may not
    /// have started yet, so its approval lasts until the next call begins.
    pub(super) fn end_call(&mut self, id: &str, call: &ToolCall) {
        let files =
            self.approvals.extract_if(.., |(of, _)| of.as_str() == id).map(|(_, file)| file);
        if call.is_in_background() {
            self.background_approvals.extend(files);
        } else {
            files.for_each(withdraw);
        }
    }

    /// Withdraws the approvals that [`Self::end_call`] has left.
    pub(super) fn begin_call(&mut self) {
        self.background_approvals.drain(..).for_each(withdraw);
    }

    /// Returns true if a restricted agent has completed a call that needed an approval, without
    /// one. Approvals that the agent has saved, or a new version of it, can cause that.
    pub(super) fn was_bypassed(&self, call: &ToolCall) -> bool {
        let was_refused =
            self.guard.is_some() && call.command().is_some() && call.text().contains(NOT_APPROVED);
        self.is_strict
            && call.status == "completed"
            && call.permitted.is_none()
            && GUARDED_KINDS.contains(&call.kind.as_str())
            && !was_refused
            && self.policy.decide(call) != Verdict::Allow
    }

    fn allow(&mut self, open: Open, call: Option<&mut ToolCall>) -> String {
        if let Some((guard, command)) = self.guard.as_ref().zip(open.command) {
            self.approved_commands += 1;
            let file = guard.scratch.path().join(format!("approved-{}", self.approved_commands));
            // Without the file, the shell refuses the command.
            std::fs::write(&file, format!("{command}.")).ok();
            self.approvals.push((open.call, file));
        }
        if let Some(call) = call {
            call.permitted = Some(open.effect);
        }
        response(&open.id, open.allow.as_ref())
    }

    fn deny(&mut self, open: &Open, reason: &str, is_explained: bool) -> String {
        if is_explained || self.denial.as_ref().is_none_or(|earlier| !earlier.is_explained) {
            self.denial = Some(Denial { reason: reason.to_owned(), is_explained });
        }
        response(&open.id, open.reject.as_ref())
    }
}

fn withdraw(approval: PathBuf) {
    // On the host, the shell has removed an approval that it has used.
    std::fs::remove_file(approval).ok();
}

/// Returns the response that selects an option, or without one cancels the request.
pub(super) fn response(id: &Value, option: Option<&Value>) -> String {
    let outcome = match option {
        Some(option) => json!({"outcome": "selected", "optionId": option}),
        None => json!({"outcome": "cancelled"}),
    };
    json!({"jsonrpc": "2.0", "id": id, "result": {"outcome": outcome}}).to_string()
}
