//! Search in the messages of all sessions.
//!
//! 1. A [`Filter`] reads all bytes of a session and finds the lines that may have the longest word.
//! 2. Lines that are plainly tool output are skipped, and the others are parsed.
//! 3. Only sessions with such a message are indexed, which drops rewound turns and gives the title.

mod filter;
mod fold;

use std::cmp::Reverse;
use std::io;
use std::sync::Arc;
use std::time::SystemTime;

use nexus_contract::agents::{AgentKind, Hit, Role, SessionMessage};
use nexus_vendors::sessions::files::SessionFile;
use nexus_vendors::sessions::lineage::{Lineage, first_line};
use nexus_vendors::sessions::text::{one_line, task_heading};
use nexus_vendors::sessions::{Metadata, Record};

use super::cache::Scanned;
use super::describe::Describer;
use super::lines::walk;
use super::scan::Depth;
use super::threads::parallel_map;
use super::{BATCH_SIZE, Listing, Sessions, Visible};
use filter::Filter;
use fold::{fold, fold_char};

/// Maximum number of words that get a filter. All words are compared with a message at the end.
const FILTERS_MAX: usize = 3;
/// Number of characters shown before the first match.
const BEFORE_CHARS: usize = 60;
/// Number of characters shown of a message.
const SHOWN_CHARS: usize = 200;

/// The words to search for.
#[derive(Debug)]
struct Words {
    folded: Vec<String>,
    /// The most selective filter first, each with its word.
    filters: Vec<(Filter, String)>,
}

/// The result of filtering one session.
#[derive(Debug, Default)]
struct Candidates {
    /// Positions of the lines that may belong to a matching message, in ascending order.
    lines: Vec<u64>,
    /// Set if one of those lines has all the words.
    has_all: bool,
    /// Set if a part of the session could not be searched.
    is_incomplete: bool,
}

impl Sessions {
    /// Returns the sessions with a message that has all these words, the newest ones first.
    ///
    /// Each session appears once, with its last matching message. Matching ignores case.
    #[must_use]
    pub fn search(
        &self,
        words: &str,
        agent: Option<AgentKind>,
        limit: usize,
        now: SystemTime,
    ) -> Vec<Hit> {
        self.search_visible(words, agent, limit, &|_, _| true, now).found
    }

    /// Searches the visible sessions, and names those that could not be searched completely.
    #[must_use]
    pub fn search_visible(
        &self,
        words: &str,
        agent: Option<AgentKind>,
        limit: usize,
        visible: Visible<'_>,
        now: SystemTime,
    ) -> Listing<Hit> {
        let mut listing = Listing { found: Vec::new(), unreadable: Vec::new() };
        let Some(words) = Words::new(words) else { return listing };
        let describer = Describer::new(self);
        let files = self.files(agent);
        let mut files = files.as_slice();
        let mut batch = BATCH_SIZE;
        while !files.is_empty() && listing.found.len() < limit {
            let (some, later) = files.split_at(batch.min(files.len()));
            let results = parallel_map(some, |file| self.search_one(&words, file));
            let before = listing.found.len();
            for (file, result) in some.iter().zip(results) {
                match result {
                    Ok(None) => {}
                    Ok(Some((scanned, place, SessionMessage { role, text, .. }))) => {
                        let session = describer.session(&scanned.file, &scanned.scan, now);
                        if visible(session.agent, &session.workspace) {
                            listing.found.push(Hit { session, role, text, place });
                        }
                    }
                    Err(_) => listing.unreadable.extend(self.unreadable(file, &describer, visible)),
                }
            }
            // Threads wait for each other after a batch; a long one searches more than is needed.
            let is_sparse = (listing.found.len() - before) * 4 < batch;
            files = later;
            batch = if is_sparse { batch * 2 } else { batch };
        }
        listing.found.truncate(limit);
        listing
    }

    /// Returns the last matching message of a session, and its place. Fails if there is none and
    /// a part of the session could not be searched.
    fn search_one(
        &self,
        words: &Words,
        file: &SessionFile,
    ) -> io::Result<Option<(Arc<Scanned>, u32, SessionMessage)>> {
        let candidates = words.candidates(file, &self.cache.index.lineage(file)?)?;
        if !candidates.lines.is_empty() {
            let scanned = self.cache.read(file, Depth::Whole).ok_or(io::ErrorKind::InvalidData)?;
            if scanned.scan.metadata.is_hidden {
                return Ok(None);
            }
            if let Some((place, message)) = words.last_match(&scanned, &candidates.lines)? {
                return Ok(Some((scanned, place, message)));
            }
        }
        if candidates.is_incomplete { Err(io::ErrorKind::InvalidData.into()) } else { Ok(None) }
    }
}

impl Words {
    /// Returns the words of a text; `None` if it has none.
    fn new(text: &str) -> Option<Self> {
        let mut folded: Vec<_> = text.split_whitespace().map(fold).collect();
        folded.sort_by_key(|word| Reverse(word.len()));
        let longest = folded.iter().take(FILTERS_MAX);
        let mut filters: Vec<_> = longest.map(|word| (Filter::new(word), word.clone())).collect();
        filters.sort_by_key(|(filter, _)| Reverse(filter.strength()));
        (!folded.is_empty()).then_some(Self { folded, filters })
    }

