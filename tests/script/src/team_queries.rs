//! Queries of rooms, the board, decisions, reminders and principles in scripts.

use goldenscript::ArgumentConsumer;
use nexus_domain::decisions::Decision;
use nexus_domain::rooms::gates;
use nexus_domain::{
    MemoryStore, TaskId, chat, decisions, mail, principles, reminders, rooms, tally, tasks,
};

use super::team::id_of;
use super::{Result, key, meetings, position};

/// The number of an entry's notifications that are shown.
const NOTIFICATIONS_MAX: usize = 4;

/// Answers a query; `None` if the word is not one of these.
pub(super) fn run(
    state: &MemoryStore,
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<String>> {
    let mut lines = Vec::new();
    match name {
        "rooms" => {
            for room in rooms::list(state)? {
                lines.push(format!(
                    "{} ({}) {:?}",
                    room.id,
                    room.topic,
                    rooms::members(state, &room.id)?
                ));
            }
        }
        "held" => {
            let room = meetings::room(state, args)?;
            lines.push(format!(
                "gated={} {:?}",
                gates::is_on(state, &room)?,
                gates::held(state, &room, 9)?
            ));
        }
        "cap" => {
            let rounds = std::iter::from_fn(|| args.next_pos()).map(|round| Ok(round.parse()?));
            let rounds: Vec<u32> = rounds.collect::<Result<_>>()?;
            lines.push(format!("{rounds:?} {}", gates::cap(&rounds)));
        }
        "tally" => lines.push(format!("{:?}", tally::all(state)?)),
        "card" => {
            while let Some(task) = args.next_pos() {
                lines.push(card(state, task.parse()?)?);
            }
        }
        "steps" => {
            for step in tasks::steps(state, position(args, "task")?) {
                let step = step?;
                lines.push(format!("{:?} by {} {:?}", step.kind, step.by, step.text));
            }
        }
        "commits" => lines = submitted_commits(state, position(args, "task")?)?,
        "questions" => {
            let asker: String = position(args, "asker")?;
            let open = nexus_domain::questions::asked_by(state, &asker)?;
            let whom: Vec<_> = open.iter().map(|question| &question.recipient).collect();
            lines.push(format!("{asker} waits for {whom:?}"));
        }
        "focus" => {
            let id = id_of(state, args.next_pos().unwrap_or_default())?;
            lines.push(tasks::has_task_in_progress(state, &id)?.to_string());
        }
        "workshops" => lines.push(format!("{:?}", tasks::worker_configs(state)?)),
        // The text of the cluster's last notification, or its `last=` lines.
        "letter" => {
            for sent in mail::sent(state, chat::CLUSTER, None, 1)? {
                let text = mail::message(state, &sent.to, sent.id)?.ok_or("it is gone")?.text;
                lines.extend(text.lines().filter(|line| !line.is_empty()).map(String::from));
            }
            if let Some(count) = key(args, "last")? {
                lines.drain(..lines.len().saturating_sub(count));
            }
        }
        "decisions" => {
            for decision in decisions::newest(state) {
                lines.push(describe_decision(&decision?));
            }
        }
        "reminders" => lines.extend(reminders::list(state)?.iter().map(|it| format!("{it:?}"))),
        "lessons" => {
            let all = principles::list(state)?;
            let id = key::<u64>(args, "id")?;
            let wanted = all.iter().filter(|it| id.is_none_or(|id| id == it.id));
            lines.extend(wanted.map(|it| format!("{it:?}")));
        }
        "principles" => lines = principles::of_folder(state, args.next_pos().unwrap_or_default())?,
        _ => return Ok(None),
    }
    if lines.is_empty() {
        lines.push("none".into());
    }
    Ok(Some(lines.iter().map(|line| format!("{name}: {line}\n")).collect()))
}

/// Returns the commits that a task's history records, newest first.
fn submitted_commits(state: &MemoryStore, task: TaskId) -> Result<Vec<String>> {
    let mut lines = Vec::new();
    for step in tasks::steps(state, task) {
        lines.extend(step?.commits.map(|it| format!("{:.7}..{:.7}", it.base, it.result)));
    }
    Ok(lines)
}

/// Returns the id of the cluster's last notification.
pub(super) fn last_notification(state: &MemoryStore) -> Result<u64> {
    Ok(mail::sent(state, chat::CLUSTER, None, 1)?.first().map_or(0, |sent| sent.id))
}

/// Shows the cluster's notifications after that one.
pub(super) fn notifications_after(state: &MemoryStore, last: u64) -> Result<String> {
    let count = usize::try_from(last_notification(state)?.saturating_sub(last))?;
    let mut all = mail::sent(state, chat::CLUSTER, None, count)?;
    all.retain(|sent| sent.id > last);
    let mut out = String::new();
    for sent in all.iter().rev().take(NOTIFICATIONS_MAX) {
        let message = mail::message(state, &sent.to, sent.id)?.ok_or("it is gone")?;
        let how = if message.envelope.wake { "wakes" } else { "tells" };
        let line = message.text.lines().next().unwrap_or_default();
        out.push_str(&format!("\n  {how} {}: {line}", sent.to));
    }
    if all.len() > NOTIFICATIONS_MAX {
        out.push_str(&format!("\n  and {} letters more", all.len() - NOTIFICATIONS_MAX));
    }
    Ok(out)
}

fn card(state: &MemoryStore, id: TaskId) -> Result<String> {
    let Some(work) = tasks::task(state, id)?.and_then(|task| task.workflow) else {
        return Ok(format!("{id} is not on the board"));
    };
    let at_least = if work.is_cost_incomplete() { "+" } else { "" };
    let parts = [
        ("tokens", work.tokens().map(|tokens| format!("{tokens}{at_least}"))),
        ("owner", work.owner),
        ("started", work.started.map(|it| format!("{}/{}", it.node, it.project))),
        ("reviewer", work.reviewer),
        ("until", work.until_tick.map(|tick| tick.to_string())),
        ("promise", work.promise.map(|it| format!("{:?}/{}/{}", it.status, it.by, it.at))),
        ("trouble", work.attention_reason.map(|why| why.text)),
        ("reason", work.reason),
    ];
    let parts = parts.into_iter().filter_map(|(name, part)| Some(format!(" {name}={}", part?)));
    Ok(format!("{id} {:?} epoch={}{}", work.stage, work.epoch, parts.collect::<String>()))
}

fn describe_decision(decision: &Decision) -> String {
    let Decision { id, round, phase, voters, .. } = decision;
    let votes: Vec<_> = decision.votes.iter().map(|vote| &vote.option).collect();
    let evidence: Vec<_> = decision.reopenings.iter().map(|it| (&it.was, &it.evidence)).collect();
    let needed = decision.needed();
    format!("{id}.{round} {phase:?} {needed} of {voters:?} votes={votes:?} reopened={evidence:?}")
}
