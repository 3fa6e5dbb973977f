//! Resolves a repository's commands from its settings and its project file.

use std::time::Duration;

use nexus_agents::GitError;
use nexus_agents::repos::{PreviewSettings, ProjectFile, Replica};
use nexus_agents::sandbox::Additions;
use nexus_domain::command::repos::{Check, LandMode, RepoSettings};
use nexus_domain::repos::Target;
use nexus_domain::{CommitId, labels};

use super::file_values::{file_values, in_force};
use crate::text::git_command;

/// The default timeout of each command.
const TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// The command that the check of the project file is shown with.
pub(super) const BUILT_IN_CHECK: &str = "nexus's built-in check of .nexus.toml";

/// The shell commands of a repository.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Commands {
    /// Prepares a workspace, for example by installing dependencies.
    pub setup: Option<String>,
    /// Must pass before work is reviewed, and before it lands.
    pub check: Option<String>,
    /// The timeout of each command.
    pub timeout: Duration,
    /// The patterns of ignored files that checks may reuse; `None` for the default caches.
    pub caches: Option<Vec<String>>,
    /// True if a machine runs one check at a time.
    pub is_serial: bool,
    /// The variables and services of the sandbox.
    pub additions: Additions,
    /// The labels that a machine needs to run them.
    pub needs: Vec<String>,
    /// The server that shows a result to its reviewer.
    pub preview: PreviewSettings,
}

impl Default for Commands {
    fn default() -> Self {
        Self {
            setup: None,
            check: None,
            timeout: TIMEOUT,
            caches: None,
            is_serial: false,
            additions: Additions::default(),
            needs: Vec::new(),
            preview: PreviewSettings::default(),
        }
    }
}

impl Commands {
    /// Reads the commands at the head. The inner error describes an invalid project file.
    pub(crate) fn read(
        replica: &Replica,
        target: &Target,
    ) -> Result<Result<Self, String>, GitError> {
        let file = read_project_file(replica, &target.head.commit)?;
        let branch = &target.branch;
        Ok(Self::resolve(&target.settings, file).map_err(|why| {
            let share = match target.settings.land {
                LandMode::Push | LandMode::PullRequest => "push it to origin".to_owned(),
                LandMode::Merge | LandMode::Branch => {
                    format!("run {}", git_command("push", branch))
                }
            };
            format!("{why}; fix the file on branch {branch}, and {share}")
        }))
    }

    /// Reads the commands of a commit's file alone. The inner error describes an invalid file.
    pub(super) fn of_file(
        replica: &Replica,
        commit: &CommitId,
    ) -> Result<Result<Self, String>, GitError> {
        Ok(Self::resolve(&RepoSettings::default(), read_project_file(replica, commit)?))
    }

    /// Of a setting and its key in the file, the newer one applies. A blank setting turns the
    /// command off.
    fn resolve(settings: &RepoSettings, file: Result<ProjectFile, String>) -> Result<Self, String> {
        let settings = in_force(settings, file_values(&file));
        let has_both = settings.setup.is_some() && settings.check.is_some();
        let file =
            if has_both && settings.replaced.is_invalid { file.unwrap_or_default() } else { file? };
        let is_command = |command: &String| !command.trim().is_empty();
        let seconds = settings.check_timeout_seconds.map(u64::from);
        Ok(Self {
            setup: settings.setup.or(file.setup).filter(is_command),
            check: settings.check.or(file.check).filter(is_command),
            timeout: seconds.map(Duration::from_secs).or(file.check_timeout).unwrap_or(TIMEOUT),
            caches: settings.caches.or(file.caches),
            is_serial: settings.has_serial_checks.or(file.has_serial_checks).unwrap_or(false),
            additions: file.additions,
            needs: file.needs,
            preview: file.preview,
        })
    }

    /// Returns whether a run of these commands has failed in the setup.
    pub(super) fn is_failed_setup(&self, ran: &Check) -> bool {
        !ran.passed() && self.setup.as_ref() == Some(&ran.command)
    }
}

/// Returns a failed check if `commit` breaks the project file, which would stop all later tasks.
pub(super) fn validate_file(
    replica: &Replica,
    head: &CommitId,
    commit: &CommitId,
) -> Result<Option<Check>, GitError> {
    let Err(why) = read_project_file(replica, commit)? else { return Ok(None) };
    if read_project_file(replica, head)?.is_err_and(|before| before == why) {
        return Ok(None);
    }
    Ok(Some(Check {
        command: BUILT_IN_CHECK.to_owned(),
        commit: commit.to_owned(),
        exit_code: Some(1),
        output: why,
        ..Check::default()
    }))
}

