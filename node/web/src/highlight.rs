//! Syntax highlighting, as CSS classes for ranges of lines. The colours are in `markdown.css`.
//!
//! Parsing is slow, and a grammar's regular expressions are compiled when they are first used. So
//! the input has size limits, a page has a time budget, and results are cached by content. When the
//! budget runs out, the remaining lines are plain, and the next render continues from there.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{LazyLock, Mutex};
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use syntect::parsing::{ParseState, Scope, ScopeStack, SyntaxReference, SyntaxSet};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::time::Instant;

/// The length above which a line is plain.
const LINE_BYTES_MAX: usize = 1_000;
/// The size above which a whole text is plain.
const TEXT_BYTES_MAX: usize = 256 * 1024;
/// The number of lines above which a whole text is plain.
const LINES_MAX: usize = 5_000;

/// The time budget of a page with diffs.
const DIFF_BUDGET: Duration = Duration::from_millis(400);
/// The time budget of a page with code blocks.
const BLOCK_BUDGET: Duration = Duration::from_millis(50);
/// The most that one line counts against a budget. A slower line is usually compiling its grammar,
/// which happens once.
const LINE_COST_MAX: Duration = Duration::from_millis(2);
/// The time after which a page starts no further line, including the time spent on compiling.
const PAGE_TIME_MAX: Duration = Duration::from_secs(2);
/// The time that one text may take over all renders. Its remaining lines stay plain.
const TEXT_TIME_MAX: Duration = Duration::from_secs(5);
/// The pause after which a thread is taken to be rendering another page.
const PAGE_GAP: Duration = Duration::from_millis(25);

/// The weight of one generation of the cache, in spans of 32 bytes.
const CACHE_WEIGHT_MAX: usize = 200_000;
/// The weight of a cache entry without its lines.
const ENTRY_WEIGHT: usize = 32;

/// The class of each scope prefix. The innermost scope with a match decides, by its first match.
const CLASSES: [(&str, Option<&str>); 27] = [
    ("comment", Some("syntax-comment")),
    ("meta.interpolation", None),
    ("meta.template.expression", None),
    ("meta.mapping.key", Some("syntax-constant")),
    ("string", Some("syntax-string")),
    ("constant", Some("syntax-constant")),
    ("variable.language", Some("syntax-constant")),
    ("support.constant", Some("syntax-constant")),
    ("entity.other.attribute-name", Some("syntax-constant")),
    ("keyword.operator.word", Some("syntax-keyword")),
    ("keyword.operator.logical.python", Some("syntax-keyword")),
    ("keyword.operator", None),
    ("keyword", Some("syntax-keyword")),
    ("storage", Some("syntax-keyword")),
    ("entity.name.function", Some("syntax-function")),
    ("variable.function", Some("syntax-function")),
    ("support.function", Some("syntax-function")),
    ("support.macro", Some("syntax-function")),
    ("entity.name.tag", Some("syntax-constant")),
    ("entity.name", Some("syntax-type")),
    ("entity.other.inherited-class", Some("syntax-type")),
    ("support.type", Some("syntax-type")),
    ("support.class", Some("syntax-type")),
    ("markup.heading", Some("syntax-keyword")),
    ("markup.inserted", Some("syntax-added")),
    ("markup.deleted", Some("syntax-removed")),
    ("meta.diff", Some("syntax-comment")),
];

static SYNTAXES: LazyLock<SyntaxSet> = LazyLock::new(two_face::syntax::extra_newlines);
static SCOPES: LazyLock<Vec<(Scope, Option<&'static str>)>> = LazyLock::new(|| {
    CLASSES.iter().filter_map(|(name, class)| Some((Scope::new(name).ok()?, *class))).collect()
});
static CACHE: LazyLock<Mutex<Cache>> = LazyLock::new(Mutex::default);

thread_local! {
    /// The time spent on the page that this thread is rendering.
    static PAGE: Cell<Option<PageTime>> = const { Cell::new(None) };
}

/// The CSS class and byte range of each part of a line. The parts cover the whole line.
pub(crate) type Spans = Vec<(Option<&'static str>, Range<usize>)>;

/// Highlights consecutive lines of a diff, given without line endings. `name` is a path or a
/// language. Lines are plain if the language is unknown, or the input exceeds the limits.
pub(crate) fn lines(name: &str, lines: &[&str]) -> Vec<Spans> {
    highlight(name, lines, DIFF_BUDGET)
}

/// Does the same as [`lines`] for a code block, of which a page may have many.
pub(crate) fn block(name: &str, lines: &[&str]) -> Vec<Spans> {
    highlight(name, lines, BLOCK_BUDGET)
}

fn highlight(name: &str, lines: &[&str], budget: Duration) -> Vec<Spans> {
    let bytes: usize = lines.iter().map(|line| line.len()).sum();
    let fits = lines.len() <= LINES_MAX && bytes <= TEXT_BYTES_MAX;
    let syntax = if fits { find_syntax(name) } else { None };
    let mut spans = syntax.map(|syntax| cached(syntax, lines, budget)).unwrap_or_default();
    let done = spans.len();
    spans.extend(lines.iter().skip(done).map(|line| plain(line)));
    spans
}

fn plain(line: &str) -> Spans {
    vec![(None, 0..line.len())]
}

/// Finds a grammar by language, file name or extension.
fn find_syntax(name: &str) -> Option<&'static SyntaxReference> {
    let file = name.rsplit(['/', '\\']).next().filter(|file| !file.is_empty())?;
    let find = |token: &str| {
        SYNTAXES.find_syntax_by_token(match token {
            "shell" | "console" => "sh",
            "golang" => "go",
            "csharp" => "cs",
            "jsx" => "tsx",
            "mjs" | "cjs" => "js",
            other => other,
        })
    };
    find(file).or_else(|| find(file.rsplit_once('.')?.1))
}

