//! An agent can still be woken after Esc or a model API error ends its turn. Claude Code fires no
//! hook for Esc.

use std::path::Path;

use nexus_tests::process::Node;
use serde_json::{Value, json};

use crate::agents::terminal_client::{Program, TerminalClient, step};
use crate::agents::{Fault, converse, wait_for_status};

/// The prompt of the interrupted turn.
const WORK: &str = "count the stars";
/// A file that marks the turn as running.
const BUSY: &str = "busy";
/// A file for which the model or its command waits.
const LATE: &str = "late";

/// The cause of an interrupted turn.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Interruption {
    /// Esc, while the model answers.
    Answer,
    /// Esc, while a command runs.
    Command,
    /// An error of the model's API.
    Refusal,
}

impl Interruption {
    /// Returns what the model does in that turn.
    pub(crate) fn step(self, of: Program, folder: &Path) -> Value {
        let busy = folder.join(BUSY);
        let late = folder.join(LATE);
        // Codex does not kill an interrupted command, so this one ends when the file appears.
        let command = format!(
            "touch '{}'; until [ -e '{}' ]; do sleep 0.1; done",
            busy.display(),
            late.display()
        );
        match (self, of) {
            (Self::Answer, _) => json!({
                "text": "too late", "after": WORK, "touch": busy, "wait_file": late,
            }),
            (Self::Command, _) => step(of.shell(&command), json!({"after": WORK})),
            (Self::Refusal, _) => {
                json!({"error": 400, "after": WORK, "touch": busy, "wait_file": late})
            }
        }
    }

    /// Starts a turn and interrupts it, and checks that another node sees both.
    pub(crate) async fn trigger(self, client: &TerminalClient, node: &Node, folder: &Path) {
        client.type_until(WORK, || folder.join(BUSY).exists()).await;
        wait_for_status(node, "answerer", "working").await;
        let late = || std::fs::write(folder.join(LATE), "").unwrap();
        if self == Self::Refusal {
            late();
            client.terminal.shows("the script refuses this").await;
        } else {
            client.terminal.press(&["Escape"]);
        }
        wait_for_status(node, "answerer", "listening").await;
        late();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_wakes_though_its_answer_was_interrupted() {
    converse(Program::Codex, Program::Claude, Fault::Interrupted(Interruption::Answer)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_wakes_though_its_command_was_interrupted() {
    converse(Program::Claude, Program::Claude, Fault::Interrupted(Interruption::Command)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_wakes_after_an_error_of_its_model() {
    converse(Program::Claude, Program::Claude, Fault::Interrupted(Interruption::Refusal)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_wakes_though_its_answer_was_interrupted() {
    converse(Program::Claude, Program::CodexWithServer, Fault::Interrupted(Interruption::Answer))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_wakes_though_its_command_was_interrupted() {
    converse(Program::Claude, Program::CodexWithServer, Fault::Interrupted(Interruption::Command))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_wakes_after_an_error_of_its_model() {
    converse(Program::Claude, Program::Codex, Fault::Interrupted(Interruption::Refusal)).await;
}
