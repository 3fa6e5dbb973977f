//! The `host_maintenance` tool, and the cluster's retention periods.
//!
//! Pruned chat messages are gone for every reader once the entry is applied. Message numbers
//! continue, so no reader loses its place. A cleanup deletes only what is past the periods that a
//! person has set, and an export writes no file.

use nexus_contract::maintenance::{
    CleanedMeeting, Cleanup, CleanupCounts, HostMaintenanceInput, HostMaintenanceOutput,
    MaintenanceAction, RetentionRequest, RetentionView,
};
use nexus_contract::{ApiError, ErrorCode, Hint};
use nexus_domain::command::retention::Periods;
use nexus_domain::command::{ChatCommand, RetentionCommand};
use nexus_domain::{Clock, Command, Fault, Read, Reply, chat, clock, meetings, people, retention};
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::machines::Machines;
use nexus_node_core::{Call, Context, ToolResult, errors, write_marks};
use nexus_node_format::to_u64;
use nexus_rt::boxed;

use super::meetings::{LISTING, view};
use super::retention_rules;
use super::transcripts::{meeting_transcript, room_messages};

/// The maximum number of meetings that a cleanup names.
const MEETINGS_LISTED_MAX: usize = 200;
/// The maximum size of the texts of an exported meeting, which is built in memory for each call.
const EXPORT_BYTES_MAX: usize = 8 * 1024 * 1024;

/// `host_maintenance`.
pub(crate) async fn host_maintenance(
    context: &Context,
    call: &Call<'_>,
    input: HostMaintenanceInput,
) -> ToolResult {
    // The contract has checked that each action has its argument.
    let command = match input.action {
        MaintenanceAction::Prune => ChatCommand::Prune { count: input.count.unwrap_or_default() },
        MaintenanceAction::Clear => ChatCommand::Clear,
        MaintenanceAction::Cleanup => {
            return clean_up(context, call, input.dry_run.unwrap_or_default()).await;
        }
        MaintenanceAction::Export => {
            return export(context, call, &input.meeting_id.unwrap_or_default()).await;
        }
    };

    let committed = context.propose(call, Command::Chat(command)).await?;
    let Reply::Pruned { removed, remaining } = committed.reply else {
        return Err(errors::unexpected_reply(call.tool));
    };
    write_marks(&committed).stamp(&HostMaintenanceOutput {
        ok: true,
        removed: Some(removed),
        remaining: Some(remaining),
        ..HostMaintenanceOutput::default()
    })
}

async fn export(context: &Context, call: &Call<'_>, id: &str) -> ToolResult {
    let fresh = context.read(|state| markdown(state, id)).await?;
    let marks = context.marks(call, &fresh);
    let missing =
        || errors::not_found_as_of(&marks, "meetingId", &format!("meeting {id}"), LISTING);
    let markdown = fresh.value.ok_or_else(missing)??;
    marks.stamp(&HostMaintenanceOutput {
        ok: true,
        message: Some(format!("Exported meeting {id}.")),
        markdown: Some(markdown),
        ..HostMaintenanceOutput::default()
    })
}

/// Returns a meeting as Markdown, or an error if it is too long; `None` if it does not exist.
fn markdown(state: &dyn Read, id: &str) -> Result<Option<Result<String, ApiError>>, Fault> {
    let Some(found) = meetings::view(state, id)? else { return Ok(None) };
    let room = found.meeting.room();
    let mut last = 0;
    let mut bytes = 0_usize;
    while last < found.messages {
        let page = chat::after(state, &room, last, usize::MAX)?;
        last = page.last().map_or(found.messages, |message| message.id);
        bytes = page.iter().map(|message| message.text.len()).fold(bytes, usize::saturating_add);
        if bytes > EXPORT_BYTES_MAX {
            let text = format!("meeting {id} has more than 8 MiB of text");
            let error = ApiError::new(ErrorCode::Conflict, text).with_field("meetingId");
            return Ok(Some(Err(error.with_hint(Hint::text("use `nexus export`")))));
        }
    }
    let meeting = view::meeting(&found, &Machines::load(state)?);
    Ok(Some(Ok(meeting_transcript(&meeting, &room_messages(state, &room)?))))
}

