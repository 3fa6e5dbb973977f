//! Parses token counts in session files. Each line of an answer repeats its id and its counts.

use std::path::Path;

use nexus_contract::agents::Usage;
use serde::Deserialize;
use serde_json::Value;

use crate::sessions::Ledger;
use crate::sessions::files::{SessionFile, entries, within};
use crate::sessions::value::{Content, Field};

/// The model name of messages that Claude Code generates itself, such as errors.
const NO_MODEL: &str = "<synthetic>";
/// Kinds of `usage.iterations` that the counts of the answer do not include.
const EXTRA_ITERATIONS: [&str; 2] = ["advisor_message", "compaction"];
/// Maximum folder depth of subagent files.
const SUBAGENT_DEPTH_MAX: usize = 3;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Line<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Field<'a>,
    #[serde(borrow, default)]
    timestamp: Field<'a>,
    #[serde(borrow, default)]
    session_id: Field<'a>,
    #[serde(borrow, default)]
    is_meta: Field<'a>,
    #[serde(borrow, default)]
    is_compact_summary: Field<'a>,
    #[serde(borrow)]
    message: Option<Message<'a>>,
}

#[derive(Deserialize)]
struct Message<'a> {
    #[serde(borrow, default)]
    id: Field<'a>,
    #[serde(borrow, default)]
    model: Field<'a>,
    #[serde(default)]
    content: Content,
    #[serde(default)]
    usage: Value,
}

/// Records the tokens and the time of a line.
pub(super) fn count(
    ledger: &mut Ledger,
    file: &SessionFile,
    object: &[u8],
) -> serde_json::Result<()> {
    let line: Line<'_> = serde_json::from_slice(object)?;
    // A session's own file may name the session that it was forked from.
    let is_subagent = file.id.starts_with(super::SUBAGENT);
    if is_subagent && ledger.part_of.is_none() && !line.session_id.text().is_empty() {
        ledger.part_of = Some(line.session_id.text().to_owned());
    }
    let Some((message, at)) = line.message.zip(Ledger::millis(line.timestamp.text())) else {
        return Ok(());
    };
    match line.kind.text() {
        "user" if message.content.has_tool_result => {}
        "user" if line.is_meta.is_true() || line.is_compact_summary.is_true() => {
            ledger.waits_since = Some(at);
        }
        "user" => ledger.begin_turn(at),
        "assistant" if message.model.text() != NO_MODEL => {
            let id = Some(message.id.text()).filter(|id| !id.is_empty());
            ledger.set_model(message.model.text());
            ledger.record(id.unwrap_or(line.timestamp.text()), at, usage(&message.usage));
        }
        _ => {}
    }
    Ok(())
}

/// Returns the files of a session's subagents, under the session's id.
pub(super) fn subagents(file: &SessionFile) -> Vec<SessionFile> {
    let folder = file.path.with_extension("");
    let is_there = folder.exists() && within(&file.root, &folder).is_some();
    if is_there { subagents_below(file, &folder, SUBAGENT_DEPTH_MAX) } else { Vec::new() }
}

fn subagents_below(file: &SessionFile, folder: &Path, depth: usize) -> Vec<SessionFile> {
    let mut found = Vec::new();
    for entry in entries(&file.root, folder) {
        if entry.metadata.is_dir() && depth > 0 {
            found.extend(subagents_below(file, &entry.path, depth - 1));
        } else if entry.name.starts_with(super::SUBAGENT) && entry.name.ends_with(".jsonl") {
            found.extend(SessionFile::new(
                file.vendor,
                &file.root,
                &file.id,
                &file.project,
                &entry,
            ));
        }
    }
    found
}

/// Returns the tokens of an answer, including the requests that the server made for it.
fn usage(counts: &Value) -> Option<Usage> {
    let iterations = counts.get("iterations").and_then(Value::as_array).into_iter().flatten();
    let is_extra = |iteration: &&Value| {
        iteration
            .get("type")
            .and_then(Value::as_str)
            .is_some_and(|it| EXTRA_ITERATIONS.contains(&it))
    };
    let mut sum = tokens(counts)?;
    for extra in iterations.filter(is_extra).filter_map(tokens) {
        sum.input_tokens = sum.input_tokens.saturating_add(extra.input_tokens);
        sum.cached_input_tokens = sum.cached_input_tokens.saturating_add(extra.cached_input_tokens);
        sum.output_tokens = sum.output_tokens.saturating_add(extra.output_tokens);
    }
    Some(sum)
}

fn tokens(counts: &Value) -> Option<Usage> {
    let count = |name| counts.get(name).and_then(Value::as_u64);
    let cached_input_tokens = count("cache_read_input_tokens").unwrap_or(0);
    let input_tokens = count("input_tokens")?
        .saturating_add(count("cache_creation_input_tokens").unwrap_or(0))
        .saturating_add(cached_input_tokens);
    let output_tokens = count("output_tokens")?;
    Some(Usage { input_tokens, cached_input_tokens, output_tokens, session_cost_usd: None })
}
