//! Recognises lines that hold only tool output, without parsing them.
//!
//! Tool output is most of a session file and is never searched. Every marker contains an unescaped
//! quote, which cannot occur inside a JSON string, or only forces a line to be parsed.

use aho_corasick::packed::Searcher;

/// The byte patterns that identify tool output in one agent's format.
#[derive(Debug)]
pub struct ToolOutput {
    /// `None` on processors without SIMD, where parsing is as fast.
    markers: Option<Searcher>,
}

impl ToolOutput {
    /// A line is tool output if it has `output`, has `record` exactly once, and has none of
    /// `messages`. `record` detects two records on one line, as a crash leaves them.
    pub fn new(output: &str, record: &str, messages: &[&str]) -> Self {
        Self { markers: Searcher::new([output, record].iter().chain(messages)) }
    }

    /// Returns true only if the line certainly has no message.
    pub fn is_all_of(&self, line: &[u8]) -> bool {
        let mut has_output = false;
        let mut records = 0;
        for found in self.markers.iter().flat_map(|markers| markers.find_iter(line)) {
            match found.pattern().as_usize() {
                0 => has_output = true,
                1 => records += 1,
                _ => return false,
            }
        }
        has_output && records == 1
    }
}
