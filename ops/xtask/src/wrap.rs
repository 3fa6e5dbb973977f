//! Wraps comment lines that are too wide, which rustfmt leaves alone.

use crate::tidy::COLUMNS_MAX;

/// Returns the source with each wide comment line wrapped at a space.
///
/// The overflow moves to the start of the next line of the same paragraph, or gets a new line.
/// Code, code blocks, tables and lines with a link are unchanged.
#[must_use]
pub fn comments(source: &str) -> String {
    let mut result = String::with_capacity(source.len());
    let mut inside_code = false;
    let mut overflow: Option<Overflow> = None;
    for line in source.lines() {
        let mut line = line.to_owned();
        if let Some(rest) = overflow.take() {
            if continues(&line, &rest) {
                line =
                    format!("{}{} {}", rest.prefix, rest.words, line[rest.prefix.len()..].trim());
            } else {
                overflow = push_wrapped(&mut result, rest.line());
                while let Some(rest) = overflow.take() {
                    overflow = push_wrapped(&mut result, rest.line());
                }
            }
        }
        if comment(&line).is_some_and(|(_, text)| text.starts_with("```")) {
            inside_code = !inside_code;
        }
        let keep = inside_code || comment(&line).is_none_or(|(_, text)| text.starts_with('|'));
        if keep || line.contains("://") {
            push(&mut result, &line);
        } else {
            overflow = push_wrapped(&mut result, line);
        }
    }
    while let Some(rest) = overflow.take() {
        overflow = push_wrapped(&mut result, rest.line());
    }
    if source.ends_with('\n') || source.is_empty() {
        return result;
    }
    result.trim_end_matches('\n').to_owned()
}

/// The words that did not fit on a line.
#[derive(Debug)]
struct Overflow {
    /// The indentation and comment marker of the next line.
    prefix: String,
    words: String,
}

impl Overflow {
    fn line(&self) -> String {
        format!("{}{}", self.prefix, self.words)
    }
}

/// Splits a comment line into its prefix (`    /// `) and its text.
fn comment(line: &str) -> Option<(&str, &str)> {
    let marker = line.trim_start();
    let marker = ["//! ", "/// ", "// "].into_iter().find(|start| marker.starts_with(start))?;
    let start = line.len() - line.trim_start().len() + marker.len();
    let text = line.get(start..)?;
    Some((line.get(..start)?, text))
}

/// Returns the prefix of a paragraph's further lines. Those of a list item are indented.
fn continuation_prefix(prefix: &str, text: &str) -> String {
    let words = text.trim_start();
    let indent = text.len() - words.len();
    let item = words.starts_with("- ") || words.starts_with("* ");
    let number = words.trim_start_matches(|c: char| c.is_ascii_digit());
    let number = if number.len() < words.len() && number.starts_with(". ") {
        words.len() - number.len() + 2
    } else {
        0
    };
    format!("{prefix}{}", " ".repeat(indent + if item { 2 } else { number }))
}

/// Returns whether a line continues the paragraph of the overflow.
fn continues(line: &str, rest: &Overflow) -> bool {
    line.strip_prefix(&rest.prefix).is_some_and(|text| {
        text.starts_with(|c: char| c.is_alphanumeric() || "`\"'([".contains(c))
            && continuation_prefix(&rest.prefix, text) == rest.prefix
    })
}

/// Writes as much of the line as fits, and returns the rest.
fn push_wrapped(result: &mut String, line: String) -> Option<Overflow> {
    let Some((prefix, text)) = comment(&line) else {
        push(result, &line);
        return None;
    };
    let limit = line.char_indices().nth(COLUMNS_MAX).map(|(at, _)| at);
    // A line is never wrapped within the indentation of a list item.
    let first_word = prefix.len() + text.len() - text.trim_start().len();
    let cut = limit
        .and_then(|limit| line.get(..=limit).or_else(|| line.get(..limit))?.rfind(' '))
        .filter(|cut| *cut > continuation_prefix(prefix, text).len().max(first_word));
    let Some(cut) = cut else {
        push(result, &line);
        return None;
    };
    push(result, line[..cut].trim_end());
    Some(Overflow {
        prefix: continuation_prefix(prefix, text),
        words: line[cut..].trim().to_owned(),
    })
}

fn push(result: &mut String, line: &str) {
    result.push_str(line);
    result.push('\n');
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(count: usize) -> String {
        vec!["word"; count].join(" ")
    }

    #[test]
    fn short_comments_and_code_are_unchanged() {
        let source = format!("//! {}\nlet x = \"{}\";\n", words(19), words(40));
        assert_eq!(comments(&source), source);
    }

    #[test]
    fn overflow_joins_the_next_line() {
        let source = format!("    /// {} end\n    /// goes on\n    fn f() {{}}\n", words(18));
        let expected = format!("    /// {}\n    /// end goes on\n    fn f() {{}}\n", words(18));
        assert_eq!(comments(&source), expected);
    }

    #[test]
    fn overflow_at_the_end_of_a_paragraph_gets_a_new_line() {
        let source = format!("// {} end\n// - item\n", words(19));
        assert_eq!(comments(&source), format!("// {}\n// end\n// - item\n", words(19)));
        let source = format!("//! {} end\n//!\n//! next\n", words(19));
        assert_eq!(comments(&source), format!("//! {}\n//! end\n//!\n//! next\n", words(19)));
    }

    #[test]
    fn list_items_are_indented_and_wrapped_repeatedly() {
        let source = format!("/// - {}\n", words(45));
        for line in comments(&source).lines() {
            assert!(line.chars().count() <= COLUMNS_MAX, "{line}");
        }
        let source = format!("/// 1. {} end\n", words(19));
        assert_eq!(comments(&source), format!("/// 1. {}\n///    word end\n", words(18)));
    }

    #[test]
    fn code_blocks_and_tables_and_links_stay() {
        let wide = words(30);
        let source = format!(
            "//! ```\n//! {wide}\n//! ```\n//! | {wide} |\n//! https://example.org {wide}\n"
        );
        assert_eq!(comments(&source), source);
    }
}
