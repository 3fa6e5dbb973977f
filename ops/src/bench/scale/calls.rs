//! The measured calls and their targets.

use bytes::Bytes;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::fill::{Filled, session};
use super::report::{CallReport, SideReport, Target};
use super::{FilledNode, ScaleOptions};
use crate::harness::full_node::{Identity, body};
use crate::harness::usage::micros;

/// The maximum ratio of a call's latency on the full node to that on the near-empty one.
const RATIO_MAX: f64 = 1.5;
/// The maximum latency of a search.
const SEARCH_MICROS_MAX: u64 = 5_000;
/// The maximum latency of the full topology, per project.
const TOPOLOGY_MICROS_MAX: u64 = 20;
/// The maximum latency of a web UI page.
const PAGE_MICROS_MAX: u64 = 100_000;
/// The largest pages of the web UI.
const PAGES: [&str; 6] = ["/", "/chat", "/chat?view=meetings", "/tasks", "/documents", "/projects"];
/// The id of the caller that only reads.
const READER: &str = "bench-reader";

/// A measured call.
struct Call {
    name: String,
    target: Target,
    /// A call that goes before each, and is not counted.
    before: Option<Bytes>,
    body: Bytes,
    /// The path of a web UI page to request instead of a tool.
    page: Option<&'static str>,
}

impl Call {
    fn new(name: &str, target: Target, tool: &str, args: &Value) -> Self {
        let body = body(Identity::Instance(READER), tool, args);
        Self { name: format!("{tool} {name}"), target, before: None, body, page: None }
    }
}

/// Returns the calls to a node; the same ones, in the same order, for every node.
fn all(node: &Filled) -> Vec<Call> {
    let ratio = Target::Ratio(RATIO_MAX);
    let mut all = Vec::new();
    let mut add = |name: &str, tool: &str, args: Value| {
        all.push(Call::new(name, ratio, tool, &args));
    };
    let amounts = node.amounts;
    let meeting = &node.meeting;
    add("latest 10", "read_messages", json!({"latest": true, "count": 10}));
    add("latest 500", "read_messages", json!({"latest": true, "count": 500}));
    let middle = amounts.messages / 2;
    add("from the middle", "read_messages", json!({"afterId": middle, "count": 10}));
    add("of a meeting", "read_messages", json!({"meetingId": meeting, "latest": true}));
    add("20", "list_meetings", json!({}));
    add("200", "list_meetings", json!({"limit": 200}));
    add("20 from the middle", "list_meetings", json!({"before": meeting}));
    add("20 archived", "list_meetings", json!({"status": "archived"}));
    add("50", "list_tasks", json!({}));
    add("500", "list_tasks", json!({"limit": 500}));
    let middle = amounts.tasks.saturating_sub(amounts.tasks / 4).to_string();
    add("50 from the middle", "list_tasks", json!({"before": middle}));
    add("50 pending", "list_tasks", json!({"status": "pending"}));
    add("the one cancelled", "list_tasks", json!({"status": "cancelled"}));
    add("one", "get_task", json!({"taskId": (amounts.tasks / 2).to_string()}));
    add("20", "list_events", json!({}));
    add("500", "list_events", json!({"limit": 500}));
    add("20 of an action", "list_events", json!({"action": "project"}));
    add("the one strategy", "list_events", json!({"action": "strategy.update"}));
    add("none of that action", "list_events", json!({"action": "nothing.such"}));
    add("1,000", "list_global_docs", json!({}));
    add("one", "get_global_doc", json!({"docId": node.document}));
    add("", "get_global_strategy", json!({}));
    add("one with notes", "get_project", json!({"projectId": node.project()}));
    add("of a project", "get_global_topology", json!({"projectId": node.project()}));
    let who = session(0);
    for (name, args) in [("", json!({})), ("offline ones too", json!({"includeOffline": true}))] {
        let mut call = Call::new(name, ratio, "peers", &args);
        call.body = body(Identity::Codex(&who), "peers", &args);
        all.push(call);
    }
    all.push(unread(node, ratio));
    all.extend(writes(node, ratio));
    let search = Target::Micros(SEARCH_MICROS_MAX);
    let mut add = |name: &str, args: Value| {
        all.push(Call::new(name, search, "search_projects", &args));
    };
    add("finds none", json!({"query": "zebra"}));
    add("finds the last", json!({"query": node.last_project()}));
    add("finds 10", json!({"query": "WORDS"}));
    add("finds 200", json!({"query": "words", "limit": 200}));
    let micros = amounts.projects.saturating_mul(TOPOLOGY_MICROS_MAX);
    let topology = Call::new("of all", Target::Micros(micros), "get_global_topology", &json!({}));
    all.push(topology);
    all.extend(PAGES.map(|path| Call {
        name: format!("page {path}"),
        target: Target::Micros(PAGE_MICROS_MAX),
        before: None,
        body: Bytes::new(),
        page: Some(path),
    }));
    all
}

