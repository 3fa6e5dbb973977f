//! Picks the line that says why a program has failed.

/// Returns the last line such as `TypeError: …`, or else the last one. Runtimes print a stack and
/// their version after the error, and argument parsers their usage.
pub(crate) fn of(errors: &str) -> &str {
    let names_error = |line: &&str| {
        let label = line.split_once(": ").map_or("", |(label, _)| label);
        let name = label.split(" [").next().unwrap_or_default();
        !name.contains(' ') && name.to_lowercase().ends_with("error")
    };
    let mut lines = errors.trim().lines().rev().map(str::trim);
    lines.clone().find(names_error).or_else(|| lines.next()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_comes_before_a_stack_or_a_usage() {
        for (errors, line) in [
            (
                "  throw new Error(\nError: no binary\n    at f: 1\n\nNode.js v20\n",
                "Error: no binary",
            ),
            ("Error [ERR_X]: a\r\nNode.js v20", "Error [ERR_X]: a"),
            ("error: unexpected argument\n\nFor more, try '--help'.", "error: unexpected argument"),
            ("warning: an error: a\nlogin expired", "login expired"),
            ("", ""),
        ] {
            assert_eq!(of(errors), line);
        }
    }
}
