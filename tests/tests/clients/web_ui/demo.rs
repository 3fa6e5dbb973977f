//! Keeps the day's cluster running, for looking at the web UI by hand.

use std::path::PathBuf;
use std::time::Duration;

use nexus_tests::command;
use tokio::time::Instant;

use super::day::Day;

/// The time for which the cluster runs, unless `NEXUS_TEST_MINUTES` is set.
const MINUTES_DEFAULT: u64 = 60;
/// The interval between checks for the file.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Returns the text that says how to reach the cluster.
fn instructions(day: &Day) -> String {
    let mut lines = Vec::new();
    for machine in &day.team.machines {
        let name = machine.name();
        let data = machine.node.data().display();
        let binary = command::binary();
        lines.push(format!("{name} data: {data}"));
        lines.push(format!("{name} http: {}", machine.node.http().url()));
        lines.push(format!(
            "{name} open: NEXUS_ROOT='{data}' '{}' open --print --as anna",
            binary.display()
        ));
    }
    lines.push(format!("The merge queue waits until {} is deleted.", day.freeze_file().display()));
    lines.push("Delete this file to stop the cluster.\n".to_owned());
    lines.join("\n")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "runs for an hour: NEXUS_TEST_DEMO=/FILE cargo test --test clients -- --ignored demo"]
async fn demo() {
    let file = std::env::var_os("NEXUS_TEST_DEMO").map(PathBuf::from);
    let file = file.expect("NEXUS_TEST_DEMO names the file for the cluster's addresses");
    let minutes = std::env::var_os("NEXUS_TEST_MINUTES").map_or(MINUTES_DEFAULT, |given| {
        given.to_string_lossy().parse().expect("NEXUS_TEST_MINUTES is a whole number")
    });
    let day = Box::pin(Day::start()).await.unwrap();
    std::fs::write(&file, instructions(&day)).unwrap();
    let since = Instant::now();
    while file.exists() && since.elapsed() < Duration::from_secs(minutes * 60) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    std::fs::remove_file(&file).ok();
}
