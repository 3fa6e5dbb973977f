//! Snapshots of everything that commands print, with their exit codes.

use std::fmt::Write as _;

use insta::assert_snapshot;
use nexus_tests::command;
use nexus_tests::process::Node;

/// The forms of times, with 0 for any digit.
const TIMES: [&str; 4] = ["0000-00-00T00:00:00.000Z", "0000-00-00", "00:00:00", "00:00"];

/// Runs each line as a command on a new node: as anna, unless it names someone else.
async fn transcript(session: &str) -> String {
    let node = Node::bootstrap("desk").await;
    let mut all = String::new();
    for line in session.lines().map(str::trim) {
        let person = if line.contains("--as") { "" } else { "--as anna" };
        let words = shlex::split(&format!("{line} {person}")).unwrap();
        let mut nexus = node.command(&Vec::from_iter(words.iter().map(String::as_str)));
        nexus.env("TZ", "UTC");
        let output = command::run(nexus).await;
        write!(all, "\n$ nexus {line}\n{}", output.stdout).unwrap();
        all.extend(output.stderr.lines().map(|line| format!("stderr: {line}\n")));
        all.extend((output.code() != 0).then(|| format!("[exit code {}]\n", output.code())));
    }
    let shape = all.replace(|it: char| it.is_ascii_digit(), "0");
    for (at, time) in TIMES.into_iter().flat_map(|time| shape.match_indices(time)) {
        all.replace_range(at..at + time.len(), time);
    }
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn task_from_creation_to_approval() {
    let session = "task
        task add 'Add a cart' --criterion 'an empty cart costs 0'
        task claim 1 --as ben
        task comment 1 'mind the coupons'
        task submit 1 'it costs 0' --output 'all 12 tests pass' --as ben
        task approve 1 --as ben
        task request-changes 1 'an empty cart panics'
        task submit 1 fixed --output 'all 13 tests pass' --as ben
        task approve 1
        task show 1
        task";
    assert_snapshot!(transcript(session).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn tasks_that_wait_or_are_cancelled() {
    let session = "task add 'Buy a domain'
        task add 'Publish the shop'
        task depend 2 1
        task depend 1 2
        task claim 2
        task edit 2 --title 'Open the shop'
        task
        task done 1
        task cancel 2
        task reopen 2
        task show 7
        machine workers";
    assert_snapshot!(transcript(session).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn to_dos_with_priorities_and_keys() {
    let session = "task add 'Buy a domain' --key domain
        task add 'Buy another' --key domain
        task add 'Add a cart' --todo --criterion 'it sums' --after 1
        task add 'Fix the login' --start --priority urgent
        task add 'Fix the logo' --priority soon
        task start 1 2 --priority low
        task start 1
        task edit 1 --priority high
        task";
    assert_snapshot!(transcript(session).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn first_guesses_work_or_get_a_hint() {
    let session = "task add Update --every daily --repo shop --max-tokens 200k --time-zone UTC
        task add 'Buy a domain'
        task 2
        task wait 2
        task merge 2
        task reject 2
        repo set --check true
        plan";
    let text = transcript(session).await;
    // The next times of the schedule depend on the day.
    let (schedule, rest) = text.split_at(text.find("$ nexus task add 'Buy").unwrap());
    assert!(schedule.contains("Task 1 is a schedule: daily"), "{text}");
    assert_snapshot!(rest);
}

#[tokio::test(flavor = "multi_thread")]
async fn likely_mistakes_get_warnings_and_a_schedule_shows_its_last_task() {
    let session = "task add Update --every 1h --project shpo
        task start 1
        task cancel 2 1 is wrong
        task show 1";
    let text = transcript(session).await;
    assert!(text.contains("Its tasks cannot start yet. No machine has the project shpo"), "{text}");
    assert!(text.contains("may be an id or a part of the text"), "{text}");
    assert!(text.contains("Last task:\n  2\n"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_act_on_several_tasks() {
    let session = "task add One
        task add Two
        task add Three
        task add Four
        task cancel 1 9 2
        task cancel 1 2
        task reopen 1 2
        task take 3 4
        task done 3 4";
    assert_snapshot!(transcript(session).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn rooms_and_messages() {
    let session = "room join backend
        room join backend --as ben
        chat --room backend 'are the tests green?'
        chat --room backend --as ben
        room
        send ben 'lunch?'
        send benn 'lunch?'
        inbox --as ben
        inbox --as ben --dismiss message-dm-000000000001
        receipts
        room close backend
        room close backend";
    assert_snapshot!(transcript(session).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn empty_cluster() {
    let session = "inbox
        chat
        room
        meeting
        decide
        doc
        doc show style
        remind
        repo
        repo remove shop";
    assert_snapshot!(transcript(session).await);
}
