//! Tests of how a record assembles the agent's events.

use nexus_contract::agents::AgentKind;

use super::*;

fn record() -> Record {
    Record::new(Run {
        id: "run_1".to_owned(),
        agent: AgentKind::Cursor,
        session_id: "asked".to_owned(),
        asked_session_id: "asked".to_owned(),
        workspace: String::new(),
        text: String::new(),
        started_at: 1.0,
        ended_at: None,
        status: RunStatus::Running,
        output: String::new(),
        resumed: false,
        error: String::new(),
        tools: 0,
        by: String::new(),
        from_node: None,
        device: None,
        steps: Vec::new(),
        seq: 0,
        permission_mode: nexus_contract::agents::PermissionMode::Edit,
        usage: None,
        outage: None,
        final_message: None,
        ending: None,
        stopped_work: Vec::new(),
        has_unknown_api_error: false,
        cannot_resume: false,
        paused: false,
        purpose: None,
        endpoint: None,
    })
}

fn output(event: impl IntoIterator<Item = Event>) -> String {
    let mut record = record();
    event.into_iter().for_each(|event| record.apply(event));
    record.run.output
}

fn part(text: &str) -> Event {
    Event::Delta(text.to_owned())
}

fn message(text: &str) -> Event {
    Event::Message(text.to_owned())
}

fn answer(text: &str) -> Event {
    Event::Answer(text.to_owned())
}

fn over(text: &str) -> Event {
    Event::Finished(Ok(text.to_owned()))
}

#[test]
fn repeated_text_appears_once() {
    let parts = [part("Add"), part("ing."), message("Adding."), answer("Done.")];
    assert_eq!(output(parts.clone()), "Adding.\nDone.");
    assert_eq!(output(parts.into_iter().chain([over("Adding.Done.")])), "Adding.\nDone.");
    assert_eq!(output([message("Adding."), answer("Adding. Done.")]), "Adding.\nDone.");
    assert_eq!(output([message("Adding."), part("Do"), answer("Adding.Done.")]), "Adding.\nDone.");
    assert_eq!(output([message("Adding."), answer("Adding.")]), "Adding.");
    assert_eq!(output([part("first"), over("")]), "first");
    assert_eq!(output([over("only here")]), "only here");
}

#[test]
fn different_session_id_is_not_reported_as_resumed() {
    let mut record = record();
    let session = |id: &str| Event::Session { id: id.to_owned(), model: None };
    record.apply(session("asked"));
    assert!(record.run.resumed);
    record.apply(session("other"));
    assert!(!record.run.resumed);
    assert_eq!(record.run.session_id, "other");
}

#[test]
fn restart_keeps_only_its_remark() {
    let mut record = record();
    record.apply(Event::Tool { phase: Phase::Started, text: "Bash".to_owned(), counts: true });
    record.apply(part("half"));
    record.restart("anew");
    record.apply(message("whole"));
    assert_eq!((record.run.output.as_str(), record.run.tools), ("whole", 0));
    assert_eq!(record.run.steps, ["anew"]);
}

#[test]
fn a_flood_leaves_both_ends_of_the_output_and_the_last_events() {
    let mut record = record();
    for number in 0..30_000 {
        record.apply(part(&format!("ä{number:09}")));
    }
    assert!(record.run.output.chars().count() <= OUTPUT_CHARACTERS_MAX + CUT_INTERVAL_BYTES);
    assert!(record.run.output.starts_with("ä000000000ä000000001"));
    assert!(record.run.output.ends_with("ä000029999"));
    let events = record.after(0);
    assert_eq!((events.len(), events.last().unwrap().seq), (EVENTS_MAX, 30_000));
    assert_eq!(record.after(29_998).len(), 2);
    record.apply(message(&"x".repeat(3 * EVENT_BYTES_MAX)));
    assert_eq!(record.run.output.len(), OUTPUT_CHARACTERS_MAX);
    assert!(record.event_bytes <= EVENT_BYTES_MAX);
}

#[test]
fn long_answer_is_kept_whole() {
    let mut record = record();
    let text = "x".repeat(ANSWER_BYTES_MAX);
    record.apply(message(&text));
    record.end(Outcome::Done, 2.0);
    assert_eq!(record.run.answer(), text);
}

#[test]
fn answer_over_the_limit_fills_it_and_later_notes_count_only_the_kept_text() {
    for letter in ["#", "漢"] {
        let mut record = record();
        record.apply(message(&letter.repeat(1_287_000)));
        record.end(Outcome::Done, 2.0);

        let answer = record.run.answer();
        assert!((ANSWER_BYTES_MAX - 1_000..=ANSWER_BYTES_MAX).contains(&answer.len()));
        let dropped = 1_287_000 - answer.matches(letter).count();
        assert!(answer.contains(&format!("[{dropped} characters dropped. {OVER_LIMIT}]")));
        let (short, middle) = nexus_text::split(answer, 8_000, "");
        assert_eq!(notes(&short).next().unwrap().count, middle.chars().count());
    }
}

/// Returns an ended run whose last message was streamed, with `count` times 10,000 letters.
fn streamed_run(letter: &str, count: usize) -> Run {
    let mut record = record();
    record.apply(part("Look"));
    record.apply(message(&"earlier ".repeat(40_000)));
    record.apply(part("Do not ship."));
    for _ in 0..count {
        record.apply(part(&letter.repeat(10_000)));
        assert!(record.streamed.len() <= STREAMED_BYTES_MAX);
    }
    record.end(Outcome::Done, 2.0);
    record.run
}

#[test]
fn long_streamed_answer_is_kept_whole() {
    let run = streamed_run("#", 99);
    assert_eq!(run.answer().strip_prefix("Do not ship."), Some("#".repeat(990_000).as_str()));
    assert!(run.output.starts_with("earlier ") && run.output.len() <= OUTPUT_CHARACTERS_MAX);
}

#[test]
fn streamed_answer_over_the_limit_keeps_its_start_and_counts_the_rest() {
    for (letter, count) in [("#", 110), ("漢", 180)] {
        let run = streamed_run(letter, count);
        let answer = run.answer();
        assert!((ANSWER_BYTES_MAX - 1_000..=ANSWER_BYTES_MAX).contains(&answer.len()));
        assert!(answer.starts_with("Do not ship."));
        let dropped = count * 10_000 - answer.matches(letter).count();
        assert!(answer.contains(&format!("[{dropped} characters dropped. ")));
    }
}
