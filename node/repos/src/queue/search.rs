//! The search for the changes of a batch that can land, as a pure function.
//!
//! A batch is a chain of commits on the head, so a check of one commit covers all changes up to it.
//! A commit that passes lands at once, with those before it. A bad change therefore ends up first
//! in its chain, where it is checked alone before it is blamed.

/// The smallest batch whose first half a second machine checks before the whole has failed. Smaller
/// batches fail too rarely to be worth that machine's time.
const EARLY_SPLIT_MIN: usize = 8;

/// The state of one commit of a chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mark {
    Unchecked,
    Passed,
    /// The check has failed once.
    Failed,
    /// The check has passed, but origin or `pre-push` has refused a push of several commits.
    Refused,
}

/// The next step, with positions in the chain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Step {
    /// Check these commits at the same time, the first one on this machine.
    Check(Vec<usize>),
    /// Land the chain up to and including this commit.
    Land(usize),
    /// Find out whether the failure of the first commit is a flake, the base's or its own.
    Confirm,
}

/// Returns the next step for a chain, which is not empty. `machines` includes this one.
pub(super) fn next_step(marks: &[Mark], machines: usize) -> Step {
    if let Some(passed) = marks.iter().rposition(|mark| *mark == Mark::Passed) {
        return Step::Land(passed);
    }
    let last = marks.len().saturating_sub(1);
    match marks.iter().enumerate().find(|(_, mark)| **mark != Mark::Unchecked) {
        None if machines > 1 && marks.len() >= EARLY_SPLIT_MIN => Step::Check(vec![last, last / 2]),
        None => Step::Check(vec![last]),
        Some((0, Mark::Refused)) => Step::Land(0),
        Some((0, _)) => Step::Confirm,
        Some((bad, _)) => {
            let suspects = bad + 1;
            let parts = machines.min(bad) + 1;
            Step::Check((1..parts).map(|part| suspects * part / parts - 1).collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    /// A merger as in `checking`, for which a commit is the list of its tasks.
    #[derive(Debug, Default)]
    struct Model {
        bad: Vec<usize>,
        refused: Vec<usize>,
        is_next_check_flaky: bool,
        marks: BTreeMap<Vec<usize>, Mark>,
        landed: Vec<usize>,
        returned: Vec<usize>,
        flakes: usize,
        /// The time of the last landing, in checks.
        time: usize,
    }

    impl Model {
        fn check(&mut self, commit: Vec<usize>) -> Mark {
            let fails = std::mem::take(&mut self.is_next_check_flaky)
                || commit.iter().any(|task| self.bad.contains(task));
            let mark = if fails { Mark::Failed } else { Mark::Passed };
            let before = self.marks.insert(commit, mark);
            assert!(matches!(before, None | Some(Mark::Failed)), "a passed check was repeated");
            mark
        }

        fn run(mut self, tasks: usize, machines: usize) -> Self {
            let mut queue = Vec::from_iter(0..tasks);
            let mut now = 0;
            while !queue.is_empty() {
                let chain: Vec<_> =
                    (0..queue.len()).map(|at| [&self.landed[..], &queue[..=at]].concat()).collect();
                let marks = chain.iter().map(|it| *self.marks.get(it).unwrap_or(&Mark::Unchecked));
                match next_step(&marks.collect::<Vec<_>>(), machines) {
                    Step::Check(positions) => {
                        assert!(positions.len() <= machines);
                        for at in positions {
                            self.check(chain[at].clone());
                        }
                        now += 1;
                    }
                    Step::Land(at) if !chain[at].iter().any(|it| self.refused.contains(it)) => {
                        self.landed.extend(queue.drain(..=at));
                        self.time = now;
                    }
                    Step::Land(0) => self.returned.push(queue.remove(0)),
                    Step::Land(at) => {
                        self.marks.insert(chain[at].clone(), Mark::Refused);
                    }
                    Step::Confirm => {
                        if machines > 1 && queue.len() > 1 {
                            self.check([&self.landed[..], &queue[1..]].concat());
                        }
                        now += 1;
                        if self.check(chain[0].clone()) == Mark::Passed {
                            self.flakes += 1;
                        } else {
                            // The base is checked too.
                            now += 1;
                            self.returned.push(queue.remove(0));
                        }
                    }
                }
            }
            self
        }
    }

    #[test]
    fn ten_good_tasks_land_after_one_check() {
        for machines in 1..=3 {
            let end = Model::default().run(10, machines);
            assert_eq!((end.landed.len(), end.time), (10, 1));
        }
    }

    #[test]
    fn two_workers_land_the_others_within_five_checks_wherever_the_bad_task_is() {
        for tasks in 2..=10 {
            for bad in 0..tasks {
                let end = Model { bad: vec![bad], ..Model::default() }.run(tasks, 2);
                assert!(end.returned == [bad] && end.time <= 5, "{end:?}");
            }
        }
    }

    #[test]
    fn exactly_the_bad_or_refused_tasks_are_returned_and_the_others_keep_their_order() {
        for (machines, bits) in (1..=4).flat_map(|it| (0..256_u32).map(move |bits| (it, bits))) {
            let (bad, good): (Vec<usize>, Vec<usize>) =
                (0..8_usize).partition(|task| (bits >> *task) & 1 == 1);
            let failing = Model { bad: bad.clone(), ..Model::default() };
            for model in [failing, Model { refused: bad.clone(), ..Model::default() }] {
                let end = model.run(8, machines);
                assert_eq!((&end.landed, &end.returned), (&good, &bad));
            }
        }
    }

    #[test]
    fn flake_of_a_batch_is_reported_and_returns_no_task() {
        for machines in 1..=3 {
            let end = Model { is_next_check_flaky: true, ..Model::default() }.run(10, machines);
            assert_eq!((end.landed.len(), end.flakes), (10, 1));
        }
    }

    #[test]
    fn passing_commit_lands_even_if_an_earlier_one_fails() {
        assert_eq!(next_step(&[Mark::Failed, Mark::Passed, Mark::Failed], 1), Step::Land(1));
    }
}
