//! Counts the tests in a check's output, from the summary lines of test runners.

use std::collections::BTreeMap;

use self::Kind::{Context, Detail, Summary, Uncounted};

/// The length above which a line is not a summary.
const LINE_BYTES_MAX: usize = 1_000;
/// The number of prefixes, such as `web test: ` or `[INFO] `, that a line may have.
const PREFIXES_MAX: usize = 3;

/// The start of a [`total_line`].
const TOTAL: &str = "[nexus counted before it cut the output: ";
/// The maximum length of a [`total_line`].
pub const TOTAL_CHARS_MAX: usize = 100;

/// The number of tests in a check, over all its runners.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// The tests that passed or failed.
    pub ran: u64,
    /// The tests that were skipped, ignored or pending.
    pub skipped: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// A line that counts by itself.
    Summary,
    /// A line so ordinary that it counts only with a summary or context of its runner.
    Detail,
    /// A line that only identifies the runner.
    Context,
    /// A sign that tests ran, without their number.
    Uncounted,
}

/// The runner, kind and pattern of each known line. The first match applies.
///
/// A pattern lists the line's words without punctuation. `a|b` is either word, `_` any word, `..`
/// any number of words, `{time}` a duration, and `{n}` a number. The numbers `{ran}`, `{skipped}`
/// and `{included}` are added up; the last is for skipped tests that `{ran}` includes. `{some}` is
/// `{ran}` above zero, `{list}` a list of [`LABELS`], and `+ran` and the like add one.
const LINES: &[(&str, Kind, &str)] = &[
    ("cargo", Summary, "test result ok|FAILED {ran} passed {ran} failed {skipped} ignored .."),
    ("nextest", Context, "Starting {n} test|tests across .."),
    ("nextest", Summary, "Summary {time} _ test|tests run {list}"),
    ("nextest", Summary, "Summary {time} 0 tests run .."),
    ("pytest", Summary, "{list} in {time} .."),
    ("pytest", Summary, "{list} in _ seconds"),
    ("pytest", Summary, "no tests ran in .."),
    ("pytest", Summary, "{n} deselected in {time}"),
    ("unittest", Summary, "Ran {ran} test|tests in {time}"),
    ("unittest", Detail, "OK|FAILED .. skipped {included} .."),
    ("jest", Summary, "Tests {list}"),
    ("jest", Summary, "Tests 0 total"),
    ("vitest", Summary, "Tests {list} {n}"),
    ("vitest", Summary, "Tests no tests"),
    ("mocha", Summary, "{ran} passing {time}"),
    ("mocha", Detail, "{ran} failing"),
    ("mocha", Detail, "{skipped} pending"),
    ("node", Summary, "#|ℹ pass {ran}"),
    ("node", Detail, "#|ℹ fail|cancelled {ran}"),
    ("node", Detail, "#|ℹ skip|skipped|todo {skipped}"),
    ("karma", Summary, "✔ {ran} test|tests completed"),
    ("karma", Detail, "✖ {ran} test|tests failed"),
    ("karma", Detail, "ℹ {skipped} test|tests skipped"),
    ("ava", Summary, "{some} test|tests passed|failed"),
    ("ava", Detail, "{ran} known failure|failures"),
    ("ava", Detail, "{skipped} test|tests skipped|todo"),
    ("bun", Summary, "Ran {ran} test|tests across .."),
    ("bun", Detail, "{included} skip|todo"),
    ("playwright", Context, "Running {n} test|tests using .."),
    ("playwright", Summary, "{some} passed {time}"),
    ("playwright", Detail, "{ran} failed|flaky"),
    ("playwright", Detail, "{skipped} skipped"),
    ("playwright", Detail, "{skipped} did not run"),
    // Go prints failures without `-v` too. `{top}` is the name of a test that is not a subtest.
    ("go", Context, "RUN {top}"),
    ("go", Summary, "--- PASS {top} {time} +ran"),
    ("go", Summary, "--- SKIP {top} {time} +skipped"),
    ("go", Detail, "--- FAIL {top} {time} +ran"),
    ("", Summary, "? _ no test files"),
    ("", Summary, "ok _ .. no tests to run"),
    ("", Uncounted, "ok {n} .."),
    ("go", Uncounted, "ok|FAIL _ {time} .."),
    ("go", Uncounted, "ok _ cached .."),
    ("go", Uncounted, "FAIL _ build|setup failed"),
    ("ctest", Summary, "_ tests passed .. out of {ran}"),
    ("ctest", Detail, "{n} - .. Skipped +included"),
    ("ctest", Detail, "{n} - .. Disabled +skipped"),
    // Surefire's lines for single classes continue with the elapsed time.
    ("maven", Summary, "Tests run {ran} Failures {n} Errors {n} Skipped {included}"),
    ("maven", Summary, "Tests run {ran} Failures {n} Errors {n} Skipped {included} Flakes {n}"),
    ("rspec", Summary, "{ran} example|examples {n} failure|failures {included} pending .."),
    ("rspec", Summary, "{ran} example|examples {n} failure|failures .."),
    (
        "minitest",
        Summary,
        "{ran} runs|tests {n} assertions {n} failures {n} errors {included} skips",
    ),
    ("phpunit", Summary, "OK {ran} test|tests {n} assertion|assertions"),
    ("phpunit", Summary, "Tests {ran} Assertions .. Skipped {included} .."),
    ("phpunit", Summary, "Tests {ran} Assertions .."),
    ("dotnet", Summary, "Passed|Failed|Skipped - Failed {ran} Passed {ran} Skipped {skipped} .."),
    ("dotnet", Summary, "Test summary total {n} failed {ran} succeeded {ran} skipped {skipped} .."),
    ("vstest", Summary, "Total tests {ran}"),
    ("vstest", Detail, "Skipped {included}"),
    ("", Summary, "No test files found .."),
    ("", Summary, "No tests found|executed .."),
    ("", Summary, "No tests were found"),
    ("", Summary, "No tests to run"),
    ("", Summary, "No test is available in .."),
    ("", Summary, "_ Couldn't|Couldn’t find any files to test"),
    ("", Uncounted, "BUILD SUCCESSFUL in .."),
    ("", Uncounted, "test _ ok"),
];

