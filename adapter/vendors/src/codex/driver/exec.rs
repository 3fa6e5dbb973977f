//! The fallback driver: `codex exec --json`, without approvals or messages during a turn.

use std::ffi::OsString;

use nexus_contract::agents::{Phase, Usage};
use serde::Deserialize as _;
use serde_json::Value;

use super::{is_unknown_session, outage, sandbox, tool};
use crate::driver::events::text_at;
use crate::driver::{Driver, Event, Protocol, Turn};

/// For versions whose server rejects our requests: the server's protocol is not stable.
#[derive(Debug)]
pub(crate) struct CodexExec;

impl Driver for CodexExec {
    fn arguments(&self, turn: &Turn<'_>) -> Vec<OsString> {
        let mut all = vec!["exec"];
        all.extend(turn.session.into_iter().flat_map(|id| ["resume", id]));
        // `exec resume` has no sandbox option, and must not keep the session's earlier sandbox.
        let sandbox = format!("sandbox_mode=\"{}\"", sandbox(turn.permission_mode));
        all.extend(["--json", "--skip-git-repo-check", "-c", &sandbox]);
        let model = turn.model_option();
        all.extend(model.as_deref());
        let mut all: Vec<_> = all.into_iter().map(OsString::from).collect();
        if turn.session.is_none() {
            all.extend(["-C".into(), turn.folder.into()]);
        }
        // Codex reads a lone `-` as standard input, even after `--`.
        let text = if turn.text == "-" { " -" } else { turn.text };
        all.extend(["--".into(), text.into()]);
        all
    }

    fn protocol(&self, _turn: &Turn<'_>) -> Box<dyn Protocol> {
        Box::new(OutputParser)
    }

    fn is_unknown_session(&self, error: &str) -> bool {
        is_unknown_session(error)
    }
}

#[derive(Debug)]
struct OutputParser;

impl Protocol for OutputParser {
    fn on_line(&mut self, line: &Value) -> Vec<Event> {
        // Codex's field names match those of `Usage`.
        let usage = line.get("usage").and_then(|usage| Usage::deserialize(usage).ok());
        let error = if text_at(line, "/type") == "turn.failed" { line.get("error") } else { None };
        let outage = error.and_then(|error| outage::event(error, None));
        usage.map(Event::Usage).into_iter().chain(outage).chain(read(line)).collect()
    }
}

fn read(line: &Value) -> Vec<Event> {
    let events = match text_at(line, "/type") {
        "thread.started" => {
            Some(Event::Session { id: text_at(line, "/thread_id").to_owned(), model: None })
        }
        "item.started" => tool(line.get("item"), Phase::Started),
        "item.completed" if text_at(line, "/item/type") == "agent_message" => {
            Some(Event::Message(text_at(line, "/item/text").to_owned()))
        }
        "item.completed" => tool(line.get("item"), Phase::Completed),
        "turn.completed" => Some(Event::Finished(Ok(String::new()))),
        "turn.failed" => {
            let reasons = [text_at(line, "/error/message"), "the turn failed"];
            let reason = reasons.into_iter().find(|reason| !reason.is_empty());
            Some(Event::Finished(Err(reason.unwrap_or_default().to_owned())))
        }
        // Reconnects are reported this way too, and the turn continues.
        "error" => Some(Event::Warning(text_at(line, "/message").to_owned())),
        _ => None,
    };
    events.into_iter().collect()
}