/// Returns the lines that are highlighted so far, after continuing as far as the budget allows.
fn cached(syntax: &SyntaxReference, lines: &[&str], budget: Duration) -> Vec<Spans> {
    let mut hash = Sha256::new_with_prefix(&syntax.name);
    for line in lines {
        hash.update(line.len().to_le_bytes());
        hash.update(line);
    }
    let key = hash.finalize().to_vec();
    let known = nexus_rt::lock(&CACHE).get(&key);
    let mut progress = known.unwrap_or_default();
    if !progress.is_finished && PageTime::current().is_within(budget) {
        blocking(|| progress.advance(syntax, lines, budget));
        nexus_rt::lock(&CACHE).insert(key, progress.clone());
    }
    progress.spans
}

/// Runs slow work while another thread takes over this thread's other tasks.
fn blocking(work: impl FnOnce()) {
    let flavor = Handle::try_current().ok().map(|runtime| runtime.runtime_flavor());
    if flavor == Some(RuntimeFlavor::MultiThread) {
        tokio::task::block_in_place(work);
    } else {
        work();
    }
}

/// The time that highlighting has taken for one page.
#[derive(Debug, Clone, Copy)]
struct PageTime {
    /// The time that counts against the budget.
    cost: Duration,
    total: Duration,
    last_line_at: Instant,
}

impl PageTime {
    fn current() -> Self {
        let page = PAGE.get().filter(|page| page.last_line_at.elapsed() < PAGE_GAP);
        page.unwrap_or_else(|| Self {
            cost: Duration::ZERO,
            total: Duration::ZERO,
            last_line_at: Instant::now(),
        })
    }

    fn is_within(self, budget: Duration) -> bool {
        self.cost < budget && self.total < PAGE_TIME_MAX
    }

    fn add_line(&mut self, time: Duration) {
        self.cost += time.min(LINE_COST_MAX);
        self.total += time;
        self.last_line_at = Instant::now();
        PAGE.set(Some(*self));
    }
}

/// The highlighted beginning of a text.
#[derive(Debug, Clone, Default)]
struct Progress {
    spans: Vec<Spans>,
    /// The state after the last highlighted line, while the text is unfinished.
    parser: Option<LineParser>,
    time: Duration,
    is_finished: bool,
}

impl Progress {
    fn advance(&mut self, syntax: &SyntaxReference, lines: &[&str], budget: Duration) {
        let mut page = PageTime::current();
        let mut parser = self.parser.take().unwrap_or_else(|| LineParser::new(syntax));
        for line in lines.iter().skip(self.spans.len()) {
            if !page.is_within(budget) {
                self.parser = Some(parser);
                return;
            }
            let start = Instant::now();
            let Some(spans) = parser.parse(line) else { break };
            self.spans.push(spans);
            let time = start.elapsed();
            page.add_line(time);
            self.time += time;
            if self.time > TEXT_TIME_MAX {
                break;
            }
        }
        self.is_finished = true;
    }

    fn weight(&self) -> usize {
        ENTRY_WEIGHT + self.spans.iter().map(|line| line.len() + 1).sum::<usize>()
    }
}

/// The state of a grammar between two lines.
#[derive(Debug, Clone)]
struct LineParser {
    state: ParseState,
    scopes: ScopeStack,
}

impl LineParser {
    fn new(syntax: &SyntaxReference) -> Self {
        Self { state: ParseState::new(syntax), scopes: ScopeStack::new() }
    }

    /// Highlights the next line; `None` if the grammar fails.
    fn parse(&mut self, line: &str) -> Option<Spans> {
        if line.len() > LINE_BYTES_MAX {
            return Some(plain(line));
        }
        let mut spans = Spans::new();
        for (at, change) in self.state.parse_line(&format!("{line}\n"), &SYNTAXES).ok()? {
            self.extend(&mut spans, line.floor_char_boundary(at));
            self.scopes.apply(&change).ok()?;
        }
        self.extend(&mut spans, line.len());
        Some(if spans.is_empty() { plain(line) } else { spans })
    }