/// The labels in a list such as `2 passed, 1 skipped`, by the count that they add to.
const LABELS: [(&str, &str); 3] = [
    ("ran", "passed,failed,error,errors,xfailed,xpassed,timed out,exec failed,expected fail"),
    ("skipped", "skipped,todo,pending"),
    (
        "n",
        "total,deselected,warning,warnings,rerun,slow,flaky,leaky,subtests passed,subtests failed",
    ),
];

#[derive(Debug, Clone, Copy, Default)]
struct Tally {
    ran: u64,
    skipped: u64,
    included: u64,
}

impl Tally {
    fn plus(mut self, name: &str, number: u64) -> Self {
        let count = match name {
            "ran" | "some" => &mut self.ran,
            "skipped" => &mut self.skipped,
            "included" => &mut self.included,
            _ => return self,
        };
        *count = count.saturating_add(number);
        self
    }
}

/// Returns the end for an output that is cut, with the counts of the whole.
#[must_use]
pub fn total_line(Counts { ran, skipped }: Counts) -> String {
    format!("\n{TOTAL}{ran} ran, {skipped} skipped]\n")
}

/// Reads the [`total_line`] that an output ends with.
pub(crate) fn total(output: &str) -> Option<Counts> {
    let numbers = output.lines().next_back()?.strip_prefix(TOTAL)?.strip_suffix(" skipped]")?;
    let (ran, skipped) = numbers.split_once(" ran, ")?;
    Some(Counts { ran: ran.parse().ok()?, skipped: skipped.parse().ok()? })
}

