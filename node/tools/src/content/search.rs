//! The tool `search`. It covers the replicated content, and never sessions or direct messages.

use nexus_contract::search::{Hit, Kind, Results, STRATEGY_ID, SearchInput, SearchOutput, ToolHit};
use nexus_contract::{ApiError, ReadMarks, Reason};
use nexus_node_coding::{ClusterSearch, SearchRequest};
use nexus_node_core::{Call, ToolResult};

/// The kinds that an agent token has no tool to read.
const HIDDEN_FROM_TOKENS: &[Kind] = &[Kind::Document, Kind::Project];

/// `search`: a read.
pub(crate) async fn search(
    index: &ClusterSearch,
    call: &Call<'_>,
    input: SearchInput,
) -> ToolResult {
    let SearchInput { query, kind, limit } = input;
    let hidden: &[Kind] = if call.scope.is_some() { HIDDEN_FROM_TOKENS } else { &[] };
    if kind.is_some_and(|kind| hidden.contains(&kind)) {
        return Err(ApiError::because(
            Reason::NotAllowed,
            "an agent token cannot search documents or projects: use kind decision, task or chat",
        ));
    }
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    let request = SearchRequest { words: &query, kind, room: None, limit, is_quick: false };
    let results = index.search_replicated(&request, hidden, call.scope).await?;
    let note = note(&results, call.scope.is_some() && kind.is_none());
    let Results { hits, more, partial, gaps, as_of } = results;
    let hits = hits.into_iter().map(to_tool_hit).collect();
    let marks = ReadMarks { stale: as_of.is_some().then_some(true), as_of, ..ReadMarks::default() };
    marks.stamp(&SearchOutput { hits, more, partial, indexing: !gaps.is_empty(), note })
}

/// Explains what the results leave out, and how to read a message or a task in full.
fn note(results: &Results, hides_kinds: bool) -> Option<String> {
    let sentences = [
        (results.partial, "Nothing matches every word, so these are partial matches."),
        (!results.gaps.is_empty(), "The index is still being built: search again soon."),
        (hides_kinds, "An agent token searches only the tasks, rooms and meetings that it sees."),
        (
            results.hits.iter().any(|hit| hit.place.is_some()),
            "For a full message or decision, call read_messages with its id as meetingId, and its \
             messageId minus 1 as afterId.",
        ),
        (
            results.hits.iter().any(|hit| hit.kind == Kind::Task),
            "For a full task, call board with action show.",
        ),
        (
            results.hits.iter().any(|hit| hit.id == STRATEGY_ID),
            "For the full strategy, call get_global_strategy.",
        ),
    ];
    let shown: Vec<&str> =
        sentences.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect();
    (!shown.is_empty()).then(|| shown.join(" "))
}

fn to_tool_hit(hit: Hit) -> ToolHit {
    ToolHit {
        kind: hit.shown_kind(),
        id: hit.id,
        message_id: hit.place,
        title: hit.title.text,
        snippet: hit.snippet.text,
        author: hit.author,
        at: hit.at,
    }
}
