//! Lenient types for fields of session files, whose formats are undocumented.
//!
//! A field of an unexpected type counts as empty, and the rest of the line is still read.

use std::borrow::Cow;
use std::fmt;

use serde::de::value::MapAccessDeserializer;
use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor,
};

/// A JSON value of which only a string or `true` matters.
#[derive(Debug, Default)]
pub(crate) enum Field<'a> {
    Text(Cow<'a, str>),
    True,
    Null,
    #[default]
    Other,
}

impl Field<'_> {
    /// Returns the string; empty for other types.
    pub(crate) fn text(&self) -> &str {
        if let Self::Text(text) = self { text } else { "" }
    }

    pub(crate) fn is_true(&self) -> bool {
        matches!(self, Self::True)
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Field<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(FieldVisitor)
    }
}

struct FieldVisitor;

impl<'de> Visitor<'de> for FieldVisitor {
    type Value = Field<'de>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("anything")
    }

    fn visit_borrowed_str<E>(self, text: &'de str) -> Result<Self::Value, E> {
        Ok(Field::Text(Cow::Borrowed(text)))
    }

    fn visit_str<E>(self, text: &str) -> Result<Self::Value, E> {
        Ok(Field::Text(Cow::Owned(text.to_owned())))
    }

    fn visit_bool<E>(self, yes: bool) -> Result<Self::Value, E> {
        Ok(if yes { Field::True } else { Field::Other })
    }

    fn visit_i64<E>(self, _: i64) -> Result<Self::Value, E> {
        Ok(Field::Other)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Self::Value, E> {
        Ok(Field::Other)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Self::Value, E> {
        Ok(Field::Other)
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(Field::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        while list.next_element::<IgnoredAny>()?.is_some() {}
        Ok(Field::Other)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        while map.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {}
        Ok(Field::Other)
    }
}

/// The content of a message: a string, or a list of blocks.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Content {
    /// The texts of the blocks, one per line. A tool call appears as `[tool: NAME]`.
    pub(crate) text: String,
    /// True if a block is a tool call.
    pub(crate) has_tool_call: bool,
    /// True if a block is a tool result.
    pub(crate) has_tool_result: bool,
    /// Descriptions of the tool calls, such as `Bash: make`.
    pub(crate) steps: Vec<String>,
}

/// The most informative string in a tool's input.
#[derive(Debug, Default)]
struct Detail(Option<(usize, String)>);

#[derive(serde::Deserialize)]
struct Block<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Field<'a>,
    #[serde(borrow, default)]
    text: Field<'a>,
    #[serde(borrow, default)]
    name: Field<'a>,
    #[serde(default, alias = "arguments")]
    input: Detail,
}

/// The keys of that string, best first.
const DETAIL_KEYS: [&str; 8] =
    ["command", "file_path", "path", "notebook_path", "pattern", "query", "url", "description"];
/// Maximum length of that string.
const DETAIL_CHARS: usize = 500;

impl<'de> Deserialize<'de> for Detail {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(DetailVisitor)
    }
}

struct DetailVisitor;

impl<'de> Visitor<'de> for DetailVisitor {
    type Value = Detail;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("the input of a tool")
    }

    fn visit_str<E>(self, _: &str) -> Result<Self::Value, E> {
        Ok(Detail::default())
    }

    fn visit_bool<E>(self, _: bool) -> Result<Self::Value, E> {
        Ok(Detail::default())
    }

    fn visit_i64<E>(self, _: i64) -> Result<Self::Value, E> {
        Ok(Detail::default())
    }

    fn visit_u64<E>(self, _: u64) -> Result<Self::Value, E> {
        Ok(Detail::default())
    }

    fn visit_f64<E>(self, _: f64) -> Result<Self::Value, E> {
        Ok(Detail::default())
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(Detail::default())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        while list.next_element::<IgnoredAny>()?.is_some() {}
        Ok(Detail::default())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut best: Option<(usize, String)> = None;
        while let Some(key) = map.next_key::<Field<'_>>()? {
            let rank = DETAIL_KEYS.iter().position(|name| *name == key.text());
            let is_better = |rank: &usize| best.as_ref().is_none_or(|(known, _)| rank < known);
            let Some(rank) = rank.filter(is_better) else {
                map.next_value::<IgnoredAny>()?;
                continue;
            };
            let value = map.next_value::<Field<'_>>()?;
            if !value.text().is_empty() {
                best = Some((rank, value.text().chars().take(DETAIL_CHARS).collect()));
            }
        }
        Ok(Detail(best))
    }
}

