//! Tolerant matching of names: `task_id` for `taskId`, `Running` for `running`, and typos.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

/// The minimum similarity for a name to count as the intended one: one wrong letter in four.
const SIMILARITY_MIN: f64 = 0.75;

/// The minimum similarity for a suggested name: one wrong letter in three, since names are short.
const SUGGESTION_SIMILARITY_MIN: f64 = 0.66;
/// The maximum number of suggested names.
const SUGGESTIONS_MAX: usize = 3;
/// The maximum length of a name that gets suggestions, which bounds the cost of comparing it.
const GIVEN_BYTES_MAX: usize = 128;

/// Returns the known name that is most similar to `given`, if it is similar enough.
pub fn nearest<'a>(given: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let given = normalize(given);
    let similarity = |name: &str| strsim::normalized_damerau_levenshtein(&normalize(name), &given);
    let rated = known.into_iter().map(|name| (similarity(name), name));
    let best = rated.max_by(|(one, _), (other, _)| one.total_cmp(other));
    best.filter(|(similarity, _)| *similarity >= SIMILARITY_MIN).map(|(_, name)| name)
}

/// Returns up to three known names that are equally close to `given`, sorted. Unlike [`nearest`],
/// it also compares the words of a name, so `codex` finds `codex@shop`.
pub(crate) fn closest<'a>(given: &str, known: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
    let wanted = normalize(given);
    if wanted.is_empty() || wanted.len() > GIVEN_BYTES_MAX {
        return Vec::new();
    }
    let compare = |word: &str| strsim::normalized_damerau_levenshtein(&normalize(word), &wanted);
    let similarity = |name: &str| {
        let words = name.split(['@', '#', '-', '_', '.']);
        words.map(compare).fold(compare(name), f64::max)
    };
    let names: BTreeSet<&str> = known.into_iter().filter(|name| *name != given).collect();
    let rated: Vec<_> = names.into_iter().map(|name| (similarity(name), name)).collect();
    let best = rated.iter().map(|(rating, _)| *rating).fold(SUGGESTION_SIMILARITY_MIN, f64::max);
    let closest = rated.into_iter().filter(|(rating, _)| *rating >= best);
    closest.map(|(_, name)| name).take(SUGGESTIONS_MAX).collect()
}

/// Renames fields from an alias to their name, unless the body has that name too.
pub(crate) fn apply_aliases(aliases: &[(&str, &str)], body: &mut Value) {
    for (alias, name) in aliases {
        if let Some(fields) = body.as_object_mut()
            && !fields.contains_key(*name)
            && let Some(value) = fields.remove(*alias)
        {
            fields.insert((*name).to_owned(), value);
        }
    }
}

/// Returns the first field of a body that its schema does not have.
pub(crate) fn unknown<'a>(schema: &Map<String, Value>, body: &'a Value) -> Option<&'a String> {
    let known = schema.get("properties")?;
    body.as_object()?.keys().find(|name| known.get(name).is_none())
}

/// Renames fields that differ from a known name only in case, `_` and `-`. A field that is also
/// given under the known name is left unchanged.
pub(crate) fn correct_keys(known: &Map<String, Value>, fields: &mut Map<String, Value>) {
    if known.is_empty() {
        return;
    }
    let others: Vec<String> =
        fields.keys().filter(|key| !known.contains_key(*key)).cloned().collect();
    if others.is_empty() {
        return;
    }
    let by_spelling: BTreeMap<String, &String> =
        known.keys().map(|name| (normalize(name), name)).collect();
    for key in others {
        if let Some(name) = by_spelling.get(&normalize(&key))
            && !fields.contains_key(*name)
            && let Some(value) = fields.remove(&key)
        {
            fields.insert((*name).clone(), value);
        }
    }
}

/// Returns the normalised form that two spellings of one name share.
fn normalize(name: &str) -> String {
    let letters = name.chars().filter(|letter| !matches!(letter, '_' | '-' | ' '));
    letters.flat_map(char::to_lowercase).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn nearest_matches_only_similar_names() {
        let known = ["taskId", "status", "result_uri", "ttl"];
        for (given, meant) in [
            ("task_id", Some("taskId")),
            ("stauts", Some("status")),
            ("resultUrl", Some("result_uri")),
            ("title", None),
            ("", None),
        ] {
            assert_eq!(nearest(given, known), meant, "{given}");
        }
    }

    #[test]
    fn closest_matches_typos_and_words_of_names() {
        let known = ["codex@shop", "claude@shop", "dev", "dev"];
        assert_eq!(closest("codex", known), ["codex@shop"]);
        assert_eq!(closest("Codex@shpo", known), ["codex@shop"]);
        assert_eq!(closest("shop", known), ["claude@shop", "codex@shop"]);
        assert_eq!(closest("dve", known), ["dev"]);
        for given in ["dev", "nobody", "", "-"] {
            assert!(closest(given, known).is_empty(), "{given}");
        }
    }

    #[test]
    fn keys_are_corrected_unless_the_known_name_is_present() {
        let known = json!({"taskId": {}, "result_uri": {}, "on": {}});
        let mut given = json!({"TASK-ID": 1, "resultUri": 2, "on": 3, "ON": 4, "onn": 5});
        correct_keys(known.as_object().unwrap(), given.as_object_mut().unwrap());
        assert_eq!(given, json!({"taskId": 1, "result_uri": 2, "on": 3, "ON": 4, "onn": 5}));
    }

    /// Otherwise it would depend on chance which of two fields is meant.
    #[test]
    fn normalized_field_names_are_unique_per_tool() {
        fn check(schema: &Value) {
            let fields = schema.get("properties").and_then(Value::as_object);
            let names: Vec<String> = fields.into_iter().flat_map(Map::keys).cloned().collect();
            let mut spellings: Vec<String> = names.iter().map(|name| normalize(name)).collect();
            spellings.sort();
            spellings.dedup();
            assert_eq!(spellings.len(), names.len(), "{names:?}");
            let inner = schema.as_object().into_iter().flat_map(Map::values);
            inner.chain(schema.as_array().into_iter().flatten()).for_each(check);
        }
        for tool in crate::catalog::all() {
            check(&Value::Object(tool.input_schema.clone()));
        }
    }
}
