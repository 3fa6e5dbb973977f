//! The templates of reasons, and the parser that finds a text's template and values.
//!
//! In the files of `strings/reasons/`, an entry is an English line and then a Chinese one. Blank
//! lines and lines that start with `#` are ignored, and `\n` is a line break. When you reword a
//! stored reason, keep its old entry for the old rows.
//!
//! A value ends at the first occurrence of the wording after it. The placeholder's name, which may
//! end in a digit, gives the value's kind: see [`Kind`]. Put spaces around a time in both
//! languages, so that it is shown in the local zone.

use std::sync::LazyLock;

const FILES: [(Group, &str); 21] = [
    (Group::Reason, include_str!("../strings/reasons/plans.txt")),
    (Group::Reason, include_str!("../strings/reasons/pull_requests.txt")),
    (Group::Reason, include_str!("../strings/reasons/repositories.txt")),
    (Group::Reason, include_str!("../strings/reasons/tasks.txt")),
    (Group::Reason, include_str!("../strings/reasons/workers.txt")),
    (Group::Error, include_str!("../strings/reasons/agents.txt")),
    (Group::Error, include_str!("../strings/reasons/chat.txt")),
    (Group::Error, include_str!("../strings/reasons/containers.txt")),
    (Group::Error, include_str!("../strings/reasons/errors.txt")),
    (Group::Error, include_str!("../strings/reasons/files.txt")),
    (Group::Error, include_str!("../strings/reasons/forges.txt")),
    (Group::Error, include_str!("../strings/reasons/machines.txt")),
    (Group::Error, include_str!("../strings/reasons/runs.txt")),
    (Group::Error, include_str!("../strings/reasons/task_errors.txt")),
    (Group::Error, include_str!("../strings/reasons/workspaces.txt")),
    (Group::Error, include_str!("../strings/reasons/storage.txt")),
    (Group::Event, include_str!("../strings/reasons/events.txt")),
    (Group::Line, include_str!("../strings/reasons/lines.txt")),
    (Group::Notice, include_str!("../strings/reasons/notices.txt")),
    (Group::Setting, include_str!("../strings/reasons/settings.txt")),
    (Group::Term, include_str!("../strings/reasons/terms.txt")),
];
/// The groups for a text that nexus has written.
pub(super) const OWN: &[Group] = &[Group::Reason, Group::Error];
/// The maximum number of a text's parts that are looked up. Further parts are quoted.
const LOOKUPS_MAX: usize = 320;
/// The maximum number of a text's sentences that are looked up one by one.
const SENTENCES_MAX: usize = 12;
/// The maximum length of the wording of a template that only joins two reasons.
const SEPARATOR_BYTES_MAX: usize = 4;

pub(super) static TEMPLATES: LazyLock<Vec<Template>> = LazyLock::new(|| {
    let mut templates = Vec::new();
    for (group, file) in FILES {
        let mut lines = file.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
        while let Some(english) = lines.next() {
            let chinese = Pattern::new(lines.next().unwrap_or_default());
            templates.push(Template { group, english: Pattern::new(english), chinese });
        }
    }
    templates
});

/// The texts to which a template applies.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Group {
    /// Reasons, which also appear in fields that people and agents write.
    Reason,
    /// Errors, whose wording is too common to look for in those fields.
    Error,
    /// The details of events, each after its action.
    Event,
    /// Single lines of a longer text.
    Line,
    /// The messages of nexus in rooms and meetings, and to people.
    Notice,
    /// The entries of a list of changed settings.
    Setting,
    /// Permissions and the values of settings, which occur only inside other templates.
    Term,
}

/// The kind of a placeholder's value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// `why` or `fix`: another reason. An unknown one is quoted, and cannot start a template.
    Reason,
    /// `term`: an entry of `terms.txt`. Any other value is kept, and cannot start a template.
    Term,
    /// `settings`: a list of changed settings.
    Settings,
    /// `output`: the words of git, a check or an agent, which are quoted.
    Output,
    /// `rest`: any text, which is kept as it is.
    Verbatim,
    /// `lines`: any text, in which the lines that `lines.txt` has are translated.
    Lines,
    /// `names`: a list that may end with "and" or "or".
    Names,
    /// `text`, `files`, `command`, `path` or `time`: any text on one line.
    Line,
    /// Any other name: one word.
    Word,
}

impl Kind {
    fn of(name: &str) -> Self {
        match name.trim_end_matches(|it: char| it.is_ascii_digit()) {
            "why" | "fix" => Self::Reason,
            "term" => Self::Term,
            "settings" => Self::Settings,
            "output" => Self::Output,
            "rest" => Self::Verbatim,
            "lines" => Self::Lines,
            "names" => Self::Names,
            "text" | "files" | "command" | "path" | "time" => Self::Line,
            _ => Self::Word,
        }
    }

