//! Asks once about all hosts and paths that the task of `nexus repo configure` needs.

use std::path::{Path, PathBuf};

use nexus_agents::repos::Access;
use nexus_contract::board::{Action, BoardInput, Situation};
use nexus_contract::repos::{AddRequest, CONFIGURE_CRITERION, EnvironmentRequest, WorkerRules};
use nexus_contract::tasks::Task;
use nexus_rt::terminal::revealed;

use super::{change, open};
use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Failure, prompt, repo};

const ALLOWED: &str = "The hosts and paths are allowed. Try the commands with them, and finish.";
const REFUSED: &str = "The hosts and paths are not allowed. Remove them from .nexus.toml and do \
                       without them, or give up.";

/// The requests of a task whose workspace is on this machine.
pub(super) struct Request {
    clone: String,
    access: Access,
}

impl Request {
    /// Returns what a task that has asked a question still needs, if anything.
    pub(super) async fn of(task: &Task, caller: &CallerArgs) -> Option<Self> {
        if task.situation() != Situation::Question
            || task.settings()?.criteria != [CONFIGURE_CRITERION]
        {
            return None;
        }
        let workspace = open::find(&caller.local.folder().ok()?.workspaces(), &task.id)?;
        let view = repo::find(&task.code()?.repository, caller).await.ok()?;
        let clone = view.machines.into_iter().find(|machine| machine.is_local)?.folder;
        let home = PathBuf::from(std::env::var_os("HOME")?);

        let access = Access::read(&workspace, Path::new(&clone), &home).ok()?;
        let access = access.beyond(&view.environment?.allow);
        (!access.is_empty()).then_some(Self { clone, access })
    }

    /// Applies the person's answer, and tells the agent. Returns false if they leave it for later.
    pub(super) async fn ask(
        self,
        task: &Task,
        caller: &CallerArgs,
        out: &mut Out,
    ) -> Result<bool, Failure> {
        out.line("\nEvery task of this repository on this machine would be able to:");
        self.effects().for_each(|effect| out.line(&format!("- {}", revealed(&effect))));
        let choices = [("y", "allow all", true), ("n", "refuse", false)];
        let Some(allows) = prompt::choose(&choices, out)? else { return Ok(false) };

        let text = if allows { self.allow(caller, out).await? } else { REFUSED.to_owned() };
        let reply = BoardInput {
            action: Action::Return,
            task_id: Some(task.id.clone()),
            revision: Some(task.revision),
            text: Some(text),
            ..BoardInput::default()
        };
        change(caller, &reply, out).await.map(|_| true)
    }

    fn effects(&self) -> impl Iterator<Item = String> {
        let hosts = self.access.hosts.iter().map(|host| {
            if host.starts_with("localhost:") || host.starts_with("127.0.0.1:") {
                format!("read and change the data of your server at {host}")
            } else {
                format!("reach {host}, and send it what the task can read")
            }
        });
        let paths = self.access.paths.iter().map(|path| match path.strip_suffix(":rw") {
            Some(path) => format!("read and change {path}"),
            None => format!("read {path}"),
        });
        hosts.chain(paths)
    }

    /// Adds the rules, and returns the reply for the agent.
    async fn allow(self, caller: &CallerArgs, out: &mut Out) -> Result<String, Failure> {
        let Access { hosts, paths } = self.access;
        let exists = |path: &String| Path::new(path.strip_suffix(":rw").unwrap_or(path)).exists();
        let (paths, missing): (Vec<_>, Vec<_>) = paths.into_iter().partition(exists);

        let allow = WorkerRules { hosts, paths, ..WorkerRules::default() };
        let request = AddRequest {
            by: caller.by(),
            folder: self.clone,
            environment: Some(EnvironmentRequest { allow, ..EnvironmentRequest::default() }),
            ..AddRequest::default()
        };
        repo::send_settings(&caller.local.node()?, &request, out).await?;

        if missing.is_empty() {
            return Ok(ALLOWED.to_owned());
        }
        let missing = missing.join(", ");
        out.warning(&format!("these paths do not exist: {}", revealed(&missing)));
        Ok(format!("{ALLOWED} These do not exist, so remove them from .nexus.toml: {missing}"))
    }
}