    /// Covers the line up to `end` with the class of the current scopes.
    fn extend(&self, spans: &mut Spans, end: usize) {
        let start = spans.last().map_or(0, |(_, range)| range.end);
        if end <= start {
            return;
        }
        let class_of = |scope: &Scope| SCOPES.iter().find(|it| it.0.is_prefix_of(*scope));
        let class = self.scopes.as_slice().iter().rev().find_map(class_of).and_then(|it| it.1);
        match spans.last_mut() {
            Some((last, range)) if *last == class => range.end = end,
            Some(_) | None => spans.push((class, start..end)),
        }
    }
}

/// Texts by their hash, in two generations. A text is dropped after a generation without use.
#[derive(Debug, Default)]
struct Cache {
    young: BTreeMap<Vec<u8>, Progress>,
    old: BTreeMap<Vec<u8>, Progress>,
    young_weight: usize,
}

impl Cache {
    fn get(&mut self, key: &[u8]) -> Option<Progress> {
        if let Some(progress) = self.old.remove(key) {
            self.insert(key.to_vec(), progress);
        }
        self.young.get(key).cloned()
    }

    fn insert(&mut self, key: Vec<u8>, progress: Progress) {
        if self.young_weight > CACHE_WEIGHT_MAX {
            self.old = std::mem::take(&mut self.young);
            self.young_weight = 0;
        }
        self.old.remove(&key);
        self.young_weight += progress.weight();
        self.young.insert(key, progress);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngSeed};

    use super::*;

    /// Highlights lines without the limits of a page, which a busy machine could exceed.
    fn classes<'a>(name: &str, lines: &[&'a str]) -> Vec<(&'static str, &'a str)> {
        let mut parser = LineParser::new(find_syntax(name).unwrap());
        let mut found = Vec::new();
        for &line in lines {
            let spans = parser.parse(line).unwrap().into_iter();
            found.extend(spans.filter_map(|(class, range)| Some((class?, &line[range]))));
        }
        found
    }

    #[test]
    fn scopes_become_classes_across_lines() {
        let found = classes("src/cart.py", &["def total():", "    return \"\"\"a", "b\"\"\" + 1"]);
        for part in [
            ("syntax-keyword", "def"),
            ("syntax-function", "total"),
            ("syntax-string", "b\"\"\""),
            ("syntax-constant", "1"),
        ] {
            assert!(found.contains(&part), "{part:?}: {found:?}");
        }
        assert_eq!(SCOPES.len(), CLASSES.len());
    }

    #[test]
    fn grammar_is_found_by_language_or_path() {
        for name in ["rust", "Python", "shell", "a/b.test.ts", "Cargo.toml", "ops/Dockerfile"] {
            assert!(find_syntax(name).is_some(), "{name}");
        }
        for name in ["", "a/", "no-such-language", "a.no-such-extension"] {
            assert!(find_syntax(name).is_none(), "{name}");
        }
    }

    #[test]
    fn input_over_the_limits_is_plain() {
        let long = "1 ".repeat(LINE_BYTES_MAX);
        let huge = "1 ".repeat(512 * 1024);
        assert_eq!(lines("json", &[&long]), [plain(&long)]);
        assert_eq!(lines("json", &["1", &huge]), [plain("1"), plain(&huge)]);
        assert!(block("json", &vec!["1"; LINES_MAX + 1]).iter().all(|it| *it == plain("1")));
    }

    #[test]
    fn next_render_continues_where_the_budget_ended() {
        let text = ["[1,", "\"continued\"]"];
        assert_eq!(highlight("json", &text, Duration::ZERO), text.map(plain));
        let mut spans = Vec::new();
        for _line in text {
            PAGE.set(None);
            spans = highlight("json", &text, Duration::from_nanos(1));
        }
        assert_eq!(spans[1][0], (Some("syntax-string"), 0..11));
        assert_eq!(highlight("json", &text, Duration::ZERO), spans);
    }

    #[test]
    fn cache_drops_texts_that_are_not_used() {
        let mut cache = Cache::default();
        for number in 0..3 * CACHE_WEIGHT_MAX / ENTRY_WEIGHT {
            cache.insert(number.to_le_bytes().to_vec(), Progress::default());
            assert!(cache.get(&0_usize.to_le_bytes()).is_some());
        }
        assert!(cache.get(&1_usize.to_le_bytes()).is_none());
    }

    proptest! {
        #![proptest_config(Config {
            rng_seed: RngSeed::Fixed(28),
            failure_persistence: None,
            ..Config::default()
        })]

        #[test]
        fn spans_cover_each_line(text in "[a-f0-9ü字\"'#/*{}()=\\\\\t\r\n ]{0,60}") {
            let given: Vec<&str> = text.split('\n').collect();
            let found = lines("rs", &given);
            prop_assert_eq!(found.len(), given.len());
            for (line, spans) in given.iter().zip(found) {
                let whole: String = spans.into_iter().map(|(_, range)| &line[range]).collect();
                prop_assert_eq!(whole.as_str(), *line);
            }
        }
    }
}