/// Reads an item of a message's list: only an object is a block.
struct BlockVisitor;

impl<'de> DeserializeSeed<'de> for BlockVisitor {
    type Value = Option<Block<'de>>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for BlockVisitor {
    type Value = Option<Block<'de>>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a block")
    }

    fn visit_str<E>(self, _: &str) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Self::Value, A::Error> {
        IgnoredAny.visit_seq(list).map(|_| None)
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Self::Value, A::Error> {
        Block::deserialize(MapAccessDeserializer::new(map)).map(Some)
    }
}

impl Content {
    fn add(&mut self, block: &Block<'_>) {
        let text = match block.kind.text() {
            // Codex capitalises `Text` in some lines.
            "text" | "Text" | "input_text" | "output_text" => Cow::Borrowed(block.text.text()),
            // The second name is pi's.
            "tool_use" | "toolCall" => {
                self.has_tool_call = true;
                let name = block.name.text();
                self.steps.push(match &block.input.0 {
                    Some((_, detail)) => format!("{name}: {detail}"),
                    None => name.to_owned(),
                });
                Cow::Owned(format!("[tool: {}]", block.name.text()))
            }
            "tool_result" => {
                self.has_tool_result = true;
                return;
            }
            _ => return,
        };
        if !self.text.is_empty() && !text.is_empty() {
            self.text.push('\n');
        }
        self.text.push_str(&text);
    }
}

impl<'de> Deserialize<'de> for Content {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ContentVisitor)
    }
}

struct ContentVisitor;

impl<'de> Visitor<'de> for ContentVisitor {
    type Value = Content;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a text or a list of blocks")
    }

    fn visit_str<E>(self, text: &str) -> Result<Self::Value, E> {
        Ok(Content { text: text.to_owned(), ..Content::default() })
    }

    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok(Content::default())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        let mut content = Content::default();
        while let Some(item) = list.next_element_seed(BlockVisitor)? {
            if let Some(block) = item {
                content.add(&block);
            }
        }
        Ok(content)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        while map.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {}
        Ok(Content::default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_joins_texts_and_tool_names() {
        let of = |json: &str| serde_json::from_str::<Content>(json).unwrap();
        assert_eq!(of(r#""plain""#).text, "plain");
        for nothing in ["null", "{\"a\": [1]}", "[]"] {
            assert_eq!(of(nothing), Content::default());
        }
        let blocks = of(r#"[{"type": "text", "text": "a"}, {"type": "thinking", "text": "no"},
            {"type": "input_text", "text": "b"}, {"type": "output_text", "text": "c"},
            {"type": "image", "source": {"data": "AAAA"}}, {"type": "reasoning", "text": "no"},
            {"type": "tool_use", "name": "Read", "input": {"text": "no"}}, {"type": 7},
            {"type": "tool_use", "name": "Bash", "input":
                {"description": "builds", "timeout": 5, "command": "make", "env": {"path": "x"}}},
            {"type": "tool_use", "name": "Odd", "input": [1]}]"#);
        assert_eq!(blocks.text, "a\nb\nc\n[tool: Read]\n[tool: Bash]\n[tool: Odd]");
        assert_eq!(blocks.steps, ["Read", "Bash: make", "Odd"]);
        assert!(blocks.has_tool_call && !blocks.has_tool_result);
        let answer =
            of(r#"[{"type": "tool_result", "content": [{"type": "text", "text": "no"}]}]"#);
        assert_eq!(answer, Content { has_tool_result: true, ..Content::default() });
    }

    #[test]
    fn a_block_that_is_no_object_is_skipped() {
        let blocks = r#"[null, 1, -1, 0.5, true, "no", ["text", "no"],
            {"type": "text", "text": "a"}]"#;
        assert_eq!(serde_json::from_str::<Content>(blocks).unwrap().text, "a");
    }

    #[test]
    fn a_field_of_another_type_counts_as_empty() {
        for json in ["1", "-1", "0.5", "null", "false", "[[1], {}]", r#"{"a": {"b": "c"}}"#] {
            let word = serde_json::from_str::<Field<'_>>(json).unwrap();
            assert!(word.text().is_empty() && !word.is_true(), "{json}");
        }
        assert_eq!(serde_json::from_str::<Field<'_>>(r#""a\nb""#).unwrap().text(), "a\nb");
    }
}
