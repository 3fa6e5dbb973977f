//! Recovers the id of a message that cannot be parsed, so that its sender gets an error response.
//!
//! Some clients put the id first, others last. So the search goes from the start up to the syntax
//! error, and then backwards from the end.

use std::fmt;

use serde::de::{Deserialize, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::Value;

/// The number of `"id"` keys that are tried from the end. The message's id is the last one, unless
/// nested objects with an id follow it.
const TRIES_MAX: usize = 64;

/// The fields recovered from a message that cannot be parsed.
#[derive(Debug, Default, Clone, PartialEq)]
pub(crate) struct Envelope {
    /// The id for the response; null if the id is invalid, or if there are two different ones.
    pub(crate) id: Option<Value>,
    has_method: bool,
    has_outcome: bool,
}

impl Envelope {
    /// Recovers as much as possible from a message.
    pub(crate) fn of(text: &[u8]) -> Self {
        let mut envelope = Self::default();
        if envelope.read(text).is_err() && envelope.id.is_none() {
            envelope.read_end(text);
        }
        envelope
    }

    /// Looks for the id in the last part of a message.
    pub(crate) fn read_end(&mut self, text: &[u8]) {
        let text = String::from_utf8_lossy(text);
        // The text from a top-level key onwards is a valid object once an opening brace is added.
        // After a key of a nested object, trailing text makes the parse fail.
        for (at, _) in text.rmatch_indices("\"id\"").take(TRIES_MAX) {
            let mut rest = Self::default();
            let object = format!("{{{}", text.get(at..).unwrap_or_default());
            if rest.read(object.as_bytes()).is_ok() {
                self.id = rest.id;
                self.has_method |= rest.has_method;
                self.has_outcome |= rest.has_outcome;
                return;
            }
        }
    }

    /// Returns whether the message is a response.
    pub(crate) fn is_response(&self) -> bool {
        self.has_outcome && !self.has_method
    }

    /// Returns whether the message is a notification, if it was read to its end.
    pub(crate) fn is_notification(&self) -> bool {
        self.has_method && self.id.is_none()
    }

    fn read(&mut self, text: &[u8]) -> Result<(), serde_json::Error> {
        let mut deserializer = serde_json::Deserializer::from_slice(text);
        Fields(self).deserialize(&mut deserializer)?;
        deserializer.end()
    }
}

/// Reads a message's fields into the envelope, which keeps them if a syntax error follows.
struct Fields<'a>(&'a mut Envelope);

impl<'de> DeserializeSeed<'de> for Fields<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        from.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for Fields<'_> {
    type Value = ();

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
        while let Some(key) = fields.next_key::<String>()? {
            if key == "id" {
                let other = self.0.id.replace(Value::Null);
                let Id(id) = fields.next_value()?;
                self.0.id = Some(if other.is_some_and(|it| it != id) { Value::Null } else { id });
                continue;
            }
            self.0.has_method |= key == "method";
            self.0.has_outcome |= key == "result" || key == "error";
            fields.next_value::<IgnoredAny>()?;
        }
        Ok(())
    }
}

/// An id that can be answered under: a string or a number.
struct Id(Value);

impl<'de> Deserialize<'de> for Id {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(IdVisitor)
    }
}

struct IdVisitor;

impl Visitor<'_> for IdVisitor {
    type Value = Id;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a string or a number")
    }

    fn visit_i64<E>(self, id: i64) -> Result<Id, E> {
        Ok(Id(id.into()))
    }

    fn visit_u64<E>(self, id: u64) -> Result<Id, E> {
        Ok(Id(id.into()))
    }

    fn visit_f64<E>(self, id: f64) -> Result<Id, E> {
        Ok(Id(id.into()))
    }

    fn visit_str<E>(self, id: &str) -> Result<Id, E> {
        Ok(Id(id.into()))
    }
}
