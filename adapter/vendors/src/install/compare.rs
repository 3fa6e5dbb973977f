//! Tells the white space that an edit by nexus leaves behind from an edit by the user.

use serde_json::Value;
use toml::de::DeValue;

use super::{json, toml_edit};

/// Returns whether two JSON or TOML texts differ at most in white space that has no meaning. Any
/// other texts must be equal.
pub(super) fn is_same(one: &str, other: &str) -> bool {
    one == other || Content::of(one).is_some_and(|one| Some(one) == Content::of(other))
}

/// A settings file without its layout.
#[derive(Debug, PartialEq, Eq)]
struct Content {
    /// The settings. White space counts in their strings, and where it ends a comment.
    value: Value,
    /// The text without white space, which has the comments and the order of the settings.
    characters: String,
}

impl Content {
    fn of(text: &str) -> Option<Self> {
        let mut characters: String = text.split_whitespace().collect();
        let Ok(mut value) = json::read(text) else {
            let value = from_toml(&DeValue::Table(toml_edit::parse(text).ok()?));
            return Some(Self { value, characters });
        };
        // A file without a value gets an object at its end, which stays when it is emptied.
        if value.as_object().is_some_and(serde_json::Map::is_empty) && characters.ends_with("{}") {
            characters.truncate(characters.len() - "{}".len());
            value = Value::Null;
        }
        Some(Self { value, characters })
    }
}

/// Copies the keys and strings of a TOML value. Other scalars are compared by their characters.
fn from_toml(value: &DeValue<'_>) -> Value {
    if let Some(table) = value.as_table() {
        table.iter().map(|(key, it)| (key.get_ref().as_ref(), from_toml(it.get_ref()))).collect()
    } else if let Some(array) = value.as_array() {
        array.iter().map(|it| from_toml(it.get_ref())).collect()
    } else {
        value.as_str().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn layout_does_not_count() {
        for (one, other) in [
            ("", "{\n}\n"),
            ("// mine", "// mine\n{}\n"),
            ("/* {} */", "/* {} */\n{\n}"),
            ("// {}", "// {}\n{}"),
            ("{\"a\":[1,\"b c\"]}", "{\r\n\t\"a\": [1, \"b c\"]\r\n}"),
            ("a='b c' # mine", "\na = 'b c' # mine\n\n"),
        ] {
            assert!(is_same(one, other) && is_same(other, one), "{one:?}, {other:?}");
        }
    }

    #[test]
    fn white_space_with_a_meaning_counts() {
        for (one, other) in [
            ("{\"a\": \"rm -r /tmp/ x\"}", "{\"a\": \"rm -r /tmp/x\"}"),
            ("{\"a b\": 1}", "{\"ab\": 1}"),
            ("{//\n\"a\": 1\n}", "{//\"a\": 1\n}"),
            ("a = '''\nb\nc'''", "a = '''\nb\n\nc'''"),
            ("a = [{b = ' '}]", "a = [{b = ''}]"),
            ("#\na = 1", "# a = 1"),
            ("Use\n- a\n- b", "Use\n- a\n  - b"),
        ] {
            assert!(!is_same(one, other) && !is_same(other, one), "{one:?}, {other:?}");
        }
    }

    #[test]
    fn comments_count() {
        for (one, other) in [("// a", "{}"), ("{/* a */}", "{}"), ("# a\nb = 1", "# c\nb = 1")] {
            assert!(!is_same(one, other) && !is_same(other, one), "{one:?}, {other:?}");
        }
    }
}
