//! Tests of argument parsing, help, error hints and exit codes.

use nexus_contract::ErrorCode;
use nexus_node_cli::{kill_hint, percent_encoded};
use nexus_node_config::Holder;
use nexus_node_format::time::{local_text, stale_notice};

use super::*;

fn parse(line: &str) -> Result<Cli, clap::Error> {
    Cli::try_parse_from(line.split_whitespace())
}

#[test]
fn clap_definition_is_valid() {
    Cli::command().debug_assert();
}

/// Leaves the values of this process's environment variables out of the help.
fn without_variable_values(command: Command) -> Command {
    command.mut_args(|arg| arg.hide_env_values(true)).mut_subcommands(without_variable_values)
}

/// Returns what `--help` prints for a command, and for all commands below it.
fn help_pages(line: &str, command: &Command) -> String {
    let line_with_help = format!("{line} --help");
    let mut root = without_variable_values(parser(&["--help".into()]));
    let help = match root.try_get_matches_from_mut(line_with_help.split(' ')) {
        Err(help) => {
            assert_eq!(help.kind(), clap::error::ErrorKind::DisplayHelp, "{line}: {help}");
            help.to_string()
        }
        // `nexus call` handles the flag itself, with `print_help`.
        Ok(_) => root.find_subcommand_mut(command.get_name()).unwrap().render_help().to_string(),
    };
    let below = command.get_subcommands();
    let below = below.map(|below| help_pages(&format!("{line} {}", below.get_name()), below));
    format!("$ {line_with_help}\n{help}\n{}", below.collect::<String>())
}

#[test]
fn help_of_every_command_matches_its_snapshot() {
    insta::with_settings!({snapshot_path => "snapshots"}, {
        insta::assert_snapshot!("help", help_pages("nexus", &Cli::command()));
    });
}

#[test]
fn documented_command_lines_parse() {
    for line in [
        "nexus up",
        "nexus up --data /x --name desk --http 127.0.0.1:0 --cluster 127.0.0.1:0 --no-mdns",
        "nexus up --join CODE --seed 10.0.0.1:5689 --seed desk --discard --log-format json",
        "nexus up --new",
        "nexus up --join-file /invites/two --seed one,three",
        "nexus up --invite-file /invites/two --invite-file /invites/three",
        "nexus down --data /x",
        "nexus invite",
        "nexus invite --voter --ttl 15m --json",
        "nexus invite --learner",
        "nexus invite --reusable --for 30d --uses 20 --remove-after 15m",
        "nexus invite --role Witness",
        "nexus invite list --json",
        "nexus invite revoke abc --data /x",
        "nexus invite revoke abc",
        "nexus invite --mine --voter",
        "nexus up --join CODE --mine",
        "nexus status",
        "nexus status --json --digest --wait 7",
        "nexus node remove desk --json",
        "nexus node remove desk --force",
        "nexus peers --all --json",
        "nexus call",
        "nexus call stance --help",
        "nexus call list_events",
        "nexus call send_message {} --instance me --request-id r --json",
        "nexus call send_message -",
        "nexus mcp --id me",
        "nexus setup",
        "nexus setup --yes --no-service --no-open --no-allow-tools --tools core --dry-run --json",
        "nexus install",
        "nexus install --tools core",
        "nexus install codex --data /x --codex-dir /a --codex-dir /b --dry-run --json",
        "nexus install claude --endpoint http://127.0.0.1:5688 --node /usr/bin/node",
        "nexus uninstall all --claude-dir /a --dry-run --json",
        "nexus repo",
        "nexus repo add",
        "nexus repo add --full . --name shop --branch main --agent codex --max-agents 2",
        "nexus repo add --full=false --setup make --check true --check-timeout 10m --land pr",
        "nexus repo list --json",
        "nexus repo remove shop",
        "nexus repo clone shop /src/shop --json",
        "nexus git-service /data upload-pack /data/repos/1a2b.git",
        "nexus machine away --for 3d --json",
        "nexus machine lan off --json",
        "nexus machine limit 2M --as ann --json",
        "nexus access consent task-1-1 --always --json",
        "nexus access trust --all",
        "nexus token --all",
        "nexus token create ci --for 90d --lan --json",
        "nexus token revoke ci --data /x",
        "nexus quota",
        "nexus quota 2GiB --json",
        "nexus bench --clients 1,64 --rounds 1 --messages 0 --json",
        "nexus bench scale --rounds 1 --calls 5 --idle 0 --messages 1000 --strict --json",
        "nexus bench file --mib 16 --three --seconds 1 --strict --json",
        "nexus bench wake --rounds 1 --idle 0 --strict --json",
        "nexus version --json",
        "nexus completions bash",
    ] {
        parse(line).unwrap_or_else(|error| panic!("{line}: {error}"));
    }
}

