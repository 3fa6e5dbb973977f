//! The JSON form of an error.
//!
//! `error` is the complete sentence, because older clients print nothing else. `details` repeats it
//! in parts. A client that cannot read the details, for example a hint from a newer version, falls
//! back to the sentence.

use serde::Deserialize;
use serde_json::{Value, json};

use super::{ApiError, Details, ErrorCode, INVALID_ARGUMENTS, Reason};

/// The words with which nodes that send no details report an unknown path.
const LEGACY_UNKNOWN_ROUTE: &str = " is not served here; ";

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Body {
    ok: bool,
    code: ErrorCode,
    error: String,
    retry_after: Option<u64>,
    request_id: Option<String>,
    details: Option<Value>,
}

impl ApiError {
    /// Returns the body: `{"ok":false,"code":…,"error":…}`, with `retryAfter`, `requestId` and
    /// `details` if the error has them.
    pub fn to_json(&self) -> Value {
        let mut body = json!({"ok": false, "code": self.code, "error": self.to_string()});
        let optional = [
            ("retryAfter", self.retry_after.map(Value::from)),
            ("requestId", self.request_id.as_deref().map(Value::from)),
            ("details", self.details_json()),
        ];
        if let Some(fields) = body.as_object_mut() {
            let given = |(name, value): (&str, Option<Value>)| Some((name.to_owned(), value?));
            fields.extend(optional.into_iter().filter_map(given));
        }
        body
    }

    /// Parses an error body. Returns `None` if the bytes are something else.
    pub fn from_json(bytes: &[u8]) -> Option<Self> {
        let Body { ok, code, error, retry_after, request_id, details } =
            serde_json::from_slice(bytes).ok()?;
        (!ok).then(|| Self { retry_after, request_id, ..Self::received(code, error, details) })
    }

    /// Returns the details, unless they would only repeat the sentence.
    pub(super) fn details_json(&self) -> Option<Value> {
        let plain = Details { message: self.details.message.clone(), ..Details::default() };
        (*self.details != plain).then(|| json!(self.details))
    }

    /// Rebuilds an error that another process sent.
    pub(super) fn received(code: ErrorCode, sentence: String, details: Option<Value>) -> Self {
        match details.and_then(|details| serde_json::from_value(details).ok()) {
            Some(details) => Self::from_details(code, details),
            None => Self::from_sentence(code, sentence),
        }
    }

    /// Recovers the two parts that clients act on from the sentence of a node that sends no
    /// details. Released versions do not change their wording, so matching on it is safe here.
    fn from_sentence(code: ErrorCode, sentence: String) -> Self {
        let call = sentence.strip_prefix(INVALID_ARGUMENTS).and_then(|rest| rest.split_once(": "));
        if let Some((tool, message)) = call {
            return Self::new(code, message).with_tool(tool);
        }
        if code == ErrorCode::NotFound && sentence.contains(LEGACY_UNKNOWN_ROUTE) {
            return Self::because(Reason::UnknownRoute, sentence);
        }
        Self::new(code, sentence)
    }
}
