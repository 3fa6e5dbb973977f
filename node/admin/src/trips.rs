//! `nexus machine away` and `nexus machine always-on`, by which a person moves the only vote.

use std::time::Duration;

use nexus_contract::http::{Done, TripRequest};
use nexus_contract::{ApiError, ErrorCode, Hint, Listing};
use nexus_domain::cluster::Member;
use nexus_domain::command::Role;
use nexus_domain::command::presence::{NodeChange, NodeState};
use nexus_domain::tasks::{self, Fate};
use nexus_domain::{Fault, NodeId, Read, TaskId, cluster};
use nexus_node_core::errors;
use nexus_node_format::time;
use nexus_raft::Cluster;
use nexus_rt::boxed;

use crate::members;

/// The time in which the vote must arrive.
const TIMEOUT: Duration = Duration::from_secs(15);
/// The duration of a trip, unless its traveller gives one.
const TRIP_SECONDS: u64 = 24 * 60 * 60;
const HOW_TO_CHECK: Hint = Hint::CheckList { of: Listing::Machines };

/// Takes the vote, and returns once this machine has written alone.
///
/// # Errors
/// If the log refuses the trip, no quorum answers, or the vote does not arrive in time.
#[boxed]
pub async fn begin(handle: &Cluster, request: &TripRequest) -> Result<Done, ApiError> {
    let earlier =
        handle.read_local(|view| cluster::traveller(view)).map_err(errors::read_failed)?;
    let seconds = request.seconds.unwrap_or_else(|| default_seconds(handle, earlier.as_ref()));
    let has_vote = handle.take_vote_along(Duration::from_secs(seconds), TIMEOUT).await;
    if !has_vote.map_err(|error| errors::admin_write_failed("away", error, HOW_TO_CHECK))? {
        let text = "the vote has not reached this machine, and no machine may be able to write \
                    until they are connected. Nothing is lost";
        let hint = Hint::text("stay on the cluster's network, and run `nexus machine away` again");
        return Err(ApiError::new(ErrorCode::UnknownOutcome, text).with_hint(hint));
    }

    let report = handle.read_local(|view| describe_trip(view, handle.node()));
    let mut report = report.map_err(errors::read_failed)?;
    if let Some(other) = earlier.filter(|member| member.id != handle.node()) {
        report.push_str(&format!(" This has ended the trip of {}.", other.name));
    }
    Ok(Done::new(report))
}

/// Returns the duration of a trip for which none is given. It does not shorten this machine's trip.
fn default_seconds(handle: &Cluster, traveller: Option<&Member>) -> u64 {
    let own = traveller.filter(|member| member.id == handle.node());
    let until = own.and_then(|member| member.trip_until).unwrap_or(0);
    let left = until.saturating_sub(handle.time_millis()) / 1_000;
    left.max(TRIP_SECONDS)
}

/// Says when a trip ends, and what becomes of the tasks that it leaves behind.
fn describe_trip(state: &dyn Read, own: NodeId) -> Result<String, Fault> {
    let end = match cluster::traveller(state)?.and_then(|member| member.trip_until) {
        Some(until) => format!(
            "The trip ends when the machines meet after {}, or with `nexus machine away --cancel`.",
            time::local_time(until)
        ),
        None => return Ok("The trip has already ended.".to_owned()),
    };
    let mut report = format!(
        "This machine has the vote, and works alone, also after a sleep or a restart. No other \
         machine can write while it is away. {end}"
    );

    for member in cluster::members(state)?.into_iter().filter(|member| member.id != own) {
        let running = tasks::in_progress_on(state, member.id)?;
        let ids: Vec<TaskId> = running.iter().map(|task| task.id).collect();
        let absence = NodeChange { node: member.id, state: NodeState::Down };
        for (id, fate) in ids.iter().zip(tasks::fates(state, absence, &ids)?) {
            let then = match fate {
                Fate::Resumes(node) if node == own => "moves to this machine once you have left",
                Fate::Resumes(_) | Fate::Waits(_) | Fate::Stays => {
                    "cannot be submitted until you are back"
                }
            };
            report.push_str(&format!(" Task {id} is in progress on {}, and {then}.", member.name));
        }
    }
    Ok(report)
}

/// Ends this machine's trip.
///
/// # Errors
/// If another machine is on a trip, or no quorum answers.
#[boxed]
pub async fn end(handle: &Cluster) -> Result<Done, ApiError> {
    let away = handle.read_local(|view| cluster::traveller(view)).map_err(errors::read_failed)?;
    if let Some(other) = away.as_ref().filter(|member| member.id != handle.node()) {
        let text = format!("only {0} can give the vote back: run this command on {0}", other.name);
        return Err(ApiError::new(ErrorCode::Conflict, text));
    }
    let was_away = away.is_some();
    let ended = handle.end_trip().await;
    ended.map_err(|error| errors::admin_write_failed("away", error, HOW_TO_CHECK))?;
    Ok(Done::new(if was_away {
        "Ended the trip. Whenever the machines are connected, the vote moves as usual."
    } else {
        "This machine was on no trip."
    }))
}

/// Chooses the machine that has the only vote whenever it is online.
///
/// # Errors
/// If there is no such machine, the log refuses it, or no quorum answers.
#[boxed]
pub async fn set_always_on(handle: &Cluster, name: &str) -> Result<Done, ApiError> {
    let all = handle.read_local(|view| cluster::members(view)).map_err(errors::read_failed)?;
    let chosen = members::find(&all, name)?;
    let set = handle.set_always_on(chosen.id).await;
    set.map_err(|error| errors::admin_write_failed("node always-on", error, HOW_TO_CHECK))?;

    let name = &chosen.name;
    // While the vote moves, two machines vote for a moment.
    let has_third = all.iter().filter(|member| member.role != Role::Learner).count() > 2;
    Ok(Done::new(if has_third && handle.status().await.quorum > 1 {
        format!(
            "Any two of three machines can write, so none has to stay on now. With only two \
             machines, it would be {name}."
        )
    } else if let Some(traveller) = all.iter().find(|member| member.trip_until.is_some()) {
        format!("Keep {name} on. It gets the vote once the trip of {} has ended.", traveller.name)
    } else {
        format!("Keep {name} on. The vote moves there whenever it is online.")
    }))
}
