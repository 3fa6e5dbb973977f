//! Runs a node under strace, and reads its trace.

use std::path::Path;

use anyhow::Context as _;

use super::{Quantity, Totals};

/// Returns the command line that starts strace. The shell only puts the process id into the name of
/// the trace, and `-D` leaves that id to the node.
pub(super) fn launcher(folder: &Path) -> Vec<String> {
    let script = r#"exec strace -D -f -qq -y -s 0 -e signal=none -e status=successful,failed \
        -o "$0/strace.$$" "$@""#;
    vec!["sh".to_owned(), "-c".to_owned(), script.to_owned(), folder.display().to_string()]
}

/// Returns the counts since the start of the node.
pub(super) fn totals(folder: &Path, process: u32) -> anyhow::Result<Totals> {
    let trace = folder.join(format!("strace.{process}"));
    let trace = std::fs::read_to_string(&trace).with_context(|| trace.display().to_string())?;
    Ok(parse(&trace))
}

/// Returns the counts of a trace that has one line for each call.
fn parse(trace: &str) -> Totals {
    let calls = trace.lines().map(|_| 1).sum();
    let bytes = trace.lines().filter_map(bytes_written).sum();
    Totals::from([(Quantity::SystemCalls, calls), (Quantity::Bytes, bytes)])
}

/// Returns the bytes that a call has written to a file, as opposed to a socket or a pipe.
fn bytes_written(line: &str) -> Option<u64> {
    let (call, arguments) = line.split_once('(')?;
    let (_, target) = arguments.split_once('<')?;
    let (_, result) = line.rsplit_once("= ")?;
    let is_file_write = call.contains("write") && target.starts_with('/');
    if is_file_write { result.parse().ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::{Quantity, Totals, parse};

    #[test]
    fn only_successful_writes_to_files_count_as_bytes() {
        let trace = "7 write(9</data/log/4.log>, \"\"..., 400) = 400\n\
            8 pwrite64(5</data/log.mark>, \"\"..., 24, 0) = 24\n\
            7 writev(3<socket:[81]>, [...], 2) = 300\n\
            7 write(4<anon_inode:[eventfd]>, \"\"..., 8) = 8\n\
            7 read(9</data/token>, \"\"..., 64) = 64\n\
            7 write(9</data/log/4.log>, \"\"..., 1) = -1 ENOSPC (No space left on device)\n";
        let expected = Totals::from([(Quantity::SystemCalls, 6), (Quantity::Bytes, 424)]);
        assert_eq!(parse(trace), expected);
    }
}
