//! Parses all JSON that comes from outside: HTTP bodies, MCP messages, arguments of the command
//! line and settings.
//!
//! It accepts what `serde_json` accepts, with two exceptions. An object must not have a key twice:
//! JSON leaves open which of the two counts (RFC 8259, section 4), so a filter in front of the node
//! might check another value than the one that the node uses. And there is a limit on the number of
//! values, because three bytes of text can take a hundred bytes of memory. The depth is limited to
//! 128, as in `serde_json`.
//!
//! Editors and programs leave unintended artefacts in a text: a byte order mark, UTF-16, or half an
//! emoji where a text was cut. Such a text is read as if it had none.

use std::borrow::Cow;
use std::cell::Cell;
use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error as _, MapAccess, SeqAccess, Visitor};
use serde_json::map::Entry;
use serde_json::{Map, Number, Value};

/// The number of characters of a duplicate key that an error quotes.
const SHOWN_CHARS_MAX: usize = 64;

/// The number of values in a text, including nested ones. A manifest with every list at its limit
/// has less than half of that, and this many take a few MiB of memory.
pub const VALUES_MAX: usize = 32_768;

/// The reason why a text is refused. The message begins with a verb, so that callers can put a
/// subject before it.
#[derive(Debug, thiserror::Error)]
pub enum JsonError {
    /// The text is not JSON. The inner error has the position.
    #[error("is not JSON: {0}")]
    Malformed(serde_json::Error),
    /// The text is in another encoding, such as Latin-1.
    #[error("is not UTF-8 at line {line} column {column}: send it as UTF-8")]
    NotUtf8 {
        /// The line of the first byte that is wrong, from 1.
        line: usize,
        /// The column of that byte, in bytes, from 1.
        column: usize,
    },
    /// An object has a key twice. The inner error has the key and position.
    #[error("{0}: give each key once")]
    DuplicateKey(serde_json::Error),
    /// The text has more than [`VALUES_MAX`] values. The inner error has the position.
    #[error("{0}: give fewer")]
    TooManyValues(serde_json::Error),
}

/// Parses a JSON text.
///
/// # Errors
/// Fails if the text is not JSON in UTF-8, or has a duplicate key or too many values.
pub fn parse(text: &[u8]) -> Result<Value, JsonError> {
    parse_with(text, true)
}

/// Parses a JSON text that may have duplicate keys, of which the last one counts. This is only for
/// finding out where to send the error.
///
/// # Errors
/// Fails if the text is not JSON in UTF-8, or has too many values.
pub fn parse_with_duplicates(text: &[u8]) -> Result<Value, JsonError> {
    parse_with(text, false)
}

/// Removes a byte order mark, and converts the text to UTF-8 if the mark indicates UTF-16. A text
/// without a mark is returned unchanged.
#[must_use]
pub fn decode(text: &[u8]) -> Cow<'_, [u8]> {
    let utf16 = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
        let (units, _odd_byte) = rest.as_chunks::<2>();
        Cow::Owned(
            String::from_utf16_lossy(&units.iter().map(|two| unit(*two)).collect::<Vec<_>>())
                .into_bytes(),
        )
    };
    match text {
        [0xEF, 0xBB, 0xBF, rest @ ..] => Cow::Borrowed(rest),
        [0xFF, 0xFE, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xFE, 0xFF, rest @ ..] => utf16(rest, u16::from_be_bytes),
        _ => Cow::Borrowed(text),
    }
}

fn parse_with(text: &[u8], unique_keys: bool) -> Result<Value, JsonError> {
    let text = decode(text);
    let outcome = parse_exactly(&text, unique_keys);
    if !matches!(outcome, Err(JsonError::Malformed(_))) {
        return outcome;
    }
    if let Err(error) = std::str::from_utf8(&text) {
        let before = text.get(..error.valid_up_to()).unwrap_or_default();
        let line = before.split(|byte| *byte == b'\n');
        let column = line.clone().next_back().map_or(1, |line| line.len().saturating_add(1));
        return Err(JsonError::NotUtf8 { line: line.count(), column });
    }
    match replace_lone_surrogates(&text) {
        Some(whole) => parse_exactly(&whole, unique_keys),
        None => outcome,
    }
}

