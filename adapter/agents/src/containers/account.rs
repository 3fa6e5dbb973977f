//! The user of a container, which is always the node's user on the host.
//!
//! Rootless Podman maps that user to the image's, so the ids are those of `podman run`. Other
//! engines cannot. Either way, the user gets a passwd entry whose home is [`HOME`].

use super::{Engine, HOME};

/// The name of a user or a group that the image lacks.
const NAME_DEFAULT: &str = "nexus";

/// The image's user, and the image's files of users and groups.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Account {
    /// The user and the primary group.
    pub(super) ids: (u32, u32),
    pub(super) groups: Vec<u32>,
    pub(super) passwd_lines: Vec<String>,
    pub(super) group_lines: Vec<String>,
}

impl Account {
    /// Returns the user and the group inside a container, given those of the node.
    pub(super) fn ids_with(&self, engine: &Engine, node: (u32, u32)) -> (u32, u32) {
        match (engine.is_rootless, engine.is_podman && self.ids.0 != 0) {
            (true, false) => (0, 0),
            (true, true) if engine.maps_users => self.ids,
            _ => node,
        }
    }

    /// Returns the engine's options for that user.
    pub(super) fn options(&self, engine: &Engine, node: (u32, u32)) -> Vec<String> {
        let (user, group) = self.ids_with(engine, node);
        let mut all = Vec::new();
        // Images make folders such as /go writable through a group.
        if self.ids.0 != 0 && (!engine.is_rootless || engine.maps_users) {
            all.extend(self.groups.iter().map(|group| format!("--group-add={group}")));
        }
        if !engine.is_rootless || (engine.is_podman && user == 0) {
            // The engine may otherwise map users to another range. Unlike `keep-id`, this never
            // makes Podman copy the image.
            all.push("--userns=host".to_owned());
        } else if engine.maps_users {
            all.push(format!("--userns=keep-id:uid={user},gid={group}"));
        } else if engine.is_podman {
            all.push("--userns=keep-id".to_owned());
        }
        all.push(format!("--user={user}:{group}"));
        all
    }

    /// Returns `/etc/passwd`, with this user in its first line. Java and ssh read the home there.
    /// The image's user keeps its name, whatever id it gets.
    pub(super) fn passwd(&self, (user, group): (u32, u32)) -> String {
        let named_after = if self.ids.0 == 0 || user == 0 { user } else { self.ids.0 };
        let own = self.passwd_lines.iter().find(|line| has_id(line, named_after));
        let field = |at: usize| own.and_then(|line| line.split(':').nth(at));
        let name = field(0).unwrap_or(NAME_DEFAULT);
        let shell = field(6).unwrap_or("/bin/sh");
        let others = self.passwd_lines.iter().filter(|line| Some(*line) != own);
        let others: String = others.map(|line| format!("{line}\n")).collect();
        format!("{name}:x:{user}:{group}::{HOME}:{shell}\n{others}")
    }

    /// Returns `/etc/group`, with an entry for this group.
    pub(super) fn group(&self, group: u32) -> String {
        let is_known = self.group_lines.iter().any(|line| has_id(line, group));
        let own = (!is_known).then(|| format!("{NAME_DEFAULT}:x:{group}:"));
        self.group_lines.iter().chain(&own).map(|line| format!("{line}\n")).collect()
    }
}

fn has_id(line: &str, id: u32) -> bool {
    line.split(':').nth(2).and_then(|field| field.parse::<u32>().ok()) == Some(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_belong_to_the_nodes_user_with_every_engine() {
        let options = |user: u32, engine: &Engine| {
            let account = Account { ids: (user, user), groups: vec![50], ..Account::default() };
            account.options(engine, (1234, 100)).join(" ")
        };
        let podman = Engine::stub(true, true);
        assert_eq!(options(0, &podman), "--userns=host --user=0:0");
        assert_eq!(options(7, &podman), "--group-add=50 --userns=keep-id:uid=7,gid=7 --user=7:7");
        let old = Engine { maps_users: false, ..podman };
        assert_eq!(options(7, &old), "--userns=keep-id --user=1234:100");
        assert_eq!(options(7, &Engine::stub(false, true)), "--user=0:0");
        for rootful in [Engine::stub(true, false), Engine::stub(false, false)] {
            assert_eq!(options(0, &rootful), "--userns=host --user=1234:100");
            assert_eq!(options(7, &rootful), "--group-add=50 --userns=host --user=1234:100");
        }
    }

    #[test]
    fn every_user_has_an_entry_with_the_containers_home() {
        let node = "node:x:1000:1000::/home/node:/bin/bash";
        let account = Account { passwd_lines: vec![node.to_owned()], ..Account::default() };
        assert_eq!(account.passwd((1000, 5)), "node:x:1000:5::/nexus/home:/bin/bash\n");
        assert_eq!(account.passwd((7, 5)), format!("nexus:x:7:5::/nexus/home:/bin/sh\n{node}\n"));
        let named = Account { ids: (1000, 1000), ..account.clone() };
        assert_eq!(named.passwd((7, 5)), "node:x:7:5::/nexus/home:/bin/bash\n");
        assert_eq!(account.group(5), "nexus:x:5:\n");
    }
}
