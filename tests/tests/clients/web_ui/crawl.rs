//! Follows every link of the web UI, without a browser or scripts.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use nexus_tests::web::Session;
use reqwest::Method;

/// The number of pages beyond which the links count as endless.
const PAGES_MAX: usize = 2_000;

/// The result of a crawl.
#[derive(Default)]
pub(super) struct Crawl {
    /// The text of each page that was reached, by its path.
    pub(super) pages: BTreeMap<String, String>,
    /// The dead links.
    pub(super) findings: Vec<String>,
}

impl Crawl {
    /// Adds a finding for each of these parts that is in no page's path.
    pub(super) fn require(&mut self, parts: &[&str]) {
        let missing = parts.iter().filter(|part| !self.pages.keys().any(|it| it.contains(**part)));
        self.findings.extend(missing.map(|part| format!("no link leads to {part}")));
    }
}

/// Returns the links of a page that stay on the node, without the session's prefix.
pub(super) fn local_links(page: &str) -> Vec<String> {
    let values = page.split(" href=\"").skip(1).filter_map(|rest| rest.split('"').next());
    let local = values.filter(|link| link.starts_with(['/', '#']) && !link.starts_with("//"));
    local.map(|link| without_prefix(link).replace("&amp;", "&")).collect()
}

fn without_prefix(link: &str) -> &str {
    let rest = link.strip_prefix("/session/");
    rest.and_then(|rest| rest.get(rest.find('/')?..)).unwrap_or(link)
}

/// Returns the part of a path that identifies a page. Each line of a diff links to the same form,
/// so one line stands for its chunk.
fn identity(path: &str) -> &str {
    path.split_once("&comment=").map_or(path, |(chunk, _line)| chunk)
}

/// Returns the status of a page and its text. A redirect becomes a page with one link.
async fn get(session: &Session, path: &str) -> (u16, String) {
    let answer = session.request(Method::GET, path).send().await.unwrap();
    if let Some(to) = answer.headers().get("location") {
        return (200, format!("<!DOCTYPE html><a href=\"{}\">", to.to_str().unwrap()));
    }
    (answer.status().as_u16(), answer.text().await.unwrap_or_default())
}

/// Follows all links from the Inbox, and checks that the targets of their fragments exist.
pub(super) async fn crawl(session: &Session) -> Crawl {
    let mut found = Crawl::default();
    let mut seen = BTreeSet::from([("/".to_owned(), false)]);
    let mut next = VecDeque::from([("/".to_owned(), String::new())]);
    let mut fragments = BTreeMap::new();
    while let Some((path, from)) = next.pop_front() {
        if found.pages.len() >= PAGES_MAX {
            found.findings.push(format!("the links have no end: {path}, linked from {from}"));
            break;
        }
        let (status, page) = get(session, &path).await;
        if status != 200 {
            found.findings.push(format!("{status} {path}, linked from {from}"));
        }
        let links = if page.starts_with("<!DOCTYPE") { local_links(&page) } else { Vec::new() };
        for link in &links {
            let (target, fragment) = link.split_once('#').unwrap_or((link.as_str(), ""));
            let target = if target.is_empty() { path.as_str() } else { target };
            if !fragment.is_empty() {
                let key = (target.to_owned(), fragment.to_owned());
                fragments.entry(key).or_insert_with(|| path.clone());
            }
            if seen.insert((identity(target).to_owned(), identity(target) != target)) {
                next.push_back((target.to_owned(), path.clone()));
            }
        }
        found.pages.insert(path, page);
    }
    for ((path, id), from) in fragments {
        let page = found.pages.get(&path).filter(|page| page.contains("<main"));
        if page.is_some_and(|page| !page.contains(&format!(" id=\"{id}\""))) {
            found.findings.push(format!("{path} has no #{id}, linked from {from}"));
        }
    }
    found
}
