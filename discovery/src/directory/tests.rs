//! Tests of the directory's ranking, expiry and bounds.

use proptest::prelude::*;

use super::*;
use crate::interfaces::Medium;

const NOW: u64 = 1_000_000;

fn cluster() -> ClusterHint {
    ClusterHint::of("ours")
}

fn at(text: &str) -> SocketAddr {
    text.parse().unwrap()
}

fn record(node: u64, invites: &[&str]) -> Record {
    let invites = invites.iter().map(|id| id.parse().unwrap()).collect();
    Record { cluster: cluster(), node, role: Role::Voter, boot: 1, invites }
}

fn fixture() -> Directory {
    let mut directory = Directory::default();
    let own = |name: &str, medium, address: &str, prefix| Interface {
        name: name.to_owned(),
        index: None,
        medium,
        address: address.parse().unwrap(),
        prefix,
    };
    directory.set_interfaces(vec![
        own("lo", Medium::Loopback, "127.0.0.1", 8),
        own("eth0", Medium::Wired, "192.168.1.5", 24),
        own("docker0", Medium::Virtual, "172.18.0.1", 16),
    ]);
    directory
}

#[test]
fn the_lan_comes_first_and_loopback_and_containers_last() {
    let mut directory = fixture();
    let listed = ["127.0.0.1:1", "172.18.0.2:1", "[fe80::2%2]:1", "10.0.0.2:1", "192.168.1.2:1"];
    directory.add_announcement("a", record(2, &[]), &listed.map(at), NOW);
    let wanted = ["192.168.1.2:1", "10.0.0.2:1", "[fe80::2%2]:1", "172.18.0.2:1", "127.0.0.1:1"];
    assert_eq!(directory.addresses(cluster(), 2, NOW), wanted.map(at));
    assert!(directory.addresses(cluster(), 3, NOW).is_empty());
    assert!(directory.addresses(ClusterHint::of("theirs"), 2, NOW).is_empty());
}

#[test]
fn announcement_ends_on_goodbye_expiry_or_network_change() {
    let mut directory = fixture();
    let found = |directory: &Directory, now| directory.addresses(cluster(), 2, now).len();
    directory.add_announcement("a", record(2, &[]), &[at("192.168.1.2:1")], NOW);
    assert!(directory.remove_announcement("a") && !directory.remove_announcement("a"));
    assert_eq!(found(&directory, NOW), 0);

    directory.add_announcement("a", record(2, &[]), &[at("192.168.1.2:1")], NOW);
    assert_eq!(found(&directory, NOW + ANNOUNCEMENT_TTL_MILLIS), 0);
    assert!(directory.expire(NOW + ANNOUNCEMENT_TTL_MILLIS) && !directory.expire(u64::MAX));

    directory.add_announcement("a", record(2, &[]), &[at("192.168.1.2:1")], NOW);
    directory.mark_unconfirmed(NOW);
    assert_eq!(found(&directory, NOW + RECONFIRM_MILLIS - 1), 1);
    assert_eq!(found(&directory, NOW + RECONFIRM_MILLIS), 0);
    let again = directory.add_announcement("a", record(2, &[]), &[at("192.168.1.2:1")], NOW + 5);
    assert!(!again, "seeing the same again renews it without news");
    assert_eq!(found(&directory, NOW + RECONFIRM_MILLIS), 1);
}

#[test]
fn invite_search_finds_only_the_inviter() {
    let mut directory = fixture();
    directory.add_announcement("a", record(2, &["aaaa11"]), &[at("192.168.1.2:1")], NOW);
    directory.add_announcement("b", record(3, &["bbbb22"]), &[at("192.168.1.3:1")], NOW);
    let hint = Hint::Invite("BBBB22".parse().unwrap());
    let found = directory.candidates(&hint, NOW);
    assert_eq!(found.len(), 1);
    assert_eq!(found[0].node, Some((cluster(), 3)));
    assert_eq!(found[0].provenance, Provenance::Mdns);

    directory.set_seeds(&[at("10.0.0.9:1"), at("0.0.0.0:1"), at("10.0.0.9:1")]);
    let found = directory.candidates(&hint, NOW);
    assert_eq!(found.len(), 2);
    assert_eq!((found[0].node, found[0].provenance), (None, Provenance::Seed));
}

#[test]
fn a_cluster_is_found_by_every_node_that_is_announced() {
    let mut directory = fixture();
    for (instance, node) in [("a", 4), ("b", 2), ("c", 4)] {
        let address = at(&format!("192.168.1.{node}:1"));
        directory.add_announcement(instance, record(node, &[]), &[address], NOW);
    }
    let ids = |hint: Hint| -> Vec<u64> {
        let found = directory.candidates(&hint, NOW);
        found.iter().filter_map(|found| found.node).map(|(_, id)| id).collect()
    };
    assert_eq!(ids(Hint::Cluster(cluster())), [2, 4]);
    assert_eq!(ids(Hint::Node(cluster(), 4)), [4]);
    assert_eq!(ids(Hint::Cluster(ClusterHint::of("theirs"))), [] as [u64; 0]);
}

#[test]
fn announcement_flood_does_not_evict_search_targets() {
    let mut directory = fixture();
    let hint = Hint::Invite("aaaa11".parse().unwrap());
    directory.pin(hint.clone());
    directory.add_announcement("inviter", record(2, &["aaaa11"]), &[at("192.168.1.2:1")], NOW);
    for n in 0..200 {
        directory.add_announcement(
            &format!("x{n}"),
            record(1000 + n, &[]),
            &[at("192.168.1.3:1")],
            NOW + n,
        );
    }
    assert_eq!(directory.announced.len(), INSTANCES_MAX);
    assert_eq!(directory.candidates(&hint, NOW + 200).len(), 1);
    directory.unpin(&hint);
    assert!(directory.wanted.is_empty());
}

proptest! {
    #[test]
    fn directory_stays_bounded_for_any_announcements(
        steps in proptest::collection::vec(
            (0_u64..200, 0_u64..100, proptest::collection::vec(any::<[u8; 5]>(), 0..20)),
            0..300,
        ),
    ) {
        let mut directory = fixture();
        for (step, (node, instance, raw)) in steps.into_iter().enumerate() {
            let addresses: Vec<SocketAddr> = raw
                .iter()
                .map(|[a, b, c, d, port]| SocketAddr::from(([*a, *b, *c, *d], u16::from(*port))))
                .collect();
            let now = NOW + u64::try_from(step).unwrap();
            let announced = record(node.max(1), &[]);
            directory.add_announcement(&instance.to_string(), announced, &addresses, now);
            let returned = directory.addresses(cluster(), node, now);
            prop_assert!(returned.len() <= ADDRESSES_MAX);
        }
        prop_assert!(directory.announced.len() <= INSTANCES_MAX);
        let found = directory.candidates(&Hint::Cluster(cluster()), NOW + 300);
        prop_assert!(found.iter().all(|found| !found.addresses.is_empty()));
    }
}
