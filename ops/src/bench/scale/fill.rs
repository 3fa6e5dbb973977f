//! Fills a node through ordinary tool calls, many at a time.

use std::time::Duration;

use anyhow::Context as _;
use futures::StreamExt as _;
use futures::stream::iter;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::Amounts;
use crate::harness::full_node::{Caller, Identity, body};

/// The number of concurrent calls: enough that each flush of the log covers many.
const CONCURRENCY: usize = 64;
/// The number of calls between progress messages.
const PROGRESS_STEP: u64 = 25_000;
/// Bytes of a message.
const MESSAGE_BYTES: usize = 256;
/// Characters of a project's description and of a task's metadata.
const DESCRIPTION_CHARS: usize = 200;
/// The size of a group of related projects, so that a project's topology is equally large on both
/// nodes.
const GROUP: u64 = 10;
/// One in this many meetings stays active. Half of the rest are archived.
const ACTIVE_EVERY: u64 = 10;
/// Time for a node to record the events of conversations, and the interval for checking that.
const PRESENCE_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The ids that the calls need on a filled node.
#[derive(Debug)]
pub(super) struct Filled {
    pub(super) amounts: Amounts,
    /// An active meeting in the middle of all.
    pub(super) meeting: String,
    /// An instance that speaks in it.
    pub(super) speaker: String,
    /// A document in the middle.
    pub(super) document: String,
}

impl Filled {
    /// Returns a project in the middle.
    pub(super) fn project(&self) -> String {
        project_id(self.amounts.projects / 2)
    }

    /// Returns the last project.
    pub(super) fn last_project(&self) -> String {
        project_id(self.amounts.projects.saturating_sub(1))
    }
}

fn project_id(number: u64) -> String {
    format!("web_{number:06}")
}

/// Returns the id of the instance that makes a numbered call.
fn writer(number: u64, amounts: Amounts) -> String {
    format!("bench-{:05}", number % amounts.instances.max(1))
}

/// Returns a conversation's session id.
pub(super) fn session(number: u64) -> String {
    format!("bench-{number:05}")
}

/// Fills a node.
///
/// # Errors
/// If a call is refused.
pub(super) async fn fill(
    caller: &Caller,
    amounts: Amounts,
    progress: &(dyn Fn(&str) + Sync),
) -> anyhow::Result<Filled> {
    let begun = Instant::now();
    let filler = Filler { caller, amounts, progress };
    // Before the first meeting: while one is active, messages go there unless they name another.
    filler.messages().await?;
    filler.tasks().await?;
    filler.projects().await?;
    filler.documents().await?;
    let meetings = filler.meetings().await?;
    filler.conversations().await?;
    progress(&format!("filled in {} s", begun.elapsed().as_secs()));
    let middle = amounts.meetings / 2 / ACTIVE_EVERY * ACTIVE_EVERY;
    let meeting = meetings.get(usize::try_from(middle)?).context("a meeting in the middle")?;
    Ok(Filled {
        amounts,
        meeting: meeting.clone(),
        speaker: writer(middle, amounts),
        document: format!("doc-{}", amounts.documents / 2),
    })
}

struct Filler<'a> {
    caller: &'a Caller,
    amounts: Amounts,
    progress: &'a (dyn Fn(&str) + Sync),
}

/// Returns the sort key that orders meeting ids as the log does: their last part, the entry's
/// index.
fn entry_part(id: &str) -> (usize, &str) {
    let part = id.rsplit('-').next().unwrap_or_default();
    (part.len(), part)
}

