//! Parsing and building of page URLs, and parsing of forms.

use std::collections::BTreeMap;
use std::str::FromStr;

use axum::http::Uri;
use nexus_contract::{ApiError, ErrorCode};
pub(crate) use nexus_node_format::inbox::link;
use percent_encoding::percent_decode_str;
use serde::de::DeserializeOwned;

/// The URL of a page: its path segments and its query.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Address {
    parts: Vec<String>,
    query: BTreeMap<String, String>,
}

impl Address {
    /// Parses a request's URI.
    pub(crate) fn of(uri: &Uri) -> Self {
        let decoded = |part: &str| percent_decode_str(part).decode_utf8_lossy().into_owned();
        let parts = uri.path().split('/').filter(|part| !part.is_empty()).map(decoded).collect();
        let query = uri.query().unwrap_or_default();
        Self { parts, query: form_urlencoded::parse(query.as_bytes()).into_owned().collect() }
    }

    /// Returns the parts of the path.
    pub(crate) fn parts(&self) -> Vec<&str> {
        self.parts.iter().map(String::as_str).collect()
    }

    /// Returns a value of the query, unless it is empty.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.query.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// Returns a number of the query.
    pub(crate) fn number(&self, name: &str) -> Option<u64> {
        self.get(name)?.parse().ok()
    }

    /// Returns the path without the query, for links and redirects.
    pub(crate) fn path(&self) -> String {
        link(&self.parts())
    }

    /// Returns the path with the query.
    pub(crate) fn url(&self) -> String {
        self.with(&[])
    }

    /// Returns the path with the query, in which `changes` are set. An empty value is left out.
    pub(crate) fn with(&self, changes: &[(&str, &str)]) -> String {
        let mut query: BTreeMap<&str, &str> =
            self.query.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        query.extend(changes.iter().copied());
        query_link(&self.parts(), &query.into_iter().collect::<Vec<_>>())
    }
}

/// Returns a link to a page with a query. An empty value is left out.
pub(crate) fn query_link(parts: &[&str], query: &[(&str, &str)]) -> String {
    let pairs = query.iter().filter(|(_, value)| !value.is_empty());
    let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
    if query.is_empty() { link(parts) } else { format!("{}?{query}", link(parts)) }
}

/// The fields of a submitted form.
#[derive(Debug, Clone, Default)]
pub(crate) struct Form(BTreeMap<String, String>);

impl Form {
    /// Parses a form, converting CRLF line endings to LF.
    pub(crate) fn parse(body: &[u8]) -> Self {
        let fields = form_urlencoded::parse(body).into_owned();
        Self(fields.map(|(name, value)| (name, value.replace("\r\n", "\n"))).collect())
    }

    /// Returns a field; an empty text if it is not there.
    pub(crate) fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    /// Returns the names of the fields.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// Returns a field, unless it is blank.
    pub(crate) fn optional(&self, name: &str) -> Option<String> {
        Some(self.get(name)).filter(|value| !value.trim().is_empty()).map(str::to_owned)
    }

    /// Returns the field `back`: the page to show after the form has succeeded, in place of the
    /// page that it was posted to.
    pub(crate) fn return_path(&self) -> Option<&str> {
        self.local_path("back")
    }

    /// Returns a field, if it is a path on this site.
    pub(crate) fn local_path(&self, name: &str) -> Option<&str> {
        let is_local = |path: &&str| {
            let is_plain = path.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\');
            is_plain && path.starts_with('/') && !path.starts_with("//")
        };
        Some(self.get(name)).filter(is_local)
    }

    /// Returns the request id for one of the form's tool calls.
    pub(crate) fn request_id(&self, call: &str) -> Option<String> {
        self.optional("request").map(|id| format!("{id}-{call}"))
    }

    /// Returns the lines of a field that are not blank.
    pub(crate) fn lines(&self, name: &str) -> Vec<String> {
        let lines = self.get(name).lines().map(str::trim);
        lines.filter(|line| !line.is_empty()).map(str::to_owned).collect()
    }

    /// Returns a field that is a number, unless it is blank.
    pub(crate) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, ApiError> {
        let invalid =
            |_words| ApiError::of_field(ErrorCode::BadRequest, name, "give a whole number");
        self.optional(name).map(|given| given.trim().parse().map_err(invalid)).transpose()
    }

    /// Returns the button that was pressed, as the action of a tool.
    pub(crate) fn action<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
        serde_json::from_value(self.get("do").into())
            .map_err(|_other| crate::pages::unknown_action(self.get("do")))
    }

    /// Returns whether a checkbox is checked.
    pub(crate) fn is_checked(&self, name: &str) -> bool {
        !self.get(name).is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_round_trip() {
        for parts in [
            vec![],
            vec!["tasks"],
            vec!["conversations", "claude:a#2"],
            vec!["projects", "web_shop", "files", "Ä/ö ?&=%.txt"],
            vec!["documents", "<script>"],
        ] {
            let uri: Uri = link(&parts).parse().unwrap();
            assert_eq!(Address::of(&uri).parts(), parts, "{uri}");
        }
        let uri: Uri = query_link(&["events"], &[("action", "a&b=c d")]).parse().unwrap();
        assert_eq!(Address::of(&uri).get("action"), Some("a&b=c d"));
        assert_eq!(Address::of(&uri).path(), "/events");
    }

    #[test]
    fn form_returns_only_to_a_local_path() {
        assert_eq!(Form::parse(b"back=%2Ftasks%3Fa%3Db").return_path(), Some("/tasks?a=b"));
        for other in ["", "tasks", "//host", "/%5Chost", "https://host", "/a%0Ab"] {
            assert_eq!(Form::parse(format!("back={other}").as_bytes()).return_path(), None);
        }
    }

    #[test]
    fn form_normalizes_line_endings_and_invalid_bytes() {
        let form = Form::parse(b"text=one%0D%0Atwo&blank=+%0A&box=on&odd=%ff%zz");
        assert_eq!((form.get("text"), form.optional("blank")), ("one\ntwo", None));
        assert!(form.is_checked("box") && !form.is_checked("other"));
        assert_eq!(form.get("odd"), "\u{fffd}%zz");
    }
}