/// Replaces escapes of unpaired surrogates, such as `\ud83d`, by U+FFFD. Programs that count in
/// UTF-16 leave them where they truncate a text. Returns `None` if there are none. The length does
/// not change, so that error positions stay correct.
fn replace_lone_surrogates(text: &[u8]) -> Option<Vec<u8>> {
    let unit = |at: usize| {
        let [b'\\', b'u', digits @ ..] = text.get(at..at.checked_add(6)?)? else { return None };
        u16::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()
    };
    let mut whole: Option<Vec<u8>> = None;
    let mut at = 0_usize;
    while at < text.len() {
        let length = match unit(at) {
            Some(0xD800..=0xDBFF) if matches!(unit(at + 6), Some(0xDC00..=0xDFFF)) => 12,
            Some(0xD800..=0xDFFF) => {
                let copy = whole.get_or_insert_with(|| text.to_vec());
                if let Some(half) = copy.get_mut(at..at + 6) {
                    half.copy_from_slice(b"\\ufffd");
                }
                6
            }
            // An escaped backslash begins no escape.
            _ if text.get(at) == Some(&b'\\') => 2,
            _ => 1,
        };
        at += length;
    }
    whole
}

fn parse_exactly(text: &[u8], unique_keys: bool) -> Result<Value, JsonError> {
    let value_count = Cell::new(0);
    let mut deserializer = serde_json::Deserializer::from_slice(text);
    let seed = ValueSeed { value_count: &value_count, unique_keys };
    let outcome = seed.deserialize(&mut deserializer);
    let outcome = outcome.and_then(|value| deserializer.end().map(|()| value));
    outcome.map_err(|error| {
        // A `Value` can hold any JSON, so only `ValueSeed` reports errors in the data.
        match (error.is_data(), value_count.get() > VALUES_MAX) {
            (false, _) => JsonError::Malformed(error),
            (true, true) => JsonError::TooManyValues(error),
            (true, false) => JsonError::DuplicateKey(error),
        }
    })
}

/// Deserializes one value of a text.
#[derive(Clone, Copy)]
struct ValueSeed<'a> {
    /// The number of values so far, in the whole text.
    value_count: &'a Cell<usize>,
    /// True if duplicate keys are refused.
    unique_keys: bool,
}

