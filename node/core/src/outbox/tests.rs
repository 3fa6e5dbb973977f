use super::*;

/// A day and an hour, in milliseconds.
const PAST_A_DAY_MILLIS: u64 = 25 * 3_600_000;

fn baseline(after: u64) -> Baseline {
    Baseline { to: Address::Global, after }
}

fn message(from: &str, request_id: &str, queued_at: u64) -> QueuedMessage {
    QueuedMessage {
        number: 0,
        from: Sender { id: from.to_owned(), cwd: "/ü".to_owned() },
        request_id: request_id.to_owned(),
        post: Post::to_room(Address::Default, "two\nlines, \"ü\"".to_owned(), None),
        to: Address::Meeting("m-1".to_owned()),
        queued_at,
        renewed_id: None,
        last_tick: 9,
        baseline: None,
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
    outbox.set_tried(first.number, baseline(3), 9).await.unwrap();
    let again = open(data.path());
    let first = QueuedMessage { was_tried: true, baseline: Some(baseline(3)), ..first };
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
    let discarded = add("r-2").await;
    let refused = add("r-3").await;
    outbox.end(sent, End::Sent { message: 7 }, 200).await;
    outbox.discard(discarded, 200).await.unwrap();
    outbox.end(refused, End::Refused { why: "no".to_owned() }, 200).await;
    assert_eq!(outbox.waiting(), []);
    let unnotified = outbox.take_unnotified("codex:a");
    assert_eq!(unnotified.iter().map(|it| it.number).collect::<Vec<_>>(), [discarded, refused]);
    assert_eq!(outbox.take_unnotified("codex:a"), []);
    let known = outbox.of("codex:a");
    assert_eq!(known.iter().map(|it| it.number).collect::<Vec<_>>(), [refused, discarded, sent]);
    assert!(known.last().unwrap().post.text.is_empty(), "the log has it now");
    outbox.add(message("codex:a", "r-4", PAST_A_DAY_MILLIS)).await.unwrap();
    assert_eq!(outbox.of("codex:a").len(), 3, "sent messages are pruned after a day");
    outbox.add(message("codex:a", "r-5", 400 * PAST_A_DAY_MILLIS)).await.unwrap();
    let kept = open(data.path()).of("codex:a");
    let ids = Vec::from_iter(kept.iter().map(|message| message.request_id.as_str()));
    assert_eq!(ids, ["r-5", "r-4", "r-3"], "queued and refused messages stay");
}

#[tokio::test]
async fn lookups_follow_a_message_from_queued_to_read() {
    let data = tempfile::tempdir().unwrap();
    let outbox = open(data.path());
    let local = Some(LocalDelivery { reader: "codex:b".to_owned(), ..LocalDelivery::default() });
    let queued = QueuedMessage { local, ..message("codex:a", "r-1", 100) };
    let number = outbox.add(queued).await.unwrap().number;
    let read =
        LocalRead { request_id: None, incarnation: 1, is_confirmed: false, is_repeated: false };
    outbox.set_read(number, read).await.unwrap();
    assert_eq!(outbox.sent_and_read(), []);

    outbox.end(number, End::Sent { message: 7 }, 200).await;
    assert!(!outbox.has_waiting("codex:a"));
    assert_eq!(outbox.find_by_request_id("codex:a", "r-1"), outbox.get(number));
    outbox.confirm_reads("codex:a", |_, _| true);
    outbox.confirm_reads("codex:b", |_, read| read.incarnation == 2);
    assert_eq!(outbox.sent_and_read(), [(number, false)]);
    outbox.confirm_reads("codex:b", |_, read| read.incarnation == 1);
    assert_eq!(outbox.sent_and_read(), [(number, true)]);
    outbox.confirm_reads("codex:b", |_, _| panic!("a confirmed read was examined"));

    outbox.add(message("codex:c", "r-2", 400 * PAST_A_DAY_MILLIS)).await.unwrap();
    assert_eq!(outbox.addressed_to("codex:b"), []);
    assert_eq!(outbox.find_by_request_id("codex:a", "r-1"), None);
}

#[tokio::test]
async fn attempt_keeps_the_baseline_and_deadline_of_an_earlier_one() {
    let data = tempfile::tempdir().unwrap();
    let outbox = open(data.path());
    let number = outbox.add(message("codex:a", "r-1", 100)).await.unwrap().number;
    for (after, last_tick) in [(3, 500), (4, 600)] {
        let tried = outbox.set_tried(number, baseline(after), last_tick).await.unwrap().unwrap();
        assert_eq!((tried.baseline, tried.last_tick), (Some(baseline(3)), 500));
    }
}

#[tokio::test]
async fn discarded_message_is_not_tried_but_an_attempt_under_way_counts() {
    let data = tempfile::tempdir().unwrap();
    let outbox = open(data.path());
    let number = outbox.add(message("codex:a", "r-1", 100)).await.unwrap().number;
    outbox.discard(number, 200).await.unwrap();
    assert_eq!(outbox.set_tried(number, baseline(0), 9).await.unwrap(), None);
    outbox.end(number, End::Refused { why: "no".to_owned() }, 300).await;
    assert_eq!(outbox.unsent(), []);
    outbox.end(number, End::Sent { message: 7 }, 300).await;
    outbox.discard(number, 400).await.unwrap();
    assert_eq!(outbox.get(number).unwrap().end, Some(End::Sent { message: 7 }));
}

#[tokio::test]
async fn oldest_finished_messages_are_evicted() {
    let data = tempfile::tempdir().unwrap();
    let outbox = open(data.path());
    for number in 0..=ENDED_MAX {
        let message = message("codex:a", &number.to_string(), 100);
        let number = outbox.add(message).await.unwrap().number;
        outbox.end(number, End::Discarded, 100).await;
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
async fn outcome_is_saved_ahead_of_the_senders_that_wait() {
    let data = tempfile::tempdir().unwrap();
    let outbox = open(data.path());
    let first = outbox.add(message("codex:a", "first", 100)).await.unwrap().number;
    let ids = Vec::from_iter((0..32).map(|id| id.to_string()));
    let add = |id: &String| Box::pin(outbox.add(message("codex:a", id, 100)));
    let mut adds = Vec::from_iter(ids.iter().map(add));
    {
        let _slow_disk = lock(&outbox.shared.writing);
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        assert!(adds.iter_mut().all(|add| add.as_mut().poll(&mut context).is_pending()));
    }

    outbox.end(first, End::Sent { message: 7 }, 200).await;
    assert!(outbox.waiting().len() <= 1, "{} senders came first", outbox.waiting().len());
    for add in adds {
        add.await.unwrap();
    }
    assert_eq!(Vec::from_iter(outbox.waiting().into_iter().map(|it| it.request_id)), ids);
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
