//! Tests of the session fields that all agents share.

use std::time::UNIX_EPOCH;

use nexus_contract::agents::{AgentKind, Role, SessionStatus};
use nexus_vendors::Homes;
use serde_json::{Value, json};

use super::{Home, claude, codex, cursor, item, lines, now, texts};
use crate::sessions::{ListFilter, Sessions};

/// Formats a message for one agent, given its role and its text.
type FormatMessage = fn(&str, &str) -> Value;

/// Returns a session path and the message format of each agent.
fn each_agent() -> [(&'static str, FormatMessage); 3] {
    [
        (".claude/projects/-void/a.jsonl", |role, text| claude(role, text)),
        (".codex/sessions/rollout-a.jsonl", item),
        (".cursor/projects/void/agent-transcripts/a/a.jsonl", cursor),
    ]
}

#[test]
fn injected_context_is_not_a_user_message() {
    for (file, says) in each_agent() {
        let home = Home::new();
        let all = [
            says("user", "<user_instructions>be brief</user_instructions>"),
            says("user", "# AGENTS.md instructions for /srv/loom\n\nbe brief"),
            says("user", "<turn_aborted>stopped</turn_aborted>"),
            says("user", "<timestamp>noon</timestamp>"),
            says("developer", "be kind"),
            json!({"type": "never-heard-of", "payload": {"type": "message"}}),
            says("user", "<git_status>clean</git_status> own"),
        ];
        home.write(file, lines(&all), 0);
        let session = home.only();
        assert_eq!(texts(&home.read(session.agent, &session.id).transcript), ["own"], "{file}");
    }
}

#[test]
fn a_title_has_eighty_characters_and_a_last_message_twice_as_many() {
    let cut = |text: &str, most: usize| match text.chars().count() {
        count if count > most => text.chars().take(most - 1).chain(['…']).collect(),
        _ => text.to_owned(),
    };
    for (file, says) in each_agent() {
        for count in [80, 81, 160, 161] {
            let home = Home::new();
            let rest = "ä".repeat(count - 2);
            let [asked, answered] = ["q", "a"].map(|first| format!("{first} \n\t{rest}"));
            home.write(file, lines(&[says("user", &asked), says("assistant", &answered)]), 0);
            let session = home.only();
            assert_eq!(session.title, cut(&format!("q {rest}"), 80));
            assert_eq!(session.last_user, cut(&format!("q {rest}"), 160));
            assert_eq!(session.last_assistant, cut(&format!("a {rest}"), 160));
        }
    }
}

#[test]
fn a_transcript_has_the_last_four_hundred_messages_and_says_when_there_are_more() {
    for (file, says) in each_agent() {
        for (count, first) in [(400, 0), (401, 1)] {
            let home = Home::new();
            let record = |at: u32| says(["user", "assistant"][at as usize % 2], &at.to_string());
            home.write(file, lines(&(0..count).map(record).collect::<Vec<_>>()), 0);
            let session = home.only();
            let read = home.read(session.agent, &session.id);
            assert_eq!((session.messages, read.transcript.len()), (count, 400));
            assert_eq!((read.first, read.session.truncated), (first, first > 0));
            let role = [Role::User, Role::Assistant][first as usize];
            let oldest = &read.transcript[0];
            assert_eq!((oldest.role, oldest.text.clone()), (role, first.to_string()));
        }
    }
}

#[test]
fn creation_time_falls_back_to_the_file() {
    for (file, _) in each_agent() {
        let home = Home::new();
        home.write(file, "{}\n", 0);
        let about = home.path(file).metadata().unwrap();
        let made = about.created().map_or(now(), |made| made.min(now()));
        let session = home.only();
        assert_eq!(session.created_at, made.duration_since(UNIX_EPOCH).unwrap().as_secs_f64());
        assert_eq!(session.updated_at, 1_800_000_000.0);
    }
}

#[test]
fn claude_code_session_starts_at_the_first_prompt() {
    let home = Home::new();
    let at = |mut line: Value, second: u32| {
        line["timestamp"] = json!(format!("1970-01-01T00:00:0{second}Z"));
        line
    };
    let all = [at(claude("user", "<command-name>/x"), 1), at(claude("user", "a"), 2)];
    home.write(each_agent()[0].0, lines(&[&all[..], &[at(claude("user", "b"), 3)]].concat()), 0);
    assert_eq!(home.only().created_at, 2.0);
}

#[test]
fn a_session_has_its_fields_and_is_idle_after_three_minutes() {
    for (file, says) in each_agent() {
        let home = Home::new();
        let begins = codex("event_msg", &json!({"type": "task_started"}));
        let text = lines(&[begins, says("user", "a")]);
        home.write(file, &text, 179);
        let session = json!(home.only());
        assert_eq!((&session["status"], &session["messages"]), (&json!("running"), &json!(1)));
        let fields = "agent id title workspace created_at updated_at last_user last_assistant \
                      source resumable";
        assert!(fields.split(' ').all(|field| session.get(field).is_some()), "{session}");
        assert!(session.get("path").is_none() && session.get("run").is_none(), "{session}");
        home.write(file, &text, 180);
        assert_eq!(json!(home.only().status), "idle");
    }
    assert_eq!(json!(SessionStatus::Active), "active");
}

#[test]
fn vendor_variables_relocate_the_session_folders() {
    let home = Home::new();
    for (file, says) in each_agent() {
        home.write(file, lines(&[says("user", "at home")]), 0);
    }
    home.write("CLAUDE_CONFIG_DIR/projects/p/b.jsonl", lines(&[claude("user", "moved")]), 0);
    home.write("CODEX_HOME/sessions/rollout-b.jsonl", lines(&[item("user", "moved")]), 0);
    let set = |name: &str| Some(home.path(name)).filter(|path| path.exists()).map(Into::into);
    let sessions = Sessions::new(Homes::find(home.folder.path(), set));
    let all = sessions.list(&ListFilter { agent: None, workspace: None, limit: 9 }, now());
    let titles: Vec<_> = all.iter().map(|session| session.title.as_str()).collect();
    assert_eq!(titles, ["moved", "moved", "at home"]);
    let agents: Vec<_> = all.iter().map(|session| session.agent).collect();
    assert_eq!(agents, [AgentKind::Claude, AgentKind::Codex, AgentKind::Cursor]);
}

#[test]
fn folder_filter_resolves_a_recorded_symlink() {
    let home = Home::new();
    std::fs::create_dir(home.path("real")).unwrap();
    std::os::unix::fs::symlink(home.path("real"), home.path("link")).unwrap();
    let meta = codex("session_meta", &json!({"cwd": home.path("link")}));
    home.write(".codex/sessions/rollout-a.jsonl", lines(&[meta]), 0);
    let wanted = ListFilter { agent: None, workspace: Some(home.path("real")), limit: 9 };
    assert_eq!(home.sessions.list(&wanted, now()).len(), 1);
}
