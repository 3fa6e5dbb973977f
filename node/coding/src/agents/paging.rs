//! Lists and searches of any length, fetched from a machine in pages that fit into a frame.

use std::sync::Arc;

use nexus_agents::sessions::Listing;
use nexus_contract::ApiError;
use nexus_contract::agents::Session;
use nexus_contract::coding::SessionList;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::Agents;
use crate::protocol::{Question, Wanted};

/// Maximum number of sessions in one answer.
pub(crate) const PAGE_MAX: usize = 500;
/// Maximum number of unreadable sessions that a note names.
const NAMED_MAX: usize = 10;

/// One machine's answer to a list or a search.
#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Reply<T> {
    /// The form of versions up to 0.5, and the answer to them.
    Plain(Vec<T>),
    Page(Listing<T>),
}

impl<T> Reply<T> {
    /// Returns the part of a listing that was asked for.
    pub(crate) fn new(mut listing: Listing<T>, skip: Option<usize>) -> Self {
        let Some(skip) = skip else { return Self::Plain(listing.found) };
        listing.found.drain(..skip.min(listing.found.len()));
        Self::Page(listing)
    }
}

impl Agents {
    /// Fetches one more entry than `limit`, if there is one, with notes about what may be missing.
    /// `question` builds the question from the number of entries to skip and to return.
    pub(crate) async fn fetch_pages<T: DeserializeOwned>(
        self: &Arc<Self>,
        (by, machine, insists): (&str, Option<&str>, bool),
        limit: usize,
        question: impl Fn(usize, usize) -> Question,
    ) -> Result<(Vec<T>, Vec<String>), ApiError> {
        let name = machine.map_or_else(|| self.peers.name(), str::to_owned);
        let (mut found, wanted) = (Vec::new(), limit.saturating_add(1));
        loop {
            let count = (wanted - found.len()).min(PAGE_MAX);
            let question = question(found.len(), count);
            let is_search = matches!(question, Question::Search { .. });
            let page = match self.put::<Reply<T>>(by, machine, question, insists).await? {
                Reply::Page(page) => page,
                Reply::Plain(found) => {
                    let is_cut = is_search || (found.len() == PAGE_MAX && wanted > PAGE_MAX);
                    let note = format!(
                        "{name} runs an older nexus, which lists {PAGE_MAX} sessions and searches \
                         512 MiB at most: run `nexus upgrade` there"
                    );
                    return Ok((found, is_cut.then_some(note).into_iter().collect()));
                }
            };
            let is_last = page.found.len() < count;
            found.extend(page.found);
            if is_last || found.len() >= wanted {
                return Ok((found, unreadable(&name, &page.unreadable).into_iter().collect()));
            }
        }
    }

    /// Lists the sessions of one machine; `None` is this one.
    ///
    /// # Errors
    /// If the machine refuses, or does not answer.
    pub async fn sessions_of(
        self: &Arc<Self>,
        requester: (&str, Option<&str>, bool),
        wanted: &Wanted,
    ) -> Result<SessionList, ApiError> {
        let page =
            |skip, limit| Question::Sessions(Wanted { skip: Some(skip), limit, ..wanted.clone() });
        let (mut sessions, left_out) =
            self.fetch_pages::<Session>(requester, wanted.limit, page).await?;
        let more = sessions.len() > wanted.limit;
        sessions.truncate(wanted.limit);
        Ok(SessionList { sessions, machines: Vec::new(), more, left_out })
    }
}

fn unreadable(machine: &str, sessions: &[String]) -> Option<String> {
    let named = sessions.iter().take(NAMED_MAX).map(String::as_str).collect::<Vec<_>>().join(", ");
    let others = match sessions.len().saturating_sub(NAMED_MAX) {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    (!sessions.is_empty()).then(|| {
        format!(
            "{machine} could not read all of {named}{others}: a file is missing or unreadable, or \
             has a line over 16 MiB. Open the files there to see the rest"
        )
    })
}
