//! Builds an agent's command from the request and the driver, and gives the driver its context.

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use nexus_rt::secrets;
use nexus_vendors::driver::{Driver, RunContext, Turn};

use super::table::Task;
use super::{Place, Shared};
use crate::containers::vendor_info;

type Environment = Vec<(OsString, OsString)>;

/// Returns the agent's program, its working directory and its environment, or the error of the run.
pub(super) async fn locate(
    shared: &Shared,
    task: &Task,
) -> Result<(PathBuf, PathBuf, Environment), String> {
    let agent = task.request.agent;
    // The run may have waited for hours, while an agent changed its folder.
    let confine = || task.request.confine(&task.folder).map_err(|error| error.to_string());
    if let Some(container) = task.request.place.container() {
        confine()?;
        let environment = container.environment(shared.programs.homes(), agent);
        return Ok((vendor_info(agent)?.binary.into(), container.folder.clone(), environment));
    }
    let program = program(shared, task).await?;
    let folder = confine()?;
    let mut environment = shared.environment(agent, &program);
    let Place::Host(rules) = &task.request.place else {
        let in_sandbox = task.request.place.sandbox().map(|sandbox| sandbox.folder.clone());
        return Ok((program, in_sandbox.unwrap_or(folder), environment));
    };
    environment.extend(secrets::named(&rules.passed));
    if let Some(mut path) = rules.path.clone() {
        // The agent may be a script beside its interpreter.
        path.extend([":".into(), program.with_file_name("").into_os_string()]);
        environment.push(("PATH".into(), path));
    }
    Ok((program, folder, environment))
}

/// Returns the binary of a task's agent on the host.
async fn program(shared: &Shared, task: &Task) -> Result<PathBuf, String> {
    let agent = task.request.agent;
    let Some(added) = &task.request.acp_agent else {
        let found = shared.programs.find(agent).await;
        return found.ok_or_else(|| format!("{agent} is not installed on the agent's machine"));
    };
    Some(PathBuf::from(&added.program)).filter(|program| program.is_file()).ok_or_else(|| {
        let name = &added.name;
        format!(
            "the program of {name} is missing on the agent's machine: run `nexus agents add {name} \
             --acp COMMAND` there again"
        )
    })
}

/// Returns the context of a run, if its driver needs one.
pub(super) fn context(
    shared: &Shared,
    task: &Task,
    driver: &dyn Driver,
) -> io::Result<Option<Arc<RunContext>>> {
    if !driver.needs_context() {
        return Ok(None);
    }
    let request = &task.request;
    let programs = &shared.programs;
    let mcp_server = match request.place.container() {
        Some(container) => Some(container.mcp_server()),
        None => shared.mcp_server.get().cloned(),
    };
    Ok(Some(Arc::new(RunContext {
        agent: request.agent,
        added_name: request.acp_agent.as_ref().map(|added| added.name.clone()),
        user_home: programs.user_home().to_owned(),
        scratch: nexus_git::scratch_folder().map_err(io::Error::other)?,
        transcripts: programs.homes().transcripts(request.agent),
        mcp_server,
        is_in_container: request.place.container().is_some(),
        clock: Arc::clone(&shared.clock),
    })))
}

/// Prepares a turn. Returns the agent's arguments, and adds its variables to `environment`.
pub(super) fn arguments(
    shared: &Shared,
    task: &Task,
    driver: &dyn Driver,
    turn: &Turn<'_>,
    environment: &mut Environment,
) -> io::Result<Vec<OsString>> {
    let mut arguments = driver.arguments(turn);
    if let Some(added) = &task.request.acp_agent {
        arguments.extend(added.arguments.iter().map(OsString::from));
        environment.extend(secrets::named(&added.variables));
    }
    let prepared = driver.prepare(turn, environment)?;
    arguments.extend(prepared.arguments);
    for (name, value) in prepared.variables {
        environment.retain(|(inherited, _)| inherited != name);
        environment.push((name.into(), value));
    }
    if let Some(remark) = prepared.remark {
        shared.change(&task.run, |record| record.note(remark.to_owned()));
    }
    Ok(arguments)
}
