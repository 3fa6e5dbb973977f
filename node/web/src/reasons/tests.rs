//! Tests of the catalogue of reasons, and of its coverage of the code that writes them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};

use super::catalogue::{Group, Pattern, TEMPLATES, chinese_lines};
use super::{brief, if_generated, plain, render};
use crate::strings::Language;

const SOURCES: &str = include_str!("sources.txt");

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

/// Returns the string literals of Rust code, except raw ones and those of tests and logs.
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
    let pairs = pieces.windows(2).step_by(2).filter(|pair| !pair[0].contains("tracing::"));
    pairs.map(|pair| pair[1].replace('\0', "\"")).collect()
}

/// Returns whether the catalogue has each phrase of a literal, which may be a part of a reason.
fn is_translated(literal: &str) -> bool {
    // An error's field is not a part of its message.
    let field = literal.split_once(": ").filter(|(name, _)| name.chars().all(char::is_alphabetic));
    let pattern = Pattern::new(field.map_or(literal, |(_, message)| message));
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
    let example = |pattern: &Pattern, reason: &str| {
        pattern.fill(|name| {
            let is_reason = name.starts_with("why") || name.starts_with("fix");
            if is_reason { reason.to_owned() } else { format!("<{name}>") }
        })
    };
    let unquoted = |text: String| text.replace(['“', '”'], "");
    for template in TEMPLATES.iter() {
        let english = example(&template.english, "it was reassigned");
        let expected = example(&template.chinese, "任务已重新指派");
        assert_eq!(names(&template.english), names(&template.chinese), "{english}");
        assert!(!expected.is_ascii(), "{english}");
        let is_line = template.group == Group::Line;
        let translated = if is_line { chinese_lines(&english) } else { chinese(&english) };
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
    assert_eq!(brief("No machine has a. Run `b`, or `c`.").0, "<bdi>No machine has a.</bdi>");
    assert_eq!(brief("No machine starts a: run `b`.").0, "<bdi>No machine starts a</bdi>");
    assert_eq!(brief("The check `a` failed.").0, "<bdi>The check <code>a</code> failed.</bdi>");
    let reason = "Its agent needs approval to continue: see `nexus inbox`.";
    let short = Language::Chinese.sync_scope(|| brief(reason));
    assert_eq!(short.0, "<bdi>智能体需要批准才能继续</bdi>");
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
        text in r"(on ü: |the agent failed: |title|, | \(|\)|`|ü|<i>|\{why\}|\n){0,12}"
    ) {
        let html = Language::Chinese.sync_scope(|| render(&text)).0;
        prop_assert_eq!(html.matches('ü').count(), text.matches('ü').count());
        prop_assert!(!html.contains("<i>"));
    }
}
