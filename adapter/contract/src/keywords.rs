//! The keywords of a schema that conversion and validation ask for with every value.

use serde_json::{Map, Value};

use crate::schema::BASE64;

/// The keywords of one schema. One pass finds them all, which costs less than a lookup of each.
#[derive(Debug, Default)]
pub(crate) struct Keywords<'a> {
    /// The names of the allowed types. A schema without any allows every type.
    types: &'a [Value],
    pub(crate) any_of: Option<&'a [Value]>,
    pub(crate) one_of: Option<&'a [Value]>,
    /// The values of `enum`.
    pub(crate) words: Option<&'a [Value]>,
    pub(crate) pattern: Option<&'a str>,
    pub(crate) min_length: Option<u64>,
    pub(crate) max_length: Option<u64>,
    pub(crate) is_base64: bool,
}

impl<'a> Keywords<'a> {
    pub(crate) fn of(schema: &'a Map<String, Value>) -> Self {
        let mut found = Self::default();
        for (keyword, value) in schema {
            let list = || value.as_array().map(Vec::as_slice);
            match keyword.as_str() {
                "type" => found.types = list().unwrap_or(std::slice::from_ref(value)),
                "anyOf" => found.any_of = list(),
                "oneOf" => found.one_of = list(),
                "enum" => found.words = list(),
                "pattern" => found.pattern = value.as_str(),
                "minLength" => found.min_length = value.as_u64(),
                "maxLength" => found.max_length = value.as_u64(),
                BASE64 => found.is_base64 = true,
                _ => {}
            }
        }
        found
    }

    /// Returns the names of the allowed types.
    pub(crate) fn types(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.types.iter().filter_map(Value::as_str)
    }

    pub(crate) fn has_type(&self, name: &str) -> bool {
        self.types().any(|known| known == name)
    }
}