impl Filler<'_> {
    async fn messages(&self) -> anyhow::Result<()> {
        let text = "m".repeat(MESSAGE_BYTES);
        let args = json!({"message": text});
        let call = |number| (writer(number, self.amounts), "send_message", args.clone());
        // The results of a million messages would take more memory than the node does.
        self.each_call("messages", self.amounts.messages, call, drop).await
    }

    async fn tasks(&self) -> anyhow::Result<()> {
        let about = "t".repeat(DESCRIPTION_CHARS);
        let create = |number| {
            let args = json!({"metadata": {"about": about}});
            (writer(number, self.amounts), "create_task", args)
        };
        let made = self.calls("tasks", self.amounts.tasks, create).await?;
        let id = |number: u64| -> Value {
            let answer = usize::try_from(number).ok().and_then(|number| made.get(number));
            answer.and_then(|answer| answer.get("task_id").cloned()).unwrap_or_default()
        };
        // Half of the tasks are running, and only the first is cancelled.
        let run = |number: u64| {
            let args = json!({"taskId": id(number * 2 + 1), "status": "running"});
            (writer(number, self.amounts), "update_task", args)
        };
        self.calls("tasks taken", self.amounts.tasks / 2, run).await?;
        let cancel =
            |number| (writer(number, self.amounts), "cancel_task", json!({"taskId": id(number)}));
        self.calls("task called off", 1, cancel).await.map(drop)
    }

    async fn projects(&self) -> anyhow::Result<()> {
        let description = "What it is for, in a few words. ".repeat(DESCRIPTION_CHARS / 32);
        let sync = |number: u64| {
            let group = number / GROUP * GROUP;
            let other = |far: u64| project_id(group + (number + far) % GROUP);
            let manifest = json!({
                "id": project_id(number),
                "name": format!("Project {number:06}"),
                "description": description,
                "techStack": ["rust", "sql"],
                "relations": [
                    {"targetId": other(1), "type": "dependency"},
                    {"targetId": other(3), "type": "related"},
                ],
                "repositoryUrl": "https://git.example/project",
                "localPath": "/src/project",
                "endpoints": [],
                "apiSpec": [{"method": "GET", "path": "/", "summary": "all"}],
            });
            let args = json!({"manifest": manifest, "internalDocs": "n".repeat(2_000)});
            (writer(number, self.amounts), "sync_project_assets", args)
        };
        self.calls("projects", self.amounts.projects, sync).await?;
        let asset = |number| {
            let args = json!({
                "projectId": project_id(number),
                "fileName": "logo.txt",
                "base64Content": "bG9nbw==",
            });
            (writer(number, self.amounts), "upload_project_asset", args)
        };
        self.calls("files", self.amounts.projects, asset).await.map(drop)
    }

    async fn documents(&self) -> anyhow::Result<()> {
        let content = "d".repeat(2_000);
        let sync = |number| {
            let id = format!("doc-{number}");
            let args = json!({"docId": id, "title": format!("Doc {number}"), "content": content});
            (writer(number, self.amounts), "sync_global_doc", args)
        };
        self.calls("documents", self.amounts.documents, sync).await?;
        let strategy = |number| {
            let args = json!({"content": content});
            (writer(number, self.amounts), "update_global_strategy", args)
        };
        self.calls("strategy", 1, strategy).await.map(drop)
    }

    async fn meetings(&self) -> anyhow::Result<Vec<String>> {
        let amount = self.amounts.meetings;
        let start = |number| {
            let args = json!({"topic": format!("Subject {number:06}")});
            (writer(number, self.amounts), "start_meeting", args)
        };
        let made = self.calls("meetings", amount, start).await?;
        let ids = made.iter().map(|answer| answer.get("meetingId").and_then(Value::as_str));
        let ids: Option<Vec<String>> = ids.map(|id| id.map(str::to_owned)).collect();
        let mut ids = ids.context("a meeting's id")?;
        // Meetings start concurrently. Sorting them in log order spreads the active ones evenly
        // over the list.
        ids.sort_by(|one, other| entry_part(one).cmp(&entry_part(other)));
        let id = |number: u64| usize::try_from(number).ok().and_then(|at| ids.get(at));
        let text = "m".repeat(MESSAGE_BYTES);
        let post = |number: u64| {
            let args = json!({"meetingId": id(number / 3), "message": text});
            (writer(number / 3, self.amounts), "send_message", args)
        };
        self.calls("messages of meetings", amount * 3, post).await?;
        let rest: Vec<u64> = (0..amount).filter(|number| number % ACTIVE_EVERY != 0).collect();
        let at = |place: u64| usize::try_from(place).ok().and_then(|at| rest.get(at)).copied();
        let end = |place: u64| {
            let number = at(place).unwrap_or_default();
            let args = json!({"meetingId": id(number), "summary": "s".repeat(DESCRIPTION_CHARS)});
            (writer(number, self.amounts), "end_meeting", args)
        };
        let ended = u64::try_from(rest.len())?;
        self.calls("meetings ended", ended, end).await?;
        let archive = |place: u64| {
            let number = at(place * 2).unwrap_or_default();
            let args = json!({"meetingId": id(number)});
            (writer(number, self.amounts), "archive_meeting", args)
        };
        self.calls("meetings archived", ended / 2, archive).await?;
        Ok(ids)
    }

    /// Registers online Codex conversations, and Claude Code conversations that go offline.
    async fn conversations(&self) -> anyhow::Result<()> {
        let amount = self.amounts.conversations;
        for number in 0..amount {
            self.caller.send(&body(Identity::Codex(&session(number)), "peers", &json!({}))).await?;
        }
        // A node merges the events that it has not written yet, and a conversation that has ended
        // by then is never registered.
        for (event, online) in [("SessionStart", amount), ("SessionEnd", 0)] {
            for who in (0..amount).map(session) {
                let input = json!({"session_id": who, "hook_event_name": event, "cwd": "/bench"});
                let hook = json!({"client": "claude", "input": input});
                let request = self.caller.request(Method::POST, "/api/hook").json(&hook);
                request.send().await?.error_for_status()?;
            }
            timeout(PRESENCE_TIMEOUT, self.wait_for_claude_peers(online))
                .await
                .with_context(|| format!("the node did not record every {event} in time"))??;
        }
        Ok(())
    }

    /// Waits until exactly this many Claude Code conversations are online.
    async fn wait_for_claude_peers(&self, online: u64) -> anyhow::Result<()> {
        let call = body(Identity::Codex(&session(0)), "peers", &json!({}));
        loop {
            let answer: Value = serde_json::from_slice(&self.caller.send(&call).await?)?;
            let peers = answer.pointer("/result/peers").and_then(Value::as_array);
            let peers = peers.context("a list of peers")?.iter();
            let of_claude =
                peers.filter(|peer| peer.get("client").is_some_and(|it| it == "claude"));
            if u64::try_from(of_claude.count())? == online {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Makes a number of calls concurrently, and returns their results in order.
    async fn calls(
        &self,
        what: &str,
        amount: u64,
        call: impl Fn(u64) -> (String, &'static str, Value),
    ) -> anyhow::Result<Vec<Value>> {
        let mut results = Vec::new();
        self.each_call(what, amount, call, |result| results.push(result)).await?;
        Ok(results)
    }

    /// Makes a number of calls concurrently, and passes their results to `on_result` in order.
    async fn each_call(
        &self,
        what: &str,
        amount: u64,
        call: impl Fn(u64) -> (String, &'static str, Value),
        mut on_result: impl FnMut(Value),
    ) -> anyhow::Result<()> {
        let begun = Instant::now();
        let mut running =
            iter((0..amount).map(|number| self.one(call(number)))).buffered(CONCURRENCY);
        let mut done: u64 = 0;
        while let Some(result) = running.next().await {
            on_result(result.with_context(|| what.to_owned())?);
            done = done.saturating_add(1);
            if done.is_multiple_of(PROGRESS_STEP) || done == amount {
                (self.progress)(&format!(
                    "{done} {what} in {:.1} s",
                    begun.elapsed().as_secs_f64()
                ));
            }
        }
        Ok(())
    }

    async fn one(&self, (who, tool, args): (String, &'static str, Value)) -> anyhow::Result<Value> {
        self.caller.tool(&who, tool, &args).await
    }
}
