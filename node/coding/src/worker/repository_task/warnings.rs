//! Finds the changes with which a result may have weakened its own check.

use nexus_agents::GitError;
use nexus_agents::repos::Replica;
use nexus_contract::board::TestCounts;
use nexus_contract::repos::Baseline;
use nexus_domain::CommitId;
use nexus_domain::command::repos::Check;
use nexus_node_format::tasks::check_view;
use nexus_node_repos::Commands;
use serde_json::Value;

/// The warning for a check that ran on the host of a sandboxed repository.
pub(super) const UNCONFINED_CHECK: &str = "The check ran outside the sandbox, because it fails \
    inside on the target branch. `nexus repo check` on the worker shows what it needs.";
/// The warning for a check that passed only when it was repeated.
pub(super) const FLAKY_CHECK: &str =
    "The check is flaky: it failed once, and then passed on the same commit.";
/// The warning about a turn that replies to reviewers.
pub(super) const POSTED_ANSWER: &str =
    "An approval also posts the agent's replies on the pull request.";
/// The warnings for a passed check that may have tested nothing.
const CANNOT_FAIL: &str = "The check also passes if the sources are broken, so it may not have \
    tested this change. See `nexus repo check` on the worker.";
const NO_TESTS: &str = "The check ran no test.";
const UNCOUNTED: &str = "nexus cannot tell from the check's output that it runs tests.";
pub(super) const NO_SERVICES: &str = "The check ran on the host, without the services and \
    variables of .nexus.toml.";
/// The label for the files in which a merge has dropped a change.
pub(super) const ONE_SIDED: &str =
    "The target branch changed these files too, and the commit keeps only one side's version";
/// The starts of the names of files that decide which tests run.
const CHECK_SETTINGS: &str = ".nexus.toml makefile gnumakefile justfile conftest.py pytest.ini \
    tox.ini noxfile.py jest.config. vitest.config. .mocharc nextest.toml";
/// The starts of the lines that define a test, and of those that turn one off.
const TESTS: [&str; 8] = [
    "#[test]",
    "#[tokio::test",
    "def test",
    "async def test",
    "func Test",
    "it(",
    "test(",
    "@Test",
];
const SKIPS: [&str; 6] =
    ["#[ignore", "@pytest.mark.skip", "@unittest.skip", "describe.skip(", "t.Skip(", "@Disabled"];
/// The size limit of the diff and the manifests that are searched.
const BYTES_MAX: u32 = 16 << 20;
/// The number of names in a warning.
const NAMES_MAX: usize = 4;

/// Returns the warnings about the changed `files` of a commit.
pub(super) fn of_changes(
    replica: &Replica,
    [base, commit]: [&CommitId; 2],
    files: &[String],
    commands: &Commands,
) -> Result<Vec<String>, GitError> {
    let mut deleted = replica.deleted_files(base, commit)?;
    deleted.retain(|file| is_test(file));
    let npm_scripts = |commit: &CommitId, file: &str| {
        let bytes = replica.read_file(commit, file, BYTES_MAX.into()).ok()??;
        serde_json::from_slice::<Value>(&bytes).ok()?.get("scripts").cloned()
    };
    let mut scripts = files.to_vec();
    scripts.retain(|file| {
        is_check_script(file, commands)
            || (file.ends_with("package.json")
                && npm_scripts(base, file) != npm_scripts(commit, file))
    });
    let diff = replica.changes(base, commit, BYTES_MAX as usize)?.diff.unwrap_or_default();
    let fewer = Some(lost_tests(&diff)).filter(|count| *count > 0);
    let all = [
        listing("Deleted test files", &deleted),
        fewer.map(|count| format!("Tests that were removed or turned off: {count}.")),
        listing("Changed scripts or settings of the check", &scripts),
    ];
    Ok(all.into_iter().flatten().collect())
}

/// Returns the reasons to doubt a passed check. `trial` is this machine's last one.
pub(super) fn of_check(check: &Check, trial: Option<&Baseline>) -> Vec<String> {
    let mut warnings = Vec::new();
    if !check.passed() {
        return warnings;
    }
    if trial.is_some_and(|it| it.fails_on_broken_sources == Some(false)) {
        warnings.push(CANNOT_FAIL.to_owned());
    }
    match check_view(check.clone()).tests {
        Some(tests) if tests.is_none_run() => warnings.push(NO_TESTS.to_owned()),
        Some(TestCounts { ran, skipped: skipped @ 1.., .. }) => warnings.push(format!(
            "The check skipped {skipped} of {} tests. `nexus repo check` on the worker looks for \
             the cause.",
            ran.saturating_add(skipped)
        )),
        _ => {}
    }
    warnings
}

/// Like [`of_check`], for the trial of commands that an agent has worked out.
pub(super) fn of_new_commands(check: &Check) -> Vec<String> {
    let mut warnings = of_check(check, None);
    if check.passed() && check_view(check.clone()).tests.is_none() {
        warnings.push(UNCOUNTED.to_owned());
    }
    warnings
}

/// Returns a sentence with the first names, unless there are none.
pub(super) fn listing(label: &str, names: &[String]) -> Option<String> {
    let (shown, rest) = names.split_at(names.len().min(NAMES_MAX));
    let more = if rest.is_empty() { String::new() } else { format!(" and {} more", rest.len()) };
    (!names.is_empty()).then(|| format!("{label}: {}{more}.", shown.join(", ")))
}

fn is_test(file: &str) -> bool {
    let mut words = file.split(|letter: char| !letter.is_alphanumeric());
    words.any(|word| ["test", "tests", "spec", "specs"].contains(&word.to_lowercase().as_str()))
}

fn is_check_script(file: &str, commands: &Commands) -> bool {
    let lines = commands.setup.iter().chain(&commands.check);
    let mut words = lines.flat_map(|line| line.split([' ', '\n', ';', '&', '|', '"', '\'', '=']));
    let name = file.rsplit('/').next().unwrap_or(file).to_lowercase();
    words.any(|word| word.trim_start_matches("./") == file)
        || CHECK_SETTINGS.split(' ').any(|start| name.starts_with(start))
}

/// Returns the number by which a diff reduces the tests that run.
fn lost_tests(diff: &str) -> usize {
    let count = |sign: char, starts: &[&str]| {
        let lines = diff.lines().filter_map(|line| line.strip_prefix(sign)).map(str::trim_start);
        lines.filter(|line| starts.iter().any(|start| line.starts_with(start))).count()
    };
    count('-', &TESTS).saturating_sub(count('+', &TESTS))
        + count('+', &SKIPS).saturating_sub(count('-', &SKIPS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removed_and_skipped_tests_count_but_renamed_ones_do_not() {
        assert_eq!(lost_tests("-def test_a():\n+def test_b():\n #[test]\n"), 0);
        assert_eq!(lost_tests("-  it('a')\r\n+  it.skip('a')\r\n+    @Disabled\n"), 2);
        assert!(is_test("src/__tests__/a.js") && is_test("cart_test.go") && !is_test("latest.rs"));
    }
}
