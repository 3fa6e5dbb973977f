use super::*;

/// A day and an hour, in milliseconds.
const PAST_TTL_MILLIS: u64 = QUEUE_TTL_MILLIS + 3_600_000;

fn message(from: &str, request_id: &str, queued_at: u64) -> QueuedMessage {
    QueuedMessage {
        number: 0,
        from: Sender { id: from.to_owned(), cwd: "/ü".to_owned() },
        request_id: request_id.to_owned(),
        post: Post::to_room(Address::Default, "two\nlines, \"ü\"".to_owned(), None),
        to: Address::Meeting("m-1".to_owned()),
        queued_at,
        last_tick: 9,
        was_tried: false,
        generated_id: None,
        end: None,
        ended_at: 0,
        was_notified: false,
        local: None,
    }
}

fn open(data: &Path) -> Outbox {
    Outbox::open(data, Jobs::new(), true)
}

#[tokio::test]
async fn queued_messages_survive_a_restart_in_order() {
    let data = tempfile::tempdir().unwrap();
    let outbox = open(data.path());
    assert_eq!(outbox.waiting_since(), None);
    let first = outbox.add(message("codex:a", "r-1", 100)).await.unwrap();
    // The clock was set back: the order stays.
    let second = outbox.add(message("codex:a", "r-2", 50)).await.unwrap();
    assert!(first.number < second.number);
    outbox.set_tried(first.number, 9).await.unwrap();
    let again = open(data.path());
    let first = QueuedMessage { was_tried: true, ..first };
    assert_eq!(again.waiting(), [first.clone(), second.clone()]);
    assert_eq!(again.waiting_since(), Some((2, 100)));
    assert_eq!(again.find_by_request_id("codex:a", "r-1"), Some(first));
    assert_eq!(again.find_by_request_id("codex:b", "r-1"), None, "ids belong to their sender");
    assert!(again.has_waiting("codex:a") && !again.has_waiting("codex:b"));
}

#[tokio::test]
async fn outcome_is_reported_once_and_retained() {
    let data = tempfile::tempdir().unwrap();
    let outbox = open(data.path());
    let add = async |id: &str| outbox.add(message("codex:a", id, 100)).await.unwrap().number;
    let sent = add("r-1").await;
    let expired = add("r-2").await;
    let refused = add("r-3").await;
    outbox.end(sent, End::Sent { message: 7 }, 200).await;
    outbox.end(expired, End::Expired, 200).await;
    outbox.end(refused, End::Refused { why: "no".to_owned() }, 200).await;
    assert_eq!(outbox.waiting(), []);
    let unnotified = outbox.take_unnotified("codex:a");
    assert_eq!(unnotified.iter().map(|it| it.number).collect::<Vec<_>>(), [expired, refused]);
    assert_eq!(outbox.take_unnotified("codex:a"), []);
    let known = outbox.of("codex:a");
    assert_eq!(known.iter().map(|it| it.number).collect::<Vec<_>>(), [refused, expired, sent]);
    assert!(known.last().unwrap().post.text.is_empty(), "the log has it now");
    outbox.add(message("codex:a", "r-4", PAST_TTL_MILLIS)).await.unwrap();
    assert_eq!(outbox.of("codex:a").len(), 3, "sent messages are pruned after a day");
    outbox.add(message("codex:a", "r-5", 8 * PAST_TTL_MILLIS)).await.unwrap();
    assert_eq!(outbox.of("codex:a").len(), 2, "failed messages are pruned after a week");
    assert_eq!(open(data.path()).of("codex:a").len(), 2);
}

#[tokio::test]
async fn tried_message_does_not_expire_locally() {
    let data = tempfile::tempdir().unwrap();
    let outbox = open(data.path());
    let first = outbox.add(message("codex:a", "r-1", 100)).await.unwrap().number;
    let second = outbox.add(message("codex:a", "r-2", 100)).await.unwrap().number;
    assert_eq!(outbox.expired_untried(200), Vec::<u64>::new());
    assert_eq!(outbox.expired_untried(PAST_TTL_MILLIS), [first, second]);
    outbox.set_tried(first, 9).await.unwrap();
    assert_eq!(outbox.expired_untried(PAST_TTL_MILLIS), [second]);
}

