//! The commits of a task, the check that a node ran on them, and overlaps with other tasks.

use maud::{Markup, html};
use nexus_contract::board::{Code, Work};
use nexus_node_format::tasks::{check_text, overlap_files, short_commit, unchecked_warning};

use crate::address::link;
use crate::ui;

/// Renders the branches and commits of a task.
pub(super) fn commits(code: &Code) -> Markup {
    let commits = [("Base", &code.base), ("Commit", &code.commit), ("Landed as", &code.landed)];
    html! {
        dl #commits {
            @if let Some(branch) = &code.branch { dt { "Branch" } dd { code { (branch) } } }
            @for (label, commit) in commits {
                @if let Some(commit) = commit {
                    dt { (label) } dd { code title=(commit) { (short_commit(commit)) } }
                }
            }
            @if let Some(at) = &code.checkpoint_at { dt { "Checkpoint" } dd { (ui::time(at)) } }
            @if let Some(url) = &code.pull_request {
                dt { "Pull request" } dd { (ui::user_text(url)) }
            }
            @if !code.rescued.is_empty() {
                dt { "Rescued work" }
                dd { @for branch in &code.rescued { code { (branch) } " " } }
            }
        }
        @for overlap in &code.overlaps {
            p.card.fair {
                a href=(link(&["tasks", &overlap.task])) { "Task " (overlap.task) }
                " also changed " bdi { (overlap_files(overlap)) } ", so the two may conflict."
            }
        }
    }
}

/// Renders the latest check. The output of a failed one is unfolded.
pub(super) fn check(work: &Work) -> Markup {
    let check = work.code.as_ref().and_then(|code| code.check.as_ref());
    let warning = unchecked_warning(work);
    html! {
        @if check.is_some() || warning.is_some() {
            section #check {
                h2 { "Check (run by nexus)" }
                @if let Some(warning) = &warning { p.card.fair { (warning) } }
                @if let Some(check) = check {
                    // The id changes with the commit, so that a live page unfolds a new failure.
                    @let class = if check.passed { "card good" } else { "card bad" };
                    details class=(class) id={ "check-" (check.commit) } open[!check.passed] {
                        summary { code { (check.command) } " " (check_text(check)) }
                        pre.code-block dir="ltr" tabindex="0" { (check.output) }
                    }
                }
            }
        }
    }
}
