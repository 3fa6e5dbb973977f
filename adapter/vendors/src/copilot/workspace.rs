//! Reads a session's name from its `workspace.yaml`, which has one key on each line.

use std::path::Path;

use crate::sessions::Lookup;

/// The name of a session.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Name {
    pub(super) text: String,
    /// True if the user chose it. Otherwise it comes from the prompts.
    pub(super) is_chosen: bool,
}

impl Name {
    /// Reads the name in a session's folder, unless a symbolic link leads out of `root`.
    pub(super) fn read(root: &Path, folder: &Path) -> Option<Self> {
        Self::parse(&Lookup::read_text(root, &folder.join("workspace.yaml"))?)
    }

    /// Returns `None` also for a name with several lines, which is a copy of the first prompt.
    fn parse(yaml: &str) -> Option<Self> {
        let value = |key: &str| yaml.lines().find_map(|line| line.strip_prefix(key)).map(str::trim);
        let name = value("name:")?;
        let text = match name.chars().next()? {
            '|' | '>' => return None,
            '"' => serde_json::from_str(name).ok()?,
            '\'' => name.strip_prefix('\'')?.strip_suffix('\'')?.replace("''", "'"),
            _ => name.to_owned(),
        };
        Some(Self { text, is_chosen: value("user_named:") == Some("true") })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unquoted() {
        for (lines, expected) in [
            ("name: go one\nuser_named: false", Some(("go one", false))),
            ("name: 'it''s: a #test'\nuser_named: true", Some(("it's: a #test", true))),
            ("name: \"a\\tb\"", Some(("a\tb", false))),
            ("name: |-\n  first\n  user_named: true", None),
            ("name:", None),
            ("", None),
        ] {
            let name = Name::parse(&format!("id: 7fb0\nclient_name: github/cli\n{lines}\n"));
            let name = name.as_ref().map(|name| (name.text.as_str(), name.is_chosen));
            assert_eq!(name, expected, "{lines}");
        }
    }
}
