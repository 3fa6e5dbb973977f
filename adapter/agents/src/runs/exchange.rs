//! The exchange with a running agent: its protocol, further messages, and approval requests.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::path::PathBuf;
use std::pin::Pin;

use nexus_contract::agents::AgentKind;
use nexus_rt::CancellationToken;
use nexus_vendors::driver::{ApprovalRequest, Decision, Event, Protocol};
use serde_json::Value;
use tokio::sync::{mpsc, oneshot};

use super::Shared;
use super::read_only::ReadOnly;

/// A tool call that needs approval, or a question for the user.
#[derive(Debug, Clone, PartialEq)]
pub struct ApprovalPrompt {
    /// The agent.
    pub agent: AgentKind,
    /// The session.
    pub session_id: String,
    /// The working directory.
    pub folder: PathBuf,
    /// The tool.
    pub tool: String,
    /// The tool's input.
    pub input: Value,
}

/// The handler of approval requests.
pub trait ApprovalHandler: Debug + Send + Sync {
    /// Waits for the decision, without a timeout. The caller may drop the future.
    fn answer(&self, prompt: ApprovalPrompt) -> Pin<Box<dyn Future<Output = Decision> + Send>>;
}

/// An input for a running agent.
#[derive(Debug)]
pub(super) enum Input {
    /// A message for the current turn; `taken` confirms that the agent got it.
    Add { text: String, taken: oneshot::Sender<()> },
    /// The decision on an approval request.
    Decided { id: String, decision: Decision },
    /// Nothing for the agent; restarts its idle timeout.
    KeepAlive,
}

/// The exchange with one agent process.
#[derive(Debug)]
pub(super) struct Exchange {
    agent: AgentKind,
    folder: PathBuf,
    session_id: String,
    protocol: Box<dyn Protocol>,
    /// The agent's input. Closing it at the end of the turn makes the agent exit.
    lines: Option<mpsc::UnboundedSender<String>>,
    inputs: mpsc::Sender<Input>,
    open: BTreeMap<String, CancellationToken>,
    /// The rules that answer the run's requests instead of a person.
    pub(super) read_only: Option<ReadOnly>,
}

impl Drop for Exchange {
    fn drop(&mut self) {
        // Cancels the agent's open requests.
        self.end();
    }
}

impl Exchange {
    /// Starts an exchange. The receiver yields the agent's input; `None` if it reads none.
    pub(super) fn begin(
        agent: AgentKind,
        folder: PathBuf,
        mut protocol: Box<dyn Protocol>,
        inputs: mpsc::Sender<Input>,
    ) -> (Self, Option<mpsc::UnboundedReceiver<String>>) {
        let (lines, reader) = match protocol.start() {
            Some(line) => {
                let (lines, reader) = mpsc::unbounded_channel();
                // The receiver still exists.
                lines.send(line).ok();
                (Some(lines), Some(reader))
            }
            None => (None, None),
        };
        let exchange = Self {
            agent,
            folder,
            session_id: String::new(),
            protocol,
            lines,
            inputs,
            open: BTreeMap::new(),
            read_only: None,
        };
        (exchange, reader)
    }

    /// Handles a line of the agent's output, and returns its events.
    pub(super) fn on_line(
        &mut self,
        line: &Value,
        shared: &Shared,
        stop: &CancellationToken,
    ) -> Vec<Event> {
        let mut events = self.protocol.on_line(line);
        events.retain(|event| !self.answer_without_person(event));
        for events in &events {
            match events {
                Event::Session { id, .. } => id.clone_into(&mut self.session_id),
                Event::Send(line) => self.send_line(Some(line.clone())),
                Event::ApprovalRequested(request) => {
                    self.request_approval(shared, request.clone(), stop);
                }
                Event::ApprovalWithdrawn(id) => self.withdraw(id),
                Event::Finished(_) => self.end(),
                Event::Delta(_)
                | Event::Message(_)
                | Event::Answer(_)
                | Event::FinalMessage(_)
                | Event::Ending(_)
                | Event::StoppedWork(_)
                | Event::UnknownApiError
                | Event::Tool { .. }
                | Event::Usage(_)
                | Event::Outage(_)
                | Event::UnknownSession
                | Event::CannotResume
                | Event::Warning(_) => {}
            }
        }
        events
    }

