//! The examples in the help of a command: from its own text, its parent's, or the list here.

/// The line before the examples.
pub(super) const HEADING: &str = "Examples:";
/// The number of examples that are shown.
const EXAMPLES_MAX: usize = 3;

/// The examples that no other help text has.
const FURTHER: &str = r#"
nexus demo --no-open
nexus join CODE --mine
nexus machine away
nexus pause
nexus machine replace lap
nexus inbox
nexus notify remove 1
nexus task list --all
nexus task wait 1
nexus task open 1 -- cargo test
nexus task edit 1 --title "Add a basket"
nexus task comment 1 "Prices are in cents."
nexus task approve-start 1 --edit
nexus task claim 1
nexus task release 1 "I am away until Monday."
nexus task submit 1 "The domain is ours."
nexus task reassign 1 --comment "Use the new API."
nexus task depend 3 1,2
nexus task promise 1 "tomorrow 9:00"
nexus task decline 1 "The design is not ready."
nexus task pause 5
nexus task resume 5
nexus task cancel 1 "The feature was dropped."
nexus task reopen 1 "An empty cart panics."
nexus task preview 1
nexus task revert 1 --wait
nexus task purge 1
nexus machine limit 2M
nexus machine labels gpu
nexus task add "Support coupons" --plan
nexus task add "Update dependencies" --every daily
nexus repo check shop
nexus repo remove shop
nexus room leave backend
nexus meeting show 000k
nexus meeting remove 000k anna
nexus meeting join 000k
nexus meeting leave 000k
nexus meeting object 000k 12 "Browsers cannot call it."
nexus meeting end 000k
nexus meeting reopen 000k
nexus meeting archive 000k
nexus doc delete 3f2a
nexus principles pin 3
nexus agents search coupon rounding
nexus agents remove local
nexus access decline task-12-1
nexus access deny person:anna@laptop
nexus profile show critic
nexus access trust-profile critic
nexus profile remove critic
nexus doctor claude
nexus hook claude
nexus logs --follow
nexus uninstall codex
nexus secret remove NPM_TOKEN
nexus backup nexus.backup
nexus restore nexus.backup
nexus quota 2GiB
"#;

/// Returns a command's examples below their heading, or else nothing.
pub(super) fn section(path: &str, texts: [&str; 2]) -> String {
    let start = format!("nexus {path} ");
    let indented = texts.into_iter().flat_map(str::lines).filter_map(|it| it.strip_prefix("  "));
    // An example that continues on the next line is too long here.
    let lines = indented.chain(FURTHER.lines()).filter(|line| !line.ends_with('\\'));
    // Two spaces set off a comment, which is aligned with its neighbours in the other text.
    let commands = lines.filter_map(|line| line.split("  ").next());
    let mut examples = Vec::new();
    for command in commands.filter(|command| format!("{command} ").starts_with(&start)) {
        if !examples.contains(&command) && examples.len() < EXAMPLES_MAX {
            examples.push(command);
        }
    }
    if examples.is_empty() {
        String::new()
    } else {
        format!("{HEADING}\n  {}", examples.join("\n  "))
    }
}