/// Adds up the summaries of all test runners in a check's output.
///
/// Returns `None` if the number is unknown. Zero means that a runner said so.
pub fn count(output: &str) -> Option<Counts> {
    let patterns = Vec::from_iter(LINES.iter().map(|it| Vec::from_iter(it.2.split(' '))));
    let mut runners: BTreeMap<&str, (Tally, Vec<Kind>)> = BTreeMap::new();
    let mut is_in_nextest = false;
    // A terminal shows only the text after the last carriage return.
    let lines = output.lines().filter_map(|line| line.trim_end().rsplit('\r').next());
    for line in lines.filter(|line| line.len() <= LINE_BYTES_MAX).map(without_escapes) {
        let texts = std::iter::successors(Some(line.as_str()), |text| without_prefix(text));
        let found = texts.take(PREFIXES_MAX + 1).find_map(|text| {
            let words = text.split(|it: char| it.is_whitespace() || ",;:|=()[]".contains(it));
            let words = words.map(|word| word.trim_end_matches(['.', '!']));
            let words = Vec::from_iter(words.filter(|word| !word.is_empty()));
            let mut rules = LINES.iter().zip(&patterns);
            rules.find_map(|(rule, it)| Some((rule, matches(it, &words, Tally::default())?)))
        });
        let Some((&(runner, kind, _), added)) = found else { continue };
        // nextest prints the output of failed tests, which has cargo's summary.
        if runner == "nextest" {
            is_in_nextest = kind == Context;
        } else if is_in_nextest {
            continue;
        }
        let (tally, kinds) = runners.entry(runner).or_default();
        *tally = tally.plus("ran", added.ran).plus("skipped", added.skipped);
        *tally = tally.plus("included", added.included);
        if !kinds.contains(&kind) {
            kinds.push(kind);
        }
    }
    let mut total = None;
    let mut has_uncounted = false;
    for (runner, (tally, kinds)) in runners {
        let has = |kind| kinds.contains(&kind);
        if has(Summary) || (has(Context) && has(Detail)) {
            let Counts { ran, skipped } = total.unwrap_or_default();
            // unittest does not include the tests of a class whose setup skips them.
            let own = tally.ran.checked_sub(tally.included).unwrap_or(tally.ran);
            let skipped = skipped.saturating_add(tally.skipped).saturating_add(tally.included);
            total = Some(Counts { ran: ran.saturating_add(own), skipped });
        } else if runner == "go" && has(Uncounted) {
            return None;
        }
        has_uncounted |= has(Uncounted);
    }
    total.filter(|counts| !has_uncounted || *counts != Counts::default())
}

/// Removes ANSI control sequences.
fn without_escapes(line: &str) -> String {
    let mut pieces = line.split('\u{1b}');
    let first = pieces.next().unwrap_or_default();
    let rest = pieces.map(|piece| {
        let sequence = piece.strip_prefix(['[', '(']).unwrap_or(piece);
        sequence.split_once(|it| ('@'..='~').contains(&it)).map_or("", |(_, text)| text)
    });
    [first].into_iter().chain(rest).collect()
}

/// Removes a prefix of one or two words.
fn without_prefix(line: &str) -> Option<&str> {
    let splits = [": ", "] ", " | "].into_iter().filter_map(|it| line.split_once(it));
    let (prefix, rest) = splits.min_by_key(|(prefix, _)| prefix.len())?;
    let is_heading = ["Test Files", "Test Suites"].contains(&prefix.trim());
    (prefix.split_whitespace().count() <= 2 && !is_heading).then_some(rest)
}

