//! Tests of outcomes: success, failure, timeouts, and agents that do not exit.

use std::time::Duration;

use nexus_agents::runs::Limits;
use nexus_contract::agents::{AgentKind, Run};

use crate::runs::support::{
    FAKED, Machine, TIMEOUT, assert_done, assert_failed, gone, is_gone, request,
};

const SHORT: Duration = Duration::from_secs(1);

async fn run_of(agent: AgentKind, act: &str) -> Run {
    Machine::new(act).finish(request(agent, "x")).await
}

async fn run(act: &str) -> Run {
    run_of(AgentKind::Claude, act).await
}

#[tokio::test]
async fn a_result_counts_more_than_an_exit_code() {
    assert_done(&run("say a; success; exit 3").await, "a");
    assert_failed(&run("say a; failure full; exit 0").await, "full");
    assert_done(&run("say a; success; failure stray; exit 1").await, "a");
    assert_done(&run("say a; exit 0").await, "a");
}

#[tokio::test]
async fn missing_result_reports_the_best_available_reason() {
    assert_failed(
        &run("begin s; echo one >&2; echo 'not logged in' >&2; exit 1").await,
        "not logged in",
    );
    assert_failed(&run("begin s; exit 4").await, "exit 4");
    assert_failed(&run("begin s; kill -9 $$").await, "a signal");
    let long = run("printf '%0999d' 1 >&2; exit 1").await;
    assert_eq!(long.error, format!("{}…", "0".repeat(299)));
    // This is how Cursor asks whether it may trust a folder.
    let asked = run_of(AgentKind::Cursor, "echo 'Trust this folder first'").await;
    assert_failed(&asked, "Trust this folder first");
}

#[tokio::test]
async fn warnings_do_not_fail_a_run() {
    let warning = r#"echo '{"type":"error","message":"Reconnecting... 1/5"}'"#;
    let speak = r#"echo '{"type":"item.completed","item":{"type":"agent_message","text":"a"}}'"#;
    let end = r#"echo '{"type":"turn.completed"}'"#;
    let well = run_of(AgentKind::Codex, &format!("{warning}; {speak}; {end}")).await;
    assert_done(&well, "a");
    let badly = run_of(AgentKind::Codex, &format!("{warning}; exit 1")).await;
    assert_failed(&badly, "Reconnecting... 1/5");
}

#[tokio::test]
async fn child_holding_stdout_does_not_block_the_run() {
    for child in ["while :; do echo x; sleep 0.1; done", "sleep 60"] {
        // Waiting for either of these limits would outlast the test's timeout.
        let limits = Limits { exit: TIMEOUT * 2, closed: TIMEOUT * 2, ..Limits::default() };
        let act = format!("{child} & echo $! > child; say a; success");
        let machine = Machine::with_limits(&act, limits);
        let run = machine.finish(request(AgentKind::Claude, "x")).await;
        assert_done(&run, "a");
        let process = machine.written("child").await;
        // The child may be a server that the user asked for, so it stays. Its output is closed.
        assert!(child != "sleep 60" || !is_gone(&process));
        end(&process);
    }
}

#[tokio::test]
async fn failed_agent_leaves_no_processes() {
    let machine = Machine::new("sleep 60 & echo $! > child; begin s; kill -9 $$");
    assert_failed(&machine.finish(request(AgentKind::Claude, "x")).await, "a signal");
    gone(&machine.written("child").await).await;
}

fn end(process: &str) {
    let process = rustix::process::Pid::from_raw(process.trim().parse().unwrap()).unwrap();
    rustix::process::kill_process(process, rustix::process::Signal::KILL).ok();
}

#[tokio::test]
async fn agent_that_outlives_its_turn_is_killed() {
    let limits = Limits { exit: SHORT, ..Limits::default() };
    let well = Machine::with_limits("echo $$ > pid; say a; success; sleep 60", limits.clone());
    assert_done(&well.finish(request(AgentKind::Claude, "x")).await, "a");
    gone(&well.written("pid").await).await;
    let badly = Machine::with_limits("failure full; sleep 60", limits);
    assert_failed(&badly.finish(request(AgentKind::Claude, "x")).await, "full");
}

