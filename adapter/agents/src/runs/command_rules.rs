//! Matches shell commands against an owner's rules, such as "cargo test".

/// Splits a line at `&&`, `||`, `;` and `|` into the words of its commands. Returns `None` if the
/// shell would do anything else with it, such as redirect, substitute or expand.
pub fn simple_commands(line: &str) -> Option<Vec<Vec<String>>> {
    let mut plain = String::new();
    let mut quote = None;
    for letter in line.trim().chars() {
        match (quote, letter) {
            (_, '\0') | (None | Some('"'), '$' | '`' | '\\') => return None,
            (None, '\'' | '"') => quote = Some(letter),
            (Some(open), _) if letter == open => quote = None,
            // The mark tells an operator from the same character in quotes.
            (None, '&' | '|' | ';' | '>') => plain.push('\0'),
            (None, _) if letter.is_control() || "<(){}#*?[!".contains(letter) => return None,
            _ => {}
        }
        plain.push(letter);
    }
    let plain = format!("{plain} ").replace(" 2\0>\0&1 ", " ");
    let plain = ["\0&\0&", "\0|\0|", "\0|"].iter().fold(plain, |line, it| line.replace(it, "\0;"));
    let words = |part: &str| shlex::split(part).filter(|it| !it.is_empty() && !part.contains('\0'));
    plain.split("\0;").map(words).collect()
}

/// Returns whether a command only starts a shell, with its last word as the script.
pub(super) fn is_shell_call(words: &[String]) -> bool {
    let is_shell = |program: &str| {
        let name = program.strip_prefix("/usr").unwrap_or(program).strip_prefix("/bin/");
        ["sh", "bash", "zsh"].contains(&name.unwrap_or(program))
    };
    matches!(words, [shell, option, _] if is_shell(shell) && (option == "-c" || option == "-lc"))
}

/// Returns the script of a line with which an agent only starts a shell, or else the line.
pub fn without_shell(line: &str) -> String {
    if let Some([words]) = simple_commands(line).as_deref()
        && is_shell_call(words)
        && let Some(script) = words.last()
    {
        return script.clone();
    }
    line.to_owned()
}

/// Returns whether each command of a line starts with the words of a rule.
pub fn is_allowed(line: &str, rules: &[String]) -> bool {
    let rules: Vec<_> = rules.iter().filter_map(|rule| simple_commands(rule)).flatten().collect();
    simple_commands(&without_shell(line)).is_some_and(|commands| {
        commands.iter().all(|words| rules.iter().any(|rule| words.starts_with(rule)))
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn every_command_of_a_line_needs_a_rule() {
        let rules = ["cargo test".to_owned(), "tail".to_owned()];
        for line in ["cargo  test -q", "cargo test 'a;b' 2>&1 | tail", "/bin/bash -lc 'cargo test'"]
        {
            assert!(is_allowed(line, &rules), "{line}");
        }
        for line in ["cargo tests", "cargo test > a", "A=b cargo test", "./bash -c tail", ""] {
            assert!(!is_allowed(line, &rules), "{line}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: proptest::test_runner::RngSeed::Fixed(1),
            cases: 2_000,
            ..ProptestConfig::default()
        })]

        #[test]
        fn shell_runs_no_other_command_of_an_allowed_line(
            rest in r#"([ ;&|'"`$()\\\n#]| echo | true | 2>&1 ){0,7}"#,
        ) {
            let line = format!("true {rest}");
            if is_allowed(&line, &["true".to_owned()]) {
                let ran = std::process::Command::new("sh").args(["-c", &line]).output().unwrap();
                prop_assert!(ran.stdout.is_empty() && ran.stderr.is_empty(), "{:?}", ran);
            }
        }
    }
}
