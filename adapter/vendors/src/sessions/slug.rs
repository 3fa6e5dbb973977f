//! Converts between a working directory and the project name that agents derive from it.
//!
//! Every character except ASCII letters and digits becomes `-`, so several directories can have one
//! name. The reverse search is used only if no file records the directory.

/// Maximum length of a project name in Claude Code.
const PROJECT_CHARS_MAX: usize = 200;
/// Maximum number of directories visited in one search. Symbolic links can make it unbounded.
const CANDIDATE_STEPS_MAX: usize = 256;

/// Returns the directory with this project name, or the name itself if none is similar.
///
/// `children` lists the subdirectories of a path that ends with a separator. The candidate that
/// matches most of the name wins, then the one with the longest components.
pub(crate) fn folder(name: &str, children: &impl Fn(&str) -> Vec<String>) -> String {
    match deepest("/", name.strip_prefix('-').unwrap_or(name), children) {
        Some(Match { path, left: "" }) => path,
        Some(Match { path, left }) => format!("{path}/{left}"),
        None => name.to_owned(),
    }
}

/// Returns all existing directories with this project name.
pub(crate) fn candidates(name: &str, children: &impl Fn(&str) -> Vec<String>) -> Vec<String> {
    let mut found = Vec::new();
    let mut open = vec![(String::new(), name.strip_prefix('-').unwrap_or(name))];
    for _ in 0..CANDIDATE_STEPS_MAX {
        let Some((path, left)) = open.pop() else { break };
        if left.is_empty() {
            found.push(path);
            continue;
        }
        let fits = |child: String| Some((format!("{path}/{child}"), without(left, &slug(&child))?));
        open.extend(children(&format!("{path}/")).into_iter().filter_map(fits));
    }
    found
}

struct Match<'a> {
    path: String,
    /// The rest of the name, for which no directory exists.
    left: &'a str,
}

fn deepest<'a>(
    parent: &str,
    name: &'a str,
    children: &impl Fn(&str) -> Vec<String>,
) -> Option<Match<'a>> {
    let fits = |child: String| Some((without(name, &slug(&child))?, child));
    let mut fitting: Vec<_> = children(parent).into_iter().filter_map(fits).collect();
    fitting.sort_by_key(|(left, _)| left.len());
    let mut best: Option<Match<'a>> = None;
    for (left, child) in fitting {
        let path = format!("{parent}{child}");
        let below = (!left.is_empty()).then(|| deepest(&format!("{path}/"), left, children));
        let found = below.flatten().unwrap_or(Match { path, left });
        if best.as_ref().is_none_or(|best| found.left.len() < best.left.len()) {
            best = Some(found);
        }
        if best.as_ref().is_some_and(|best| best.left.is_empty()) {
            break;
        }
    }
    best
}

/// Strips the first path component from a name, if it matches.
fn without<'a>(name: &'a str, first: &str) -> Option<&'a str> {
    let (start, rest) = name.split_at_checked(first.len())?;
    // Cursor does not keep the case of letters.
    let is_first = !first.is_empty() && start.eq_ignore_ascii_case(first);
    let left = if rest.is_empty() { Some(rest) } else { rest.strip_prefix('-') };
    if is_first { left } else { None }
}

/// Returns the project name of a directory. Like Claude Code, cuts a long name and adds a checksum.
pub fn project(folder: &str) -> String {
    let name = slug(folder);
    let Some(start) = name.get(..PROJECT_CHARS_MAX).filter(|start| *start != name) else {
        return name;
    };
    let sum =
        |sum: i32, unit: u16| sum.wrapping_shl(5).wrapping_sub(sum).wrapping_add(i32::from(unit));
    format!("{start}-{}", base_36(folder.encode_utf16().fold(0, sum).unsigned_abs()))
}

fn base_36(mut number: u32) -> String {
    let mut digits = Vec::new();
    while number > 0 || digits.is_empty() {
        digits.extend(char::from_digit(number % 36, 36));
        number /= 36;
    }
    digits.iter().rev().collect()
}

/// Replaces special characters, with one `-` per UTF-16 unit as in JavaScript.
fn slug(folder: &str) -> String {
    let letter = |letter: char| {
        let (kept, times) =
            if letter.is_ascii_alphanumeric() { (letter, 1) } else { ('-', letter.len_utf16()) };
        std::iter::repeat_n(kept, times)
    };
    folder.chars().flat_map(letter).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn on(disk: &[&str], name: &str) -> String {
        folder(name, &|parent| {
            let below = disk.iter().filter_map(|path| path.strip_prefix(parent));
            below.filter_map(|rest| rest.split('/').next().map(str::to_owned)).collect()
        })
    }

    #[test]
    fn a_project_name_resolves_to_an_existing_directory() {
        let pot = "data-src-tea-pot";
        for (disk, name, found) in [
            (&["/data/src/tea-pot"][..], pot, "/data/src/tea-pot"),
            (&["/data/src/tea/pot", "/data/src/tea-pot"], pot, "/data/src/tea-pot"),
            (&["/data/src/tea-pot"], "data-src-tea-pot-lost-lid", "/data/src/tea-pot/lost-lid"),
            (&["/data/src"], pot, "/data/src/tea-pot"),
            (&["/other"], "void-src", "void-src"),
            (&["/home/ana"], "c-Users-ana", "c-Users-ana"),
            (&["/data-src/x", "/data/src/tea-pot"], pot, "/data/src/tea-pot"),
            (&["/srv/käse_lab/v1.2"], "-srv-k-se-lab-v1-2", "/srv/käse_lab/v1.2"),
            (&["/srv/.hidden/🫖"], "-srv--hidden---", "/srv/.hidden/🫖"),
            (&["/Users/Ana/App"], "users-ana-app", "/Users/Ana/App"),
            (&["/data"], "", ""),
            (&["/c/Users/ana"], "c-Users-ana", "/c/Users/ana"),
        ] {
            assert_eq!(on(disk, name), found, "{disk:?}");
        }
    }

    #[test]
    fn a_project_has_the_name_that_claude_code_gives_it() {
        // The names that Claude Code 2.1.332 created.
        assert_eq!(project("/srv/tea pot/e\u{301}_1"), "-srv-tea-pot-e--1");
        assert_eq!(project("/srv/käse_lab/v1.2"), "-srv-k-se-lab-v1-2");
        assert_eq!(project(r"C:\Users\ana\app"), "C--Users-ana-app");
        assert_eq!(project(&"a".repeat(200)), "a".repeat(200));
        let long = format!("/root/h/{}/{}", "long-".repeat(40), "l\u{f6}ng-".repeat(30));
        let name = project(&long);
        assert!(name.starts_with("-root-h-long-long-") && name.get(200..201) == Some("-"));
        assert_eq!(name.get(201..), Some("rak6tm"));
    }

    #[test]
    fn the_candidate_search_is_bounded_despite_link_cycles() {
        let everywhere = |_: &str| vec!["a".to_owned(), "A".to_owned()];
        let mut all = candidates("a-a", &everywhere);
        all.sort();
        assert_eq!(all, ["/A/A", "/A/a", "/a/A", "/a/a"]);
        assert!(candidates(&["a"; 60].join("-"), &everywhere).len() < CANDIDATE_STEPS_MAX);
    }
}