#[test]
fn aliases_mean_the_same() {
    for (alias, name) in [
        ("task accept 1", "task approve 1"),
        ("task assign 1 anna", "task reassign 1 anna"),
        ("chat --meeting dev", "chat --room dev"),
        ("node remove desk --json", "machine remove desk --json"),
    ] {
        let parsed = |line: &str| format!("{:?}", parse(&format!("nexus {line}")).unwrap());
        assert_eq!(parsed(alias), parsed(name));
    }
}

#[test]
fn repository_name_is_not_taken_for_the_person() {
    for line in ["add --name shop", "remove shop", "clone shop"] {
        let cli = parse(&format!("nexus repo {line} --as anna")).unwrap();
        let Verb::Repo(args) = cli.verb else { panic!("{line}") };
        assert_eq!(args.caller.person.name(&args.caller.local), "anna");
    }
}

#[test]
fn mistyped_agent_gets_a_suggestion() {
    let error = parse("nexus sessions --agent cluade").unwrap_err().to_string();
    assert!(error.contains("did you mean claude?"), "{error}");
}

#[test]
fn coding_commands_accept_their_aliases() {
    for line in [
        "nexus agents add kiln --url http://localhost/v1 --model clay --idle-timeout 3",
        "nexus access grant desk read",
        "nexus access revoke desk",
        "nexus usage --by agent",
        "nexus usage --by conversation",
    ] {
        parse(line).unwrap_or_else(|error| panic!("{line}: {error}"));
    }
}

#[test]
fn invalid_command_lines_are_rejected() {
    for line in [
        "nexus",
        "nexus nothing",
        "nexus away",
        "nexus up --http localhost",
        "nexus up --seed a:b:c",
        "nexus up --discard",
        "nexus up --mine",
        "nexus up --join CODE --new",
        "nexus invite --voter --learner",
        "nexus invite --voter --role witness",
        "nexus invite --ttl soon",
        "nexus invite --reusable --voter",
        "nexus invite --reusable --mine",
        "nexus invite --uses 2",
        "nexus invite --remove-after 1h",
        "nexus node remove",
        "nexus quota lots",
        "nexus quota 5",
        "nexus install emacs",
        "nexus bench --rounds 1 scale",
    ] {
        let error = parse(line).expect_err(line);
        assert!(error.use_stderr(), "{line}");
    }
}

#[test]
fn invalid_value_errors_name_valid_values() {
    for (line, expected) in [
        ("nexus status --wait soon", "'--wait <INDEX>': give a whole number, 0 or more"),
        ("nexus status --wait -1", "'--wait <INDEX>': give a whole number, 0 or more"),
        ("nexus principles pin Test", "'<ID>': give a whole number"),
        ("nexus bench --rounds -1", "'--rounds <N>': give a whole number"),
        ("nexus bench --seconds 1.5", "'--seconds <S>': give a whole number"),
        ("nexus bench --messages x", "'--messages <N>': give a whole number"),
        ("nexus bench --idle -7", "'--idle <S>': give a whole number"),
        ("nexus invite --ttl -1", "'--ttl <TTL>': give a number followed by s, m, h or d"),
        ("nexus up --name=", "'--name <NAME>': give 1 to 48 characters from A-Z a-z 0-9"),
        ("nexus up --name a/b", "give 1 to 48 characters from"),
        ("nexus up --http localhost", "give ADDRESS:PORT in digits, such as 127.0.0.1:5688"),
        ("nexus up --cluster 5689", "give ADDRESS:PORT in digits, such as 192.168.1.5:5689"),
        ("nexus up --cluster 224.0.0.1:5689", "it is a multicast address: give an address"),
        ("nexus up --seed a:b:c", "it should be HOST, HOST:PORT or [IPV6]:PORT"),
        ("nexus mcp --id a:b", "'--id <ID>': contains a colon, which is reserved for session ids"),
        ("nexus mcp --id=", "'--id <ID>': is empty; give 1 to 200 of"),
        ("nexus invite --ttl 1000000d", "'--ttl <TTL>': give 30d or less"),
        ("nexus mcp --id a/b", "'--id <ID>': contains '/'; give 1 to 200 of A-Z a-z 0-9"),
        ("nexus call x {} --instance=", "'--instance <ID>': is empty; give 1 to 200 of"),
        ("nexus call x {} --request-id=", "'--request-id <ID>': is empty; give 1 to 200 bytes"),
        ("nexus peers --endpoint https://x", "'--endpoint <URL>': "),
        ("nexus status --endpoint a/b", "give http://ADDRESS:PORT"),
    ] {
        let error = parse(line).expect_err(line).to_string();
        assert!(error.contains(expected), "{line}: {error}");
        for word in ["u64", "usize", "invalid digit", "socket address syntax"] {
            assert!(!error.contains(word), "{line}: {error}");
        }
    }
    // An empty variable of the environment is none.
    assert!(parse("nexus mcp --endpoint=").is_ok());
}