    /// Answers an approval request that needs no person. Returns false for any other event.
    fn answer_without_person(&mut self, event: &Event) -> bool {
        let Event::ApprovalRequested(request) = event else { return false };
        let Some(decision) = self.read_only.as_ref().and_then(|rules| rules.decide(request)) else {
            return false;
        };
        self.on_input(Input::Decided { id: request.id.clone(), decision });
        true
    }

    /// Returns true if a line reports the end of a tool call that its events do not.
    pub(super) fn ends_tool_call(&self, line: &Value) -> bool {
        self.protocol.ends_tool_call(line)
    }

    /// Counts a line. Ends the exchange and returns an error if the agent has printed too much.
    pub(super) fn check_volume(&mut self, line: &str, is_json: bool) -> Option<String> {
        let error = self.protocol.check_volume(line, is_json)?;
        self.end();
        Some(error)
    }

    /// Returns true until the agent has completed its handshake.
    pub(super) fn is_starting(&self) -> bool {
        self.protocol.is_starting()
    }

    /// Returns true if the turn has ended, and the agent will not exit by itself.
    pub(super) fn needs_signal(&self) -> bool {
        self.protocol.needs_signal()
    }

    /// Passes an input to the agent. Returns the message that was added to the turn, if any.
    pub(super) fn on_input(&mut self, input: Input) -> Option<String> {
        match input {
            Input::Decided { id, decision } => {
                self.withdraw(&id);
                if let Decision::DenyWithReason(reason) = &decision {
                    let line = self.protocol.explain_denial(&id, reason);
                    self.send_line(line);
                }
                let line = self.protocol.answer(&id, &decision);
                self.send_line(line);
                None
            }
            Input::Add { text, taken } => {
                let line = self.lines.as_ref().and_then(|_| self.protocol.steer(&text))?;
                self.send_line(Some(line));
                // The sender may have given up.
                taken.send(()).ok();
                Some(text)
            }
            Input::KeepAlive => None,
        }
    }

    /// Asks the agent to end its turn; returns false if the protocol has no way to do that.
    pub(super) fn interrupt(&mut self) -> bool {
        let line = self.lines.as_ref().and_then(|_| self.protocol.interrupt());
        let can = line.is_some();
        self.send_line(line);
        can
    }

    fn send_line(&self, line: Option<String>) {
        if let (Some(lines), Some(line)) = (&self.lines, line) {
            // The agent may have exited.
            lines.send(line).ok();
        }
    }

    /// Forwards an approval request to the handler.
    fn request_approval(
        &mut self,
        shared: &Shared,
        request: ApprovalRequest,
        stop: &CancellationToken,
    ) {
        let cancelled = stop.child_token();
        self.open.insert(request.id.clone(), cancelled.clone());
        let own = || (self.session_id.clone(), self.folder.clone());
        let (session_id, folder) = request.origin.unwrap_or_else(own);
        let folder = self.protocol.tool_folder(&request.input).unwrap_or(folder);
        let prompt = ApprovalPrompt {
            agent: self.agent,
            session_id,
            folder,
            tool: request.tool,
            input: request.input,
        };
        let answer =
            shared.approval_handler.get().map(|approval_handler| approval_handler.answer(prompt));
        let inputs = self.inputs.clone();
        shared.jobs.spawn("question of an agent", async move {
            let decided = async {
                match answer {
                    Some(answer) => answer.await,
                    None => Decision::Deny(
                        "Nobody can answer approval requests on this machine.".to_owned(),
                    ),
                }
            };
            let Some(decision) = cancelled.run_until_cancelled(decided).await else { return };
            // An agent that has exited needs no answer.
            inputs.send(Input::Decided { id: request.id, decision }).await.ok();
        });
    }

    /// Cancels a request that needs no answer any more.
    fn withdraw(&mut self, id: &str) {
        if let Some(cancelled) = self.open.remove(id) {
            cancelled.cancel();
        }
    }

    /// Closes the agent's input.
    fn end(&mut self) {
        self.lines = None;
        self.open.values().for_each(CancellationToken::cancel);
    }
}