/// Reads unread messages just after another caller has posted one: a read and a write.
fn unread(node: &Filled, target: Target) -> Call {
    let meeting = json!({"meetingId": node.meeting});
    let mut call = Call::new("unread, one new", target, "read_messages", &meeting);
    let post = json!({"meetingId": node.meeting, "message": "news"});
    call.before = Some(body(Identity::Instance(&node.speaker), "send_message", &post));
    call
}

/// Returns the calls that post to a meeting, and that send and read a direct message.
fn writes(node: &Filled, target: Target) -> [Call; 3] {
    let call = |name: &str, who: Identity<'_>, tool: &str, args: &Value| Call {
        body: body(who, tool, args),
        ..Call::new(name, target, tool, args)
    };
    let sender = session(0);
    let recipient = session(1);
    let reader = session(2);
    let direct = |to: &str| json!({"to": format!("codex:{to}"), "text": "news"});
    let post = json!({"meetingId": node.meeting, "message": "news"});
    let mut read = call("one new", Identity::Codex(&reader), "read", &json!({}));
    read.before = Some(body(Identity::Codex(&sender), "send", &direct(&reader)));
    [
        call("to a meeting", Identity::Instance(&node.speaker), "send_message", &post),
        call("to an agent", Identity::Codex(&sender), "send", &direct(&recipient)),
        read,
    ]
}

/// Calls both nodes in turn.
///
/// # Errors
/// If a call is refused.
pub(super) async fn measure(
    options: &ScaleOptions,
    near_node: &FilledNode,
    full_node: &FilledNode,
) -> anyhow::Result<Vec<CallReport>> {
    let pairs: Vec<(Call, Call)> =
        all(&near_node.filled).into_iter().zip(all(&full_node.filled)).collect();
    let mut samples = vec![(Samples::default(), Samples::default()); pairs.len()];
    for round in 0..options.rounds.max(1) {
        (options.progress)(&format!("round {} of {}", round + 1, options.rounds.max(1)));
        for ((near, full), (near_samples, full_samples)) in pairs.iter().zip(&mut samples) {
            // The first call of each kind is not counted, since its data was last used a round ago.
            for number in 0..=options.calls {
                near_samples.add(near_node, near, number > 0).await?;
                full_samples.add(full_node, full, number > 0).await?;
            }
        }
    }
    let reports = pairs.into_iter().zip(samples).map(|((_, full), samples)| CallReport {
        name: full.name.trim().to_owned(),
        target: full.target,
        near_empty: samples.0.report(),
        full: samples.1.report(),
    });
    Ok(reports.collect())
}

/// The samples of one call on one node.
#[derive(Clone, Debug, Default)]
struct Samples {
    micros: Vec<u64>,
    bytes: u64,
}

impl Samples {
    async fn add(&mut self, node: &FilledNode, call: &Call, counts: bool) -> anyhow::Result<()> {
        if let Some(before) = &call.before {
            node.caller.send(before).await?;
        }
        let begun = Instant::now();
        let answer = match call.page {
            Some(path) => node.caller.page(path, &node.session).await?,
            None => node.caller.send(&call.body).await?,
        };
        let took = micros(begun.elapsed());
        if counts {
            self.micros.push(took);
        }
        self.bytes = u64::try_from(answer.len()).unwrap_or(u64::MAX);
        Ok(())
    }

    fn report(mut self) -> SideReport {
        self.micros.sort_unstable();
        let at = |percent: usize| {
            let place = self.micros.len().saturating_mul(percent) / 100;
            let place = place.min(self.micros.len().saturating_sub(1));
            self.micros.get(place).copied().unwrap_or_default()
        };
        SideReport { p50_micros: at(50), p99_micros: at(99), bytes: self.bytes }
    }
}