/// Reads a commit's project file. A missing one counts as empty, and an oversized one as invalid.
pub(crate) fn read_project_file(
    replica: &Replica,
    commit: &CommitId,
) -> Result<Result<ProjectFile, String>, GitError> {
    match replica.read_file(commit, ProjectFile::NAME, ProjectFile::BYTES_MAX) {
        Err(GitError::Rejected(why)) => Ok(Err(why)),
        bytes => Ok(ProjectFile::parse(&bytes?.unwrap_or_default()).and_then(with_valid_labels)),
    }
}

fn with_valid_labels(file: ProjectFile) -> Result<ProjectFile, String> {
    match labels::normalized("needs", &file.needs) {
        Ok(needs) => Ok(ProjectFile { needs, ..file }),
        Err(why) => Err(format!("invalid {}: {why}", ProjectFile::NAME)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Fixture;

    const FILE: &[u8] = b"setup = \"make deps\"\ncheck = \"make test\"\n";

    fn settings(setup: Option<&str>, check: Option<&str>) -> RepoSettings {
        let setup = setup.map(str::to_owned);
        let check = check.map(str::to_owned);
        let replaced = file_values(&ProjectFile::parse(FILE));
        RepoSettings { setup, check, replaced, ..RepoSettings::default() }
    }

    #[test]
    fn later_commit_replaces_only_the_setting_of_its_key() {
        let resolve = |file: &str| {
            let given = settings(Some("flag setup"), Some("flag check"));
            let commands = Commands::resolve(&given, ProjectFile::parse(file.as_bytes())).unwrap();
            [commands.setup.unwrap(), commands.check.unwrap()]
        };
        assert_eq!(resolve("setup = 'make deps'\ncheck = 'strict'"), ["flag setup", "strict"]);
        assert_eq!(resolve(""), ["flag setup", "flag check"]);
    }

    #[test]
    fn each_setting_replaces_an_older_key_in_the_file() {
        assert_eq!(
            Commands::resolve(&settings(None, None), ProjectFile::parse(b"")),
            Ok(Commands::default())
        );
        let given = RepoSettings { check_timeout_seconds: Some(5), ..settings(None, Some("true")) };
        let expected = Commands {
            setup: Some("make deps".into()),
            check: Some("true".into()),
            timeout: Duration::from_secs(5),
            ..Commands::default()
        };
        assert_eq!(Commands::resolve(&given, ProjectFile::parse(FILE)), Ok(expected));
    }

    #[test]
    fn settings_turn_off_the_caches_and_serial_checks_of_the_file() {
        let resolve = |given: &RepoSettings| {
            let file = ProjectFile::parse(b"caches = ['out']\nserial_checks = true");
            let replaced = file_values(&file);
            Commands::resolve(&RepoSettings { replaced, ..given.clone() }, file)
                .map(|it| (it.caches, it.is_serial))
                .unwrap()
        };
        let mut given = RepoSettings::default();
        assert_eq!(resolve(&given), (Some(vec!["out".to_owned()]), true));
        given.caches = Some(Vec::new());
        given.has_serial_checks = Some(false);
        assert_eq!(resolve(&given), (Some(Vec::new()), false));
    }

    #[test]
    fn blank_setting_turns_a_command_off() {
        let commands =
            Commands::resolve(&settings(Some(" "), None), ProjectFile::parse(FILE)).unwrap();
        assert_eq!((commands.setup, commands.check), (None, Some("make test".into())));
    }

    #[test]
    fn invalid_file_is_an_error_unless_later_settings_have_both_commands() {
        let broken = || ProjectFile::parse(b"check = ");
        let later = |it| RepoSettings { replaced: file_values(&broken()), ..it };
        Commands::resolve(&later(settings(None, Some("true"))), broken()).unwrap_err();
        Commands::resolve(&settings(Some(""), Some("true")), broken()).unwrap_err();
        Commands::resolve(&later(settings(Some(""), Some("true"))), broken()).unwrap();
    }

    #[test]
    fn commit_that_breaks_the_file_fails_its_check() {
        let repo = Fixture::new();
        let validate =
            |head: &CommitId, commit: &CommitId| validate_file(&repo.replica, head, commit);
        let good = repo.commit(&repo.root, ProjectFile::NAME, "check = 'true'");
        assert_eq!(validate(&repo.root, &good).unwrap(), None);
        for text in ["chek = 'true'".to_owned(), "#".repeat(100_000)] {
            let broken = repo.commit(&good, ProjectFile::NAME, &text);
            let failed = validate(&good, &broken).unwrap().unwrap();
            assert!(!failed.passed() && failed.output.contains(ProjectFile::NAME), "{failed:?}");
            let later = repo.commit(&broken, "a", "");
            assert_eq!(validate(&broken, &later).unwrap(), None, "the head was broken before");
        }
    }
}
