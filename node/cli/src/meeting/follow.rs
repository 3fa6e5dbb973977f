//! Follows a meeting until it ends. The talk goes to standard error, so that standard output has
//! only the decision.

use std::collections::BTreeMap;
use std::time::Duration;

use nexus_contract::ErrorCode;
use nexus_contract::chat::{Category, Message, ReadMessages};
use nexus_contract::meetings::{ListMeetings, ListMeetingsInput, Meeting, MeetingStatus};
use nexus_node_format::names::CLUSTER;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::drafts::Drafts;
use super::lookup::{self, short_id};
use super::show;
use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure, chat};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The time for which a reason for waiting has to last before it is shown.
const WAIT_SHOWN_AFTER: Duration = Duration::from_secs(3);
/// The time for which the node may be unreachable, as during a restart.
const UNREACHABLE_MAX: Duration = Duration::from_secs(120);
/// The number of messages to read at once.
const PAGE: u32 = 100;

const PAUSED: &str = "Paused until the person who started the meeting runs `nexus resume`.";
const NOT_IN_SYNC: &str =
    "Waiting until this machine is in sync with the others: see `nexus status`.";
const NO_NODE: &str = "Waiting for nexus on this machine, which does not answer.";

/// The part of a meeting that was shown.
#[derive(Default)]
struct Progress {
    /// The number of the last message.
    message: u64,
    drafts: Drafts,
    /// The reasons for waiting, each with its start; `None` once it was shown.
    waits: BTreeMap<String, Option<Instant>>,
}

impl Progress {
    /// Shows what is new, and returns the meeting.
    async fn update(
        &mut self,
        caller: &CallerArgs,
        id: &str,
        out: &mut Out,
    ) -> Result<Meeting, Failure> {
        let (meeting, is_stale) = load(caller, id).await?;
        while self.message < meeting.message_count {
            let input = chat::after(id, self.message, PAGE);
            let (read, _) = caller.person.call::<ReadMessages>(&caller.local, &input).await?;
            self.message = read.messages.last().map_or(meeting.message_count, |last| last.id);
            for message in &read.messages {
                self.drafts.record(message);
                show_message(message, &self.drafts, out);
            }
        }
        let mut members: Vec<_> = meeting.waiting_for.iter().map(show::waiting).collect();
        if meeting.members.len() < 2 {
            members.push(format!(
                "Waiting for members: `nexus meeting invite {} NAME`.",
                short_id(id)
            ));
        }
        if meeting.agenda.as_ref().is_some_and(|agenda| agenda.paused) {
            members = vec![PAUSED.to_owned()];
        }
        self.show_waits(if is_stale { vec![NOT_IN_SYNC.to_owned()] } else { members }, out);
        Ok(meeting)
    }

    fn show_waits(&mut self, reasons: Vec<String>, out: &mut Out) {
        self.waits.retain(|known, _| reasons.contains(known));
        for reason in reasons {
            let since = self.waits.entry(reason.clone()).or_insert_with(|| Some(Instant::now()));
            if since.take_if(|since| since.elapsed() >= WAIT_SHOWN_AFTER).is_some() {
                out.note(&reason);
            }
        }
    }
}

pub(super) async fn follow(caller: &CallerArgs, id: &str, out: &mut Out) -> Result<Exit, Failure> {
    let mut progress = Progress::default();
    let mut answered = Instant::now();
    let meeting = loop {
        match progress.update(caller, id, out).await {
            Ok(meeting) if meeting.status != MeetingStatus::Active => break meeting,
            Ok(_) => answered = Instant::now(),
            Err(Failure::Refused(error))
                if (Exit::of(error.code) != Exit::Failed || error.code == ErrorCode::Busy)
                    && answered.elapsed() < UNREACHABLE_MAX =>
            {
                let is_down = Exit::of(error.code) == Exit::NotReachable;
                progress.show_waits(vec![if is_down { NO_NODE } else { NOT_IN_SYNC }.into()], out);
            }
            Err(failure) => return Err(failure),
        }
        sleep(POLL_INTERVAL).await;
    };
    let decision = show::decision(caller, &meeting).await?;
    if out.is_json() {
        out.value(&json!({"ok": decision.is_some(), "meeting": meeting, "decision": decision}));
    } else {
        show_outcome(&meeting, decision.as_deref(), &progress.drafts, out);
    }
    Ok(if decision.is_some() { Exit::Done } else { Exit::Failed })
}

/// Returns a meeting, and whether that answer is stale.
pub(super) async fn load(caller: &CallerArgs, id: &str) -> Result<(Meeting, bool), Failure> {
    let input = ListMeetingsInput { meeting_id: Some(id.to_owned()), ..Default::default() };
    let (found, result) = caller.person.call::<ListMeetings>(&caller.local, &input).await?;
    let meeting = match found.meetings.into_iter().find(|meeting| meeting.id == id) {
        Some(meeting) => meeting,
        // The lookup reports a missing meeting.
        None => lookup::find(&caller.person, &caller.local, id).await?,
    };
    Ok((meeting, result.contains_key("stale")))
}

fn show_message(message: &Message, drafts: &Drafts, out: &mut Out) {
    // The decision repeats the draft, and is printed at the end.
    if message.category == Some(Category::Decision) && message.from == CLUSTER {
        return;
    }
    let label = show::author_label(message, drafts);
    let text = drafts.text_of(message);
    let mut lines = text.lines();
    out.note(&format!("{label}: {}", lines.next().unwrap_or_default()));
    lines.for_each(|line| out.note(&format!("  {line}")));
}

fn show_outcome(meeting: &Meeting, decision: Option<&str>, drafts: &Drafts, out: &mut Out) {
    let id = short_id(&meeting.id);
    out.note("");
    if let Some(decision) = decision {
        out.note("Decision:");
        decision.lines().for_each(|line| out.line(line));
        out.note("");
    }
    let summary = drafts.rename(meeting.summary.as_deref().unwrap_or_default());
    summary.lines().for_each(|line| out.note(line));
    if decision.is_some() {
        out.hint(&format!("turn it into a task with `nexus meeting task {id}`"));
    } else {
        out.error(&format!("meeting {id} ended without a decision"));
        out.hint(&format!("continue it with `nexus meeting reopen {id}`"));
    }
}
