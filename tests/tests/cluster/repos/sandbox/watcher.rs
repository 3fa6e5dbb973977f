//! No run that decides anything is watched.

use nexus_tests::process::text;
use nexus_tests::repos::{PROJECT, write_file, write_script};
use serde_json::json;

use super::trial::{PYTHON, pair_with};
use super::{output_of, try_check};
use crate::repos::{DESK, assert_has};

/// Takes the one seccomp listener that Linux allows, as WSL does, and runs its arguments.
const LISTENER: &str = r#"
import ctypes, platform, struct, subprocess, sys
libc = ctypes.CDLL(None)
allow_all = ctypes.create_string_buffer(struct.pack("HBBI", 0x06, 0, 0, 0x7FFF0000))
program = ctypes.create_string_buffer(struct.pack("HP", 1, ctypes.addressof(allow_all)))
libc.prctl(38, 1, 0, 0, 0)
if libc.syscall({"x86_64": 317, "aarch64": 277}[platform.machine()], 1, 8, program) < 0:
    sys.exit("no listener")
libc.prctl(1, 9, 0, 0, 0)
sys.exit(subprocess.call(sys.argv[1:]))
"#;

#[tokio::test(flavor = "multi_thread")]
async fn tools_get_a_listener_and_signals_interrupt_no_call() {
    let script = format!("{PYTHON} listener.py touch listened");
    let team = pair_with(&[("listener.py", LISTENER), (".scripts/Listen", &script)]).await;
    let desk = &team.machines[DESK];
    let jobs = "set -e; for job in $(seq 600); do true & cd /tmp; cd \"$OLDPWD\"; \
                test -e README.md; done; wait";
    let check = format!("{PYTHON} listener.py sh -c '{jobs}'");
    output_of(desk, &check, &["--setup", &check]).await;

    desk.add_repository(&["--sandbox", "--max-agents=1"]).await;
    let id = team.add_plain_task("Listen", &[]).await;
    let task = team.wait_for_stage(&id, "review").await;
    assert_eq!(task.code()["check"]["passed"], true, "{task}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_run_that_fails_or_skips_is_repeated_and_its_result_stands() {
    let team = pair_with(&[]).await;
    let desk = &team.machines[DESK];
    let runs = desk.home().join("runs");
    let allow = format!("--allow-path={}:rw", runs.display());
    let count = "echo run >> ~/runs";
    let fails_once = "test $(wc -l < ~/runs) != 1";
    let fails_later = "echo '1 passed, 1 skipped in 0.1s'; test $(wc -l < ~/runs) = 1";

    for (rest, passes, times) in [(fails_once, false, 2), ("true", true, 1), (fails_later, true, 2)]
    {
        write_file(&runs, "");
        let found = try_check(desk, &format!("{count}; {rest}"), &[&allow]).await;
        assert_eq!(found["result"]["passed"], passes, "{found}");
        assert_eq!(std::fs::read_to_string(&runs).unwrap().lines().count(), times, "{rest}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn trial_says_if_it_cannot_watch() {
    let team = pair_with(&[]).await;
    let desk = &team.machines[DESK];
    let listener = desk.home().join("listener.py");
    write_file(&listener, LISTENER);
    let bwrap = "$(type -ap bwrap | sed -n 2p)";
    let wrapper = format!("#!/bin/bash\nexec {PYTHON} {} {bwrap} \"$@\"\n", listener.display());
    write_script(&desk.home().join("bin/bwrap"), &wrapper);

    assert_eq!(try_check(desk, "true", &[]).await["unwatched"], json!(null));
    let found = try_check(desk, "echo '1 passed, 9 skipped in 0.1s'", &[]).await;
    assert_has(&text(&found["unwatched"]), "WSL");
    let shown = desk.try_nexus(&["repo", "check", PROJECT]).await.success();
    assert_has(&shown.stdout, "nexus cannot see which files and ports");
    assert_has(&shown.stderr, "the check skipped tests");
}
