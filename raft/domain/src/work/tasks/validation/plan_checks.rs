//! Validation of a plan's subtasks. Workers use it too, to return an invalid plan to its agent.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use crate::kernel::store::{Fault, Read};
use crate::protocol::command::board::Subtask;
use crate::protocol::limits::plans::{PLAN_BYTES_MAX, PLAN_DEPENDENCIES_MAX, SUBTASKS_MAX};
use crate::protocol::limits::{TASK_TEXT_CHARS_MAX, TASK_TITLE_CHARS_MAX, team};
use crate::protocol::rejection::Rejection;
use crate::protocol::texts;
use crate::work::repos;

/// Checks the plan of a task in the repository `parent_project`. Returns the subtasks as they are
/// stored, or the first problem.
pub fn check_plan(
    state: &dyn Read,
    parent_project: &str,
    given: &[Subtask],
) -> Result<Result<Vec<Subtask>, Rejection>, Fault> {
    Ok(validated(given, parent_project, &repository_names(state)?))
}

/// Returns the names of the added repositories.
pub(super) fn repository_names(state: &dyn Read) -> Result<Vec<String>, Fault> {
    let added = repos::all(state)?.into_iter().filter(|repo| repo.target.is_some());
    Ok(added.map(|repo| repo.name).collect())
}

fn validated(given: &[Subtask], own: &str, known: &[String]) -> Result<Vec<Subtask>, Rejection> {
    let refuse = |rule: String| Err(Rejection::invalid("subtasks", rule));
    let count = given.len();
    if !(1..=SUBTASKS_MAX).contains(&count) {
        return refuse(format!("the plan has {count} subtasks; give 1 to {SUBTASKS_MAX}"));
    }
    let mut plan = Vec::new();
    for (position, subtask) in (1_u32..).zip(given) {
        let name = format!("subtask {position}");
        let title =
            texts::trimmed_line(&format!("{name}, title"), &subtask.title, TASK_TITLE_CHARS_MAX)?;
        texts::check_length(&format!("{name}, text"), &subtask.text, TASK_TEXT_CHARS_MAX)?;
        plan.push(Subtask {
            title: title.into(),
            text: subtask.text.trim_matches(texts::is_blank).into(),
            criteria: criteria(&name, &subtask.criteria)?,
            project: project(&name, &subtask.project, own, known)?,
            after: dependencies(&name, position, &subtask.after, count)?,
        });
    }
    let parts =
        plan.iter().flat_map(|it| it.criteria.iter().chain([&it.title, &it.text, &it.project]));
    let bytes = parts.map(String::len).fold(0, usize::saturating_add);
    if bytes > PLAN_BYTES_MAX {
        return refuse(format!("the plan has {bytes} bytes; shorten it to {PLAN_BYTES_MAX}"));
    }
    let links = plan.iter().flat_map(|subtask| &subtask.after).count();
    if links > PLAN_DEPENDENCIES_MAX {
        return refuse(format!(
            "the plan has {links} dependencies, and the limit is {PLAN_DEPENDENCIES_MAX}; name \
             only the direct ones"
        ));
    }
    dependency_order(&plan)?;
    Ok(plan)
}

fn criteria(name: &str, given: &[String]) -> Result<Vec<String>, Rejection> {
    if given.len() > team::CRITERIA_MAX {
        let rule = format!("has {} acceptance criteria; give at most 20", given.len());
        return Err(Rejection::invalid(name, rule));
    }
    let checked = |(number, line): (u32, &String)| {
        texts::trimmed_line(&format!("{name}, criterion {number}"), line, team::LINE_CHARS_MAX)
            .map(String::from)
    };
    (1_u32..).zip(given).map(checked).collect()
}

/// Returns the name of a subtask's repository; empty for that of the parent.
fn project(name: &str, given: &str, own: &str, known: &[String]) -> Result<String, Rejection> {
    let wanted = given.trim().to_ascii_lowercase();
    if wanted.is_empty() || wanted == own {
        return Ok(String::new());
    }
    if known.contains(&wanted) {
        return Ok(wanted);
    }
    let shown = texts::truncate(given.trim(), 40);
    let rule = format!("unknown repository \"{shown}\"; use one of: {}", known.join(", "));
    Err(Rejection::invalid(name, rule))
}

fn dependencies(name: &str, own: u32, given: &[u32], count: usize) -> Result<Vec<u32>, Rejection> {
    let after: BTreeSet<u32> = given.iter().copied().collect();
    let exists =
        |position: u32| usize::try_from(position).is_ok_and(|it| (1..=count).contains(&it));
    let rule = if let Some(other) = after.iter().find(|it| !exists(**it)) {
        format!("depends on subtask {other}, which does not exist; use 1 to {count}")
    } else if after.contains(&own) {
        "depends on itself, which is a cycle; remove that dependency".into()
    } else if after.len() > team::DEPENDENCIES_MAX {
        format!("depends on {} subtasks; name at most 16", after.len())
    } else {
        return Ok(after.into_iter().collect());
    };
    Err(Rejection::invalid(name, rule))
}

/// Returns the positions of a plan's subtasks, each after its dependencies.
pub(crate) fn dependency_order(plan: &[Subtask]) -> Result<Vec<u32>, Rejection> {
    let mut left: BTreeMap<u32, &Subtask> = (1_u32..).zip(plan).collect();
    let mut order = Vec::new();
    let mut path = Vec::<u32>::new();
    while let Some(position) = path.pop().or_else(|| left.keys().next().copied()) {
        let after = left.get(&position).map(|it| it.after.as_slice()).unwrap_or_default();
        let Some(needed) = after.iter().copied().find(|it| left.contains_key(it)) else {
            left.remove(&position);
            order.push(position);
            continue;
        };
        path.push(position);
        let is_cycle = path.contains(&needed);
        path.push(needed);
        if is_cycle {
            let cycle = path.iter().skip_while(|it| **it != needed);
            let cycle = cycle.map(ToString::to_string).collect::<Vec<_>>().join(" → ");
            let rule = format!("its dependencies form a cycle; remove one of {cycle}");
            return Err(Rejection::invalid(&format!("subtask {needed}"), rule));
        }
    }
    Ok(order)
}
