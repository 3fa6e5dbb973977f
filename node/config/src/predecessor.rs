//! Warnings about data and settings of n2n-nexus, which nexus does not import.

use std::path::Path;

/// The database file of n2n-nexus.
pub(super) const DATABASE: &str = "nexus.db";
/// The project index of n2n-nexus 0.4 and older, which keeps projects and documents as files.
const REGISTRY: &str = "registry.json";
/// The default data folder of n2n-nexus 0.4 and older, in the home directory.
const OLD_FOLDER: &str = ".n2n-nexus";
/// A file that every data folder has once a node has started in it.
const STARTED_MARKER: &str = "member";

/// Describes the data of n2n-nexus in `folder`, if there is any.
pub(super) fn data_warning(folder: &Path) -> Option<String> {
    let found = [REGISTRY, DATABASE].iter().map(|name| folder.join(name)).find(|it| it.exists())?;
    Some(format!(
        "{} is data of n2n-nexus, which nexus neither imports nor changes. You can copy projects, \
         documents and the strategy with sync_project_assets and sync_global_doc: see \
         ops/docs/help/migrating.md. Meetings with their decisions, chat and tasks cannot be \
         copied, and project files must be uploaded again.",
        found.display()
    ))
}

/// Returns the end of a warning, with the command that replaces the retention settings; empty if
/// there are none. One machine's file must not delete the data of all machines.
pub(crate) fn retention_advice(days_of: impl Fn(&str) -> Option<u32>) -> String {
    let settings = [("retentionDays", "--days"), ("meetingRetentionDays", "--meeting-days")];
    let flags: Vec<String> = settings
        .into_iter()
        .filter_map(|(key, flag)| {
            let days = days_of(key).filter(|days| *days > 0)?;
            Some(format!("{flag} {days}"))
        })
        .collect();
    if flags.is_empty() {
        return String::new();
    }
    format!("; to delete old data on every machine, run `nexus retention {}`", flags.join(" "))
}

/// Describes the default folder of an old n2n-nexus, at a node's first start only.
pub fn home_warning(data: &Path) -> Option<String> {
    first_start_warning(data, Path::new(&crate::environment("HOME")?))
}

fn first_start_warning(data: &Path, home: &Path) -> Option<String> {
    let old = home.join(OLD_FOLDER);
    if old == data || data.join(STARTED_MARKER).exists() {
        return None;
    }
    data_warning(&old)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_layouts_are_named_with_the_data_that_stays_behind() {
        for name in [DATABASE, REGISTRY] {
            let folder = tempfile::tempdir().unwrap();
            assert_eq!(data_warning(folder.path()), None);
            std::fs::write(folder.path().join(name), "").unwrap();
            let warning = data_warning(folder.path()).unwrap();
            for word in [name, "Meetings", "decisions", "chat", "tasks", "project files"] {
                assert!(warning.contains(word), "{word}: {warning}");
            }
        }
    }

    #[test]
    fn the_old_default_folder_is_named_at_the_first_start_only() {
        let home = tempfile::tempdir().unwrap();
        let data = home.path().join("data");
        let old = home.path().join(OLD_FOLDER);
        for folder in [&data, &old] {
            std::fs::create_dir(folder).unwrap();
        }
        std::fs::write(old.join(REGISTRY), "{}").unwrap();
        assert!(first_start_warning(&data, home.path()).unwrap().contains(OLD_FOLDER));
        assert_eq!(first_start_warning(&old, home.path()), None, "data_warning covers it");
        std::fs::write(data.join(STARTED_MARKER), "").unwrap();
        assert_eq!(first_start_warning(&data, home.path()), None);
    }
}
