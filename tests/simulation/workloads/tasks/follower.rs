//! Follows origin and pull requests, with the commands of `origins` and `pull_requests` in
//! `node/repos`.

use nexus_domain::Command;
use nexus_domain::command::landing::{Follow, PullRequestNews};
use nexus_domain::command::repos::{LandMode, RepoCommand};
use nexus_domain::tasks::{PullRequestState, Stage};

use super::commits::ROOT;
use super::machine::{Board, Machine};
use super::replica::publish;

/// Polls at random intervals. Unlike in the product, all machines do, so their reports race.
pub(super) async fn run(machine: Machine) {
    while let Some(board) = machine.board() {
        Box::pin(sync(&machine)).await.ok();
        Box::pin(poll_forge(&machine, &board)).await.ok();
        machine.host.pause(2_000..8_000).await;
    }
}

/// Moves the head to origin's tip, and settles the pending pushes.
pub(super) async fn sync(machine: &Machine) -> Result<(), String> {
    let target = machine.board().and_then(|board| board.repo?.target);
    let Some(target) = target.filter(|it| it.settings.land != LandMode::Merge) else {
        return Ok(());
    };
    let tip = machine.world().origin.tip.clone();
    machine.host.pause(10..800).await;
    machine.world().commits.store(machine.id(), &tip);
    let mut accepted = Vec::new();
    let mut lost = Vec::new();
    for batch in target.pushes {
        if machine.is_ancestor(&batch.tip.commit, &tip) {
            accepted.push(batch.tip.commit);
        } else if batch.onto != tip {
            lost.push(batch.tip.commit);
        }
    }
    if target.origin_tip.as_ref() == Some(&tip) && accepted.is_empty() && lost.is_empty() {
        return Ok(());
    }
    let from = Some(target.head.commit);
    let to = publish(machine, &tip).await?;
    let origin_tip = Some(tip);
    follow(machine, Follow { from, to, origin_tip, accepted, lost, ..Follow::default() }).await
}

pub(super) async fn follow(machine: &Machine, follow: Follow) -> Result<(), String> {
    let follow = Box::new(Follow { repo: ROOT.into(), branch: "main".to_owned(), ..follow });
    machine.propose(Command::Repo(RepoCommand::Follow(follow))).await.map(drop)
}

async fn poll_forge(machine: &Machine, board: &Board) -> Result<(), String> {
    for (task, work) in &board.tasks {
        let pull = work.code.as_ref().and_then(|code| code.pull.as_ref());
        let Some(pull) = pull.filter(|it| it.state == PullRequestState::Open) else { continue };
        let proposal = machine.world().origin.proposals[&pull.number].clone();
        let key = format!("review-{}", proposal.reviews);
        let is_new = work.stage == Stage::Done && proposal.reviews > 0 && !pull.seen.contains(&key);
        let feedback = PullRequestNews::Feedback { text: "Rename it.".to_owned(), keys: vec![key] };
        if let Some(news) = proposal.end.or(is_new.then_some(feedback)) {
            let command = RepoCommand::PullRequest { task: *task, number: pull.number, news };
            machine.propose(Command::Repo(command)).await?;
        }
    }
    Ok(())
}
