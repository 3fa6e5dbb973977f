//! Tests of certificates and failover, against fake nodes.

mod fake_node;

use std::path::Path;

use fake_node::{Authority, FakeNode, Mode};
use nexus_contract::http::{PATH_CALL, PATH_NODES};

use super::*;

const TOKEN: &str = "nxa_secret";
const BODY: &str = r#"{"requestId":"r-1"}"#;
const DAY: Duration = Duration::from_secs(24 * 3600);

fn client(authority: &Authority, nodes: &[&FakeNode], cache: Option<&Path>) -> Remote {
    let url = ClientUrl {
        token: TOKEN.to_owned(),
        addresses: nodes.iter().filter_map(|node| node.address.clone()).collect(),
        authority: Some(authority.pin()),
        socket: nodes.iter().find_map(|node| node.socket.clone()),
    };
    Remote::new(url, Options { cache_folder: cache.map(Path::to_owned), ..Options::default() })
}

fn post(remote: &Remote, is_repeatable: bool) -> Result<Answer, Unanswered> {
    remote.send(&Request {
        path: PATH_CALL,
        body: Some(BODY.as_bytes()),
        timeout: Duration::from_secs(60),
        is_repeatable,
        is_abandoned: &|| false,
    })
}

#[test]
fn token_is_sent_only_to_the_pinned_cluster() {
    let own = Authority::new();
    let other = Authority::new();
    let now = fake_node::now();
    let valid = now - DAY..now + DAY;
    for (what, signer, presented, validity, is_accepted) in [
        ("a member", &own, Some(&own), valid.clone(), true),
        ("a clock that is behind", &own, Some(&own), now + DAY..now + 2 * DAY, true),
        ("a missed renewal", &own, Some(&own), now - 9 * DAY..now - DAY, true),
        ("long expired", &own, Some(&own), now - 200 * DAY..now - 100 * DAY, false),
        ("another cluster", &other, Some(&other), valid.clone(), false),
        ("a copy of the public authority", &other, Some(&own), valid.clone(), false),
        ("no authority", &own, None, valid, false),
    ] {
        let node = FakeNode::with_tls(signer.issue(presented, validity));
        match post(&client(&own, &[&node], None), true) {
            Ok(_) => assert!(is_accepted && node.requests()[0].contains(TOKEN), "{what}"),
            Err(error) => {
                assert!(!is_accepted && error.is_permanent() && !error.was_sent, "{what}");
                let text = error.into_api_error().to_string();
                assert!(text.contains("its certificate") && !text.contains(TOKEN), "{text}");
                assert!(node.requests().is_empty(), "{what}");
            }
        }
    }
}

#[test]
fn socket_alone_takes_one_request_and_no_file() {
    let folder = tempfile::tempdir().unwrap();
    let node = FakeNode::on_socket(folder.path());
    let token = TOKEN.to_owned();
    let socket = node.socket.clone();
    let url = ClientUrl { token, addresses: Vec::new(), authority: None, socket };
    let cache = folder.path().join("cache");
    let remote =
        Remote::new(url, Options { cache_folder: Some(cache.clone()), ..Options::default() });
    assert!(!post(&remote, true).unwrap().is_repeat);
    assert_eq!((node.requests().len(), cache.exists()), (1, false));
}

#[test]
fn held_request_moves_to_a_learned_node_when_its_node_freezes() {
    let authority = Authority::new();
    let cache = tempfile::tempdir().unwrap();
    let first = authority.node();
    let second = authority.node();
    first.list(&[&first, &second]);
    second.set(Mode::Frozen);
    let connect = || client(&authority, &[&first], Some(cache.path()));
    // A busy machine may miss the short timeout for the list.
    assert!((0..100).any(|_| {
        connect().cache.update(|known| known.fresh = Default::default());
        connect().get::<serde_json::Value>(PATH_NODES).unwrap();
        !connect().cache.load().learned.is_empty()
    }));
    first.set(Mode::Holding);
    let answer = std::thread::scope(|scope| {
        let waiter = scope.spawn(|| post(&connect(), true));
        first.wait_for(BODY);
        first.set(Mode::Frozen);
        second.set(Mode::Answering);
        waiter.join().unwrap().unwrap()
    });
    assert!(answer.is_repeat);
    assert_eq!(second.wait_for(BODY), first.wait_for(BODY));
    assert_eq!(connect().cache.load().current, second.address, "the next process starts there");
    let file = cache.path().read_dir().unwrap().next().unwrap().unwrap().path();
    assert!(!std::fs::read_to_string(file).unwrap().contains(TOKEN));
}

