//! Gives a container the variables and services of `.nexus.toml`.

use std::fmt::Write as _;

use nexus_vendors::install::quoted;

use super::Container;
use crate::sandbox::{Readiness, SERVICE_LOGS, Service};

/// Returns the project's variables, without those that nexus sets or the owner passes.
pub(super) fn variables(container: &Container) -> impl Iterator<Item = (&String, &String)> {
    let is_passed = |name: &String| {
        let of_owner = nexus_rt::secrets::variable(name);
        container.variables.0.get(name).is_some_and(|own| of_owner.is_some_and(|it| it == **own))
    };
    let all = container.additions.variables.iter();
    all.filter(move |(name, _)| !name.starts_with("NEXUS_") && !is_passed(name))
}

/// Returns the script that `entry.sh` sources to run the services; `None` if there are none.
pub(super) fn services_script(container: &Container) -> Option<String> {
    if container.additions.services.is_empty() {
        return None;
    }
    let mut script = include_str!("services.sh").to_owned();
    writeln!(script, "logs={SERVICE_LOGS} is_required={}", container.requires_services).ok();
    script.push_str("start_services() {\n");
    for Service { name, run, ready, timeout } in &container.additions.services {
        let ready = match ready {
            Readiness::Port(port) => format!("port {port}"),
            Readiness::Command(command) => format!("command {}", quoted(command)),
        };
        let seconds = timeout.as_secs();
        writeln!(script, "start_service {name} {} {seconds} {ready} || return", quoted(run)).ok();
    }
    Some(script + "}\n")
}
