//! Comparison of the nexus versions that members report.

use semver::Version;

/// Returns whether one version is newer than another. An invalid version counts as the oldest.
pub fn is_newer(one: &str, than: &str) -> bool {
    let parsed = |text: &str| Version::parse(text.trim()).ok();
    parsed(one) > parsed(than)
}

/// Returns the newest of several versions.
pub fn newest<'a>(versions: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    versions.reduce(|best, one| if is_newer(one, best) { one } else { best })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_as_numbers() {
        for (newer, older) in
            [("0.10.0", "0.9.9"), ("1.0.0", "1.0.0-rc.1"), ("0.2.1", "0.2.0"), ("0.1.0", "")]
        {
            assert!(is_newer(newer, older) && !is_newer(older, newer), "{newer} {older}");
        }
        assert!(!is_newer("0.2.0", "0.2.0") && !is_newer("", "what"));
        assert_eq!(newest(["0.9.0", "", "0.10.0", "0.2.0"].into_iter()), Some("0.10.0"));
    }
}
