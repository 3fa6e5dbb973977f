//! References between projects: relations and `apiDependencies`, by label.
//!
//! Every id that belongs to a project, or that a project refers to, has a label, which is a number.
//! References hold labels, so a rename only gives the label another id, however many projects refer
//! to it. There is one exception: if the new id was already referred to, it has a label of its own,
//! and everything that refers to that label has to be changed. That cascade is bounded.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::ProjectTotals;
use crate::content::projects::tables;
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::protocol::command::projects::{Manifest, Relation, RelationKind};

/// An id that belongs to a project or is referred to.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Label {
    /// The id.
    #[n(0)]
    pub(crate) id: String,
    /// True if a project has this id.
    #[n(1)]
    pub(crate) project: bool,
    /// The number of projects that refer to the id.
    #[n(2)]
    pub(crate) referrers: u64,
    /// The number of relations that point to the id.
    #[n(3)]
    pub(crate) relations: u64,
}

/// A project's outgoing references.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct References {
    /// Its relations, in the order of the manifest.
    #[n(0)]
    pub(crate) relations: Vec<Link>,
    /// Its `apiDependencies`.
    #[n(1)]
    pub(crate) dependencies: Option<Vec<Dependency>>,
}

/// A relation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Link {
    #[n(0)]
    pub(crate) target: u64,
    #[n(1)]
    pub(crate) kind: RelationKind,
}

/// One of `apiDependencies`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Dependency {
    #[n(0)]
    pub(crate) target: u64,
    #[n(1)]
    pub(crate) version: String,
}

impl References {
    /// Returns how many relations point to each label that is referred to.
    pub(crate) fn targets(&self) -> BTreeMap<u64, u64> {
        let mut targets = BTreeMap::<u64, u64>::new();
        for link in &self.relations {
            let count = targets.entry(link.target).or_default();
            *count = count.saturating_add(1);
        }
        for dependency in self.dependencies.iter().flatten() {
            targets.entry(dependency.target).or_default();
        }
        targets
    }

    /// Replaces one label by another in all references, because they now stand for the same id.
    /// Duplicate relations are merged, and a version that was given for the label `from` wins.
    /// Returns how many relations were merged.
    fn retarget(&mut self, from: u64, to: u64) -> u64 {
        let before = core::mem::take(&mut self.relations);
        let mut merged: u64 = 0;
        for link in &before {
            let is_retargeted = link.target == from;
            let after = if is_retargeted { Link { target: to, ..*link } } else { *link };
            let other = Link { target: if is_retargeted { to } else { from }, ..*link };
            let of_both = after.target == to && before.contains(&other);
            if of_both && self.relations.contains(&after) {
                merged = merged.saturating_add(1);
            } else {
                self.relations.push(after);
            }
        }
        let Some(dependencies) = &mut self.dependencies else { return merged };
        if dependencies.iter().any(|dependency| dependency.target == from) {
            dependencies.retain(|dependency| dependency.target != to);
        }
        for dependency in dependencies {
            if dependency.target == from {
                dependency.target = to;
            }
        }
        merged
    }
}

/// Returns the label of an id, if it has one.
pub(crate) fn find(state: &dyn Read, id: &str) -> Result<Option<(u64, Label)>, Fault> {
    match tables::LABEL_NUMBERS.get(state, id)? {
        Some(number) => Ok(Some((number, tables::LABELS.require(state, number)?))),
        None => Ok(None),
    }
}

/// Returns a project's outgoing references.
pub(crate) fn of(state: &dyn Read, source: u64) -> Result<References, Fault> {
    Ok(tables::REFERENCES.get(state, source)?.unwrap_or_default())
}

/// Restores the ids of a manifest's references.
pub(super) fn fill(state: &dyn Read, source: u64, manifest: &mut Manifest) -> Result<(), Fault> {
    let references = of(state, source)?;
    for link in references.relations {
        let target = tables::LABELS.require(state, link.target)?.id;
        manifest.relations.push(Relation { target, kind: link.kind });
    }
    let Some(dependencies) = references.dependencies else { return Ok(()) };
    let mut found = BTreeMap::new();
    for dependency in dependencies {
        found.insert(tables::LABELS.require(state, dependency.target)?.id, dependency.version);
    }
    manifest.api_dependencies = Some(found);
    Ok(())
}

/// Gives a new project its label: that of its id, or a new one.
pub(super) fn add_project(
    state: &mut dyn Store,
    totals: &mut ProjectTotals,
    id: &str,
) -> Result<u64, Fault> {
    let number = get_or_create(state, totals, id)?;
    let mut label = tables::LABELS.require(state, number)?;
    label.project = true;
    totals.dangling = totals.dangling.saturating_sub(label.relations);
    tables::LABELS.put(state, number, &label)?;
    Ok(number)
}

/// Removes a project's references and its label; the label stays while others refer to it.
pub(super) fn remove_project(
    state: &mut dyn Store,
    totals: &mut ProjectTotals,
    source: u64,
) -> Result<(), Fault> {
    let before = of(state, source)?;
    replace(state, totals, source, &before, &References::default())?;
    tables::REFERENCES.delete(state, source)?;
    let mut label = tables::LABELS.require(state, source)?;
    label.project = false;
    totals.dangling = totals.dangling.saturating_add(label.relations);
    save_label(state, source, &label)
}

