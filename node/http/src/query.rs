//! Strict parsing of query strings. Unknown and duplicate parameters are errors, so that a typo
//! cannot silently change the meaning of a request.

use std::collections::BTreeSet;

use axum::extract::{FromRequestParts, Query as Pairs};
use axum::http::Uri;
use axum::http::request::Parts;
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_core::{Context, owner};

use crate::respond::ErrorResponse;

/// The maximum length of an unknown name in an error.
const NAME_CHARS_MAX: usize = 64;

/// The parameters of a query.
pub trait QueryParams: Default + Send {
    /// The usage hint for error messages, such as `give wait=INDEX`.
    const USAGE: &str;

    /// Sets a parameter. Returns `None` if there is none of this name.
    fn set(&mut self, name: &str, value: String) -> Option<Result<(), ApiError>>;
}

/// The query that names the person who makes a request.
#[derive(Debug, Default)]
pub struct ByPerson {
    /// The id, as it was given.
    pub by: String,
}

impl QueryParams for ByPerson {
    const USAGE: &str = "give by=person:NAME";

    fn set(&mut self, name: &str, value: String) -> Option<Result<(), ApiError>> {
        (name == "by").then(|| {
            self.by = value;
            Ok(())
        })
    }
}

/// A parsed query.
#[derive(Debug)]
pub struct Query<T>(pub T);

impl<T: QueryParams, S: Sync> FromRequestParts<S> for Query<T> {
    type Rejection = ErrorResponse;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, ErrorResponse> {
        Ok(Self(parse(&parts.uri)?))
    }
}

/// Returns the decoded names and values of a query.
///
/// # Errors
/// If the query cannot be decoded.
pub(super) fn pairs(uri: &Uri) -> Result<Vec<(String, String)>, ApiError> {
    let pairs = Pairs::try_from_uri(uri).map(|Pairs(pairs)| pairs);
    pairs.map_err(|rejection| {
        bad_query(format!("the query cannot be read: {}", rejection.body_text()))
    })
}

/// Refuses a request to any route whose parameter `by` names another owner's caller.
///
/// # Errors
/// If this machine may not act as that caller.
pub fn check_caller(context: &Context, uri: &Uri) -> Result<(), ApiError> {
    // The route reports a query that cannot be decoded.
    let pairs = pairs(uri).unwrap_or_default();
    let mut callers = pairs.iter().filter(|(name, _)| name == "by");
    callers.try_for_each(|(_, id)| owner::check_caller(&context.cluster, id))
}

/// Parses the query of a request.
///
/// # Errors
/// If the query cannot be decoded, or if a name appears twice, is unknown or has an invalid value.
pub(super) fn parse<T: QueryParams>(uri: &Uri) -> Result<T, ApiError> {
    let pairs = pairs(uri)?;
    let mut params = T::default();
    let mut names = BTreeSet::new();
    for (name, value) in pairs {
        match params.set(&name, value) {
            Some(result) => result?,
            None => {
                let name: String = name.chars().take(NAME_CHARS_MAX).collect();
                return Err(bad_query(format!("{name} is not a parameter here: {}", T::USAGE)));
            }
        }
        if let Some(name) = names.replace(name) {
            return Err(bad_query(format!("{name} is given twice in the query: give it once")));
        }
    }
    Ok(params)
}

/// Parses a boolean.
///
/// # Errors
/// If the value is not `true` or `false`.
pub(super) fn parse_bool(name: &str, value: &str) -> Result<bool, ApiError> {
    let not_boolean =
        |_error| bad_query(format!("{name} in the query is not a boolean: give true or false"));
    value.parse().map_err(not_boolean)
}

pub(super) fn bad_query(text: impl std::fmt::Display) -> ApiError {
    ApiError::new(ErrorCode::BadRequest, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Default, PartialEq)]
    struct TestQuery {
        open: bool,
    }

    impl QueryParams for TestQuery {
        const USAGE: &str = "give open=true, or nothing";

        fn set(&mut self, name: &str, value: String) -> Option<Result<(), ApiError>> {
            (name == "open").then(|| parse_bool(name, &value).map(|open| self.open = open))
        }
    }

    #[test]
    fn unknown_and_duplicate_parameters_are_rejected() {
        let read = |query: &str| parse::<TestQuery>(&format!("/door{query}").parse().unwrap());
        for (query, open) in [("", false), ("?", false), ("?open=true", true)] {
            assert_eq!(read(query).unwrap(), TestQuery { open }, "{query}");
        }
        for (query, named) in [
            ("?open=maybe", "open in the query is not a boolean: give true or false"),
            ("?open", "open in the query is not a boolean"),
            ("?Open=true", "Open is not a parameter here: give open=true, or nothing"),
            ("?open=true&open=true", "open is given twice in the query: give it once"),
            ("?open=true&shut=1", "shut is not a parameter here"),
        ] {
            let error = read(query).unwrap_err();
            assert_eq!(error.code, ErrorCode::BadRequest, "{query}");
            assert!(error.to_string().contains(named), "{query}: {error}");
        }
    }
}
