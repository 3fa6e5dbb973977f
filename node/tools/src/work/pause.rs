//! Pauses and resumes all of a person's work, and lists what that covers.

use nexus_contract::pause::{PauseRequest, PersonWork, RunningTask};
use nexus_contract::{ApiError, CallerId as _, ErrorCode};
use nexus_domain::command::presence::NodeState;
use nexus_domain::command::{PauseCommand, Status};
use nexus_domain::conversations::{self, node_state};
use nexus_domain::pauses::{self, Work};
use nexus_domain::tasks::{self, Stage};
use nexus_domain::{Command, Fault, Read, cluster, meetings, people};
use nexus_node_coding::Agents;
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::machines::Machines;
use nexus_node_core::{Call, Context, clients, errors};
use nexus_node_format::time;
use nexus_rt::boxed;

/// Returns a person's work.
///
/// # Errors
/// If `person` is not the id of a person, or the local state cannot be read.
#[boxed]
pub async fn view(
    context: &Context,
    agents: &Agents,
    person: &str,
) -> Result<PersonWork, ApiError> {
    check_person(person)?;
    let mut found = context.read(|state| load(state, person)).await?.value;
    // Many commands ask only whether the work is paused, and must not wait for every machine.
    if found.paused_since.is_some() {
        found.runs = agents.lists.prompt_runs(person).await;
    }
    let added = context.cluster.read_local(|state| add_agents(state, person, &mut found));
    added.map_err(errors::read_failed)?;
    Ok(found)
}

/// Returns the names of the agents, and then of the machines, that may work despite a person's
/// pause.
///
/// # Errors
/// If the local state cannot be read.
pub fn not_stopped(state: &dyn Read, person: &str) -> Result<(Vec<String>, Vec<String>), Fault> {
    let mut found = PersonWork::default();
    add_agents(state, person, &mut found)?;
    Ok(([found.working_agents, found.unpaused_agents].concat(), found.offline_machines))
}

/// Pauses or resumes a person's work.
///
/// # Errors
/// If the request names no person, the log refuses it, or no quorum answers.
#[boxed]
pub async fn set(context: &Context, request: &PauseRequest) -> Result<(), ApiError> {
    check_person(&request.by)?;
    let (name, command) = if request.paused {
        ("pause", PauseCommand::Pause)
    } else {
        ("resume", PauseCommand::Resume)
    };

    let call = Call::new(name, CallerState::Known(person_caller(&request.by)));
    context.propose(&call, Command::Pause(command)).await?;
    Ok(())
}

fn check_person(id: &str) -> Result<(), ApiError> {
    if people::is_person(id) {
        return Ok(());
    }
    Err(ApiError::of_field(ErrorCode::InvalidArguments, "by", "must be a person: use person:NAME"))
}

fn load(state: &dyn Read, person: &str) -> Result<PersonWork, Fault> {
    let paused_since = pauses::since(state, person)?.map(time::text);
    let mut found = PersonWork { paused_since, ..PersonWork::default() };
    add_tasks(state, person, &mut found)?;

    for schedule in tasks::schedules(state) {
        let schedule = schedule?;
        if schedule.created_by == person {
            found.schedules.push(schedule.id.to_string());
        }
    }

    for id in meetings::active_ids(state) {
        if let Some(meeting) = meetings::meeting(state, &id?)?
            && belongs_to(state, Work::Caller(&meeting.initiator), person)?
        {
            found.meetings.push(meeting.id);
        }
    }
    Ok(found)
}

/// Adds the agents on a person's machines, except those of `found.runs`, and the machines whose
/// agents are out of reach.
fn add_agents(state: &dyn Read, person: &str, found: &mut PersonWork) -> Result<(), Fault> {
    for agent in conversations::peers(state, None, usize::MAX)? {
        let is_open = !people::is_person(&agent.id)
            && conversations::workspace_task(&agent).is_none()
            && found.runs.iter().all(|run| run.agent != agent.id)
            && node_state(state, agent.home)? == NodeState::Up;
        if !is_open || !belongs_to(state, Work::Machine(agent.home), person)? {
            continue;
        }

        let name = people::address_of(state, &agent.id)?;
        if clients::has_hooks(&agent.id) {
            if agent.status == Status::Working {
                found.working_agents.push(name.clone());
            }
        } else if agent.status != Status::Listening || agent.id.caller_kind().is_bus() {
            found.unpaused_agents.push(name.clone());
        }
        found.agents.push(name);
    }

    for member in cluster::members(state)? {
        let is_own = member.owner.as_deref() == Some(person);
        if is_own && node_state(state, member.id)? == NodeState::Down {
            found.offline_machines.push(member.name);
        }
    }
    Ok(())
}

fn add_tasks(state: &dyn Read, person: &str, found: &mut PersonWork) -> Result<(), Fault> {
    let mut ids = Vec::new();
    for stage in [Stage::Waiting, Stage::Ready, Stage::InProgress, Stage::Review, Stage::Merging] {
        for task in tasks::in_stage(state, stage) {
            let task = task?;
            let Some(work) = &task.workflow else { continue };
            let is_with_person = (stage == Stage::Review
                || work.owner.as_deref().is_some_and(people::is_person))
                && !work.waits_for_nexus();
            if !is_with_person && belongs_to(state, Work::Task(work), person)? {
                ids.push(task.id);
            }
        }
    }
    ids.sort_unstable();
    found.tasks = ids.iter().map(ToString::to_string).collect();

    let machines = Machines::load(state)?;
    for task in tasks::on_workers(state) {
        let task = task?;
        let Some(work) = &task.workflow else { continue };
        let Some(started) = &work.started else { continue };
        let running = RunningTask {
            id: task.id.to_string(),
            machine: machines.name(started.node),
            is_online: node_state(state, started.node)? == NodeState::Up,
        };
        if belongs_to(state, Work::Task(work), person)? {
            found.running.push(running);
        } else if belongs_to(state, Work::Machine(started.node), person)? {
            found.other_tasks.push(running);
        }
    }
    Ok(())
}

fn belongs_to(state: &dyn Read, work: Work<'_>, person: &str) -> Result<bool, Fault> {
    Ok(work.person(state)?.as_deref() == Some(person))
}
