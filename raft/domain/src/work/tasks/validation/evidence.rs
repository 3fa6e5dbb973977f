//! Checks the form of evidence. The approver judges whether evidence is true; this module only
//! rejects evidence that shows nothing at all.

use alloc::string::String;

use crate::protocol::command::board::Evidence;
use crate::protocol::limits::team;
use crate::protocol::rejection::Rejection;
use crate::protocol::texts;

/// The words that make up a bare acknowledgement.
const FILLER_WORDS: &str = "a ack all complete completed do done finished good got i is it later n \
                            none now ok okay on soon sure task tbd thanks the todo understood \
                            will wip working yes";

/// The openings of a text that only announces work.
const INTENTION_PREFIXES: [&str; 7] =
    ["will ", "i will ", "i'll ", "i’ll ", "we will ", "i am going to ", "i'm going to "];

/// Chinese words of a mere acknowledgement, simplified and traditional.
const CHINESE_FILLER_WORDS: &str = "好 的 了 吧 嗯 是 行 我 已 已经 已經 都 全部 收到 明白 了解 瞭解 知道 可以 \
                                    没问题 沒問題 谢谢 謝謝 任务 任務 完成 完毕 完畢 做 完 搞定 处理 處理 正在 \
                                    进行 進行 中 马上 馬上 稍后 稍後 稍等 请 請 待定 无 無";

/// Chinese phrases that announce work. `我将` alone also introduces the object of a finished action.
const CHINESE_INTENTION_PREFIXES: &str = "我会 我會 我们会 我們會 我将会 我將會 我将要 我將要 我将尽快 我將盡快 \
                                          我马上 我馬上 我这就 我這就 我现在就 我現在就 我稍后 我稍後 我来 我來 \
                                          我打算 马上去 馬上去 马上开始 馬上開始 这就去 這就去";

/// Checks the size of the evidence.
pub(crate) fn check(evidence: &Evidence) -> Result<(), Rejection> {
    if evidence.files.len() > team::FILES_MAX {
        return Err(Rejection::invalid(
            "files",
            "must have at most 100 entries; list their folders instead",
        ));
    }
    for file in &evidence.files {
        texts::check_line("files", file, team::LINE_CHARS_MAX)?;
    }
    if evidence.diff.len() > team::DIFF_BYTES_MAX {
        return Err(Rejection::invalid(
            "diff",
            "must have at most 64 KiB; give the branch name instead",
        ));
    }
    texts::check_length("output", &evidence.output, team::OUTPUT_CHARS_MAX)
}

/// Returns whether the evidence contains more than acknowledgements and statements of intent.
pub(crate) fn shows_something(evidence: &Evidence) -> bool {
    let parts = evidence.files.iter().chain([&evidence.diff, &evidence.output]);
    let is_empty = |line: &str| is_filler(line) || is_chinese_filler(line);
    parts.flat_map(|part| part.lines()).any(|line| !is_empty(line))
}

/// Strips Chinese acknowledgements from the start of a line, until an intention or other text.
fn is_chinese_filler(line: &str) -> bool {
    let is_punctuation = |character| {
        matches!(character, '\u{3000}'..='\u{3003}' | '！' | '，' | '：' | '；' | '～' | '…' | '—')
    };
    let mut rest = line;
    while !rest.is_empty() {
        if CHINESE_INTENTION_PREFIXES.split(' ').any(|phrase| rest.starts_with(phrase)) {
            return true;
        }
        let after_filler =
            CHINESE_FILLER_WORDS.split(' ').filter_map(|filler| rest.strip_prefix(filler));
        let shorter = after_filler.min_by_key(|after| after.len());
        if let Some(shorter) = shorter.or_else(|| rest.strip_prefix(is_punctuation)) {
            rest = shorter;
            continue;
        }
        // English words and emoji may appear between the Chinese ones.
        let is_chinese =
            |character| is_punctuation(character) || matches!(character, '\u{4e00}'..='\u{9fff}');
        let (other, after) = rest.split_at(rest.find(is_chinese).unwrap_or(rest.len()));
        if other.is_empty() || !is_filler(other) {
            return false;
        }
        rest = after;
    }
    true
}

fn is_filler(text: &str) -> bool {
    let text: String = text.trim().to_ascii_lowercase();
    let is_emoji =
        |c| matches!(c, '\u{2600}'..='\u{27bf}' | '\u{fe0f}' | '\u{1f300}'..='\u{1faff}');
    let is_gap = |character: char| {
        is_emoji(character) || texts::is_blank(character) || character.is_ascii_punctuation()
    };
    let is_acknowledgement = |words: &str| {
        words
            .split(is_gap)
            .all(|word| word.is_empty() || FILLER_WORDS.split(' ').any(|filler| filler == word))
    };
    let is_intention = |begins: &&str| {
        text.split_once(begins).is_some_and(|(before, _)| is_acknowledgement(before))
    };
    is_acknowledgement(&text) || INTENTION_PREFIXES.iter().any(is_intention)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shows(output: &str) -> bool {
        shows_something(&Evidence { output: output.into(), ..Evidence::default() })
    }

    #[test]
    fn chinese_acknowledgements_are_no_evidence_from_version_7() {
        for talk in [
            "好的，我马上去做。",
            "收到！\n任务已经完成了 👍",
            "OK, 我會處理",
            "没问题，正在处理中…",
        ] {
            assert!(!shows(talk), "{talk}");
        }
        for result in
            ["已完成：12 个测试全部通过", "我将超时改为 30 秒", "好的，总和是 42", "41，我会再查"]
        {
            assert!(shows(result), "{result}");
        }
    }
}
