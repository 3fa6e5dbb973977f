//! Parses token counts in session files: one record per answer, or in older versions only the
//! thread's totals. Totals are repeated, and a fork continues from those of its parent.

use nexus_contract::agents::Usage;
use serde::Deserialize;
use serde_json::Value;

use crate::sessions::Ledger;
use crate::sessions::files::SessionFile;
use crate::sessions::value::Field;

#[derive(Deserialize)]
struct Line<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Field<'a>,
    #[serde(borrow, default)]
    timestamp: Field<'a>,
    #[serde(borrow)]
    payload: Option<Payload<'a>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Payload<'a> {
    #[serde(borrow, rename = "type")]
    kind: Field<'a>,
    id: Field<'a>,
    forked_from_id: Field<'a>,
    parent_thread_id: Field<'a>,
    turn_id: Field<'a>,
    model: Field<'a>,
    response_id: Field<'a>,
    last_agent_message: Field<'a>,
    source: Value,
    usage: Value,
    thread_token_usage: Value,
    info: Value,
}

/// Records the tokens and the time of a line.
pub(super) fn count(
    ledger: &mut Ledger,
    _file: &SessionFile,
    object: &[u8],
) -> serde_json::Result<()> {
    let line: Line<'_> = serde_json::from_slice(object)?;
    let Some((payload, at)) = line.payload.zip(Ledger::millis(line.timestamp.text())) else {
        return Ok(());
    };
    let turn = payload.turn_id.text();
    let turn_at = ledger.turn_at;
    match (line.kind.text(), payload.kind.text()) {
        ("session_meta", _) => {
            // A fork repeats the headers of its ancestors, the oldest one last.
            if ledger.scope.is_empty() {
                let mut kinds = payload.source.as_object().into_iter().flatten();
                let parent_session =
                    kinds.find_map(|(_, it)| it.pointer("/thread_spawn/parent_thread_id"));
                // Reviews and the guardian name their session beside the source.
                let parent_session = parent_session
                    .and_then(Value::as_str)
                    .unwrap_or(payload.parent_thread_id.text());
                ledger.part_of =
                    Some(parent_session).filter(|id| !id.is_empty()).map(str::to_owned);
                let parent = Some(payload.forked_from_id.text()).filter(|id| !id.is_empty());
                ledger.parent = parent.map(str::to_owned);
            }
            payload.id.text().clone_into(&mut ledger.scope);
        }
        ("event_msg", "task_started" | "turn_started" | "user_message") => {
            ledger.begin_turn(at);
            if !turn.is_empty() {
                turn.clone_into(&mut ledger.scope);
            }
        }
        ("turn_context", _) => ledger.set_model(payload.model.text()),
        ("token_usage_record", _) => {
            if !std::mem::replace(&mut ledger.is_itemized, true) {
                // Totals before the first record of a turn only repeat earlier ones.
                ledger.answers.retain(|answer| answer.at < turn_at);
            }
            // Some endpoints give all their answers one id.
            let id = (turn, payload.response_id.text(), payload.thread_token_usage.to_string());
            ledger.record(id, at, Usage::deserialize(&payload.usage).ok());
        }
        ("event_msg", "token_count") if !ledger.is_itemized => totals(ledger, &payload.info, at),
        ("event_msg", "task_complete" | "turn_complete") => {
            let is_counted = ledger.answers.back().is_some_and(|last| last.at >= turn_at);
            if !is_counted && !payload.last_agent_message.text().is_empty() {
                ledger.record(ledger.scope.clone(), at, None);
            }
        }
        _ => {}
    }
    Ok(())
}

fn totals(ledger: &mut Ledger, info: &Value, at: u64) {
    // Codex's field names match those of `Usage`.
    let read = |name| Usage::deserialize(info.get(name)?).ok();
    let Some(total) = read("total_token_usage") else { return };
    if ledger.total.replace(total) != Some(total) {
        let id = (ledger.scope.clone(), total.input_tokens, total.output_tokens);
        ledger.record(id, at, read("last_token_usage"));
    }
}
