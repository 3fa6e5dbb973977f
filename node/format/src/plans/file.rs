//! The plain text in which a person reads and edits a plan.
//!
//! The numbers of subtasks are labels, so that removing or moving one changes no dependency.

use nexus_contract::board::Subtask;
use nexus_domain::limits::plans::SUBTASKS_MAX;

/// The explanation at the top of a file that a person edits.
pub const HELP: &str = "\
# Change, add or remove subtasks. Saving and closing this file starts them.
# To start nothing, delete all subtasks.
#
# Subtask 7: TITLE    starts a subtask; any unused number will do
# Repository: NAME    optional
# After: 1, 2         optional: the subtasks that it builds on
# Criterion: TEXT     optional, repeatable
#
# Other lines below a title are its description, even if they start with #.
";

/// The meaning of a line. A backslash at its start makes it text.
enum Line<'a> {
    Title {
        label: &'a str,
        title: &'a str,
    },
    Repository(&'a str),
    After(&'a str),
    Criterion(&'a str),
    Text(&'a str),
    /// A dependency without its colon, or else text.
    Unclear,
}

impl<'a> Line<'a> {
    fn read(line: &'a str) -> Self {
        if let Some(text) = line.strip_prefix('\\') {
            return Self::Text(text);
        }
        let Some((key, value)) = line.split_once([':', '：']) else {
            return if lacks_colon(line) { Self::Unclear } else { Self::Text(line) };
        };
        // The closing marks of `**After:** 1` follow the colon.
        let closing = ["**", "__"].into_iter().find(|it| key.matches(it).count() == 1);
        let value = closing.and_then(|it| value.strip_prefix(it)).unwrap_or(value).trim();
        let key = without_markdown(key);
        let (name, label) = key.split_at(key.trim_end_matches(char::is_numeric).len());
        match name.trim_end_matches([' ', '#']).to_lowercase().as_str() {
            "subtask" => Self::Title { label, title: value },
            "repository" | "repo" | "project" if label.is_empty() => Self::Repository(value),
            "after" | "depends on" | "dependencies" | "blocked by" if label.is_empty() => {
                Self::After(value)
            }
            "criterion" | "criteria" | "acceptance criterion" | "acceptance criteria"
                if !value.is_empty() =>
            {
                Self::Criterion(value)
            }
            _ => Self::Text(line),
        }
    }
}

/// Removes the marks of a list item, a heading and emphasis. One `#` begins a comment, and stays.
fn without_markdown(key: &str) -> &str {
    let key = key.trim_start();
    let key = if key.starts_with("##") { key.trim_start_matches('#') } else { key };
    let numbered = key.trim_start_matches(|it: char| it.is_ascii_digit()).strip_prefix(['.', ')']);
    numbered.unwrap_or(key).trim_matches(|it: char| it.is_whitespace() || "-*+•_`".contains(it))
}

/// Returns the labels in a list such as `1, #2 and subtask 3`.
fn listed_labels(list: &str) -> impl Iterator<Item = &str> {
    let words = list.split([',', '，', '、', ';', ' ']).map(|it| it.trim_matches(['#', '.', '*']));
    let fillers = ["", "and", "subtask", "subtasks", "none", "-"];
    words.filter(move |word| !fillers.iter().any(|it| word.eq_ignore_ascii_case(it)))
}

/// Returns whether a line of a description is a dependency that lacks its colon, as in `After 1`.
fn lacks_colon(text: &str) -> bool {
    let line = without_markdown(text).to_lowercase();
    let list = ["after ", "depends on "].into_iter().find_map(|it| line.strip_prefix(it));
    let labels: Vec<_> = listed_labels(list.unwrap_or_default()).collect();
    !labels.is_empty() && labels.iter().all(|it| it.chars().all(char::is_numeric))
}

/// Writes subtasks in the form that [`parse`] reads.
pub fn render(subtasks: &[Subtask]) -> String {
    let mut lines = Vec::new();
    for (Subtask { title, text, criteria, project, after }, at) in subtasks.iter().zip(1_u32..) {
        let after: Vec<_> = after.iter().map(u32::to_string).collect();
        lines.push(format!("Subtask {at}: {title}"));
        lines.extend((!project.is_empty()).then(|| format!("Repository: {project}")));
        lines.extend((!after.is_empty()).then(|| format!("After: {}", after.join(", "))));
        lines.extend(criteria.iter().map(|it| format!("Criterion: {}", it.replace('\n', " "))));
        lines.extend(text.lines().map(|line| {
            let is_plain = matches!(Line::read(line), Line::Text(read) if read == line);
            if is_plain { line.to_owned() } else { format!("\\{line}") }
        }));
        lines.push(String::new());
    }
    lines.join("\n")
}

/// Returns whether each subtask's label is its position, by which the node's errors name it.
pub fn is_numbered_in_order(file: &str) -> bool {
    let lines = file.trim_start_matches('\u{feff}').lines().map(Line::read);
    let labels =
        lines.filter_map(|it| if let Line::Title { label, .. } = it { Some(label) } else { None });
    labels.zip(1_usize..).all(|(label, position)| label == position.to_string())
}

/// Reads the subtasks of a file, which may have none.
///
/// # Errors
/// If a line is invalid. The message starts with its number.
pub fn parse(file: &str) -> Result<Vec<Subtask>, String> {
    let lines = || file.trim_start_matches('\u{feff}').lines().map(Line::read).zip(1_usize..);
    let mut labels = Vec::new();
    for (line, number) in lines() {
        let Line::Title { label, title } = line else { continue };
        if title.is_empty() {
            return Err(format!(
                "line {number}: the subtask has no title: add one after the colon"
            ));
        }
        if labels.len() == SUBTASKS_MAX {
            return Err(format!("line {number}: a plan has at most {SUBTASKS_MAX} subtasks"));
        }
        if !label.is_empty() && labels.contains(&label) {
            return Err(format!("line {number}: subtask {label} exists twice: use another number"));
        }
        labels.push(label);
    }
    let mut subtasks: Vec<Subtask> = Vec::new();
    for (line, number) in lines() {
        if let Line::Title { .. } = line {
            subtasks.push(Subtask::default());
        }
        match (line, subtasks.last_mut()) {
            (Line::Text(text), None) if text.trim().is_empty() || text.starts_with('#') => {}
            (_, None) => return Err(format!("line {number}: expected \"Subtask 1: TITLE\"")),
            (Line::Unclear, Some(_)) => {
                return Err(format!(
                    "line {number}: write a dependency as \"After: 1\", or begin the line with a \
                     backslash if it is text"
                ));
            }
            (Line::Title { title, .. }, Some(last)) => last.title = title.to_owned(),
            (Line::Repository(name), Some(last)) => last.project = name.to_owned(),
            (Line::Criterion(text), Some(last)) => last.criteria.push(text.to_owned()),
            (Line::Text(text), Some(last)) => last.text.extend([text, "\n"]),
            (Line::After(list), Some(last)) => {
                for wanted in listed_labels(list) {
                    let found = labels.iter().zip(1..).find(|(label, _)| **label == wanted);
                    let (_, position) = found.ok_or_else(|| {
                        format!(
                            "line {number}: there is no subtask {wanted}: remove it from After, \
                             or begin the line with a backslash if it is text"
                        )
                    })?;
                    last.after.push(position);
                }
            }
        }
    }
    for subtask in &mut subtasks {
        subtask.text = subtask.text.trim().to_owned();
    }
    Ok(subtasks)
}

#[cfg(test)]
mod tests {
    use proptest::test_runner::{Config, RngSeed};

    use super::*;

    #[test]
    fn dependencies_follow_their_subtasks_when_others_are_removed() {
        let file = "\u{feff}Subtask 5: B\r\nafter：3\r\n\r\nSubtask 3: A\r\nSubtask: C";
        let expected = "Subtask 1: B\nAfter: 2\n\nSubtask 2: A\n\nSubtask 3: C\n";
        assert_eq!(render(&parse(file).unwrap()), expected);
        assert_eq!([file, expected].map(is_numbered_in_order), [false, true]);
        assert!(parse(HELP).unwrap().is_empty());
    }

    #[test]
    fn fields_are_read_with_the_marks_of_markdown() {
        let expected = "Subtask 1: A\n\nSubtask 2: B\nAfter: 1\n";
        for after in [
            "- After: 1",
            "  * after: #1",
            "**After:** 1",
            "- **After**: subtask 1.",
            "1. Depends on: 1",
            "After: 1\nAfter: none",
        ] {
            let file = format!("## Subtask 1: A\n- Subtask #2: B\n{after}");
            assert_eq!(render(&parse(&file).unwrap()), expected, "{after}");
        }
        let file = "Subtask 1: A\n- Repo: blog\n- Criterion: **all** pass\nAfter 2 days, retry";
        let read = "Subtask 1: A\nRepository: blog\nCriterion: **all** pass\nAfter 2 days, retry\n";
        assert_eq!(render(&parse(file).unwrap()), read);
    }

    #[test]
    fn errors_name_their_line() {
        for (file, error) in [
            ("\nAdd a cart", "line 2: expected"),
            ("Subtask 1: A\nSubtask 1: B", "line 2: subtask 1 exists twice"),
            ("Subtask 2: B\nAfter: 1", "line 2: there is no subtask 1"),
            ("Subtask 1: A\nSubtask 2: B\n- After 1", "line 3: write a dependency as"),
            ("Subtask 1: A\n- After: the deploy", "line 2: there is no subtask the"),
            ("Subtask 1: A\nSubtask 2:", "line 2: the subtask has no title"),
            (&"Subtask: A\n".repeat(500), "line 51: a plan has at most 50 subtasks"),
        ] {
            assert!(parse(file).unwrap_err().starts_with(error), "{file}");
        }
    }

    proptest::proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(46), ..Config::default() })]

        #[test]
        fn any_description_round_trips(
            text in r"([^\r]|\n|\n\\|\n#|\nSubtask 1:|\n(- )?After(:| 1)){0,20}"
        ) {
            parse(&text).ok();
            let subtask = Subtask {
                title: "api: add coupons".to_owned(),
                text: text.trim().to_owned(),
                criteria: vec!["it works".to_owned()],
                project: "shop".to_owned(),
                after: vec![2],
            };
            let subtasks = vec![subtask; 2];
            assert_eq!(parse(&format!("{HELP}\n{}", render(&subtasks))), Ok(subtasks));
        }
    }
}