    fn candidates(&self, file: &SessionFile, lineage: &Lineage) -> io::Result<Candidates> {
        let mut passes = self.filters.iter().map(|filter| self.pass(filter, file, lineage));
        let mut first = passes.next().transpose()?.unwrap_or_default();
        // The other words may be in other lines of the same message.
        while !first.has_all && !first.lines.is_empty() {
            let Some(other) = passes.next().transpose()? else { break };
            if other.lines.is_empty() {
                first.lines.clear();
            }
        }
        Ok(first)
    }

    /// Reads a session once, for one word.
    fn pass(
        &self,
        (filter, word): &(Filter, String),
        file: &SessionFile,
        lineage: &Lineage,
    ) -> io::Result<Candidates> {
        let mut found = Candidates::default();
        let mut metadata = None;
        let tool_output = file.reader().tool_output();
        for piece in lineage.pieces(file, 0, u64::MAX) {
            let is_missed = filter.lines(piece.open()?, piece.from, |at, line| {
                if tool_output.is_some_and(|patterns| patterns.is_all_of(line)) {
                    return;
                }
                let metadata = metadata.get_or_insert_with(|| header(file));
                walk(file.reader(), line, at, metadata, |at, Record { role, text, .. }| {
                    let text = fold(&text);
                    let has_all = self.folded.iter().all(|word| text.contains(word.as_str()));
                    let may_continue = file.reader().splits_messages() && role == Role::Assistant;
                    if has_all || (may_continue && text.contains(word.as_str())) {
                        found.lines.push(at);
                        found.has_all |= has_all;
                    }
                    true
                });
            })?;
            found.is_incomplete |= is_missed;
        }
        found.is_incomplete |= lineage.missing.is_some();
        Ok(found)
    }

    /// Returns the last message with all words among those that these lines belong to.
    fn last_match(
        &self,
        scanned: &Scanned,
        lines: &[u64],
    ) -> io::Result<Option<(u32, SessionMessage)>> {
        let mut places: Vec<_> =
            lines.iter().filter_map(|at| scanned.scan.outline.place_of(*at)).collect();
        places.dedup();
        for place in places.into_iter().rev() {
            let mut found = None;
            scanned.scan.messages(&scanned.file, place..place + 1, |_, message| {
                let heading =
                    if message.role == Role::User { task_heading(&message.text) } else { None };
                let excerpt = self.excerpt(heading.unwrap_or(&message.text));
                found = excerpt.map(|text| SessionMessage { text, ..message });
            })?;
            if let Some(message) = found {
                return Ok(Some((place, message)));
            }
        }
        Ok(None)
    }

    /// Returns the part of a text around the first of the words, if it has all of them.
    fn excerpt(&self, text: &str) -> Option<String> {
        let compared = fold(text);
        let places = self.folded.iter().map(|word| compared.find(word.as_str()));
        let first = places.collect::<Option<Vec<_>>>()?.into_iter().min()?;
        let mut compared = 0;
        let at = text.char_indices().find(|(_, letter)| {
            fold_char(*letter, |letter| compared += letter.len_utf8());
            compared > first
        });
        let (before, _) = text.split_at_checked(at?.0)?;
        let start = before.char_indices().rev().nth(BEFORE_CHARS).map(|(start, _)| start);
        let shown = one_line(text.get(start.unwrap_or(0)..)?, SHOWN_CHARS);
        Some(if start.is_some() { format!("…{shown}") } else { shown })
    }
}

/// Reads the first line of a session, which says in which form its messages are written.
fn header(file: &SessionFile) -> Metadata {
    let mut metadata = Metadata::default().for_rereading();
    if file.reader().has_header() {
        let line = first_line(file).unwrap_or_default();
        walk(file.reader(), line.as_slice(), 0, &mut metadata, |_, _| true);
    }
    metadata
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn all_words_must_match_ignoring_case_and_normalization() {
        let part = |words: &str, text: &str| Words::new(words)?.excerpt(text);
        assert_eq!(
            part("KÄSE lab", "The ka\u{308}se is\nin the Lab").unwrap(),
            "The käse is in the Lab".replace('ä', "a\u{308}")
        );
        assert_eq!(part("ka\u{308}se", "ein Käse").unwrap(), "ein Käse");
        assert_eq!(part("käse moon", "ein Käse"), None);
        assert_eq!(part(" ", "ein Käse"), None);
        let long = format!("{}needle{}", "ä ".repeat(500), " b".repeat(500));
        let shown = part("needle", &long).unwrap();
        assert!(shown.starts_with("…") && shown.ends_with('…') && shown.contains("ä needle b"));
        assert!(shown.chars().count() <= SHOWN_CHARS + 1);
    }

    proptest! {
        #[test]
        fn excerpt_contains_the_match(
            before in ".{0,99}",
            word in "[a-zäÄßİ]{1,9}",
            after in ".{0,99}",
        ) {
            let text = format!("{before}{word}{after}");
            let part = Words::new(&word).unwrap().excerpt(&text).unwrap();
            prop_assert!(fold(&part).contains(&fold(&word)), "{part}");
        }
    }
}
