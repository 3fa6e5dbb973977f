//! nexus keeps working when its output is a closed or full pipe, or its terminal is gone.

use std::io::{BufRead as _, BufReader, PipeReader, PipeWriter, Read as _, Write as _};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use nexus_tests::process::{Node, TIMEOUT};
use nexus_tests::wait;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

/// The capacity of a pipe.
const PIPE_BYTES: usize = 64 * 1024;
/// The timeout of a shutdown, which must not wait for the output's reader.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

/// A process that is killed with its test.
struct ChildGuard(Child);

impl ChildGuard {
    fn new(command: &mut Command) -> Self {
        Self(command.spawn().unwrap())
    }

    async fn wait(&mut self, limit: Duration) -> ExitStatus {
        wait::until("the end of the process", limit, async || {
            self.0.try_wait().unwrap().ok_or("it runs")
        })
        .await
    }
}

impl Drop for ChildGuard {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

/// Returns a pipe that takes nothing more until somebody reads.
fn full_pipe() -> (PipeReader, PipeWriter) {
    let (reader, mut writer) = std::io::pipe().unwrap();
    writer.write_all(&[b'\n'; PIPE_BYTES]).unwrap();
    (reader, writer)
}

/// Returns how to start a node whose output and log go into one pipe, as after `2>&1 |`.
fn up(node: &Node, writer: PipeWriter) -> Command {
    let mut up = node.command(&["up", "--http", "127.0.0.1:0", "--cluster", "127.0.0.1:0"]);
    up.arg("--no-mdns").env("NEXUS_LOG", "debug").stdin(Stdio::null());
    up.stdout(writer.try_clone().unwrap()).stderr(writer);
    up
}

/// Waits until the node answers, and lets it do something that it logs.
async fn works(node: &Node) {
    wait::until("an answer of the node", TIMEOUT, async || {
        let said = node.nexus(&["call", "send_message", r#"{"message": "x"}"#]).await;
        if said.code() == 0 { Ok(()) } else { Err(said.to_string()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_survives_a_closed_output_pipe() {
    let node = Node::new("piped");
    let (reader, writer) = std::io::pipe().unwrap();
    let mut started = ChildGuard::new(&mut up(&node, writer));
    let mut line = String::new();
    BufReader::new(reader).read_line(&mut line).unwrap();
    assert!(!line.is_empty());
    for _ in 0..3 {
        works(&node).await;
    }
    let down = node.nexus(&["down"]).await.success();
    assert!(down.stdout.contains("Stopped the node"), "{down}");
    assert!(started.wait(EXIT_TIMEOUT).await.success());
}

#[tokio::test(flavor = "multi_thread")]
async fn node_serves_and_stops_with_a_full_output_pipe() {
    let node = Node::new("still");
    let (reader, writer) = full_pipe();
    let mut started = ChildGuard::new(&mut up(&node, writer));
    works(&node).await;
    let _stopped = node.nexus(&["down"]).await.success();
    assert!(started.wait(EXIT_TIMEOUT).await.success());
    drop(reader);
}

#[tokio::test(flavor = "multi_thread")]
async fn no_output_is_lost_when_a_full_pipe_drains() {
    let node = Node::new("again");
    let (mut reader, writer) = full_pipe();
    let mut started = ChildGuard::new(&mut up(&node, writer));
    works(&node).await;
    let reads = std::thread::spawn(move || {
        let mut said = String::new();
        reader.read_to_string(&mut said).unwrap();
        said
    });
    let _stopped = node.nexus(&["down"]).await.success();
    assert!(started.wait(EXIT_TIMEOUT).await.success());
    let said = reads.join().unwrap();
    assert!(said.contains("\nnexus ready http="), "{said}");
    assert!(said.trim_end().ends_with("stopped"), "{said}");
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn inbox_on_a_full_disk_fails_and_leaves_its_messages_unread() {
    let node = Node::bootstrap("desk").await;
    let inbox = async || node.nexus(&["inbox", "--as", "ben"]).await.success().stdout;
    drop(inbox().await);
    for format in ["--list", "--json"] {
        drop(node.nexus(&["send", "ben", "Do not deploy.", "--as", "ann"]).await.success());
        fail_on_a_full_disk(&mut node.command(&["inbox", "--as", "ben", format]));

        assert!(inbox().await.contains("  Do not deploy.\n"));
        assert!(inbox().await.contains("No new messages"));
    }
}

#[cfg(target_os = "linux")]
fn fail_on_a_full_disk(command: &mut Command) {
    let full = std::fs::File::options().write(true).open("/dev/full").unwrap();
    let ended = command.stdout(full).stderr(Stdio::piped()).output().unwrap();
    let said = String::from_utf8(ended.stderr).unwrap();
    assert_eq!(ended.status.code(), Some(1), "{said}");
    assert!(said.contains("cannot write to standard output"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn node_stops_on_sighup_unless_it_is_ignored() {
    // Under `nohup`, children would inherit an ignored signal. A handled one gets its default.
    let _handled = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::hangup()).unwrap();
    let node = Node::new("hangup");
    let (_reader, writer) = full_pipe();
    let plain = up(&node, writer.try_clone().unwrap());
    // As `nohup` does.
    let mut staying = Command::new("sh");
    staying.args(["-c", "trap '' HUP; exec \"$0\" \"$@\""]).arg(plain.get_program());
    staying.args(plain.get_args()).env("NEXUS_ROOT", node.data()).stdin(Stdio::null());
    staying.stdout(writer.try_clone().unwrap()).stderr(writer);
    for (mut command, stays) in [(plain, false), (staying, true)] {
        let mut started = ChildGuard::new(&mut command);
        works(&node).await;
        kill_process(Pid::from_child(&started.0), Signal::HUP).unwrap();
        if stays {
            works(&node).await;
            let _stopped = node.nexus(&["down"]).await.success();
        }
        // A clean exit, not death by the signal.
        assert!(started.wait(EXIT_TIMEOUT).await.success());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_mcp_server_answers_a_client_that_reads_no_log() {
    let node = Node::bootstrap("quiet").await;
    let (_reader, writer) = full_pipe();
    let mut command = node.command(&["mcp"]);
    command.env("NEXUS_LOG", "trace").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(writer);
    let mut mcp = ChildGuard::new(&mut command);
    let mut input = mcp.0.stdin.take().unwrap();
    let output = mcp.0.stdout.take().unwrap();
    let meta = json!({
        "io.modelcontextprotocol/protocolVersion": "2026-07-28",
        "io.modelcontextprotocol/clientInfo": {"name": "raw", "version": "1"},
        "io.modelcontextprotocol/clientCapabilities": {},
    });
    let answers = std::thread::spawn(move || {
        let mut lines = BufReader::new(output).lines();
        for id in 0..50 {
            let arguments = json!({"message": "x"});
            let params = json!({"name": "send_message", "arguments": arguments, "_meta": meta});
            let call = json!({
                "jsonrpc": "2.0", "id": id, "method": "tools/call", "params": params,
            });
            writeln!(input, "{call}").unwrap();
            let answer: Value = serde_json::from_str(&lines.next().unwrap().unwrap()).unwrap();
            assert_eq!(answer["result"]["isError"], false, "{answer}");
        }
    });
    wait::until("all answers", TIMEOUT, async || answers.is_finished().then_some(()).ok_or(""))
        .await;
    answers.join().unwrap();
    // Its input is closed.
    assert!(mcp.wait(EXIT_TIMEOUT).await.success());
}
