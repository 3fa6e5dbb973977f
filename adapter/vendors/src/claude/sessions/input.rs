//! Separates what a person typed from what Claude Code writes in the user's role.

use nexus_contract::agents::Role;
use serde_json::Value;

use crate::sessions::Record;
use crate::sessions::text::{
    after_elements, context_tag, element, first_tag, is_injected, without_elements,
};

/// Prefix of the line that records an interruption by the user.
const INTERRUPTED: &str = "[Request interrupted by user";
/// Prefix of a line of the nexus monitor inside a task notification.
const MAIL: &str = "<event>[nexus]";
/// Elements that Claude Code and its editor extensions add to a prompt.
const CONTEXT: [&str; 4] =
    ["system-reminder", "ide_opened_file", "ide_selection", "ide_diagnostics"];
/// Prefixes of the tags that start a message which Claude Code wrote by itself.
const INJECTED: [&str; 8] = [
    "local-command-",
    "command-",
    "bash-std",
    "task-notification",
    "bash-notification",
    "agent-notification",
    "teammate-message",
    "user-prompt-submit-hook",
];
/// Precedes the words with which the user refused a tool call or a plan.
pub(super) const REFUSAL: &str = "the user said:\n";
/// Starts the advice to the model that may follow those words.
const ADVICE: &str = "\n\nNote: The user's next message";

/// The text of a line in the user's role.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Input {
    /// A prompt for the model.
    Prompt(String),
    /// Nothing but unknown elements: a prompt, or a new kind of injected text.
    Markup(String),
    /// A command that Claude Code runs itself, such as `/model opus` or `!ls`.
    Local(String),
    Interruption,
    Injected,
}

impl Input {
    pub(super) fn parse(text: &str) -> Self {
        if let Some(mail) = mail(text) {
            return Self::Prompt(mail);
        }
        let text = without_elements(after_elements(text, |it| context_tag(it).is_some()), &CONTEXT);
        let command = || Some((element(&text, "command-name")?, element(&text, "command-args")));
        let local = |sign: &str, tag| {
            element(&text, tag)
                .map_or(Self::Injected, |input| Self::Local(format!("{sign}{input}")))
        };
        match first_tag(&text) {
            // A skill or a custom command. Built-in commands start with their name.
            Some("command-message") => command().map_or(Self::Injected, |(name, words)| {
                Self::Prompt(format!("{name} {}", words.unwrap_or_default()).trim_end().to_owned())
            }),
            Some("command-name") => match command() {
                Some((name, Some(words))) if !words.is_empty() => {
                    Self::Local(format!("{name} {words}"))
                }
                _ => Self::Injected,
            },
            Some(tag @ "bash-input") => local("!", tag),
            Some(tag @ "user-memory-input") => local("#", tag),
            Some(tag) if INJECTED.iter().any(|it| tag.starts_with(it)) => Self::Injected,
            _ if text.is_empty() || is_injected(&text) => Self::Injected,
            _ if text.starts_with(INTERRUPTED) => Self::Interruption,
            _ if after_elements(&text, |_| true).is_empty() => Self::Markup(text),
            _ => Self::Prompt(text),
        }
    }

    pub(super) fn into_message(self) -> Option<Record> {
        match self {
            Self::Prompt(text) => Record::new(Role::User, text),
            Self::Markup(text) | Self::Local(text) => {
                Record::new(Role::User, text).map(|record| Record { is_poor_title: true, ..record })
            }
            Self::Interruption | Self::Injected => None,
        }
    }
}

/// Extracts a message from nexus, such as a direct message, from a task notification.
pub(super) fn mail(text: &str) -> Option<String> {
    let events = text.strip_prefix("<task-notification>")?;
    let event = events.get(events.find(MAIL)?..)?.strip_prefix("<event>")?;
    let (text, _) = event.split_once("</event>")?;
    Some(text.replace("&lt;", "<").replace("&gt;", ">").replace("&amp;", "&"))
}

/// Returns the user's words in a line with a tool result: the reason for a refusal, or the answers
/// to the agent's questions.
pub(super) fn reply_to_tool(line: &[u8]) -> Option<String> {
    // Tool results are most of a file, so they are decoded only if they may have such words.
    let has = |marker: &str| memchr::memmem::find(line, marker.as_bytes()).is_some();
    if !has(REFUSAL.trim_end()) && !has("\"answers\"") {
        return None;
    }
    let line: Value = serde_json::from_slice(line).ok()?;
    let result = line.get("toolUseResult").filter(|result| result.get("questions").is_some());
    let answers = result.and_then(|result| result.get("answers")?.as_object());
    let answers = answers.into_iter().flat_map(|all| all.values().filter_map(Value::as_str));
    let refusals = line.pointer("/message/content")?.as_array()?.iter().filter_map(refusal);
    Some(answers.chain(refusals).collect::<Vec<_>>().join("\n"))
}

fn refusal(block: &Value) -> Option<&str> {
    let content = block.get("content")?;
    let text = content.as_str().or_else(|| content.pointer("/0/text")?.as_str())?;
    let (preamble, words) = text.split_once(REFUSAL)?;
    // Tool output may quote the phrase. A failed command's output starts with its exit code.
    let is_error = block.get("is_error") == Some(&Value::Bool(true));
    let is_refusal =
        (is_error || preamble.starts_with("The user doesn't")) && !preamble.contains('\n');
    is_refusal.then(|| words.split_once(ADVICE).map_or(words, |(words, _)| words).trim())
}
