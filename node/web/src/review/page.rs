//! The submission that a URL names, the options in that URL, and the diff that they select.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use nexus_contract::ApiError;
use nexus_contract::board::{Action, Stage, Step};
use nexus_node_tools::work::tasks::reviews::{self, Changes, Review};

use super::diff::{Diff, File};
use super::earlier::{self, EarlierComment};
use super::{PAGE_PATIENCE, cache, preview};
use crate::address::{Address, query_link};
use crate::tasks;
use crate::visit::Visit;

/// The query parameter with the number of the submission.
pub(super) const SUBMISSION: &str = "submission";

/// A request for a review page.
#[derive(Debug)]
pub(super) struct Page {
    pub(super) review: Review,
    pub(super) address: Address,
    /// True if the submission waits for a verdict, and so takes comments on lines.
    pub(super) is_open: bool,
    /// True if the person may give that verdict.
    pub(super) may_decide: bool,
    /// The person's comments that can still be changed, each with the number of its step.
    pub(super) editable: Vec<(u64, Step)>,
    /// The reason why the person cannot approve the open submission.
    pub(super) refusal: Option<ApiError>,
    /// True if the person has made the open submission.
    pub(super) is_own_work: bool,
    pub(super) is_split: bool,
    /// True for only the changes since the last review.
    pub(super) is_since: bool,
    /// True if the review is a part of the task's page.
    pub(super) is_embedded: bool,
    pub(super) preview: Option<preview::Offer>,
}

/// The diff of a page.
#[derive(Debug, Default)]
pub(super) struct Selection {
    pub(super) diff: Arc<Diff>,
    /// The diff of the last review, if only the files that differ from it are shown.
    pub(super) earlier: Option<Arc<Diff>>,
    /// The comments of the last review on files and lines.
    pub(super) earlier_comments: Vec<EarlierComment>,
}

/// Returns the number of the submission in a URL.
pub(super) fn number(address: &Address) -> Option<u32> {
    address.get(SUBMISSION)?.parse().ok()
}

impl Page {
    /// Reads the task and its submission.
    pub(super) async fn load(visit: &Visit<'_>, id: &str) -> Result<Self, ApiError> {
        let address = visit.address.clone();
        let fresh = reviews::load(&visit.node().context, id, number(&address)).await?;
        let mut review = tasks::fresh_value(visit, fresh);
        let is_open = review.shown.number == review.latest
            && (review.task.has_result_in_review()
                || (review.task.stage() == Stage::Review && review.task.allows(Action::Accept)));
        visit.keep_own_actions(&mut review.task)?;
        let may_approve = review.task.allows(Action::Accept);
        let refusal = if is_open && !may_approve {
            reviews::approval_refusal(&visit.node().context, id, visit.person)?
        } else {
            None
        };
        let has_earlier = review.reviewed.is_some() || review.resolution.is_some();
        let mut editable = std::mem::take(&mut review.shown.pending);
        let may_edit = reviews::may_edit_comments(&visit.node().context)?;
        editable.retain(|(_, comment)| may_edit && comment.by.id == visit.person);
        let owner = review.task.board.as_ref().and_then(|work| work.owner.as_ref());
        Ok(Self {
            is_open,
            editable,
            may_decide: is_open && (may_approve || review.task.allows(Action::Return)),
            refusal,
            is_own_work: is_open && owner.is_some_and(|owner| owner.id == visit.person),
            is_split: address.get("layout") == Some("split"),
            is_since: address.get("since").is_some() && has_earlier,
            is_embedded: false,
            preview: preview::offer(visit, &review)?,
            review,
            address,
        })
    }

    /// Returns the URL of the whole page, in which `changes` are set. An empty value is left out.
    pub(super) fn url(&self, changes: &[(&str, &str)]) -> String {
        if !self.is_embedded {
            return self.review_url(changes);
        }
        let changes = [changes, [(SUBMISSION, "")].as_slice()].concat();
        self.link(&["tasks", &self.review.task.id], &changes)
    }

    /// Like [`Self::url`], but always of the review's own page, which serves parts and takes forms.
    pub(super) fn review_url(&self, changes: &[(&str, &str)]) -> String {
        self.link(&["tasks", &self.review.task.id, "review"], changes)
    }

