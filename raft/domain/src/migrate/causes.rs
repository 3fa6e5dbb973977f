//! The causes of problems that were stored or proposed only as texts.

use nexus_ids::TaskId;

use crate::cluster::Member;
use crate::protocol::problem::{Cause, Problem};

/// Gives a problem the cause that its text names, unless it has one.
pub(super) fn add(problem: &mut Problem, members: &[Member]) {
    if problem.cause().is_none()
        && let Some(cause) = infer(&problem.text, members)
    {
        *problem = Problem::new(cause, core::mem::take(&mut problem.text));
    }
}

/// Recognizes a text of an older version. These words are in existing data, so they never change.
pub(super) fn infer(text: &str, members: &[Member]) -> Option<Cause> {
    if text.contains("A checkpoint may already have copied the rejected files to other") {
        return Some(Cause::Hook);
    }
    if let Some(task) = cancelled_dependency(text) {
        return Some(Cause::DependencyCancelled { task });
    }

    let is_login = text.ends_with("so that `git push origin` works without a prompt");
    let starts = [
        ("the merge queue of ", Cause::Queue { is_login }),
        ("cannot synchronize with origin", Cause::Origin { is_login }),
        ("origin was rewritten", Cause::Rewritten),
        ("origin refused the push to ", Cause::PushRefused),
        ("the forge reports that it conflicts with", Cause::PullRequestConflict),
        ("the agent did not get the comments of ", Cause::UnconfirmedComments),
    ];
    if let Some((_, cause)) = starts.iter().find(|(start, _)| text.starts_with(start)) {
        return Some(*cause);
    }

    let (machine, why) = text.split_once(" cannot open or follow pull requests: ")?;
    let node = members.iter().find(|member| member.name == machine).map(|member| member.id);
    Some(Cause::Forge { node, is_login: why.contains("login") })
}

fn cancelled_dependency(text: &str) -> Option<TaskId> {
    let number = text.strip_prefix("it depends on task ")?.strip_suffix(", which is cancelled")?;
    number.parse().ok().map(TaskId)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn causes_of_old_texts_are_inferred() {
        let login = "git's login for host is missing or expired: store a valid access token in \
                     git's credential helper, so that `git push origin` works without a prompt";
        let queue = alloc::format!("the merge queue of main is blocked: on desk, {login}");
        for (text, cause) in [
            (queue.as_str(), Some(Cause::Queue { is_login: true })),
            ("cannot synchronize with origin/main (…)", Some(Cause::Origin { is_login: false })),
            (
                "desk cannot open or follow pull requests: the login has expired",
                Some(Cause::Forge { node: None, is_login: true }),
            ),
            ("origin was rewritten. The branch has dropped task 3", Some(Cause::Rewritten)),
            ("main had commits that origin lacked, and origin was rewritten", None),
            ("origin refused the push to main: it is protected", Some(Cause::PushRefused)),
            ("the merge queue cannot merge it: bad object", None),
            (
                "it depends on task 7, which is cancelled",
                Some(Cause::DependencyCancelled { task: TaskId(7) }),
            ),
            ("it depends on task 7, which has failed", None),
        ] {
            assert_eq!(infer(text, &[]), cause, "{text}");
        }
    }
}
