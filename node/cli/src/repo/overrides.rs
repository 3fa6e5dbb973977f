//! The flags of `nexus repo add` that override keys of `.nexus.toml`. Each takes the file's name as
//! its value to return to the file.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use nexus_contract::repos::FileKey;
use nexus_node_config::value;

use crate::Failure;

/// The value of such a flag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Setting<T> {
    Value(T),
    FromFile,
}

impl<T> Setting<T> {
    /// Returns the value, or else adds the setting's key to the keys to unset.
    pub(super) fn or_unset(self, key: FileKey, unset: &mut Vec<FileKey>) -> Option<T> {
        match self {
            Self::Value(given) => Some(given),
            Self::FromFile => {
                unset.push(key);
                None
            }
        }
    }
}

/// Parses the value of `--check-timeout`.
pub(super) fn seconds(text: &str) -> Result<Setting<u32>, String> {
    if text == FileKey::FROM_FILE {
        return Ok(Setting::FromFile);
    }
    Ok(Setting::Value(u32::try_from(value::seconds(text)?).unwrap_or(u32::MAX)))
}

/// Returns the parser of `--serial-checks`.
pub(super) fn switch_parser() -> impl TypedValueParser<Value = Setting<bool>> {
    PossibleValuesParser::new(["true", "false", FileKey::FROM_FILE])
        .map(|word| word.parse::<bool>().map_or(Setting::FromFile, Setting::Value))
}

/// Combines the values of `--cache`.
pub(super) fn caches(patterns: Vec<String>) -> Result<Setting<Vec<String>>, Failure> {
    if !patterns.iter().any(|pattern| pattern == FileKey::FROM_FILE) {
        return Ok(Setting::Value(patterns));
    }
    if let Some(other) = patterns.iter().find(|pattern| pattern.as_str() != FileKey::FROM_FILE) {
        return Err(Failure::Usage(format!(
            "--cache .nexus.toml cannot be combined with the pattern {other:?}: add that pattern \
             to the file, or pass every pattern with --cache"
        )));
    }
    Ok(Setting::FromFile)
}
