//! The tables of consent.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;

use nexus_ids::NodeId;

use crate::kernel::tables::{Table, TableId};
use crate::work::consent::Choices;

/// The trust of each machine in others. It is one row, because a removal changes all of it.
pub(crate) const TRUST: Table<(), BTreeMap<NodeId, Choices>> = Table::new(TableId::Trust);

/// The people to whom each person always consents. All of them own a member.
pub(super) const TRUSTED_PEOPLE: Table<(), BTreeMap<String, BTreeSet<String>>> =
    Table::new(TableId::TrustedPeople);