#[tokio::test]
async fn message_queued_after_an_offline_start_gets_its_full_day() {
    let data = tempfile::tempdir().unwrap();
    let outbox = open(data.path());
    let queued = outbox.add(message("codex:a", "r-1", 100)).await.unwrap();
    // The cluster ran for three days while this node was stopped.
    let tick = 3 * QUEUE_TTL_MILLIS;
    let deadline = queued.deadline(tick, 600);
    assert_eq!(deadline, tick + QUEUE_TTL_MILLIS - 500);
    assert!(queued.deadline(tick, PAST_TTL_MILLIS) < tick, "the log refuses an old message");
    assert_eq!(queued.deadline(tick, 0), tick + QUEUE_TTL_MILLIS, "the clock was set back");
    outbox.set_tried(queued.number, deadline).await.unwrap();
    let tried = open(data.path()).get(queued.number).unwrap();
    assert_eq!(tried.deadline(2 * tick, 600), deadline, "a retry keeps the deadline");
}

#[tokio::test]
async fn oldest_finished_messages_are_evicted() {
    let data = tempfile::tempdir().unwrap();
    let outbox = open(data.path());
    for number in 0..=ENDED_MAX {
        let message = message("codex:a", &number.to_string(), 100);
        let number = outbox.add(message).await.unwrap().number;
        outbox.end(number, End::Expired, 100).await;
    }
    let last = outbox.add(message("codex:a", "last", 100)).await.unwrap();
    let known = outbox.of("codex:a");
    assert_eq!((known.len(), known.first()), (ENDED_MAX + 1, Some(&last)));
    assert_eq!(known.last().unwrap().request_id, "1");
}

#[tokio::test]
async fn outbox_is_bounded_and_keeps_damaged_files() {
    let data = tempfile::tempdir().unwrap();
    let outbox = open(data.path());
    let long = |at| {
        let post = Post::to_room(Address::Global, "x".repeat(QUEUED_BYTES_MAX / 2), None);
        QueuedMessage { post, ..message("codex:a", "r", at) }
    };
    let first = outbox.add(long(1)).await.unwrap();
    outbox.add(long(2)).await.unwrap();
    let refused = outbox.add(message("codex:b", "r", 3)).await;
    assert!(matches!(refused, Err(OutboxError::Full)), "{refused:?}");
    let path = data.path().join("local/outbox").join(format!("{}.json", first.number));
    std::fs::write(&path, "{").unwrap();
    std::fs::write(path.with_extension("json.nexus-new"), "{").unwrap();
    assert_eq!(open(data.path()).waiting().len(), 1);
    assert_eq!(std::fs::read(path.with_extension("json.damaged-1")).unwrap(), b"{");
}

#[tokio::test]
async fn outbox_is_copied_to_a_recovered_folder() {
    let old = tempfile::tempdir().unwrap();
    let new = tempfile::tempdir().unwrap();
    copy(old.path(), new.path()).unwrap();
    assert_eq!(std::fs::read_dir(new.path()).unwrap().count(), 0, "there was nothing");
    let waits = open(old.path()).add(message("codex:a", "r", 1)).await.unwrap();
    copy(old.path(), new.path()).unwrap();
    assert_eq!(open(new.path()).waiting(), [waits]);
}

/// The file of a message as the first version with an outbox wrote it.
#[test]
fn reads_the_first_file_format() {
    let text = include_str!("../../golden/outbox-1.json");
    let message = QueuedMessage { number: 7, ..serde_json::from_str(text).unwrap() };
    assert_eq!((message.id(), message.is_queued()), ("queued-7".to_owned(), true));
    assert_eq!(message.to, Address::Conversation("claude:b".to_owned()));
    assert_eq!(message.post.text, "two\nlines, \"ü\"");
    assert_eq!(
        message.generated_id,
        Some(GeneratedId { nonce: u64::MAX, open: Some("n9.3.17".to_owned()) })
    );
    assert_eq!(message.to_json().unwrap(), text.trim_end());
}