#[tokio::test]
async fn idle_and_total_timeouts_kill_the_agent() {
    let ends = async |limits: Limits, act: &str, error: &str| {
        let machine = Machine::with_limits(&format!("echo $$ > pid; {act}"), limits);
        assert_failed(&machine.finish(request(AgentKind::Claude, "x")).await, error);
        gone(&machine.written("pid").await).await;
    };
    let silent = "the agent stopped responding";
    ends(Limits { idle: SHORT, ..Limits::default() }, "begin s; sleep 60", silent).await;
    let closed = "begin s; exec >&-; sleep 60";
    ends(Limits { closed: SHORT, ..Limits::default() }, closed, silent).await;
    let busy = "while :; do part x; done";
    ends(Limits { total: SHORT, ..Limits::default() }, busy, "the run reached its time limit")
        .await;
}

#[tokio::test]
async fn long_lines_and_floods_are_survived() {
    let line = |bytes: u32| {
        format!("printf '{{\"x\":\"'; head -c {bytes} /dev/zero | tr '\\0' x; echo '\"}}'")
    };
    let long = format!("{}; {}; say a; success", line(5_000_000), line(100_000_000));
    assert_done(&run(&long).await, "a");
    let noise = "head -c 2000000 /dev/zero | tr '\\0' '\\n'; head -c 9000000 /dev/zero >&2";
    assert_done(&run(&format!("{noise}; say a; success")).await, "a");
}

#[tokio::test]
async fn early_exit_or_missing_login_fails_with_the_reason() {
    for agent in FAKED {
        assert_failed(&run_of(agent, "exit 0").await, "exit 0");
        assert_failed(&run_of(agent, "echo 'log in first' >&2; exit 1").await, "log in first");
        assert_failed(&run_of(agent, "echo 'log in first'; exit 1").await, "log in first");
    }
}

#[tokio::test]
async fn server_timeout_or_error_does_not_trigger_the_fallback() {
    let refuses = r#"read -r asked; id=${asked#*'"id":'}
        echo '{"id":'"${id%%,*}"',"error":{"message":"log in first"}}'"#;
    for (server, idle, error) in
        [("sleep 60", SHORT, "the agent stopped responding"), (refuses, TIMEOUT, "log in first")]
    {
        let machine = Machine::with_limits("exit 7", Limits { idle, ..Limits::default() });
        std::fs::write(machine.path("bin/server"), server).unwrap();
        assert_failed(&machine.finish(request(AgentKind::Codex, "x")).await, error);
    }
}

#[tokio::test]
async fn endless_output_times_out_even_if_sigterm_is_ignored() {
    let ends = async |flood: &str| {
        let limits = Limits { total: SHORT, kill_grace: SHORT / 10, ..Limits::default() };
        let machine =
            Machine::with_limits(&format!("trap '' TERM; echo $$ > pid; {flood}"), limits);
        let run = machine.finish(request(AgentKind::Cursor, "x")).await;
        assert_failed(&run, "the run reached its time limit");
        gone(&machine.written("pid").await).await;
    };
    for flood in ["yes 'a line that is no object'", "yes >&2", "cat /dev/zero"] {
        ends(flood).await;
    }
}

#[tokio::test]
async fn claude_code_needs_subtype_success_which_overrides_earlier_errors() {
    for rest in [r#""is_error":true"#, r#""is_error":false"#] {
        let act = format!(r#"say a; echo '{{"type":"result",{rest}}}'"#);
        assert_failed(&run(&act).await, "no reason given");
    }
    assert_done(&run("failure early; say a; success").await, "a");
}

#[tokio::test]
async fn the_last_two_thousand_characters_of_the_errors_are_kept() {
    for letter in ["x", "🫖"] {
        let errors = format!("{}!{}", "lost".repeat(3_000), letter.repeat(1_999));
        let run = run(&format!("printf %s '{errors}' >&2; exit 1")).await;
        assert_failed(&run, &format!("!{}…", letter.repeat(298)));
    }
}

#[tokio::test]
async fn last_warning_is_preferred_to_stderr() {
    let warning = |text| format!(r#"echo '{{"type":"error","message":"{text}"}}'"#);
    let act = format!("{}; {}; echo noise >&2; exit 1", warning("one"), warning("two"));
    assert_failed(&run_of(AgentKind::Codex, &act).await, "two");
    assert_failed(&run("say a; exit 1").await, "exit 1");
}
