//! `.nexus.toml`: a repository's own defaults for its target branch, setup and check.

mod access;
mod additions;
mod pull_requests;

use std::time::Duration;

pub use access::Access;
use nexus_rt::terminal::revealed;
pub use pull_requests::PullRequestRules;
use toml::de::{DeTable, DeValue};

use crate::sandbox::Additions;

/// The units of a timeout, with their lengths in seconds.
const UNITS: [(char, u64); 3] = [('s', 1), ('m', 60), ('h', 3_600)];

/// The settings of a `.nexus.toml`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProjectFile {
    /// The target branch.
    pub branch: Option<String>,
    /// The command that prepares a new workspace.
    pub setup: Option<String>,
    /// The command that a result has to pass.
    pub check: Option<String>,
    /// The timeout of the check.
    pub check_timeout: Option<Duration>,
    /// The patterns of ignored files that checks may reuse.
    pub caches: Option<Vec<String>>,
    /// True if a machine runs one check at a time.
    pub has_serial_checks: Option<bool>,
    /// The variables and services of each sandbox.
    pub additions: Additions,
    /// The team's conventions for pull requests.
    pub pull_requests: PullRequestRules,
    /// The labels that workers must have.
    pub needs: Vec<String>,
    /// The server that shows a result to its reviewer.
    pub preview: PreviewSettings,
}

/// The keys of a preview.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PreviewSettings {
    /// The command that starts the server.
    pub command: Option<String>,
    /// The port to show, if the command opens several.
    pub port: Option<u16>,
    /// The time in which the server has to listen.
    pub timeout: Option<Duration>,
}

impl ProjectFile {
    /// The name of the file, at the top of the repository.
    pub const NAME: &str = ".nexus.toml";
    /// Its size limit.
    pub const BYTES_MAX: u64 = 64 * 1024;
    /// The characters of all its commands in a consent request, which has to show them whole.
    pub const COMMANDS_CHARS_MAX: usize = 10_000;

    /// Returns a text as a consent request shows it: escaped, and with its further lines indented.
    #[must_use]
    pub fn shown(text: &str) -> String {
        revealed(text).replace('\n', "\n    ")
    }

    /// Parses the file.
    ///
    /// # Errors
    /// If it is not valid TOML, or has a wrong value or an unknown key. Ignoring a misspelled key
    /// would turn the check off.
    pub fn parse(bytes: &[u8]) -> Result<Self, String> {
        let text = str::from_utf8(bytes)
            .map_err(|error| format!("{} is not UTF-8: {error}", Self::NAME))?;
        let invalid = |offset: usize, why: &str| {
            let line = text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1;
            format!("invalid {}, line {line}: {why}", Self::NAME)
        };
        let table = DeTable::parse(text)
            .map_err(|error| invalid(error.span().map_or(0, |span| span.start), error.message()))?;
        let mut file = Self::default();
        for (key, value) in table.get_ref() {
            file.set(key.get_ref(), value.get_ref())
                .map_err(|why| invalid(key.span().start, &why))?;
        }
        let commands = [&file.setup, &file.check, &file.preview.command].into_iter().flatten();
        let length: usize = commands.map(|command| Self::shown(command).chars().count()).sum();
        if length > Self::COMMANDS_CHARS_MAX {
            let why =
                "the commands of .nexus.toml exceed 10,000 characters: move them into a script";
            return Err(why.to_owned());
        }
        Ok(file)
    }

    fn set(&mut self, key: &str, value: &DeValue<'_>) -> Result<(), String> {
        let text = || match value.as_str().map(str::trim) {
            Some(text) => Ok((!text.is_empty()).then(|| text.replace("\r\n", "\n"))),
            None => Err(format!("{key} must be a string: put its value in quotes")),
        };
        match key {
            "branch" => self.branch = text()?,
            "setup" => self.setup = text()?,
            "check" => self.check = text()?,
            "check_timeout" => {
                let why = "check_timeout is not a duration: use a value such as 90 or \"10m\"";
                self.check_timeout = Some(timeout(value).ok_or(why)?);
            }
            "caches" => {
                let why = "caches must be a list of patterns, such as [\"/target\"]";
                self.caches = Some(patterns(value).ok_or(why)?);
            }
            "serial_checks" => {
                let why = "serial_checks must be true or false, without quotes";
                self.has_serial_checks = Some(value.as_bool().ok_or(why)?);
            }
            "needs" => {
                let why = "needs must be a list of labels, such as [\"linux\", \"gpu\"]";
                self.needs = patterns(value).or_else(|| Some(vec![text().ok()??])).ok_or(why)?;
            }
            "preview" => self.preview.command = text()?,
            "preview_port" => {
                let why = "preview_port must be a number from 1 to 65535, without quotes";
                self.preview.port = Some(port(value).ok_or(why)?);
            }
            "preview_timeout" => {
                let why = "preview_timeout is not a duration: use a value such as 90 or \"10m\"";
                self.preview.timeout = Some(timeout(value).ok_or(why)?);
            }
            "env" => self.additions.variables = additions::variables(value)?,
            "services" => self.additions.services = additions::services(value)?,
            "pull_requests" => self.pull_requests = PullRequestRules::parse(value)?,
            _ => {
                return Err(format!(
                    "unknown key {key:?}: use branch, setup, check, check_timeout, caches, \
                     serial_checks, needs, preview, preview_port, preview_timeout, env, services \
                     or pull_requests"
                ));
            }
        }
        Ok(())
    }
}