impl<'de> DeserializeSeed<'de> for ValueSeed<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Value, D::Error> {
        self.value_count.set(self.value_count.get().saturating_add(1));
        if self.value_count.get() > VALUES_MAX {
            return Err(D::Error::custom(format_args!("has over {VALUES_MAX} values")));
        }
        from.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for ValueSeed<'_> {
    type Value = Value;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("any JSON")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Bool(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(Value::Number(value.into()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(Value::Number(value.into()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(Number::from_f64(value).map_or(Value::Null, Value::Number))
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(Value::String(value.to_owned()))
    }

    fn visit_string<E>(self, value: String) -> Result<Value, E> {
        Ok(Value::String(value))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element_seed(self)? {
            list.push(item);
        }
        Ok(Value::Array(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Value, A::Error> {
        let mut object = Map::new();
        while let Some(key) = fields.next_key::<String>()? {
            match object.entry(key) {
                Entry::Vacant(entry) => {
                    entry.insert(fields.next_value_seed(self)?);
                }
                Entry::Occupied(mut entry) if !self.unique_keys => {
                    entry.insert(fields.next_value_seed(self)?);
                }
                Entry::Occupied(entry) => {
                    let key: String = entry.key().chars().take(SHOWN_CHARS_MAX).collect();
                    return Err(A::Error::custom(format_args!("has the key {key:?} twice")));
                }
            }
        }
        Ok(Value::Object(object))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_json_is_parsed_as_serde_json_does() {
        for text in [
            "null",
            " true ",
            "-1",
            "18446744073709551615",
            "1e3",
            "-0.0",
            "1e308",
            "123456789012345678901234567890",
            r#""a\u00e9\n\ud83d\ude00""#,
            "[]",
            r#"[1, [2, {"a": [null]}], "x"]"#,
            r#"{"b": 1, "a": {"b": {"b": 2}}, "": 3, "B": 4}"#,
            r#"[{"a": 1}, {"a": 2}]"#,
        ] {
            let plain: Value = serde_json::from_str(text).unwrap();
            assert_eq!(parse(text.as_bytes()).unwrap(), plain, "{text}");
        }
    }

    #[test]
    fn a_duplicate_key_is_named_at_any_depth() {
        for (text, key) in [
            (r#"{"a": 1, "a": 1}"#, r#"has the key "a" twice at line 1 column 12"#),
            (r#"{"x": [{"y": {"b c": 1, "d": 2, "b c": 3}}]}"#, r#"the key "b c" twice"#),
            // The same key in another notation.
            (r#"{"tool": 1, "to\u006fl": 2}"#, r#"the key "tool" twice"#),
            ("{\"a\\u0000\": 1,\n\"a\\u0000\": 1}", r#"the key "a\0" twice at line 2"#),
        ] {
            let error = parse(text.as_bytes()).unwrap_err();
            assert!(matches!(error, JsonError::DuplicateKey(_)), "{text}: {error}");
            let error = error.to_string();
            assert!(error.contains(key), "{text}: {error}");
            assert!(error.ends_with(": give each key once"), "{text}: {error}");
        }
        let long = "k".repeat(5_000);
        let error = parse(format!("{{\"{long}\": 1, \"{long}\": 1}}").as_bytes()).unwrap_err();
        assert!(error.to_string().len() < 200, "{error}");
    }

    #[test]
    fn too_many_values_are_refused() {
        let list = |values: usize| format!("[{}0]", "0,".repeat(values - 2));
        assert!(parse(list(VALUES_MAX).as_bytes()).is_ok());
        let keys: Vec<String> = (0..VALUES_MAX).map(|key| format!("\"{key}\": {{}}")).collect();
        for text in [list(VALUES_MAX + 1), format!("{{{}}}", keys.join(", "))] {
            let error = parse(text.as_bytes()).unwrap_err();
            assert!(matches!(error, JsonError::TooManyValues(_)), "{error}");
            let error = error.to_string();
            assert!(error.starts_with("has over 32768 values at line 1 column"), "{error}");
            assert!(error.ends_with(": give fewer"), "{error}");
        }
        let late = format!("[{{\"a\": 1, \"a\": 2}}{}]", ",0".repeat(VALUES_MAX));
        assert!(matches!(parse(late.as_bytes()), Err(JsonError::DuplicateKey(_))));
        assert!(matches!(parse_with_duplicates(late.as_bytes()), Err(JsonError::TooManyValues(_))));
        let last = parse_with_duplicates(br#"{"a": 1, "b": 2, "a": 3}"#).unwrap();
        assert_eq!(last, serde_json::json!({"a": 3, "b": 2}));
    }

    #[test]
    fn invalid_json_is_reported_with_its_position() {
        let deep = "[".repeat(100_000);
        let deep_object = "{\"a\":".repeat(100_000);
        for (text, what) in [
            ("{", "is not JSON: EOF while parsing an object at line 1 column 1"),
            ("{\"a\": 1} x", "trailing characters"),
            ("{\"a\": 1, }", "trailing comma"),
            ("", "EOF"),
            (&deep, "recursion limit exceeded"),
            (&deep_object, "recursion limit exceeded"),
        ] {
            let error = parse(text.as_bytes()).unwrap_err();
            assert!(matches!(error, JsonError::Malformed(_)), "{error}");
            assert!(error.to_string().contains(what), "{error}");
        }
        let error = parse("{\n\"ü\": \"\u{0}".as_bytes()).unwrap_err();
        assert!(matches!(error, JsonError::Malformed(_)), "{error}");
        let latin_1 = parse(b"{\n\"a\": \"f\xfcr\"}").unwrap_err();
        assert_eq!(latin_1.to_string(), "is not UTF-8 at line 2 column 8: send it as UTF-8");
    }

    #[test]
    fn byte_order_marks_and_utf16_are_accepted() {
        let text = "{\"a\": \"für 👍\"}\r\n";
        let clean = parse(text.as_bytes()).unwrap();
        let units: Vec<u16> = text.encode_utf16().collect();
        for bytes in [
            [b"\xEF\xBB\xBF", text.as_bytes()].concat(),
            [vec![0xFF, 0xFE], units.iter().flat_map(|unit| unit.to_le_bytes()).collect()].concat(),
            [vec![0xFE, 0xFF], units.iter().flat_map(|unit| unit.to_be_bytes()).collect()].concat(),
        ] {
            assert_eq!(parse(&bytes).unwrap(), clean, "{bytes:?}");
        }
    }

    #[test]
    fn lone_surrogates_are_replaced_and_pairs_are_kept() {
        for (text, read) in [
            (r#""done \ud83d""#, "done \u{fffd}"),
            (r#""\uD83Ddone""#, "\u{fffd}done"),
            (r#""\ude00""#, "\u{fffd}"),
            (r#""\ud83d\ud83d\ude00 \u00fc\ud83d\n""#, "\u{fffd}😀 ü\u{fffd}\n"),
            (r#""\\ud83d \ud83d""#, "\\ud83d \u{fffd}"),
        ] {
            assert_eq!(parse(text.as_bytes()).unwrap(), read, "{text}");
        }
        let error = parse(br#"{"a": "\ud83d", "b": }"#).unwrap_err().to_string();
        assert!(error.ends_with("at line 1 column 22"), "{error}");
        let twice = parse(br#"{"\ud83d": 1, "\ud83d": 1}"#).unwrap_err();
        assert!(matches!(twice, JsonError::DuplicateKey(_)), "{twice}");
    }
}
