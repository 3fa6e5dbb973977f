//! A log with a pause with a task in progress, a queued task and a meeting, and a
//! grant from a machine that is not the person's home.

use nexus_domain::command::agents::{AgentCommand, Grantee};
use nexus_domain::command::board::Move;
use nexus_domain::command::meetings::Invitees;
use nexus_domain::command::repos::Report;
use nexus_domain::command::{Command, MeetingCommand, PauseCommand};
use nexus_domain::{Entry, Reply, TaskId};

use super::owners::{ALPHA, ANNA, Owners, Sender, WORKER, step};
use super::plans::fire_timers;
use super::{idle_runs, votes};

/// The number of commands that only this log has.
pub(crate) const COMMANDS: usize = 2;
/// The time limit of [`convene`].
pub(crate) const MEETING_TICKS: u64 = 600_000;

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let mut owners = idle_runs::start();
    queued(&mut owners);
    let running = idle_runs::unscheduled(&mut owners);
    convene(&mut owners, ANNA);

    pause(&mut owners, ANNA);
    give_back(&mut owners, running);
    owners.skip(2 * MEETING_TICKS);
    resume(&mut owners, ANNA);

    let gamma = votes::join_as_own(&mut owners);
    owners.run((gamma.0, ANNA.1), deny_alpha());
    owners.entries
}

pub(crate) fn pause(owners: &mut Owners, person: Sender) {
    owners.run(person, Command::Pause(PauseCommand::Pause));
    fire_timers(owners);
}

pub(crate) fn resume(owners: &mut Owners, person: Sender) {
    owners.run(person, Command::Pause(PauseCommand::Resume));
    fire_timers(owners);
}

/// Sends the report of a worker that has stopped a task's agent.
pub(crate) fn give_back(owners: &mut Owners, task: TaskId) {
    let report = Report::Interrupted { why: "anna has paused all work".into() };
    owners.run(ALPHA, owners.report(task, report));
    fire_timers(owners);
}

/// Returns a task of Anna's that is in the merge queue.
pub(crate) fn queued(owners: &mut Owners) -> TaskId {
    let task = idle_runs::unscheduled(owners);
    idle_runs::submit(owners, task, idle_runs::result());
    owners.run(ANNA, step(task, Move::Accept));
    task
}

/// Starts a meeting that waits for [`WORKER`], and returns its id.
pub(crate) fn convene(owners: &mut Owners, by: Sender) -> String {
    let start = MeetingCommand::Convene {
        topic: "Cache".into(),
        question: "Redis?".into(),
        ticks: MEETING_TICKS,
        invitees: Invitees { ids: vec![WORKER.1.into()], may_start: false, folder: None },
        in_seat: false,
    };
    let started = owners.run(by, Command::Meeting(start));
    let Reply::Meeting { id } = started else { panic!("{started:?}") };
    id
}

pub(crate) fn deny_alpha() -> Command {
    Command::Agents(AgentCommand::Deny { who: Grantee::Member(ALPHA.0) })
}
