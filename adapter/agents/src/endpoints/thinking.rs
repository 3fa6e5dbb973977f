//! Separates a leading `<think>…</think>` from a streamed answer.
//!
//! Some servers leave a model's reasoning in `content`. Tags later in an answer are ordinary text.

use std::mem;

const OPEN: &str = "<think>";
const CLOSE: &str = "</think>";

/// The state of the separation. Tags may be split across chunks.
#[derive(Default)]
pub(super) struct Splitter {
    phase: Phase,
    /// Content whose role is not known yet.
    held: String,
}

#[derive(Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Start,
    Thinking,
    /// The white space between the closing tag and the answer.
    Gap,
    Answer,
}

impl Splitter {
    /// Takes a chunk of content. Appends finished reasoning to `thought`, and returns answer text.
    pub(super) fn push(&mut self, chunk: &str, thought: &mut String) -> String {
        let mut searched = self.held.len().saturating_sub(CLOSE.len());
        self.held.push_str(chunk);
        if self.phase == Phase::Start {
            let start = self.held.trim_start();
            if let Some(rest) = start.strip_prefix(OPEN) {
                self.held = rest.to_owned();
                self.phase = Phase::Thinking;
                searched = 0;
            } else if !OPEN.starts_with(start) {
                self.phase = Phase::Answer;
            }
        }
        let tail = self.held.get(self.held.floor_char_boundary(searched)..).unwrap_or_default();
        if self.phase == Phase::Thinking
            && tail.contains(CLOSE)
            && let Some((reasoning, rest)) = self.held.split_once(CLOSE)
        {
            thought.push_str(reasoning.trim());
            self.held = rest.to_owned();
            self.phase = Phase::Gap;
        }
        if self.phase == Phase::Gap {
            self.held = self.held.trim_start().to_owned();
            if !self.held.is_empty() {
                self.phase = Phase::Answer;
            }
        }
        if self.phase == Phase::Answer { mem::take(&mut self.held) } else { String::new() }
    }

    /// Returns the content that is still held when the stream ends, such as an unclosed tag's.
    pub(super) fn finish(&mut self) -> String {
        mem::take(&mut self.held).trim().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngSeed};

    use super::*;

    proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(8), ..Config::default() })]

        #[test]
        fn chunk_boundaries_do_not_matter(sizes in prop::collection::vec(1..9_usize, 60)) {
            for (content, expected) in [
                ("\n<think>\n想一想 a < b\n</think>\n\nü </think>", ("想一想 a < b", "ü </think>")),
                ("<think></think>ok", ("", "ok")),
                ("use <think>x</think>", ("", "use <think>x</think>")),
                (" <thin ice", ("", " <thin ice")),
                ("<", ("", "<")),
                ("<think>never closed", ("", "never closed")),
            ] {
                let mut splitter = Splitter::default();
                let mut letters = content.chars();
                let mut thought = String::new();
                let mut answer = String::new();
                for size in &sizes {
                    let chunk: String = letters.by_ref().take(*size).collect();
                    answer.push_str(&splitter.push(&chunk, &mut thought));
                }
                answer.push_str(&splitter.finish());
                prop_assert_eq!((thought.as_str(), answer.as_str()), expected);
            }
        }
    }
}
