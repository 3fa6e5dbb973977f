//! Commands that fail, hang, flood their output or leave children behind.

use std::path::Path;
use std::time::Duration;

use nexus_agents::Executor;
use nexus_agents::repos::run_command;
use nexus_rt::process_table::usage;
use tokio::time::{sleep, timeout};

const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Waits until a command has written the id of a process to the file `child`.
async fn child(folder: &Path) -> u32 {
    loop {
        let text = std::fs::read_to_string(folder.join("child")).unwrap_or_default();
        if let Some(id) = text.strip_suffix('\n') {
            return id.parse().unwrap();
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn wait_for_exit(id: u32) {
    let exit = async {
        while usage(id).is_some() {
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(TIMEOUT, exit).await.unwrap();
}

#[tokio::test]
async fn output_keeps_its_order_and_children_are_killed_at_the_exit() {
    let folder = tempfile::tempdir().unwrap();
    let command = "sleep 1000 & echo $! >child; echo a; echo b >&2; cat; echo c; exit 3";
    let ran =
        run_command(command, folder.path(), &Executor::HOST, TIMEOUT, 100, None).await.unwrap();
    assert_eq!((ran.exit_code, ran.timed_out, ran.output.as_str()), (Some(3), false, "a\nb\nc\n"));
    wait_for_exit(child(folder.path()).await).await;
}

#[tokio::test]
async fn long_output_keeps_its_start_and_end() {
    let folder = tempfile::tempdir().unwrap();
    let command = "echo first; yes ü | head -n 100000; echo last";
    let output = run_command(command, folder.path(), &Executor::HOST, TIMEOUT, 200, None)
        .await
        .unwrap()
        .output;
    assert!(output.starts_with("first\n") && output.ends_with("\nlast\n"), "{output}");
    let note =
        "[299931 bytes omitted]\n[The limit is 200 bytes. Run the command to see all output.]\n";
    assert!(output.contains(note) && output.chars().count() <= 200, "{output}");
}

#[tokio::test]
async fn a_command_that_floods_and_ignores_sigterm_times_out() {
    let folder = tempfile::tempdir().unwrap();
    let host = Executor::HOST;
    let ran = run_command(
        "trap '' TERM; yes",
        folder.path(),
        &host,
        Duration::from_millis(200),
        200,
        None,
    );
    let ran = timeout(TIMEOUT, ran).await.unwrap().unwrap();
    assert!(ran.timed_out && ran.exit_code.is_none() && ran.output.len() <= 200, "{ran:?}");
}

#[tokio::test]
async fn dropping_a_command_kills_its_children() {
    let folder = tempfile::tempdir().unwrap();
    let command = "sleep 1000 & echo $! >child; wait";
    let host = Executor::HOST;
    let id = tokio::select! {
        ran = run_command(command, folder.path(), &host, TIMEOUT, 100, None) => {
            panic!("{ran:?}")
        }
        id = child(folder.path()) => id,
    };
    wait_for_exit(id).await;
}

#[tokio::test]
async fn every_line_counts_and_shell_constructs_keep_their_meaning() {
    let folder = tempfile::tempdir().unwrap();
    for (command, code, output) in [
        ("false; echo a\r\n", 0, "a\n"),
        ("false\ntrue", 1, ""),
        ("false && true\necho no", 1, ""),
        ("! true\necho no", 1, ""),
        ("false &&\r\necho no\r\n", 1, ""),
        ("false ||\n# why\n\necho a", 0, "a\n"),
        ("cat <<END\na && b\nEND\necho 'c\nd' \\\ne", 0, "a && b\nc\nd e\n"),
        ("for x in a b\ndo\n[ $x = a ] && continue\necho $x\ndone\n# end", 0, "b\n"),
        ("if true; then\n(exit 4)\necho no\nfi", 4, ""),
        ("set +e\n(exit 3)\necho $?", 0, "3\n"),
        ("f()\n{\necho $x\n}\nx=a\ncase $x in\na) f ;;\nesac", 0, "a\n"),
    ] {
        let ran =
            run_command(command, folder.path(), &Executor::HOST, TIMEOUT, 100, None).await.unwrap();
        assert_eq!((ran.exit_code, ran.output.as_str()), (Some(code), output), "{command:?}");
    }
}

#[tokio::test]
async fn command_may_print_in_colour_and_its_output_is_plain() {
    let folder = tempfile::tempdir().unwrap();
    let command = r"printf '\033[1;31mred\033[m 5m \033[2J\033[38:5:1m.\033[3'";
    let ran = run_command(command, folder.path(), &Executor::HOST, TIMEOUT, 100, None).await;
    assert_eq!(ran.unwrap().output, "red 5m \u{1b}[2J.\u{1b}[3");
}