    /// Returns the groups in which a value of this kind is looked up.
    fn groups(self) -> Option<&'static [Group]> {
        match self {
            Self::Reason => Some(OWN),
            Self::Term => Some(&[Group::Term]),
            Self::Settings | Self::Output | Self::Verbatim | Self::Lines => None,
            Self::Names | Self::Line | Self::Word => None,
        }
    }

    fn accepts(self, value: &str) -> bool {
        match self {
            Self::Reason | Self::Term | Self::Settings => true,
            Self::Output | Self::Verbatim | Self::Lines => true,
            Self::Names | Self::Line => !value.contains('\n'),
            Self::Word => !value.is_empty() && !value.contains(char::is_whitespace),
        }
    }
}

/// A text with placeholders.
pub(super) struct Pattern {
    start: String,
    /// The name of each placeholder, and the wording after it.
    pub(super) parts: Vec<(String, String)>,
}

impl Pattern {
    pub(super) fn new(line: &str) -> Self {
        let line = line.replace("\\n", "\n");
        let mut pieces = line.split('{');
        let start = pieces.next().unwrap_or_default().to_owned();
        let parts = pieces.filter_map(|piece| piece.split_once('}'));
        let parts = parts.map(|(name, after)| (name.to_owned(), after.to_owned())).collect();
        Self { start, parts }
    }

    /// Returns the texts around the placeholders.
    pub(super) fn wording(&self) -> impl Iterator<Item = &str> {
        let later = self.parts.iter().map(|(_, after)| after.as_str());
        std::iter::once(self.start.as_str()).chain(later)
    }

    /// Replaces each placeholder with the value for its name.
    pub(super) fn fill(&self, value: impl Fn(&str) -> String) -> String {
        let mut text = self.start.clone();
        for (name, after) in &self.parts {
            text.push_str(&value(name));
            text.push_str(after);
        }
        text
    }

    /// Returns the values, if the whole text has this pattern.
    fn values<'a>(&'a self, text: &'a str) -> Option<Vec<Value<'a>>> {
        let mut rest = text.strip_prefix(self.start.as_str())?;
        let mut values = Vec::new();
        for (name, after) in &self.parts {
            let (text, next) = if values.len() + 1 == self.parts.len() {
                (rest.strip_suffix(after.as_str())?, "")
            } else if Kind::of(name) == Kind::Term && rest.starts_with('`') {
                // A command may contain the wording, so it ends only after a backtick.
                let (text, next) = rest.split_at(rest.find(&format!("`{after}"))? + 1);
                (text, next.strip_prefix(after.as_str())?)
            } else {
                rest.split_once(after.as_str())?
            };
            if !Kind::of(name).accepts(text) {
                return None;
            }
            values.push(Value { name, text, reason: None });
            rest = next;
        }
        rest.is_empty().then_some(values)
    }
}

/// An entry of the catalogue.
pub(super) struct Template {
    pub(super) group: Group,
    pub(super) english: Pattern,
    pub(super) chinese: Pattern,
}

/// The part of a text that a placeholder stands for.
struct Value<'a> {
    name: &'a str,
    text: &'a str,
    reason: Option<Reason<'a>>,
}

impl Value<'_> {
    fn chinese(&self) -> String {
        if let Some(reason) = &self.reason {
            return reason.chinese();
        }
        match Kind::of(self.name) {
            Kind::Reason | Kind::Output => format!("“{}”", self.text),
            Kind::Lines => chinese_lines(self.text),
            Kind::Settings => chinese_settings(self.text),
            Kind::Names => chinese_names(self.text),
            Kind::Term | Kind::Verbatim | Kind::Line | Kind::Word => self.text.to_owned(),
        }
    }
}

/// A template with its values.
pub(super) struct Reason<'a> {
    template: &'a Template,
    values: Vec<Value<'a>>,
}

impl Reason<'_> {
    /// Returns the length of the catalogue's wording in the text.
    fn known_bytes(&self) -> usize {
        let nested = self.values.iter().filter_map(|value| value.reason.as_ref());
        self.template.english.wording().map(str::len).chain(nested.map(Self::known_bytes)).sum()
    }

    fn ends_with_free_text(&self) -> bool {
        let Some(last) = self.values.last() else { return false };
        self.template.english.parts.last().is_some_and(|(_, after)| after.is_empty())
            && Kind::of(last.name) != Kind::Word
            && last.reason.as_ref().is_none_or(Self::ends_with_free_text)
    }

    pub(super) fn chinese(&self) -> String {
        self.template.chinese.fill(|name| {
            let value = self.values.iter().find(|value| value.name == name);
            value.map(Value::chinese).unwrap_or_default()
        })
    }
}

