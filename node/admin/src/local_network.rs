//! Detects that macOS denies this node access to the local network.
//!
//! A node that launchd starts for a user needs the Local Network permission. Without it, the other
//! machines just appear to be offline. A detached node can lose access when its terminal closes,
//! and has no entry in System Settings.

use std::net::SocketAddrV4;

use nexus_contract::http::{MemberState, MemberView};

/// The maximum number of addresses that one status request probes.
const PROBES_MAX: usize = 8;

/// Returns a warning if no other member is online, and the system refuses to send to one of them.
pub(crate) fn warning(
    members: &[MemberView],
    own: u64,
    is_refused: impl Fn(SocketAddrV4) -> bool,
) -> Option<String> {
    let others = || members.iter().filter(move |member| member.id != own);
    if others().any(|member| member.state == MemberState::Up) {
        return None;
    }
    let down = others().filter(|member| member.state == MemberState::Down);
    let addresses = down.flat_map(|member| &member.addresses);
    let addresses = addresses.filter_map(|address| address.parse::<SocketAddrV4>().ok());
    // Other addresses need no permission, and cause the same error if they have no route.
    let local = addresses.filter(|it| it.ip().is_private() || it.ip().is_link_local());
    let address = local.take(PROBES_MAX).find(|address| is_refused(*address))?;
    Some(format!(
        "cannot send to {address}: No route to host (os error 65). If that machine is online, \
         macOS denies nexus access to the local network: allow it in System Settings > Privacy & \
         Security > Local Network, then run `nexus restart`. If nexus is not listed, run it as a \
         service: `nexus down`, then `nexus service install` (with sudo if no user logs in at \
         this Mac's screen)"
    ))
}

#[cfg(test)]
mod tests {
    use nexus_contract::http::Role;

    use super::*;

    fn member(id: u64, state: MemberState, address: &str) -> MemberView {
        MemberView {
            id,
            name: format!("machine-{id}"),
            role: Role::Voter,
            state,
            addresses: vec![address.to_owned()],
            version: String::new(),
            lag: None,
            since: None,
            clock_ahead_millis: None,
            never_votes: false,
            temporary: false,
            owner: None,
            if_offline: None,
            link: None,
            work: None,
        }
    }

    #[test]
    fn refused_lan_address_names_the_permission() {
        let members =
            [member(1, MemberState::Up, "10.0.0.1:1"), member(2, MemberState::Down, "10.0.0.2:1")];
        let text = warning(&members, 1, |_| true).unwrap();
        assert!(text.contains("10.0.0.2:1") && text.contains("> Local Network"), "{text}");
        assert!(text.contains("`nexus service install`"), "{text}");
        assert_eq!(warning(&members, 1, |_| false), None);
    }

    #[test]
    fn only_offline_lan_members_are_probed() {
        let down = |address| member(2, MemberState::Down, address);
        for others in [
            vec![down("10.0.0.2:1"), member(3, MemberState::Up, "10.0.0.3:1")],
            vec![member(2, MemberState::Asleep, "10.0.0.2:1")],
            vec![down("127.0.0.1:1"), down("[fd00::2]:1"), down("100.64.0.2:1")],
        ] {
            assert_eq!(warning(&others, 1, |address| panic!("{address} was probed")), None);
        }
    }
}