/// Stores the references of a manifest.
pub(super) fn save(
    state: &mut dyn Store,
    totals: &mut ProjectTotals,
    source: u64,
    manifest: &Manifest,
) -> Result<(), Fault> {
    let mut after = References::default();
    for relation in &manifest.relations {
        let target = get_or_create(state, totals, &relation.target)?;
        after.relations.push(Link { target, kind: relation.kind });
    }
    if let Some(dependencies) = &manifest.api_dependencies {
        let mut found = Vec::with_capacity(dependencies.len());
        for (id, version) in dependencies {
            let target = get_or_create(state, totals, id)?;
            found.push(Dependency { target, version: version.clone() });
        }
        after.dependencies = Some(found);
    }
    let before = of(state, source)?;
    replace(state, totals, source, &before, &after)?;
    tables::REFERENCES.put(state, source, &after)
}

/// Returns the label of an id, and creates it if necessary.
fn get_or_create(
    state: &mut dyn Store,
    totals: &mut ProjectTotals,
    id: &str,
) -> Result<u64, Fault> {
    if let Some(number) = tables::LABEL_NUMBERS.get(state, id)? {
        return Ok(number);
    }
    totals.last_label = totals.last_label.saturating_add(1);
    let label = Label { id: id.into(), project: false, referrers: 0, relations: 0 };
    tables::LABEL_NUMBERS.put(state, id, &totals.last_label)?;
    tables::LABELS.put(state, totals.last_label, &label)?;
    Ok(totals.last_label)
}

/// Writes a label, or deletes it if it has no project and nothing refers to it.
fn save_label(state: &mut dyn Store, number: u64, label: &Label) -> Result<(), Fault> {
    if label.project || label.referrers > 0 {
        return tables::LABELS.put(state, number, label);
    }
    tables::LABEL_NUMBERS.delete(state, &label.id)?;
    tables::LABELS.delete(state, number)
}

/// Updates labels, index and totals when a project's references change.
fn replace(
    state: &mut dyn Store,
    totals: &mut ProjectTotals,
    source: u64,
    before: &References,
    after: &References,
) -> Result<(), Fault> {
    let before = before.targets();
    let after = after.targets();
    let mut all = before.clone();
    all.extend(&after);
    for target in all.into_keys() {
        let old = before.get(&target).copied();
        let new = after.get(&target).copied();
        if old == new {
            continue;
        }
        let mut label = tables::LABELS.require(state, target)?;
        if old.is_none() {
            tables::REFERRERS.put(state, (target, source), &())?;
            label.referrers = label.referrers.saturating_add(1);
        }
        if new.is_none() {
            tables::REFERRERS.delete(state, (target, source))?;
            label.referrers = label.referrers.saturating_sub(1);
        }
        let old = old.unwrap_or_default();
        let new = new.unwrap_or_default();
        let moved = |count: u64| count.saturating_sub(old).saturating_add(new);
        label.relations = moved(label.relations);
        totals.relations = moved(totals.relations);
        if !label.project {
            totals.dangling = moved(totals.dangling);
        }
        save_label(state, target, &label)?;
    }
    Ok(())
}

/// Gives a project's label another id, which must not belong to a project. References to that id
/// now point to the project. A project that referred to both keeps one relation of each kind, and
/// the version that it gave for the new id.
pub(super) fn rename(
    state: &mut dyn Store,
    totals: &mut ProjectTotals,
    number: u64,
    to: &str,
) -> Result<(), Fault> {
    if let Some((old, _)) = find(state, to)? {
        merge(state, totals, old, number)?;
    }
    let mut label = tables::LABELS.require(state, number)?;
    tables::LABEL_NUMBERS.delete(state, &label.id)?;
    label.id = to.into();
    tables::LABEL_NUMBERS.put(state, to, &number)?;
    tables::LABELS.put(state, number, &label)
}

/// Moves all references from one label, which has no project, to another, which has one.
fn merge(
    state: &mut dyn Store,
    totals: &mut ProjectTotals,
    from: u64,
    to: u64,
) -> Result<(), Fault> {
    let range = tables::REFERRERS.prefix_range::<u64>(from);
    let sources: Vec<_> =
        tables::REFERRERS.keys(state, range, Direction::Forward).collect::<Result<_, _>>()?;
    let old = tables::LABELS.require(state, from)?;
    let mut label = tables::LABELS.require(state, to)?;
    let mut merged: u64 = 0;
    for (_, source) in sources {
        let mut references = of(state, source)?;
        merged = merged.saturating_add(references.retarget(from, to));
        tables::REFERENCES.put(state, source, &references)?;
        tables::REFERRERS.delete(state, (from, source))?;
        if !tables::REFERRERS.has(state, (to, source))? {
            tables::REFERRERS.put(state, (to, source), &())?;
            label.referrers = label.referrers.saturating_add(1);
        }
    }
    label.relations = label.relations.saturating_add(old.relations).saturating_sub(merged);
    totals.relations = totals.relations.saturating_sub(merged);
    totals.dangling = totals.dangling.saturating_sub(old.relations);
    tables::LABELS.put(state, to, &label)?;
    tables::LABEL_NUMBERS.delete(state, &old.id)?;
    tables::LABELS.delete(state, from)
}
