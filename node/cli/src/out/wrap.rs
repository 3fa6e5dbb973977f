//! Wraps prose at word boundaries.

/// Wraps each line to `width`, and indents its continuations by `indent`. Words and code in
/// backticks are never broken, so that they can be copied.
pub(super) fn wrap(text: &str, width: usize, indent: usize) -> String {
    text.split('\n').map(|line| wrap_line(line, width, indent)).collect::<Vec<_>>().join("\n")
}

fn wrap_line(line: &str, width: usize, indent: usize) -> String {
    let indent = indent.max(line.chars().take_while(|letter| *letter == ' ').count());
    let mut is_code = false;
    let words = line.split(|letter: char| {
        is_code ^= letter == '`';
        letter == ' ' && !is_code
    });
    let mut wrapped = String::new();
    let mut column = 0;
    for (index, word) in words.enumerate() {
        let length = word.chars().count();
        if column > indent && column + length >= width {
            wrapped.push('\n');
            wrapped.push_str(&" ".repeat(indent));
            column = indent;
        } else if index > 0 {
            wrapped.push(' ');
            column += 1;
        }
        wrapped.push_str(word);
        column += length;
    }
    wrapped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_break_between_words_but_not_in_code() {
        assert_eq!(wrap("one two three", 7, 0), "one two\nthree");
        assert_eq!(wrap("ok  run `nexus up` now", 12, 4), "ok  run\n    `nexus up`\n    now");
        assert_eq!(wrap("\n  one two", 7, 0), "\n  one\n  two");
    }
}