/// Adds the numbers in `words` to a tally, if the words match a pattern of [`LINES`].
fn matches(pattern: &[&str], words: &[&str], tally: Tally) -> Option<Tally> {
    let Some((&first, pattern)) = pattern.split_first() else {
        return words.is_empty().then_some(tally);
    };
    if first == ".." {
        return (0..=words.len()).find_map(|start| matches(pattern, words.get(start..)?, tally));
    }
    if first == "{list}" {
        let mut words = words;
        let mut tally = tally;
        while let Some((name, number, rest)) = list_item(words) {
            words = rest;
            tally = tally.plus(name, number);
        }
        // A linter's "0 errors in 2s" is no summary.
        return matches(pattern, words, tally).filter(|it| it.ran > 0 || it.skipped > 0);
    }
    if let Some(name) = first.strip_prefix('+') {
        return matches(pattern, words, tally.plus(name, 1));
    }
    let (word, words) = words.split_first()?;
    let tally = match first.strip_prefix('{').and_then(|it| it.strip_suffix('}')) {
        Some("time") => {
            let is_time = word.starts_with(|it: char| it.is_ascii_digit());
            (is_time && word.ends_with(['s', 'm', 'h'])).then_some(tally)?
        }
        Some("top") => (!word.contains('/')).then_some(tally)?,
        Some(name) => tally.plus(name, word.parse().ok().filter(|it| *it > 0 || name != "some")?),
        None => (first == "_" || first.split('|').any(|it| it == *word)).then_some(tally)?,
    };
    matches(pattern, words, tally)
}

