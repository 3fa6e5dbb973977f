//! A repository's container, and each machine's consent to working without one.
//!
//! A change of the container needs consent, like one of the check. Removing it does not move work
//! onto the hosts of other machines: their holders still need a container, until their own owners
//! remove it.

use nexus_ids::NodeId;

use super::Repository;
use crate::protocol::command::repos::{Container, ContainerChoice};
use crate::protocol::limits::repos::{
    IMAGE_BYTES_MAX, MEMORY_MIB_MIN, MILLICORES_MIN, PROCESSES_MIN,
};
use crate::protocol::rejection::Rejection;

/// Prefixes with which podman reads an image from a file or from another engine.
const TRANSPORTS: [&str; 9] = [
    "containers-storage:",
    "dir:",
    "docker-archive:",
    "docker-daemon:",
    "oci-archive:",
    "oci:",
    "ostree:",
    "sif:",
    "tarball:",
];

/// Returns whether a text names an image, and cannot be taken for an option or a file.
#[must_use]
pub fn is_image_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-/:@".contains(&byte);
    name.len() <= IMAGE_BYTES_MAX
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(is_allowed)
        && !name.contains(":/")
        && !TRANSPORTS.iter().any(|transport| name.starts_with(transport))
}

pub(super) fn check(choice: &ContainerChoice) -> Result<(), Rejection> {
    let ContainerChoice::Set(Container { image, millicores, memory_mib, processes, .. }) = choice
    else {
        return Ok(());
    };
    if image.as_deref().is_some_and(|name| !is_image_name(name)) {
        let rule = "must be the name of an image, such as registry.example.com/shop/dev:1";
        return Err(Rejection::invalid("image", rule));
    }
    let limits = [
        ("cpus", millicores, MILLICORES_MIN, "must be at least 0.01"),
        ("memory", memory_mib, MEMORY_MIB_MIN, "must be at least 16 MiB"),
        ("processes", processes, PROCESSES_MIN, "must be at least 16"),
    ];
    for (field, limit, least, rule) in limits {
        if limit.is_some_and(|limit| limit < least) {
            return Err(Rejection::invalid(field, rule));
        }
    }
    Ok(())
}

/// Applies the choice of a machine that holds the repository.
pub(super) fn apply(repo: &mut Repository, node: NodeId, choice: &ContainerChoice) {
    match choice {
        ContainerChoice::Set(container) => repo.container = Some(container.clone()),
        ContainerChoice::Keep => {}
        ContainerChoice::Remove => repo.container = None,
    }
    if let Some(holder) = repo.holders.iter_mut().find(|holder| holder.node == node) {
        holder.needs_container = *choice != ContainerChoice::Remove;
    }
}