/// Parses a text as one reason, or as a row of sentences if that explains more of it. Only the
/// first sentence has to be in `groups`. The result is empty for an unknown text.
pub(super) fn parse_all<'a>(text: &'a str, groups: &[Group]) -> Vec<Reason<'a>> {
    let whole = Vec::from_iter(parse(text, groups));
    if !groups.contains(&Group::Reason) || !text.contains(". ") {
        return whole;
    }
    let mut sentences = Vec::new();
    let mut start = 0;
    let ends = text.match_indices(". ").map(|(at, _)| at + 1).take(SENTENCES_MAX);
    for end in ends.chain([text.len()]) {
        let part = text.get(start..end).unwrap_or_default().trim_start();
        // A template may have several sentences, so an unknown one is joined with the next.
        if let Some(reason) = parse(part, if start == 0 { groups } else { OWN }) {
            sentences.push(reason);
            start = end;
        }
    }
    let is_better = start == text.len() && known_bytes(&sentences) > known_bytes(&whole);
    if is_better { sentences } else { whole }
}

/// Returns the length of the catalogue's wording in some reasons.
pub(super) fn known_bytes(reasons: &[Reason<'_>]) -> usize {
    reasons.iter().map(Reason::known_bytes).sum()
}

/// Translates the lines that nexus has added to a text, and keeps the others.
pub(super) fn chinese_lines(text: &str) -> String {
    let translate =
        |line: &str| parse(line, &[Group::Line]).map_or_else(|| line.to_owned(), |it| it.chinese());
    text.split('\n').map(translate).collect::<Vec<_>>().join("\n")
}

/// Translates a list of changed settings. The further lines of a command are indented.
pub(super) fn chinese_settings(text: &str) -> String {
    let mut entries = Vec::<String>::new();
    for line in text.split('\n') {
        if line.starts_with(' ')
            && let Some(entry) = entries.last_mut()
        {
            entry.extend(["\n", line]);
        } else {
            entries.push(line.to_owned());
        }
    }
    let translate = |entry: &String| {
        let known = parse(entry, &[Group::Setting, Group::Line]);
        known.map_or_else(|| entry.clone(), |it| it.chinese())
    };
    entries.iter().map(translate).collect::<Vec<_>>().join("\n")
}

/// Translates the words of a list such as "a, b and 3 more".
fn chinese_names(names: &str) -> String {
    let translate = |name: &str| {
        // A single word is a name, even if it is also a term.
        let known = name.contains(' ').then(|| parse(name, &[Group::Term])).flatten();
        known.map_or_else(|| name.to_owned(), |it| it.chinese())
    };
    let listed = |names: &str| Vec::from_iter(names.split(", ").map(translate)).join("、");
    match names.strip_suffix(" more").and_then(|rest| rest.rsplit_once(" and ")) {
        Some((first, count)) => format!("{} 和另外 {count} 个", listed(first)),
        None if names == "none" => "无".to_owned(),
        None => listed(names).replace(" and ", " 和 ").replace(" or ", " 或 "),
    }
}

/// Parses a text with the templates that explain most of it.
pub(super) fn parse<'a>(text: &'a str, groups: &[Group]) -> Option<Reason<'a>> {
    let mut lookups_left = LOOKUPS_MAX;
    look_up(text, groups, &mut lookups_left)
}

fn look_up<'a>(text: &'a str, groups: &[Group], lookups_left: &mut usize) -> Option<Reason<'a>> {
    *lookups_left = lookups_left.checked_sub(1)?;
    let templates = TEMPLATES.iter().filter(|template| groups.contains(&template.group));
    let matches = templates.filter_map(|template| parse_as(template, text, lookups_left));
    matches.max_by_key(Reason::known_bytes)
}

fn parse_as<'a>(
    template: &'a Template,
    text: &'a str,
    lookups_left: &mut usize,
) -> Option<Reason<'a>> {
    let mut values = template.english.values(text)?;
    for (index, value) in values.iter_mut().enumerate() {
        if let Some(groups) = Kind::of(value.name).groups() {
            value.reason = look_up(value.text, groups, lookups_left);
            if value.reason.is_none() && index == 0 && template.english.start.is_empty() {
                return None;
            }
        }
    }
    // A comma or an "or" in a comment or an output does not join two reasons.
    if let [first, second] = values.as_slice()
        && template.english.wording().map(str::len).sum::<usize>() <= SEPARATOR_BYTES_MAX
        && first.reason.as_ref().is_some_and(Reason::ends_with_free_text)
        && second.reason.is_none()
    {
        return None;
    }
    Some(Reason { template, values })
}
