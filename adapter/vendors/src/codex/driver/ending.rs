//! Reads the messages of a turn of Codex, and its structured result.

use serde_json::Value;

use crate::driver::events::text_at;
use crate::driver::{Event, summary_of};

/// The messages of the main thread.
#[derive(Debug)]
pub(super) struct Messages {
    /// The schema of the last message.
    pub(super) schema: Option<Value>,
    /// The questions and messages that the model has sent to its user with a tool.
    asides: Vec<String>,
    last: String,
}

impl Messages {
    pub(super) fn new(schema: Option<&Value>) -> Self {
        Self { schema: schema.cloned(), asides: Vec::new(), last: String::new() }
    }

    /// Returns the event for a part of a message. Parts of JSON are of no use to people.
    pub(super) fn on_delta(&self, text: &str) -> Option<Event> {
        self.schema.is_none().then(|| Event::Delta(text.to_owned()))
    }

    /// Returns the event for a complete message.
    pub(super) fn on_message(&mut self, item: &Value) -> Event {
        let text = text_at(item, "/text");
        if text_at(item, "/delivery") == "async" {
            self.asides.push(text.to_owned());
            self.last.clear();
            return Event::Message(text.to_owned());
        }
        let ending = self.schema.as_ref().and_then(|_| serde_json::from_str::<Value>(text).ok());
        let ending = ending.filter(Value::is_object);
        ending.as_ref().map_or(text, summary_of).clone_into(&mut self.last);
        match ending {
            // A strict schema also applies to the remarks before a tool call.
            Some(_) if text_at(item, "/phase") == "commentary" => Event::Message(self.last.clone()),
            Some(ending) => Event::Ending(ending),
            None => Event::Message(text.to_owned()),
        }
    }

    /// Returns the final message, if it includes earlier ones.
    pub(super) fn at_end(&mut self) -> Option<Event> {
        let asides = std::mem::take(&mut self.asides).join("\n\n");
        let text = format!("{asides}\n\n{}", self.last);
        (!asides.is_empty()).then(|| Event::FinalMessage(text.trim().to_owned()))
    }
}
