//! Starts an agent as a run would, and ends it where the prompt would be sent. That costs nothing,
//! and finds a broken installation, a refused option or a managed setting.

use std::path::PathBuf;
use std::time::Duration;

use nexus_contract::agents::{AgentKind, PermissionMode, Purpose};
use nexus_rt::boxed;
use nexus_vendors::driver::{Event, Protocol};
use serde_json::Value;
use tokio::sync::mpsc;

use super::record::Outcome;
use super::table::Task;
use super::{Fence, Place, RunRequest, Runs, attempt};
use crate::containers::Mount;

/// The time in which the agent has to get that far.
pub(super) const TIMEOUT: Duration = Duration::from_secs(60);
/// The prompt, by which the line that would send it is recognized.
const PROMPT: &str = "nexus-probe-that-is-never-sent";

impl Runs {
    /// Tries an agent that [takes the sandbox](nexus_vendors::takes_sandbox). No run is recorded.
    ///
    /// # Errors
    /// The reason why the agent does not start.
    #[boxed]
    pub async fn probe(
        &self,
        agent: AgentKind,
        permission_mode: PermissionMode,
        mut place: Place,
        folder: PathBuf,
    ) -> Result<(), String> {
        let shared = &self.0;
        // Other drivers may put the prompt among the arguments.
        if !nexus_vendors::takes_sandbox(agent) {
            return Err(format!("{agent} cannot be started without a prompt"));
        }
        if let Place::Sandbox(run) = &mut place {
            let source = folder.clone();
            let target = folder.clone();
            run.sandbox.mounts.push(Mount { source, target, is_writable: true });
        }
        let request = RunRequest {
            agent,
            endpoint: None,
            acp_agent: None,
            model: None,
            text: PROMPT.to_owned(),
            session_id: None,
            fork_of: None,
            workspace: Some(folder),
            within: Vec::new(),
            permission_mode,
            is_restricted: false,
            protected: None,
            place,
            purpose: Purpose::Other,
            schema: None,
            remark: None,
            by: String::new(),
            from_node: None,
            prior: None,
        };
        let folder = request.check(&shared.programs).map_err(|error| error.to_string())?;
        let run = format!("probe_{:08x}", u32::from_ne_bytes(nexus_rt::unique_bytes()));
        let inputs = mpsc::channel(1);
        let fence = Fence::of_run(&shared.clock, &inputs.0);
        let stop = shared.jobs.token().child_token();
        let paused = tokio::sync::watch::Sender::new(false);
        let task = Task { run, request, folder, stop, inputs, fence, paused };
        match attempt::probe(shared, task).await {
            Outcome::Failed(error) => Err(nexus_rt::secrets::redact(&error)),
            Outcome::Done | Outcome::Stopped => Ok(()),
        }
    }
}

/// A protocol that succeeds in place of sending the prompt.
#[derive(Debug)]
pub(super) struct WithoutPrompt(pub(super) Box<dyn Protocol>);

impl Protocol for WithoutPrompt {
    fn start(&mut self) -> Option<String> {
        self.0.start_with_handshake().filter(|line| !line.contains(PROMPT))
    }

    fn on_line(&mut self, line: &Value) -> Vec<Event> {
        let withhold = |event| {
            let is_prompt = matches!(&event, Event::Send(line) if line.contains(PROMPT));
            if is_prompt { Event::Finished(Ok(String::new())) } else { event }
        };
        self.0.on_line(line).into_iter().map(withhold).collect()
    }
}
