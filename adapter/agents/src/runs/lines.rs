//! Reads an agent's output line by line, with a size limit.

use tokio::io::{AsyncBufRead, AsyncBufReadExt as _};

/// Longer lines are skipped, unless the run cannot continue without them.
pub(super) const LINE_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The length of the start of such a line that is kept to tell its kind.
const HEAD_BYTES: usize = 128;

/// A line over the limit that is a response to nexus, or a request that needs its answer.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Oversized;

/// A line reader that is safe to cancel: a partial line stays buffered.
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
    pub(super) async fn next(&mut self) -> Option<Result<String, Oversized>> {
        loop {
            // A flood of output is always ready, and would starve other futures.
            tokio::task::coop::consume_budget().await;
            let chunk = self.from.fill_buf().await.unwrap_or_default();
            if chunk.is_empty() {
                return self.take().filter(|line| line.as_deref() != Ok(""));
            }
            let end = chunk.iter().position(|byte| *byte == b'\n');
            let part = chunk.get(..end.unwrap_or(chunk.len())).unwrap_or_default();
            if !self.is_too_long && self.line.len() + part.len() > LINE_BYTES_MAX {
                self.is_too_long = true;
                self.line = self.line.iter().chain(part).take(HEAD_BYTES).copied().collect();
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

    /// Takes the line that has ended, unless it is too long and can be skipped.
    fn take(&mut self) -> Option<Result<String, Oversized>> {
        let line = String::from_utf8_lossy(&std::mem::take(&mut self.line)).into_owned();
        if std::mem::take(&mut self.is_too_long) {
            return is_awaited(&line).then_some(Err(Oversized));
        }
        Some(Ok(line))
    }
}

/// Returns whether a line starts like a JSON-RPC message with an id, or like a control message.
fn is_awaited(head: &str) -> bool {
    let head = head.replacen(r#""jsonrpc":"2.0","#, "", 1);
    let envelope = head.split("\"params\":").next().unwrap_or_default();
    head.starts_with(r#"{"id":"#)
        || head.starts_with(r#"{"type":"control_"#)
        || (head.starts_with(r#"{"method":"#) && envelope.contains(r#""id":"#))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn overlong_output_line_is_skipped() {
        let mut text = b"one\r\n\n".to_vec();
        text.resize(text.len() + LINE_BYTES_MAX + 1, b'x');
        text.extend(b"\ntwo\nthree");
        let mut lines = Lines::new(tokio::io::BufReader::new(text.as_slice()));
        let mut all = Vec::new();
        while let Some(line) = lines.next().await {
            all.push(line.unwrap());
        }
        assert_eq!(all, ["one\r", "", "two", "three"]);
    }

    #[test]
    fn json_rpc_2_messages_with_an_id_are_awaited() {
        assert!(is_awaited(r#"{"jsonrpc":"2.0","id":3,"method":"session/request_permission","#));
        assert!(!is_awaited(r#"{"jsonrpc":"2.0","method":"session/update","params":{"id":"#));
    }

    #[tokio::test]
    async fn line_limit_is_sixteen_mebibytes() {
        for (bytes, is_read) in [(16 << 20, true), ((16 << 20) + 1, false)] {
            let text = vec![b'x'; bytes];
            let line = Lines::new(text.as_slice()).next().await;
            assert_eq!(line.map(|line| line.unwrap().len()), is_read.then_some(bytes));
        }
    }
}
