//! The settings that all machines of a repository share, and the text that shows their change.
//! The audit log stores that text, so rewording it needs a new state version.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::CallerId as _;

use crate::cluster;
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::repos::{
    AddRepo, Container, ContainerChoice, LandMode, NetworkAccess, RepoSettings,
};
use crate::protocol::limits::repos::APPROVERS_MAX;
use crate::work::repos::{self, Repository};

/// The name of a setting, and its value if it has one.
type Line = (&'static str, Option<String>);

/// A repository's settings and container.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct SharedSettings {
    #[n(0)]
    pub(super) settings: RepoSettings,
    #[n(1)]
    pub(super) container: Option<Container>,
}

impl SharedSettings {
    pub(super) fn of(repo: &Repository) -> Self {
        let settings = repo.target.as_ref().map(|it| it.settings.clone()).unwrap_or_default();
        Self { settings, container: repo.container.clone() }
    }

    pub(super) fn write_to(self, repo: &mut Repository) {
        repo.container = self.container;
        if let Some(target) = &mut repo.target {
            target.settings = self.settings;
        }
    }

    /// Describes the change that a refused `repo add` would have made.
    pub(crate) fn describe_attempt(state: &dyn Read, add: &AddRepo) -> Result<String, Fault> {
        let old = Self::of(&repos::repository(state, &add.repo)?.unwrap_or_default());
        let settings = add.settings.as_ref().unwrap_or(&old.settings).clone();
        let container = match &add.container {
            None | Some(ContainerChoice::Keep) => old.container.clone(),
            Some(ContainerChoice::Set(container)) => Some(container.clone()),
            Some(ContainerChoice::Remove) => None,
        };
        Ok(old.describe_change(state, &Self { settings, container })?.replace('\n', "; "))
    }

    /// Returns one line for each setting that `new` changes.
    pub(super) fn describe_change(&self, state: &dyn Read, new: &Self) -> Result<String, Fault> {
        // The further lines of a command are indented, so they cannot pass for other settings.
        let show = |value: Option<String>| {
            value.map_or_else(|| String::from("unset"), |it| it.replace('\n', "\n    "))
        };
        let mut lines = Vec::new();
        for ((name, old), (_, new)) in self.lines(state)?.into_iter().zip(new.lines(state)?) {
            if old != new {
                lines.push(format!("{name}: {} (was {})", show(new), show(old)));
            }
        }
        Ok(lines.join("\n"))
    }

    fn lines(&self, state: &dyn Read) -> Result<Vec<Line>, Fault> {
        // The patterns name every field, so that no new setting can change unseen.
        let RepoSettings {
            setup,
            check,
            check_timeout_seconds,
            land,
            caches,
            has_serial_checks,
            approvers,
            replaced,
        } = self.settings.clone();
        let Container { image, millicores, memory_mib, processes, network } =
            self.container.clone().unwrap_or_default();
        let mut names = Vec::new();
        for it in approvers.into_iter().flatten().take(APPROVERS_MAX) {
            let person = it.person.caller_kind().person().unwrap_or(&it.person);
            names.push(match it.node {
                Some(node) => format!("{person}@{}", cluster::display_name(state, node)?),
                None => person.into(),
            });
        }
        let land = match land {
            LandMode::Merge => "merge",
            LandMode::Push => "push",
            LandMode::PullRequest => "pr",
            LandMode::Branch => "branch",
        };
        let network = match network {
            NetworkAccess::All => "all",
            NetworkAccess::Agent => "agent",
            NetworkAccess::None => "none",
        };
        let has_container = self.container.is_some();
        let image = image.unwrap_or_else(|| "from devcontainer.json".into());
        // Repeating a setting puts it back in force after a commit, which is a change too.
        let over_file = |value: Option<String>, hash: Option<u64>| match value.as_ref().zip(hash) {
            Some((value, hash)) => Some(format!("{value} over .nexus.toml@{hash:016x}")),
            None => value,
        };
        let timeout = check_timeout_seconds.map(|it| format!("{it}s"));
        let caches = caches.map(|it| format!("[{}]", it.join(", ")));
        let serial_checks = has_serial_checks.map(|it| it.to_string());
        Ok(Vec::from([
            ("setup", over_file(setup.map(|it| format!("`{it}`")), replaced.setup)),
            ("check", over_file(check.map(|it| format!("`{it}`")), replaced.check)),
            ("check timeout", over_file(timeout, replaced.check_timeout)),
            ("land", Some(String::from(land))),
            ("caches", over_file(caches, replaced.caches)),
            ("serial checks", over_file(serial_checks, replaced.serial_checks)),
            ("ignores an invalid .nexus.toml", replaced.is_invalid.then(|| "true".into())),
            ("approvers", (!names.is_empty()).then(|| names.join(", "))),
            ("container image", has_container.then_some(image)),
            ("network", has_container.then(|| String::from(network))),
            ("cpus", millicores.map(|it| format!("{it} millicores"))),
            ("memory", memory_mib.map(|it| format!("{it} MiB"))),
            ("processes", processes.map(|it| it.to_string())),
        ]))
    }
}
