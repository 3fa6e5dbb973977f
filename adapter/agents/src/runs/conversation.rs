//! What a program and the people around it say to each other while it works.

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

/// A tool that an agent may only use if somebody allows it, or a question to its user.
#[derive(Debug, Clone, PartialEq)]
pub struct Asked {
    /// Which agent.
    pub agent: AgentKind,
    /// Its session.
    pub session_id: String,
    /// The folder in which it works.
    pub folder: PathBuf,
    /// The tool.
    pub tool: String,
    /// With what it is to be used.
    pub input: Value,
}

/// Who answers agents.
pub trait Answers: Debug + Send + Sync {
    /// Returns what was decided, however long that takes. Whoever asks may give up before.
    fn answer(&self, asked: Asked) -> Pin<Box<dyn Future<Output = Decision> + Send>>;
}

/// What somebody says to a program that works.
#[derive(Debug)]
pub(super) enum Word {
    /// A message for the turn that goes on, and who wants to know that the program has it.
    Add { text: String, taken: oneshot::Sender<()> },
    /// What the agent has asked for is decided.
    Decided { id: String, decision: Decision },
}

/// The conversation with one program.
#[derive(Debug)]
pub(super) struct Conversation {
    agent: AgentKind,
    folder: PathBuf,
    session_id: String,
    protocol: Box<dyn Protocol>,
    /// What the program reads. Closed when the turn is over: then the program ends.
    lines: Option<mpsc::UnboundedSender<String>>,
    words: mpsc::Sender<Word>,
    open: BTreeMap<String, CancellationToken>,
}

impl Drop for Conversation {
    fn drop(&mut self) {
        // What a program has asked goes with it.
        self.end();
    }
}

impl Conversation {
    /// Begins one. The receiver has what the program is to read; there is none if it reads nothing.
    pub(super) fn begin(
        agent: AgentKind,
        folder: PathBuf,
        mut protocol: Box<dyn Protocol>,
        words: mpsc::Sender<Word>,
    ) -> (Self, Option<mpsc::UnboundedReceiver<String>>) {
        let (lines, reader) = match protocol.start() {
            Some(line) => {
                let (lines, reader) = mpsc::unbounded_channel();
                // The reader is here.
                lines.send(line).ok();
                (Some(lines), Some(reader))
            }
            None => (None, None),
        };
        let (session_id, open) = (String::new(), BTreeMap::new());
        (Self { agent, folder, session_id, protocol, lines, words, open }, reader)
    }

    /// Takes in a line of the program, and does what it waits for; the rest is returned.
    pub(super) fn hear(
        &mut self,
        line: &Value,
        shared: &Shared,
        stop: &CancellationToken,
    ) -> Vec<Event> {
        let said = self.protocol.on_line(line);
        for said in &said {
            match said {
                Event::Session { id, .. } => id.clone_into(&mut self.session_id),
                Event::Send(line) => self.tell(Some(line.clone())),
                Event::ApprovalRequested(wish) => self.ask(shared, wish.clone(), stop),
                Event::ApprovalWithdrawn(id) => self.withdraw(id),
                Event::Finished(_) => self.end(),
                Event::Delta(_)
                | Event::Message(_)
                | Event::Answer(_)
                | Event::Tool { .. }
                | Event::Usage(_)
                | Event::Warning(_) => {}
            }
        }
        said
    }

    /// Passes on what somebody says; returns the message that the turn has got besides.
    pub(super) fn say(&mut self, word: Word) -> Option<String> {
        match word {
            Word::Decided { id, decision } => {
                self.withdraw(&id);
                let line = self.protocol.answer(&id, &decision);
                self.tell(line);
                None
            }
            Word::Add { text, taken } => {
                let line = self.lines.as_ref().and_then(|_| self.protocol.steer(&text))?;
                self.tell(Some(line));
                // Whoever has said it may have gone.
                taken.send(()).ok();
                Some(text)
            }
        }
    }

    /// Asks the program to end its turn; returns whether it can be asked.
    pub(super) fn interrupt(&mut self) -> bool {
        let line = self.lines.as_ref().and_then(|_| self.protocol.interrupt());
        let can = line.is_some();
        self.tell(line);
        can
    }

    fn tell(&self, line: Option<String>) {
        if let (Some(lines), Some(line)) = (&self.lines, line) {
            // A program that has ended needs none.
            lines.send(line).ok();
        }
    }

    /// Has somebody decide.
    fn ask(&mut self, shared: &Shared, wish: ApprovalRequest, stop: &CancellationToken) {
        let gone = stop.child_token();
        self.open.insert(wish.id.clone(), gone.clone());
        let own = || (self.session_id.clone(), self.folder.clone());
        let (session_id, folder) = wish.place.unwrap_or_else(own);
        let folder = self.protocol.tool_folder(&wish.input).unwrap_or(folder);
        let asked =
            Asked { agent: self.agent, session_id, folder, tool: wish.tool, input: wish.input };
        let answer = shared.answers.get().map(|answers| answers.answer(asked));
        let words = self.words.clone();
        shared.jobs.spawn("question of an agent", async move {
            let decided = async {
                match answer {
                    Some(answer) => answer.await,
                    None => Decision::Deny("Nobody can be asked on this machine.".to_owned()),
                }
            };
            let Some(decision) = gone.run_until_cancelled(decided).await else { return };
            // A program that has ended needs no answer.
            words.send(Word::Decided { id: wish.id, decision }).await.ok();
        });
    }

    /// Forgets what the program does not want to know any more.
    fn withdraw(&mut self, id: &str) {
        if let Some(gone) = self.open.remove(id) {
            gone.cancel();
        }
    }

    /// Tells the program that nothing more will come.
    fn end(&mut self) {
        self.lines = None;
        self.open.values().for_each(CancellationToken::cancel);
    }
}