#[test]
fn client_moves_to_the_owners_node_and_returns_if_that_fails() {
    let authority = Authority::new();
    let colleague = authority.node();
    let owner = authority.node();
    colleague.list(&[&colleague, &owner]);
    colleague.prefer(&owner);
    let remote = client(&authority, &[&colleague], None);
    // A busy machine may miss the short timeout for the list, or the head start of the owner.
    assert!((0..100).any(|_| {
        remote.cache.update(|known| known.fresh = Default::default());
        post(&remote, true).unwrap();
        owner.requests().iter().any(|request| request.contains(BODY))
    }));

    owner.set(Mode::Crashing);
    assert_eq!(post(&remote, true).unwrap().response.status, 200);
}

#[test]
fn request_without_an_id_is_never_sent_twice() {
    let authority = Authority::new();
    let folder = tempfile::tempdir().unwrap();
    let first = FakeNode::on_socket(folder.path());
    let second = authority.node();
    let remote = client(&authority, &[&first, &second], None);
    first.set(Mode::Crashing);
    assert!(post(&remote, false).unwrap_err().was_sent);
    assert!(second.requests().is_empty());

    // A node that stops says that it has done nothing.
    first.set(Mode::Refusing(ErrorCode::Stopping));
    let answer = post(&remote, false).unwrap();
    assert_eq!((answer.response.status, answer.is_repeat), (200, false));
}

#[test]
fn node_without_a_quorum_is_left_only_for_one_that_answers() {
    let authority = Authority::new();
    let folder = tempfile::tempdir().unwrap();
    let first = FakeNode::on_socket(folder.path());
    let second = authority.node();
    let status = || {
        let remote = client(&authority, &[&first, &second], None);
        post(&remote, true).unwrap().response.status
    };
    first.set(Mode::Refusing(ErrorCode::NoQuorum));
    second.set(Mode::Frozen);
    assert_eq!(status(), 503);
    second.set(Mode::Answering);
    // A busy machine may miss the short timeout for the second node.
    assert!((0..40).any(|_| status() == 200));
}

#[test]
fn silent_node_is_awaited_while_no_other_answers() {
    let authority = Authority::new();
    let folder = tempfile::tempdir().unwrap();
    let first = FakeNode::on_socket(folder.path());
    let second = authority.node();
    first.set(Mode::Frozen);
    second.set(Mode::Frozen);
    let remote = client(&authority, &[&first, &second], None);
    let answer = std::thread::scope(|scope| {
        let caller = scope.spawn(|| post(&remote, true));
        second.wait_for_connection();
        first.set(Mode::Answering);
        caller.join().unwrap().unwrap()
    });
    assert!(!answer.is_repeat && second.requests().is_empty());
}

#[test]
fn waiter_follows_the_hooks_and_a_new_session_returns_to_the_socket() {
    let authority = Authority::new();
    let folder = tempfile::tempdir().unwrap();
    let first = FakeNode::on_socket(folder.path());
    let second = authority.node();
    let connect = || client(&authority, &[&first, &second], Some(folder.path()));
    first.set(Mode::Holding);
    std::thread::scope(|scope| {
        let waiter = scope.spawn(|| post(&connect(), true));
        first.wait_for(BODY);
        connect().cache.update(|known| known.current.clone_from(&second.address));
        waiter.join().unwrap().unwrap();
    });
    second.wait_for(BODY);
    // A busy machine may miss the short timeout for the socket.
    assert!((0..200).any(|_| {
        connect().return_to_socket();
        connect().cache.load().current.is_none()
    }));
}

#[test]
fn damaged_or_unwritable_cache_is_ignored() {
    let authority = Authority::new();
    let folder = tempfile::tempdir().unwrap();
    let node = authority.node();
    let connect = |cache: &Path| client(&authority, &[&node], Some(cache));
    post(&connect(folder.path()), true).unwrap();
    let file = folder.path().read_dir().unwrap().next().unwrap().unwrap().path();
    for text in ["", "{", r#"{"current": "a:1\r\nx: y", "learned": ["", "b"]}"#] {
        std::fs::write(&file, text).unwrap();
        assert_eq!(connect(folder.path()).check_routes().len(), 1, "{text}");
    }
    post(&connect(&file.join("below-a-file")), true).unwrap();
}
