//! Tests of token usage by session.

use nexus_contract::agents::AgentKind;
use nexus_contract::usage::{Cost, Grouping};
use serde_json::{Value, json};

use super::{Home, claude, codex, cursor, lines};
use crate::sessions::RemotePeriods;

/// 2027-01-15T07:59:00Z, a minute before the tests' now.
const BEGIN: u64 = 1_799_999_940_000;

fn at(second: u64, mut line: Value) -> Value {
    line["timestamp"] = json!(format!("2027-01-15T07:59:{second:02}Z"));
    line
}

fn answer(second: u64, id: &str, out: u64) -> Value {
    let usage = json!({
        "input_tokens": 10, "cache_creation_input_tokens": 100, "cache_read_input_tokens": 1000,
        "output_tokens": out,
    });
    at(second, json!({"type": "assistant", "message": {"id": id, "content": "x", "usage": usage}}))
}

fn spent(home: &Home, second: u64, remote_periods: &RemotePeriods) -> Vec<String> {
    let all = home.sessions.answers_since(BEGIN + second * 1_000, remote_periods).into_iter();
    all.map(|((_, id), answers)| {
        let mut cost = Cost::default();
        answers.iter().for_each(|answer| cost.add(answer.cost));
        format!("{id} {}", cost.cells(Grouping::Day).join(" "))
    })
    .collect()
}

#[test]
fn an_answer_of_claude_code_counts_once_in_all_its_lines_and_copies() {
    let home = Home::new();
    let none = RemotePeriods::new();
    let first = lines(&[at(0, claude("user", "a")), answer(2, "m1", 1), answer(3, "m1", 5)]);
    let both = first.clone() + &lines(&[at(30, claude("user", "b")), answer(34, "m2", 7)]);
    home.write(".claude/projects/-srv/a.jsonl", &first, 50);
    let part = lines(&[at(1, claude("user", "look")), answer(2, "m3", 1)]);
    home.write(".claude/projects/-srv/a/started/agent-1.jsonl", part, 50);
    let own = "a 220 6 2000 0:00:03";
    let copy = "copy 110 7 1000 0:00:04";
    home.write(".claude/projects/-srv/copy.jsonl", &both[..both.len() - 9], 0);
    assert_eq!(spent(&home, 0, &none), [own]);
    home.write(".claude/projects/-srv/copy.jsonl", &both, 0);
    assert_eq!(spent(&home, 0, &none), [own, copy]);
    assert_eq!(spent(&home, 20, &none), [copy]);
    assert_eq!(spent(&home, 0, &[("a".to_owned(), vec![(BEGIN, BEGIN + 3_000)])].into()), [copy]);
    assert_eq!(home.read(AgentKind::Claude, "copy").last_turn.unwrap().output_tokens, 7);
}

#[test]
fn only_appended_lines_are_counted_unless_the_file_is_replaced() {
    let home = Home::new();
    let none = RemotePeriods::new();
    let file = ".claude/projects/-srv/a.jsonl";
    let asked = at(5, claude("user", "long ".repeat(20)));
    home.write(file, lines(&[answer(1, "m1", 1), asked.clone()]), 9);
    assert_eq!(spent(&home, 0, &none), ["a 110 1 1000 unknown"]);
    // Agents never edit old lines. The edit is not counted, which shows that the line is not
    // reread.
    home.write(file, lines(&[answer(1, "m1", 9), asked, answer(6, "m2", 2)]), 8);
    assert_eq!(spent(&home, 0, &none), ["a 220 3 2000 0:00:01"]);
    home.write(file, lines(&[answer(1, "m4", 4)]), 7);
    assert_eq!(spent(&home, 0, &none), ["a 110 4 1000 unknown"]);
}

#[test]
fn totals_of_codex_count_once_though_they_are_repeated_and_copied() {
    let home = Home::new();
    let none = RemotePeriods::new();
    let usage =
        |n: u64| json!({"input_tokens": 10 * n, "cached_input_tokens": 4 * n, "output_tokens": n});
    let event = |second, payload: Value| at(second, codex("event_msg", &payload));
    let total = |second, n| {
        let info = json!({"total_token_usage": usage(n), "last_token_usage": usage(1)});
        event(second, json!({"type": "token_count", "info": info}))
    };
    let turn = |second, id: &str| event(second, json!({"type": "task_started", "turn_id": id}));
    let write = |id: &str, mut about: Value, rest: &[Value], age| {
        about["id"] = json!(id);
        let text = lines(&[codex("session_meta", &about)]) + &lines(rest);
        home.write(&format!(".codex/sessions/rollout-{id}.jsonl"), text, age);
    };
    write("a", json!({}), &[turn(0, "t1"), total(1, 1), total(2, 1), total(3, 2)], 50);
    let copied = [turn(30, "t1"), total(30, 1), total(30, 2), turn(31, "t2"), total(33, 3)];
    write("b", json!({"forked_from_id": "rollout-a"}), &copied, 0);
    assert_eq!(spent(&home, 0, &none), ["rollout-a 12 2 8 0:00:03", "rollout-b 6 1 4 0:00:02"]);
    let record = at(42, codex("token_usage_record", &json!({"turn_id": "t3", "usage": usage(5)})));
    let started = json!({"started": {"thread_spawn": {"parent_thread_id": "rollout-b"}}});
    write(
        "c",
        json!({"source": started}),
        &[turn(40, "t3"), total(41, 3), record, total(42, 8)],
        0,
    );
    assert_eq!(spent(&home, 20, &none), ["rollout-b 36 6 24 0:00:02"]);
}

#[test]
fn work_without_a_count_is_unknown() {
    let home = Home::new();
    home.write(".cursor/projects/srv/agent-transcripts/c.jsonl", lines(&[cursor("user", "a")]), 0);
    let events =
        [(1, "task_started"), (2, "token_count"), (3, "task_complete")].map(|(second, kind)| {
            at(second, codex("event_msg", &json!({"type": kind, "last_agent_message": "x"})))
        });
    home.write(".codex/sessions/rollout-a.jsonl", lines(&events), 0);
    let unknown =
        ["rollout-a unknown unknown unknown 0:00:02", "c unknown unknown unknown unknown"];
    assert_eq!(spent(&home, 0, &RemotePeriods::new()), unknown);
}

#[test]
fn each_answer_has_the_model_that_gave_it() {
    let home = Home::new();
    let mut answers = [answer(1, "m1", 1), answer(2, "m2", 1), answer(3, "m3", 1)];
    answers[1]["message"]["model"] = json!("opus");
    answers[2]["message"]["model"] = json!("haiku");
    home.write(".claude/projects/-srv/a.jsonl", lines(&answers), 0);
    let turn = [
        codex("session_meta", &json!({"id": "b"})),
        at(4, codex("turn_context", &json!({"model": "gpt"}))),
        at(5, codex("token_usage_record", &json!({"turn_id": "t1"}))),
    ];
    home.write(".codex/sessions/rollout-b.jsonl", lines(&turn), 0);
    let spent = home.sessions.answers_since(BEGIN, &RemotePeriods::new());
    let mut all: Vec<_> = spent.values().flatten().collect();
    all.sort_by_key(|answer| answer.at);
    let models: Vec<_> = all.iter().map(|answer| answer.model.as_deref()).collect();
    assert_eq!(models, [None, Some("opus"), Some("haiku"), Some("gpt")]);
}
