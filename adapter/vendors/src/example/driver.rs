//! Runs `example-cli --prompt TEXT [--chat ID]`, which prints one `{"chat", "answer"}` object.

use std::ffi::OsString;

use serde_json::Value;

use crate::driver::{Driver, Event, Protocol, Turn};

#[derive(Debug)]
pub(super) struct ExampleDriver;

impl Driver for ExampleDriver {
    fn arguments(&self, turn: &Turn<'_>) -> Vec<OsString> {
        let resume = turn.session.into_iter().flat_map(|id| ["--chat", id]);
        ["--prompt", turn.text].into_iter().chain(resume).map(OsString::from).collect()
    }

    fn protocol(&self, _turn: &Turn<'_>) -> Box<dyn Protocol> {
        Box::new(OutputParser)
    }
}

#[derive(Debug)]
struct OutputParser;

impl Protocol for OutputParser {
    fn on_line(&mut self, line: &Value) -> Vec<Event> {
        let text = |key: &str| line.get(key)?.as_str().map(str::to_owned);
        let Some((id, answer)) = text("chat").zip(text("answer")) else { return Vec::new() };
        let finished = Event::Finished(Ok(String::new()));
        vec![Event::Session { id, model: None }, Event::Message(answer), finished]
    }
}