/// Splits off a number with one of the [`LABELS`], and names the count that it adds to.
fn list_item<'a>(words: &'a [&'a str]) -> Option<(&'static str, u64, &'a [&'a str])> {
    let (number, words) = words.split_first()?;
    let number = number.parse().ok()?;
    LABELS.iter().find_map(|(name, labels)| {
        let mut labels = labels.split(',').map(|label| Vec::from_iter(label.split(' ')));
        Some((*name, number, labels.find_map(|label| words.strip_prefix(label.as_slice()))?))
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngSeed};

    use super::*;

    /// Outputs in which three tests ran and two were skipped.
    const SUMMARIES: &[&str] = &[
        "test result: FAILED. 2 passed; 1 failed; 2 ignored; 0 measured; 9 filtered out\n\
         test result: ok. 0 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out",
        "Starting 3 tests across 1 binary\ntest result: FAILED. 0 passed; 1 failed; 0 ignored;\n\
         Summary [   0.021s] 3 tests run: 2 passed (1 slow), 1 timed out, 2 skipped",
        "==== 1 failed, 2 passed, 2 skipped, 4 deselected, 1 warning in 61.20s (0:01:01) ====",
        "2 passed, 2 skipped, 1 xfailed in 0.03s",
        "Ran 5 tests in 0.002s\n\nOK (skipped=2)",
        "Ran 5 tests in 0.002s\n\nFAILED (failures=1, skipped=2, expected failures=1)",
        "Test Suites: 7 passed, 7 total\nTests:   1 failed, 2 skipped, 2 passed, 5 total\n\
         Snapshots:   4 passed, 4 total",
        " Test Files  7 passed (7)\n      Tests  1 failed | 2 passed | 1 skipped | 1 todo (5)",
        "  2 passing (12ms)\n  2 pending\n  1 failing",
        "ok 1 - a\n# tests 5\n# suites 1\n# pass 2\n# fail 1\n# skipped 2\n# todo 0",
        "ℹ tests 5\nℹ pass 3\nℹ fail 0\nℹ cancelled 0\nℹ skipped 2",
        "  2 tests passed\n  1 test failed\n  2 tests skipped",
        "SUMMARY:\n✔ 2 tests completed\nℹ 2 tests skipped\n✖ 1 test failed",
        " 2 pass\n 2 skip\n 1 fail\nRan 5 tests across 2 files. [31.00ms]",
        "  1 flaky\n  2 skipped\n  2 passed (1.2m)",
        "Running 5 tests using 2 workers\n  3 failed\n  2 skipped",
        "=== RUN   TestA\n--- PASS: TestA (0.00s)\n    --- PASS: TestA/b (0.00s)\n\
         --- PASS: TestB (0.00s)\n--- FAIL: TestC (0.00s)\n--- SKIP: TestD (0.00s)\n\
         --- SKIP: TestE (0.00s)\nFAIL\tshop\t0.1s\n?   \tshop/cmd\t[no test files]",
        "100% tests passed, 0 tests failed out of 4\n\t  2 - a (Skipped)\n\t  3 - b (Disabled)",
        "[INFO] Tests run: 5, Failures: 0, Errors: 0, Skipped: 2, Time elapsed: 0.1 s -- in A\n\
         [WARNING] Tests run: 5, Failures: 0, Errors: 0, Skipped: 2",
        "5 examples, 1 failure, 2 pending",
        "5 runs, 9 assertions, 0 failures, 1 errors, 2 skips",
        "OK (1 test, 2 assertions)\nTests: 4, Assertions: 9, Failures: 1, Skipped: 2.",
        "Passed!  - Failed:     0, Passed:     3, Skipped:     2, Total:     5, Duration: 9 ms",
        "Test summary: total: 5, failed: 1, succeeded: 2, skipped: 2, duration: 1.1s",
        "Total tests: 5\n     Passed: 3\n    Skipped: 2",
    ];

    #[test]
    fn summaries_are_read_with_prefixes_and_colours() {
        for output in SUMMARIES {
            for prefix in ["", "packages/a test: ", "@a/b:test: ", "[web] ", "\u{1b}[1;32m"] {
                let lines = output.lines().map(|line| format!("{prefix}{line}\u{1b}[0m\r\n"));
                let output = String::from_iter(lines);
                assert_eq!(count(&output), Some(Counts { ran: 3, skipped: 2 }), "{output}");
            }
        }
    }

    #[test]
    fn runners_are_added_up() {
        let times = u64::try_from(SUMMARIES.len()).unwrap();
        let expected = Counts { ran: 3 * times, skipped: 2 * times };
        assert_eq!(count(&SUMMARIES.join("\n")), Some(expected));
        let huge = format!("{} passed in 1s\n", u64::MAX).repeat(2);
        assert_eq!(count(&huge), Some(Counts { ran: u64::MAX, skipped: 0 }));
    }

    #[test]
    fn runs_without_tests_count_as_zero() {
        for output in [
            "test result: ok. 0 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out",
            "Summary [   0.000s] 0 tests run: 0 passed, 0 skipped",
            "===== no tests ran in 0.01s =====",
            "Ran 0 tests in 0.000s\n\nOK",
            "No tests found, exiting with code 0",
            "No test files found, exiting with code 0",
            "Error: No test files found: \"test\"",
            "  0 passing (1ms)",
            "# tests 0\n# pass 0\n# fail 0",
            "?   \tshop\t[no test files]\nok  \tshop/a\t0.002s [no tests to run]",
            "No tests were found!!!",
            "[INFO] No tests to run.",
            "0 examples, 0 failures",
            "No tests executed!",
        ] {
            assert_eq!(count(output), Some(Counts::default()), "{output}");
        }
    }

    #[test]
    fn unknown_output_is_not_zero() {
        for output in [
            "",
            "0 errors in 1.2s\n0 failed\n2 skipped\n0 tests failed\nOK (skipped=1)",
            "Tests: 2 skipped, 5 succeeded",
            "Test Suites: 1 passed, 1 total\n Test Files  1 passed (1)",
            "Running 3 tests using 1 worker",
            "?   \tshop\t[no test files]\nok  \tshop/a\t0.002s",
            "?   \tshop\t[no test files]\nok  \tshop/a\t(cached)",
            "--- FAIL: TestA (0.00s)\nFAIL\tshop\t0.1s",
            "No tests found\nBUILD SUCCESSFUL in 3s",
            "99999999999999999999999 passed in 1s",
        ] {
            assert_eq!(count(output), None, "{output}");
        }
    }

    proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(46), ..Config::default() })]

        #[test]
        fn any_output_is_accepted(
            text in r"(.|\n|\r|\x1b\[?|: |Tests |Ran | passed| tests in 1s|[0-9]{1,21}){0,40}",
        ) {
            count(&text);
        }

        #[test]
        fn output_without_numbers_is_unknown(text in r"([a-z]|\n|: | |Tests|passed|OK){0,40}") {
            assert_eq!(count(&text), None);
        }
    }
}
