//! Orders the entries that match a query: by BM25, with titles and recent entries first.
//!
//! The results of several indexes and machines are merged by score, but plain BM25 scores depend on
//! the size of an index. So lengths are compared with fixed averages, and the rarity of each clause
//! sets only its share of the score. An ordinary match scores about 1 in every index.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};

use nexus_contract::search::Kind;
use tantivy::query::{
    Bm25StatisticsProvider, BooleanQuery, BoostQuery, ConstScoreQuery, DisjunctionMaxQuery,
    EnableScoring, PhrasePrefixQuery, PhraseQuery, Query as IndexQuery, TermQuery,
};
use tantivy::schema::{Field, IndexRecordOption, Value};
use tantivy::{DocAddress, Searcher, TantivyDocument, Term};

use crate::index::{AT, FIELDS, GROUP, invalid};
use crate::query::{Clause, Query};
use crate::words::stem_token;

/// The weight of a match in a title.
const TITLE_BOOST: f32 = 2.0;
/// The weight of a word that only has the same stem.
const STEM_BOOST: f32 = 0.7;
/// The score for matching the beginning of a word. The whole word adds its BM25 score.
const PREFIX_SCORE: f32 = 0.5;
/// Maximum number of completions that are tried for the last word of a phrase.
const PHRASE_COMPLETIONS_MAX: u32 = 256;
/// The share of its score that a new entry gains.
const RECENCY_BOOST: f32 = 0.5;
/// The age at which half of that gain is left: two weeks.
const RECENCY_MILLIS: f32 = 14.0 * 86_400_000.0;
/// The assumed average numbers of words in a title and in a text.
const TITLE_WORDS: u64 = 8;
const TEXT_WORDS: u64 = 80;

/// The options of a search in one index.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Ranking {
    /// The only kind to find.
    pub(crate) kind: Option<Kind>,
    /// The time, in milliseconds since 1970.
    pub(crate) now: u64,
    /// False if the caller may see only some entries: scores must not reveal how often the others
    /// have a word.
    pub(crate) uses_rarity: bool,
}

/// The best entry of one result.
#[derive(Debug)]
pub(crate) struct Found {
    pub(crate) kind: Kind,
    pub(crate) id: String,
    pub(crate) place: Option<u64>,
    /// The text of a session's message.
    pub(crate) text: String,
    pub(crate) score: f32,
}

/// A matching entry that is not loaded yet.
struct Candidate {
    score: f32,
    at: u64,
    group: u64,
    address: DocAddress,
}

impl Ranking {
    /// Returns all results, best first. Each is loaded when it is taken, so a caller can filter
    /// them before it applies a limit. If there are `keys`, an entry must have one of them.
    pub(crate) fn find<'a>(
        self,
        searcher: &'a Searcher,
        query: &Query,
        keys: &[String],
    ) -> tantivy::Result<impl Iterator<Item = tantivy::Result<Found>> + use<'a>> {
        let scoring = EnableScoring::enabled_from_statistics_provider(&FixedStatistics, searcher);
        let weight = self.index_query(searcher, query, keys)?.weight(scoring)?;
        let mut candidates: Vec<Candidate> = Vec::new();
        for (segment, number) in searcher.segment_readers().iter().zip(0..) {
            let groups = segment.fast_fields().u64(GROUP)?;
            let times = segment.fast_fields().u64(AT)?;
            weight.for_each(segment, &mut |entry, score| {
                if segment.is_deleted(entry) {
                    return;
                }
                let group = groups.first(entry).unwrap_or(0);
                let at = times.first(entry).unwrap_or(0);
                let age = self.now.saturating_sub(at) as f32 / RECENCY_MILLIS;
                let score = score * (1.0 + RECENCY_BOOST / (1.0 + age));
                let new = Candidate { score, at, group, address: DocAddress::new(number, entry) };
                // The messages of a session are mostly adjacent, which keeps the list short.
                match candidates.last_mut() {
                    Some(last) if last.group == group && last.score > score => {}
                    Some(last) if last.group == group => *last = new,
                    _ => candidates.push(new),
                }
            })?;
        }

        // A caller takes only the first few, so the rest stays unsorted. No score is negative, so
        // their bits have their order.
        let ranks = candidates.iter().enumerate();
        let mut ranks: BinaryHeap<_> =
            ranks.map(|(index, it)| (it.score.to_bits(), it.at, Reverse(index))).collect();
        let mut seen = BTreeSet::new();
        Ok(std::iter::from_fn(move || ranks.pop()).filter_map(move |(.., Reverse(index))| {
            let candidate = candidates.get(index)?;
            seen.insert(candidate.group).then(|| load(searcher, candidate))
        }))
    }

    fn index_query(
        self,
        searcher: &Searcher,
        query: &Query,
        keys: &[String],
    ) -> tantivy::Result<BooleanQuery> {
        let rarity_of = |clause| if self.uses_rarity { rarity(searcher, clause) } else { Ok(1.0) };
        let rarities =
            query.clauses.iter().map(rarity_of).collect::<tantivy::Result<Vec<f32>>>()?;
        let total: f32 = rarities.iter().sum();
        let mut required: Vec<Box<dyn IndexQuery>> = Vec::new();
        for (clause, rarity) in query.clauses.iter().zip(rarities) {
            let share = rarity / total;
            let mut ways = in_field(clause, FIELDS.text, share);
            ways.extend(in_field(clause, FIELDS.title, share * TITLE_BOOST));
            required.push(Box::new(BooleanQuery::union(ways)));
        }
        if query.is_partial {
            let any = BooleanQuery::union(std::mem::take(&mut required));
            required.push(Box::new(any));
        }
        if let Some(kind) = self.kind {
            let term = Term::from_field_text(FIELDS.kind, kind.as_str());
            let of_kind = TermQuery::new(term, IndexRecordOption::Basic);
            required.push(Box::new(ConstScoreQuery::new(Box::new(of_kind), 0.0)));
        }
        if !keys.is_empty() {
            let terms = keys.iter().map(|key| Term::from_field_text(FIELDS.keys, key));
            let any = BooleanQuery::new_multiterms_query(terms.collect());
            required.push(Box::new(ConstScoreQuery::new(Box::new(any), 0.0)));
        }
        Ok(BooleanQuery::intersection(required))
    }
}