/// Parses a list of strings, each of one line.
fn patterns(value: &DeValue<'_>) -> Option<Vec<String>> {
    let is_pattern = |text: &&str| !text.trim().is_empty() && !text.contains(char::is_control);
    let texts = value.as_array()?.iter().map(|item| item.get_ref().as_str());
    texts.map(|text| text.filter(is_pattern).map(str::to_owned)).collect()
}

fn port(value: &DeValue<'_>) -> Option<u16> {
    let number = value.as_integer()?;
    u16::from_str_radix(number.as_str(), number.radix()).ok().filter(|port| *port > 0)
}

/// Parses a number of seconds, or a string with a unit.
fn timeout(value: &DeValue<'_>) -> Option<Duration> {
    let seconds = if let Some(number) = value.as_integer() {
        u64::from_str_radix(number.as_str(), number.radix()).ok()?
    } else {
        let text = value.as_str()?;
        UNITS.iter().find_map(|(unit, seconds)| {
            text.strip_suffix(*unit)?.trim().parse::<u64>().ok()?.checked_mul(*seconds)
        })?
    };
    (1..=u64::from(u32::MAX)).contains(&seconds).then(|| Duration::from_secs(seconds))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_keys_are_optional() {
        assert_eq!(ProjectFile::parse(b"# nothing\n").unwrap(), ProjectFile::default());
        let text = b"branch = 'trunk'\nsetup = ''\ncheck = 'make test'\ncheck_timeout = '10m'";
        let expected = ProjectFile {
            branch: Some("trunk".to_owned()),
            setup: None,
            check: Some("make test".to_owned()),
            check_timeout: Some(Duration::from_secs(600)),
            ..ProjectFile::default()
        };
        assert_eq!(ProjectFile::parse(text).unwrap(), expected);
        let seconds = ProjectFile::parse(b"check_timeout = 90").unwrap().check_timeout;
        assert_eq!(seconds, Some(Duration::from_secs(90)));
    }

    #[test]
    fn commands_that_a_consent_request_cannot_show_are_refused() {
        let parse = |check: usize| {
            let text = format!("setup = '{}'\ncheck = '{}'", "a".repeat(5_000), "b".repeat(check));
            ProjectFile::parse(text.as_bytes())
        };
        parse(5_000).unwrap();
        assert!(parse(5_001).unwrap_err().contains("move them into a script"));
    }

    #[test]
    fn crlf_is_read_as_lf() {
        let file = ProjectFile::parse(b"check = \"\"\"\r\nfalse &&\r\ntrue\r\n\"\"\"\r\n").unwrap();
        assert_eq!(file.check.as_deref(), Some("false &&\ntrue"));
    }

    #[test]
    fn errors_name_the_line_and_the_fix() {
        for (text, expected) in [
            ("\nchek = 'make'", "line 2: unknown key \"chek\": use branch"),
            ("check = ['make']", "check must be a string"),
            ("caches = 'target'", "caches must be a list"),
            ("caches = ['target', 1]", "caches must be a list"),
            ("serial_checks = 'yes'", "must be true or false"),
            ("preview = true", "preview must be a string"),
            ("preview_port = 0", "from 1 to 65535"),
            ("preview_port = 65536", "from 1 to 65535"),
            ("preview_port = '80'", "without quotes"),
            ("preview_timeout = 'soon'", "not a duration"),
            ("check_timeout = 0", "not a duration"),
            ("check_timeout = -1", "not a duration"),
            ("check_timeout = 'soon'", "not a duration"),
            ("check_timeout = '9999999999h'", "not a duration"),
            ("\n\ncheck = make", "invalid .nexus.toml, line 3"),
        ] {
            let error = ProjectFile::parse(text.as_bytes()).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
        assert!(ProjectFile::parse(b"\xff").unwrap_err().contains("not UTF-8"));
    }
}