/// Starts the daily cleanup now, unless it would delete nothing. The state machine refuses that to
/// agents, because a person has a day to undo a wrong period.
async fn clean_up(context: &Context, call: &Call<'_>, dry_run: bool) -> ToolResult {
    let tick = context.cluster.tick();
    let fresh = context.read(|state| preview(state, tick, retention::periods(state)?)).await?;
    let mut marks = context.marks(call, &fresh);
    let RetentionView { rules, cleanup, .. } = fresh.value;
    let CleanupCounts { tasks, events, meetings, votes, revisions } = cleanup.counts;
    let amounts = format!(
        "finished tasks: {tasks}, events: {events}, ended meetings: {meetings}, votes: {votes}, \
         revisions: {revisions}"
    );

    let message = if rules.iter().all(|rule| rule.flag.is_none() || rule.days.is_none()) {
        "Retention is off, so there is nothing to delete. A person can set it with `nexus \
         retention`."
            .to_owned()
    } else if cleanup.counts == CleanupCounts::default() {
        "Nothing is past its retention period.".to_owned()
    } else if dry_run {
        format!("The next cleanup deletes {amounts}.")
    } else {
        let command = Command::Retention(RetentionCommand::CleanUp);
        marks = write_marks(&context.propose(call, command).await?);
        format!("The cleanup has started. It deletes {amounts}.")
    };

    marks.stamp(&HostMaintenanceOutput {
        ok: true,
        message: Some(message),
        cleanup: Some(Cleanup { dry_run, ..cleanup }),
        ..HostMaintenanceOutput::default()
    })
}

/// Returns the cluster's retention periods, and the data that is past them.
///
/// # Errors
/// If the local state cannot be read.
#[boxed]
pub async fn retention(context: &Context) -> Result<RetentionView, ApiError> {
    let tick = context.cluster.tick();
    let fresh = context.read(|state| preview(state, tick, retention::periods(state)?)).await?;
    Ok(RetentionView { stale: fresh.stale.is_some(), ..fresh.value })
}

/// Sets the retention periods, or previews them.
///
/// # Errors
/// If the request names no person, this machine is temporary, the log refuses it, or no quorum
/// answers.
#[boxed]
pub async fn set_retention(
    context: &Context,
    request: &RetentionRequest,
) -> Result<RetentionView, ApiError> {
    if !people::is_person(&request.by) {
        let text = "must be a person: use person:NAME";
        return Err(ApiError::of_field(ErrorCode::InvalidArguments, "by", text));
    }

    let tick = context.cluster.tick();
    let query = |state: &nexus_raft::View<'_>| {
        let before = retention::periods(state)?;
        let periods = Periods {
            days: request.retention_days.unwrap_or(before.days),
            meeting_days: request.meeting_retention_days.unwrap_or(before.meeting_days),
            room_days: request.room_retention_days.unwrap_or(before.room_days),
            vote_days: request.vote_retention_days.unwrap_or(before.vote_days),
            revision_days: request.revision_retention_days.unwrap_or(before.revision_days),
        };
        Ok((periods, preview(state, tick, periods)?))
    };
    let fresh = context.read(query).await?;
    let (periods, view) = fresh.value;
    let shown = RetentionView { stale: fresh.stale.is_some(), ..view };

    if !request.dry_run {
        let call = Call::new("retention", CallerState::Known(person_caller(&request.by)));
        context.propose(&call, Command::Retention(RetentionCommand::Set(periods))).await?;
    }
    Ok(shown)
}

/// Returns what these periods would delete at a tick.
fn preview(state: &dyn Read, tick: u64, periods: Periods) -> Result<RetentionView, Fault> {
    // The stored clock stands still while the cluster is idle.
    let stored = clock::clock(state)?;
    let tick = tick.max(stored.tick);
    let at = stored.at.saturating_add(tick.saturating_sub(stored.tick));
    let found = retention::expired(state, periods, Clock { tick, at })?;

    let counts = CleanupCounts {
        tasks: to_u64(found.tasks),
        events: to_u64(found.events),
        meetings: to_u64(found.meetings.len()),
        votes: to_u64(found.votes),
        revisions: to_u64(found.revisions),
    };
    let listed = found.meetings.into_iter().take(MEETINGS_LISTED_MAX);
    let meetings = listed
        .map(|it| CleanedMeeting { id: it.id, topic: it.topic, action: "delete".to_owned() })
        .collect();
    Ok(RetentionView {
        retention_days: periods.days,
        meeting_retention_days: periods.meeting_days,
        room_retention_days: periods.room_days,
        vote_retention_days: periods.vote_days,
        revision_retention_days: periods.revision_days,
        rules: retention_rules::list(periods),
        cleanup: Cleanup { dry_run: true, counts, meetings },
        stale: false,
    })
}
