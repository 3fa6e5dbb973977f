//! The tables of repos.

use nexus_ids::RepoId;

use crate::kernel::tables::{Table, TableId};
use crate::work::repos::Repository;

/// Repositories by id.
pub(crate) const REPOS: Table<RepoId, Repository> = Table::new(TableId::Repos);
