//! Lines of a program's output, of which none is too long for us.

use tokio::io::{AsyncBufRead, AsyncBufReadExt as _};

/// Longer lines are passed over: no program says something of use in them.
const LINE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Reads lines; what was read stays here when nobody waits any longer.
#[derive(Debug)]
pub(super) struct Lines<R> {
    from: R,
    line: Vec<u8>,
    is_too_long: bool,
}

impl<R: AsyncBufRead + Unpin> Lines<R> {
    pub(super) fn new(from: R) -> Self {
        Self { from, line: Vec::new(), is_too_long: false }
    }

    /// Returns the next line; none at the end, or when reading fails.
    pub(super) async fn next(&mut self) -> Option<String> {
        loop {
            // A flood is always there to be read, and would keep everything else from its turn.
            tokio::task::coop::consume_budget().await;
            let chunk = self.from.fill_buf().await.unwrap_or_default();
            if chunk.is_empty() {
                return self.take().filter(|line| !line.is_empty());
            }
            let end = chunk.iter().position(|byte| *byte == b'\n');
            let part = chunk.get(..end.unwrap_or(chunk.len())).unwrap_or_default();
            if self.line.len() + part.len() > LINE_BYTES_MAX {
                self.is_too_long = true;
                self.line = Vec::new();
            }
            if !self.is_too_long {
                self.line.extend_from_slice(part);
            }
            let used = part.len() + usize::from(end.is_some());
            self.from.consume(used);
            if end.is_some()
                && let Some(line) = self.take()
            {
                return Some(line);
            }
        }
    }

    /// Takes the line that has ended, unless it was too long.
    fn take(&mut self) -> Option<String> {
        let line = std::mem::take(&mut self.line);
        let is_too_long = std::mem::take(&mut self.is_too_long);
        (!is_too_long).then(|| String::from_utf8_lossy(&line).into_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_line_that_is_too_long_is_passed_over() {
        let mut text = b"one\r\n\n".to_vec();
        text.resize(text.len() + LINE_BYTES_MAX + 1, b'x');
        text.extend(b"\ntwo\nthree");
        let mut lines = Lines::new(tokio::io::BufReader::new(text.as_slice()));
        let mut all = Vec::new();
        while let Some(line) = lines.next().await {
            all.push(line);
        }
        assert_eq!(all, ["one\r", "", "two", "three"]);
    }

    #[tokio::test]
    async fn a_line_of_sixteen_mebibytes_is_read_and_no_longer_one() {
        for (bytes, is_read) in [(16 << 20, true), ((16 << 20) + 1, false)] {
            let text = vec![b'x'; bytes];
            let line = Lines::new(text.as_slice()).next().await;
            assert_eq!(line.map(|line| line.len()), is_read.then_some(bytes));
        }
    }
}
