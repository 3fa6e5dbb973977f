//! The benchmarks run, create the data that they claim, and clean up. Their figures depend on the
//! machine, and are not checked.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use nexus_tests::command::{Running, binary, scratch};
use nexus_tests::wait;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

/// The timeout of one benchmark, for an unoptimised build on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(300);

/// Runs `nexus bench` in a folder of its own; returns its report.
async fn bench(line: &str) -> Value {
    let folder = tempfile::tempdir_in(scratch()).unwrap();
    let mut command = Command::new(binary());
    command.args(["bench"]).args(line.split(' ')).args(["--json", "--folder"]).arg(folder.path());
    let report = Running::start(command).wait(TIMEOUT).await.success().json();
    assert_eq!(left(folder.path()), Vec::<String>::new(), "is left of bench {line}");
    report
}

fn left(folder: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(folder).unwrap();
    entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

#[tokio::test]
async fn writes_and_start_are_reported_for_ordinary_nodes() {
    let report =
        bench("--clients 2,600 --spread --rounds 1 --seconds 2 --messages 100 --idle 0").await;
    let round = &report["writes"][0]["rounds"][0];
    assert!(round["p50_micros"].as_u64() > Some(0) && round["failed"] == 0, "{report}");
    let loads = report["writes"].as_array().unwrap();
    assert_eq!(loads.iter().map(|it| &it["clients"]).collect::<Vec<_>>(), [2, 600, 2, 600]);
    for by_node in ["cpu_micros", "fsyncs", "fsync_micros"] {
        assert_eq!(round[by_node].as_array().unwrap().len(), 3, "{report}");
        assert!(round[by_node][0].as_f64() > Some(0.0), "{report}");
    }
    assert!(report["start"]["resident_bytes"].as_u64() > Some(0), "{report}");
}

#[tokio::test]
async fn scale_compares_responses_of_equal_size() {
    let report = bench("scale --messages 1000 --rounds 1 --calls 1 --idle 0").await;
    let calls = report["calls"].as_array().unwrap();
    assert!(calls.len() > 25, "{report}");
    for call in calls {
        let side = |side: &str, field: &str| call[side][field].as_u64().unwrap();
        assert!(side("full", "p50_micros") > 0 && side("near_empty", "p50_micros") > 0, "{call}");
        let near = side("near_empty", "bytes");
        let full = side("full", "bytes");
        // The full topology, the event list and the pages with their counts grow with the data.
        let name = call["name"].as_str().unwrap();
        let is_all = ["get_global_topology of all", "list_events 500"].contains(&name);
        if !is_all && !name.starts_with("page ") {
            assert!(near.abs_diff(full) * 20 <= near, "rows of {name}: {near} and {full} bytes");
        }
    }
    let bytes = |name: &str| {
        calls.iter().find(|call| call["name"] == name).unwrap()["full"]["bytes"].as_u64().unwrap()
    };
    assert!(bytes("peers offline ones too") > bytes("peers") * 3 / 2, "{report}");
    let memory = &report["memory"];
    assert!(memory["filled"].as_u64().unwrap() > 1_000_000, "{memory}");
}

#[tokio::test]
async fn interrupted_benchmark_removes_its_data() {
    let folder = tempfile::tempdir_in(scratch()).unwrap();
    let mut command = Command::new(binary());
    command.args(["bench", "scale", "--messages", "1000000", "--folder"]).arg(folder.path());
    let running = Running::start(command);
    wait::until("the first messages", TIMEOUT, async || {
        let progress = running.stderr();
        if progress.contains("near-empty: ") { Ok(()) } else { Err(progress) }
    })
    .await;
    assert_eq!(left(folder.path()).len(), 1);
    let pid = Pid::from_raw(running.pid().try_into().unwrap()).unwrap();
    kill_process(pid, Signal::INT).unwrap();
    let output = running.wait(TIMEOUT).await;
    assert!(output.code() == 1 && output.stderr.contains("interrupted"), "{output}");
    assert_eq!(left(folder.path()), Vec::<String>::new());
}

#[tokio::test]
async fn hooks_wakes_and_idle_conversations_are_measured() {
    let report = bench("wake --rounds 20 --idle 1").await;
    for name in ["empty", "hook", "empty_busy", "hook_busy", "wake"] {
        assert!(report[name]["p50_micros"].as_u64() > Some(100), "{name}: {report}");
    }
    assert!(report["writes"].as_f64() > Some(1.0), "{report}");
    for name in ["invitation", "post", "post_crowded"] {
        assert!(report["meetings"][name]["p50_micros"].as_u64() > Some(10), "{name}: {report}");
    }
    for name in ["wake", "post", "post_crowded"] {
        assert!(report["reads"][name]["p50_micros"].as_u64() > Some(10), "{name}: {report}");
    }
    assert!(report["reads"]["idle_entries"].is_u64(), "{report}");
    assert_eq!(report["idle"]["conversations"], 50, "{report}");
    assert_eq!(report["idle"]["told"], 0, "{report}");
}

#[tokio::test]
async fn file_benchmark_runs_on_three_nodes() {
    let report = bench("file --mib 2 --seconds 1 --three").await;
    let stretches = report["stretches"].as_array().unwrap();
    let names: Vec<_> = stretches.iter().map(|one| one["name"].as_str().unwrap()).collect();
    assert_eq!(names, ["quiet", "PUT", "GET x 4"]);
    for stretch in stretches {
        // So short a file may be fetched before the first message is through.
        let talked = stretch["messages"].as_u64().unwrap() > 0;
        assert!(talked || stretch["name"] == "GET x 4", "{stretch}");
        let resident = stretch["resident_most"].as_array().unwrap();
        assert!(resident.len() == 3 && resident.iter().all(|one| one.as_u64() > Some(1_000_000)));
    }
}
