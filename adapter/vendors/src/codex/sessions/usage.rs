//! What Codex writes down of its tokens: a record for each answer, and in older versions only the
//! totals of the thread. It repeats those, and a copy of a thread goes on from them.

use nexus_contract::agents::Usage;
use serde::Deserialize;
use serde_json::Value;

use super::super::ledger::{Ledger, millis};
use super::super::value::Word;

#[derive(Deserialize)]
struct Line<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Word<'a>,
    #[serde(borrow, default)]
    timestamp: Word<'a>,
    #[serde(borrow)]
    payload: Option<Payload<'a>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Payload<'a> {
    #[serde(borrow, rename = "type")]
    kind: Word<'a>,
    id: Word<'a>,
    forked_from_id: Word<'a>,
    parent_thread_id: Word<'a>,
    turn_id: Word<'a>,
    response_id: Word<'a>,
    last_agent_message: Word<'a>,
    source: Value,
    usage: Value,
    thread_token_usage: Value,
    info: Value,
}

/// Notes what a line says of tokens and time.
pub(super) fn count(ledger: &mut Ledger, object: &[u8]) -> serde_json::Result<()> {
    let line: Line<'_> = serde_json::from_slice(object)?;
    let Some((said, at)) = line.payload.zip(millis(line.timestamp.text())) else { return Ok(()) };
    let (turn, turn_at) = (said.turn_id.text(), ledger.turn_at);
    match (line.kind.text(), said.kind.text()) {
        ("session_meta", _) => {
            // A copy repeats those of the sessions that it is of, the first one last.
            if ledger.scope.is_empty() {
                let mut kinds = said.source.as_object().into_iter().flatten();
                let starter =
                    kinds.find_map(|(_, it)| it.pointer("/thread_spawn/parent_thread_id"));
                // Reviews and the guardian name their session beside the source.
                let starter =
                    starter.and_then(Value::as_str).unwrap_or(said.parent_thread_id.text());
                ledger.part_of = Some(starter).filter(|id| !id.is_empty()).map(str::to_owned);
                let parent = Some(said.forked_from_id.text()).filter(|id| !id.is_empty());
                ledger.parent = parent.map(str::to_owned);
            }
            said.id.text().clone_into(&mut ledger.scope);
        }
        ("event_msg", "task_started" | "turn_started" | "user_message") => {
            ledger.begin_turn(at);
            if !turn.is_empty() {
                turn.clone_into(&mut ledger.scope);
            }
        }
        ("token_usage_record", _) => {
            if !std::mem::replace(&mut ledger.is_itemized, true) {
                // Totals before the first record of a turn only repeat what was there.
                ledger.answers.retain(|answer| answer.at < turn_at);
            }
            // Some endpoints give all their answers one id.
            let id = (turn, said.response_id.text(), said.thread_token_usage.to_string());
            ledger.note(id, at, Usage::deserialize(&said.usage).ok());
        }
        ("event_msg", "token_count") if !ledger.is_itemized => totals(ledger, &said.info, at),
        ("event_msg", "task_complete" | "turn_complete") => {
            let is_counted = ledger.answers.back().is_some_and(|last| last.at >= turn_at);
            if !is_counted && !said.last_agent_message.text().is_empty() {
                ledger.note(ledger.scope.clone(), at, None);
            }
        }
        _ => {}
    }
    Ok(())
}

fn totals(ledger: &mut Ledger, info: &Value, at: u64) {
    // Its names for the counts are ours.
    let read = |name| Usage::deserialize(info.get(name)?).ok();
    let Some(total) = read("total_token_usage") else { return };
    if ledger.total.replace(total) != Some(total) {
        let id = (ledger.scope.clone(), total.input_tokens, total.output_tokens);
        ledger.note(id, at, read("last_token_usage"));
    }
}