fn rendered_errors(line: &str) -> String {
    let matches = Cli::command().get_matches_from(line.split_whitespace());
    let invocation = Invocation::of(&Cli::command(), &matches);
    let render = |error| match (invocation.message(&error), invocation.hint(&error)) {
        (message, Some(hint)) => format!("error: {message}\nhint: {hint}"),
        (message, None) => format!("error: {message}"),
    };
    nexus_contract::testing::sample_errors().map(render).join("\n")
}

#[test]
fn errors_are_rendered_with_commands_and_flags() {
    insta::assert_snapshot!(rendered_errors("nexus task add title --criterion done"), @r"
    error: task 7 does not exist (not_found)
    hint: `nexus task` shows the tasks
    error: --after: board task 9 does not exist (not_found)
    hint: `nexus task` shows the tasks
    error: --criterion: is empty; title: is missing (invalid_arguments)
    error: permission denied: you may not steer the agents of desk
    hint: on that machine, run `nexus access allow laptop steer`
    error: no answer came in time (unknown_outcome)
    hint: check whether it was done before you run the command again
    error: no majority of the machines is reachable (no_quorum)
    error: desk runs an older nexus
    hint: run `nexus upgrade` on desk
    error: Rate limit exceeded: retry after 3s (rate_limited)
    ");
}

#[test]
fn errors_of_nexus_call_keep_argument_names_and_request_ids() {
    let errors = rendered_errors("nexus call create_task");
    insta::assert_snapshot!(errors.replace("; ", ";\n  "), @r"
    error: taskId: task 7 does not exist (not_found)
    hint: list_tasks shows the existing tasks
    error: depends_on: board task 9 does not exist (not_found)
    hint: board with action list shows them
    error: Invalid arguments for create_task: criteria[1]: is empty;
      title: is missing (invalid_arguments)
    error: permission denied: node: you may not steer the agents of desk
    hint: `nexus access allow laptop steer` on that machine grants the permission
    error: no answer came in time (unknown_outcome)
    hint: call again with --request-id r-1: it takes effect only once
    error: no majority of the machines is reachable (no_quorum)
    hint: call again with --request-id r-2: it takes effect only once
    error: desk runs an older nexus (conflict)
    hint: run `nexus upgrade` on desk
    error: Rate limit exceeded: retry after 3s (rate_limited)
    ");
}

#[test]
fn stale_warning_works_with_and_without_a_time() {
    let time = "2026-12-01T04:00:00.007Z";
    let local = local_text(time);
    assert_ne!(local, time);
    assert_eq!(stale_notice(Some(time)), format!("showing this machine's data as of {local}"));
    let bare = "showing this machine's data, which may be outdated";
    let reason = format!("not known since this node's start; its last entry is of {time}");
    assert_eq!(stale_notice(Some(&reason)), format!("{bare} (last change: {local})"));
    assert_eq!(stale_notice(None), bare);
}

#[test]
fn codes_decide_the_exit_code() {
    let exit = |code| Exit::of(code);
    assert_eq!(exit(ErrorCode::NodeUnreachable), Exit::NotReachable);
    assert_eq!(exit(ErrorCode::NoQuorum), Exit::Unavailable);
    assert_eq!(exit(ErrorCode::UnknownOutcome), Exit::Unavailable);
    for code in [ErrorCode::NotFound, ErrorCode::Unauthorized, ErrorCode::Internal] {
        assert_eq!(exit(code), Exit::Failed);
    }
}

#[test]
fn percent_encoding_escapes_path_separators() {
    assert_eq!(percent_encoded("desk-2"), "desk-2");
    assert_eq!(percent_encoded("a/b c#@ü"), "a%2Fb%20c%23%40%C3%BC");
}

/// `kill 0` would end the user's shell.
#[test]
fn never_suggests_killing_process_0() {
    let holder = |pid| Holder { pid, since: 0, http: None, flag_settings: None };
    assert!(kill_hint(&holder(7)).contains("kill -9 7 "));
    assert!(!kill_hint(&holder(0)).contains("kill"));
}