    fn link(&self, path: &[&str], changes: &[(&str, &str)]) -> String {
        let number = self.review.shown.number.to_string();
        let mut query = BTreeMap::from([
            (SUBMISSION, number.as_str()),
            ("layout", if self.is_split { "split" } else { "" }),
            ("since", if self.is_since { "review" } else { "" }),
            ("page", self.address.get("page").unwrap_or_default()),
        ]);
        query.extend(changes.iter().copied());
        query_link(path, &Vec::from_iter(query))
    }

    /// Returns the comments on a file.
    pub(super) fn comments_on(&self, file: &File) -> Vec<&Step> {
        let comments = self.review.shown.comments.iter();
        comments.filter(|comment| comment.file.as_ref() == Some(&file.name)).collect()
    }

    /// Returns the diff to show, or `None` if it is still loading after `patience`.
    pub(super) async fn selection(
        &self,
        visit: &Visit<'_>,
        patience: Duration,
    ) -> Result<Option<Selection>, ApiError> {
        let reviewed = async {
            let is_needed = !self.review.earlier_comments.is_empty();
            if !is_needed {
                return None;
            }
            let changes = self.review.reviewed.as_ref()?;
            // Without this diff, the earlier comments appear at the top of their files.
            let diff = cache::get(visit.web, changes, PAGE_PATIENCE).await.ok()?;
            if diff.is_none() {
                visit.note_incomplete();
            }
            diff
        };
        let (selection, reviewed) = tokio::join!(Box::pin(self.diffs(visit, patience)), reviewed);
        Ok(selection?.map(|selection| {
            let earlier_comments = earlier::place(self, &selection, reviewed.as_deref());
            Selection { earlier_comments, ..selection }
        }))
    }

    async fn diffs(
        &self,
        visit: &Visit<'_>,
        patience: Duration,
    ) -> Result<Option<Selection>, ApiError> {
        let Some(current) = &self.review.shown.changes else {
            return Ok(Some(Selection::default()));
        };
        let reviewed = if self.is_since { self.review.reviewed.as_ref() } else { None };
        let resolution = if self.is_since { self.review.resolution.clone() } else { None };
        let between = resolution.or_else(|| between(reviewed?, current));
        let (Some(reviewed), None) = (reviewed, &between) else {
            let diff = cache::get(visit.web, between.as_ref().unwrap_or(current), patience).await?;
            return Ok(diff.map(|diff| Selection { diff, ..Selection::default() }));
        };
        let (diff, earlier) = tokio::try_join!(
            cache::get(visit.web, current, patience),
            cache::get(visit.web, reviewed, patience)
        )?;
        Ok(diff.zip(earlier).map(|(diff, earlier)| Selection {
            diff,
            earlier: Some(earlier),
            ..Selection::default()
        }))
    }
}

/// Returns the changes from one result to the next. With different bases there are none to return,
/// because the work of other tasks would be among them.
fn between(earlier: &Changes, later: &Changes) -> Option<Changes> {
    let Changes::Git { base: earlier_base, result: from, .. } = earlier else { return None };
    let Changes::Git { repo, base, result } = later else { return None };
    (base == earlier_base).then(|| Changes::Git {
        repo: repo.clone(),
        base: from.commit.clone(),
        result: result.clone(),
    })
}

impl Selection {
    /// Returns the last review's comments on the file at a position in the diff.
    pub(super) fn earlier_on(&self, index: usize) -> impl Iterator<Item = &EarlierComment> {
        self.earlier_comments.iter().filter(move |comment| comment.file == Some(index))
    }

    /// Returns the files to show, each with its position in the diff.
    pub(super) fn files(&self) -> Vec<(usize, &File)> {
        let earlier = by_name(self.earlier.as_deref());
        let is_new = |(_, file): &(usize, &File)| {
            earlier.get(file.name.as_str()).is_none_or(|old| !file.has_same_changes(old))
        };
        self.diff.files.iter().enumerate().filter(is_new).collect()
    }

    /// Returns the files that the last review had, and this submission leaves unchanged.
    pub(super) fn reverted(&self) -> Vec<&str> {
        let mut earlier = by_name(self.earlier.as_deref());
        for file in &self.diff.files {
            earlier.remove(file.name.as_str());
        }
        earlier.into_keys().filter(|name| !name.is_empty()).collect()
    }
}

fn by_name(diff: Option<&Diff>) -> BTreeMap<&str, &File> {
    diff.into_iter().flat_map(|diff| &diff.files).map(|file| (file.name.as_str(), file)).collect()
}
