//! Tests of the catalogue of reasons, and of its coverage of the code that writes them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use nexus_contract::board::{Wait, WorkerWait};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};

use super::catalogue::{OWN, Pattern, TEMPLATES, parse};
use super::{brief, event, if_generated, notice, plain, render, settings, waiting};
use crate::strings::Language;

const SOURCES: &str = include_str!("sources.txt");
/// The code before the text of an invariant, a lint's exception or a job's name.
const INTERNAL: [&str; 5] =
    [".expect(", "Impossible { what:", ", reason =", ".blocking(", ".misnamed("];

fn chinese(text: &str) -> String {
    Language::Chinese.sync_scope(|| plain(text))
}

/// Returns the lines of `sources.txt` that start with a marker, without it.
fn listed(marker: &'static str) -> impl Iterator<Item = &'static str> {
    SOURCES.lines().filter_map(move |line| line.strip_prefix(marker))
}

fn files(path: PathBuf) -> Vec<PathBuf> {
    if listed("skip ").any(|skipped| path.ends_with(skipped)) {
        Vec::new()
    } else if path.is_dir() {
        std::fs::read_dir(path).unwrap().flat_map(|entry| files(entry.unwrap().path())).collect()
    } else {
        vec![path]
    }
}

/// Returns the string literals of Rust code, except raw ones and those that no user reads.
fn literals(source: &str) -> Vec<String> {
    let source = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let lines = source.lines().map(str::trim_start).filter(|line| !line.starts_with("//"));
    let mut code = lines.collect::<Vec<_>>().join("\n");
    while let Some((before, raw)) = code.split_once("r#\"") {
        code = format!("{before}{}", raw.split_once("\"#").unwrap().1);
    }
    for removed in ["\\\\", "\\\n", "'\"'"] {
        code = code.replace(removed, "");
    }
    // An escaped quote does not end a literal.
    let code = code.replace("\\\"", "\0");
    let pieces: Vec<_> = code.split('"').collect();
    let is_internal = |before: &str| {
        before.contains("tracing::") || INTERNAL.iter().any(|it| before.trim_end().ends_with(it))
    };
    let pairs = pieces.windows(2).step_by(2).filter(|pair| !is_internal(pair[0]));
    pairs.map(|pair| pair[1].replace('\0', "\"")).collect()
}

/// Returns whether the catalogue has each phrase of a literal, which may be a part of a reason.
fn is_translated(literal: &str) -> bool {
    // An error's field is not a part of its message.
    let field = literal.split_once(": ").filter(|(name, _)| name.chars().all(char::is_alphabetic));
    let message = field.map_or(literal, |(_, message)| message);
    // A template may have a placeholder where the literal has a number.
    let has_letter = |text: String| text.contains(|it: char| it.is_ascii_alphabetic());
    if parse(message, OWN).is_some_and(|whole| !has_letter(whole.chinese())) {
        return true;
    }
    let pattern = Pattern::new(message);
    let phrases = pattern.wording().map(|it| it.trim_matches(|c: char| !c.is_alphabetic()));
    phrases.filter(|phrase| phrase.contains(' ')).all(|phrase| {
        TEMPLATES.iter().flat_map(|it| it.english.wording()).any(|known| known.contains(phrase))
    })
}

#[test]
fn every_reason_in_the_code_has_a_translation() {
    let mut missing = Vec::new();
    for file in listed("scan ").flat_map(|path| files(Path::new("../..").join(path))) {
        for literal in literals(&std::fs::read_to_string(&file).unwrap()) {
            let is_exempt = listed("- ").any(|start| literal.trim_start().starts_with(start));
            if !is_exempt && !is_translated(&literal) {
                missing.push(format!("{}: {literal}", file.display()));
            }
        }
    }
    let fix = "translate these in strings/reasons/, or exempt them in reasons/sources.txt";
    assert!(missing.is_empty(), "{fix}:\n{}", missing.join("\n"));
}

#[test]
fn reworded_reason_counts_as_untranslated() {
    let found = literals("// \"a b\"\nf(\"{name} went \\\n    offline\", \"{name} went away\");");
    assert_eq!(found.iter().map(|it| is_translated(it)).collect::<Vec<_>>(), [true, false]);
}

#[test]
fn every_template_is_found_and_keeps_its_values() {
    let names = |pattern: &Pattern| -> BTreeSet<String> {
        pattern.parts.iter().map(|(name, _)| name.clone()).collect()
    };
    let example = |pattern: &Pattern, reason: &str, term: &str| {
        pattern.fill(|name| match name.trim_end_matches(char::is_numeric) {
            "why" | "fix" => reason.to_owned(),
            "term" => term.to_owned(),
            _ => format!("<{name}>"),
        })
    };
    let unquoted = |text: String| text.replace(['“', '”'], "");
    for template in TEMPLATES.iter() {
        let english = example(&template.english, "it was reassigned", "unset");
        let expected = example(&template.chinese, "任务已重新指派", "未设置");
        assert_eq!(names(&template.english), names(&template.chinese), "{english}");
        assert!(!expected.is_ascii(), "{english}");
        let groups = if OWN.contains(&template.group) { OWN } else { &[template.group] };
        let translated = parse(&english, groups).map(|it| it.chinese()).unwrap_or_default();
        assert_eq!(unquoted(translated), unquoted(expected), "{english}");
        assert_eq!(plain(&english), english);
    }
}

#[test]
fn nested_reasons_are_translated_and_output_is_quoted() {
    assert_eq!(
        chinese("two owners failed to finish it (it was cancelled: it was reassigned)"),
        "两位负责人均未能完成（任务已取消：“it was reassigned”）"
    );
    assert_eq!(
        chinese("the agent failed: the run reached its time limit"),
        "智能体运行失败：运行已达到时间上限"
    );
    assert_eq!(chinese("on desk: fatal: bad object"), "在 desk 上：“fatal: bad object”");
    assert_eq!(chinese("assigned it to lap, which resumes it"), "将任务指派给 lap 继续处理");
}

#[test]
fn request_to_prompt_an_agent_keeps_all_its_values() {
    assert_eq!(
        chinese("codex:a wants to send a prompt to claude on desk, in a new session: \"a on b\""),
        "codex:a 想向 claude 发送提示词（机器 desk，新会话）：\"a on b\""
    );
}

#[test]
fn notes_of_a_workspace_are_translated_in_a_row() {
    assert_eq!(
        chinese(
            "No files were changed. git could not add these files: a.rs, b and 3 more. \
             Uncommitted files were saved in /x."
        )
        .replace(' ', ""),
        "没有修改任何文件。git无法添加这些文件：a.rs、b和另外3个。未提交的文件已保存到/x。"
    );
}

#[test]
fn submission_of_an_offer_is_translated_with_all_its_notes() {
    let text = "The changes are on the branch b on desk: commit 1, based on 2. Work that is not in \
                the commit: stash@{0}, the branch side. nexus neither signed the commit nor ran \
                commit hooks; after `nexus repo add` it does.";
    let expected = "改动位于 desk 上的分支 b：提交 1，基于 2。\
                    未包含在提交中的改动：stash@{0}、分支 side。\
                    nexus 没有为提交签名，也没有运行提交钩子；运行 `nexus repo add` 之后才会这样做。";
    assert_eq!(chinese(text), expected);
    assert_eq!(Language::Chinese.sync_scope(|| if_generated(text)), expected);
}

#[test]
fn changed_settings_keep_their_commands() {
    let change = "check: `a, b\n    land: pr (was push)` (was unset)\nland: pr (was merge)";
    let shown = Language::Chinese.sync_scope(|| settings(change));
    assert!(
        shown.starts_with("检查命令：`a, b\n    land: pr (was push)`（原为 未设置）"),
        "{shown}"
    );
    assert!(shown.ends_with("\n合入方式：创建拉取请求（原为 在集群中合并）"), "{shown}");
    assert_eq!(settings(change), change);
}

#[test]
fn details_of_an_event_are_translated_only_for_their_action() {
    let shown = |action, detail| Language::Chinese.sync_scope(|| event(action, detail));
    assert_eq!(
        shown("agents.allow", "may read, send with codex in /srv/a"),
        "可以查看会话、发送提示词（仅限 codex，文件夹 /srv/a）"
    );
    assert_eq!(shown("principle.adopt", "may read"), "may read");
}

#[test]
fn outcome_of_a_meeting_keeps_the_words_of_its_members() {
    let text = "No decision: the time ran out.\n\nThe last draft: it is busy\n\n\
                - a.b objects: not registered\n- c did not answer.";
    assert_eq!(
        Language::Chinese.sync_scope(|| notice(text)),
        "未形成决定：时间已用完。\n\n最后的草案：it is busy\n\n- a.b 反对：not registered\n- c 没有回答。"
    );
}

#[test]
fn unknown_reasons_and_words_of_people_are_unchanged() {
    for text in ["", "a new reason, from a newer worker (18)", "{why}"] {
        assert_eq!(chinese(text), text);
    }
    assert_eq!(chinese("it was cancelled: a, b or c; d"), "任务已取消：“a, b or c; d”");
    for text in ["on Monday: retry", "title", "task 7 does not exist"] {
        assert_eq!(Language::Chinese.sync_scope(|| if_generated(text)), text);
    }
}

#[test]
fn reason_is_capitalized_unless_it_starts_with_a_name() {
    assert_eq!(render("it depends on task 8").0, "<bdi>It depends on task 8</bdi>");
    assert_eq!(render("desk is offline").0, "<bdi>desk is offline</bdi>");
}

#[test]
fn short_reason_keeps_the_cause_and_omits_the_command() {
    assert_eq!(brief("No machine has a. Run `nexus b`.").0, "<bdi>No machine has a.</bdi>");
    assert_eq!(brief("No machine starts a: run `nexus b`.").0, "<bdi>No machine starts a</bdi>");
    assert_eq!(brief("The check `a` failed.").0, "<bdi>The check <code>a</code> failed.</bdi>");
    assert_eq!(brief("Failure: `a` failed").0, "<bdi>Failure: <code>a</code> failed</bdi>");
    let short = brief(&waiting::chinese("1", &Wait::Approval));
    assert_eq!(short.0, "<bdi>智能体需要批准才能继续</bdi>");
}

#[test]
fn reason_for_waiting_keeps_names_and_translates_errors() {
    let shown = |wait| Language::Chinese.sync_scope(|| waiting::chinese("1", &wait));
    let machines = vec!["black and white".to_owned(), "none".to_owned()];
    assert_eq!(
        shown(Wait::Worker(WorkerWait::Offline { machines })),
        "工作机均已离线：请唤醒或启动 black and white 或 none。"
    );
    assert_eq!(
        shown(Wait::Retrying { error: "on desk: fatal: bad object".to_owned() }),
        "以下问题解决后会自动继续：在 desk 上：“fatal: bad object”。"
    );
}

#[test]
fn deeply_nested_reason_loses_nothing() {
    assert_eq!(chinese(&"on desk: ".repeat(1_000)).matches("desk").count(), 1_000);
}

proptest! {
    #![proptest_config(Config {
        rng_seed: RngSeed::Fixed(46),
        failure_persistence: None,
        ..Config::default()
    })]

    #[test]
    fn any_text_keeps_its_values_and_is_escaped(
        text in r"(on ü: |the agent failed: |title|\. |, | \(|\)|`|ü|<i>|\{why\}|\n){0,12}"
    ) {
        let html = Language::Chinese.sync_scope(|| render(&text)).0;
        prop_assert_eq!(html.matches('ü').count(), text.matches('ü').count());
        prop_assert!(!html.contains("<i>"));
    }
}