/// Returns the ways in which a clause can match a field.
fn in_field(clause: &Clause, field: Field, weight: f32) -> Vec<Box<dyn IndexQuery>> {
    let terms = terms(clause, field);
    let (whole, completions): (Box<dyn IndexQuery>, u32) = match terms.as_slice() {
        [term] => (any_form(term.clone(), stem_terms(clause, field)), u32::MAX),
        _ => (Box::new(PhraseQuery::new(terms.clone())), PHRASE_COMPLETIONS_MAX),
    };
    // Cancels the factor that Tantivy computes from the fixed statistics for each word.
    let boost = weight / (inverse_frequency(1, 1) * terms.len() as f32);
    let mut ways: Vec<Box<dyn IndexQuery>> = vec![Box::new(BoostQuery::new(whole, boost))];
    if clause.is_prefix {
        let mut prefix = PhrasePrefixQuery::new(terms);
        prefix.set_max_expansions(completions);
        ways.push(Box::new(ConstScoreQuery::new(Box::new(prefix), weight * PREFIX_SCORE)));
    }
    ways
}

/// Returns a query for a word or its other forms. Only the best form in an entry counts.
fn any_form(exact: Term, others: Vec<Term>) -> Box<dyn IndexQuery> {
    let weighted = |term: Term, boost: f32| -> Box<dyn IndexQuery> {
        let query = TermQuery::new(term, IndexRecordOption::WithFreqs);
        Box::new(BoostQuery::new(Box::new(query), boost))
    };
    let mut forms = vec![weighted(exact, 1.0)];
    forms.extend(others.into_iter().map(|term| weighted(term, STEM_BOOST)));
    Box::new(DisjunctionMaxQuery::new(forms))
}

/// Returns the terms of all words with a clause's stem: the stem as a word, and its token.
fn stem_terms(clause: &Clause, field: Field) -> Vec<Term> {
    let Some(stem) = &clause.stem else { return Vec::new() };
    vec![Term::from_field_text(field, stem), Term::from_field_text(field, &stem_token(stem))]
}

fn terms(clause: &Clause, field: Field) -> Vec<Term> {
    clause.words.iter().map(|word| Term::from_field_text(field, &word.text)).collect()
}

/// Returns the inverse document frequency of a clause's rarest word, in its most frequent form.
fn rarity(searcher: &Searcher, clause: &Clause) -> tantivy::Result<f32> {
    let all = searcher.num_docs();
    let mut fewest = all;
    for term in terms(clause, FIELDS.text) {
        fewest = fewest.min(searcher.doc_freq(&term)?);
    }
    for term in stem_terms(clause, FIELDS.text) {
        fewest = fewest.max(searcher.doc_freq(&term)?.min(all));
    }
    // The lower bound keeps the sum of the rarities above zero.
    Ok(inverse_frequency(fewest, all).max(0.01))
}

/// Returns the weight that BM25 gives to a word that `some` of `all` entries have.
fn inverse_frequency(some: u64, all: u64) -> f32 {
    (((all - some) as f32 + 0.5) / (some as f32 + 0.5)).ln_1p()
}

fn load(searcher: &Searcher, candidate: &Candidate) -> tantivy::Result<Found> {
    let entry: TantivyDocument = searcher.doc(candidate.address)?;
    let text = |field| entry.get_first(field).and_then(|it| Value::as_str(&it)).unwrap_or_default();
    Ok(Found {
        kind: text(FIELDS.kind).parse::<Kind>().map_err(invalid)?,
        id: text(FIELDS.id).to_owned(),
        place: entry.get_first(FIELDS.place).and_then(|it| Value::as_u64(&it)),
        text: text(FIELDS.stored_text).to_owned(),
        score: candidate.score,
    })
}

/// The statistics of an index with one entry of average length, which has every word.
struct FixedStatistics;

impl Bm25StatisticsProvider for FixedStatistics {
    fn total_num_tokens(&self, field: Field) -> tantivy::Result<u64> {
        Ok(if field == FIELDS.title { TITLE_WORDS } else { TEXT_WORDS })
    }

    fn total_num_docs(&self) -> tantivy::Result<u64> {
        Ok(1)
    }

    fn doc_freq(&self, _term: &Term) -> tantivy::Result<u64> {
        Ok(1)
    }
}
