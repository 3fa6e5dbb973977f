//! The tables of projects.

use alloc::string::String;

use crate::content::projects::{Asset, Details, Head, Label, ProjectTotals, References};
use crate::kernel::tables::{Table, TableId};

/// Projects by id: what is searched and listed.
pub(crate) const PROJECTS: Table<String, Head> = Table::new(TableId::Projects);
/// The id of each project's number.
pub(crate) const PROJECT_NUMBERS: Table<u64, String> = Table::new(TableId::ProjectNumbers);
/// The rest of the manifests, by the project's number.
pub(crate) const MANIFESTS: Table<u64, Details> = Table::new(TableId::Manifests);
/// A project's outgoing references, by its label.
pub(crate) const REFERENCES: Table<u64, References> = Table::new(TableId::References);
/// Incoming references: label of the target, label of the source.
pub(crate) const REFERRERS: Table<(u64, u64), ()> = Table::new(TableId::Referrers);
/// Ids that belong to projects or are referred to, by label.
pub(crate) const LABELS: Table<u64, Label> = Table::new(TableId::Labels);
/// The label of each id.
pub(crate) const LABEL_NUMBERS: Table<String, u64> = Table::new(TableId::LabelNumbers);
/// The counters of projects and relations, one row.
pub(crate) const PROJECT_TOTALS: Table<(), ProjectTotals> = Table::new(TableId::ProjectTotals);
/// Assets: project's number, name.
pub(crate) const ASSETS: Table<(u64, String), Asset> = Table::new(TableId::Assets);
