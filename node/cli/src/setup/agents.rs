//! The steps of `nexus setup` that edit the agents' settings.

use std::path::{Path, PathBuf};

use nexus_vendors::VendorRef;
use nexus_vendors::install::{self, InstallError, Outcome, Plan, Setup};

use super::{Report, StepOutcome, Wizard};
use crate::Failure;

/// A change to an agent's settings, and the words for it.
struct Offer {
    step: &'static str,
    /// The text above the list of files.
    introduction: String,
    /// The change in lower case and in the imperative, such as `connect Codex`.
    action: String,
    /// The sentence for a change that was made.
    done: String,
}

/// Connects each agent that is installed, and offers the tool permission.
pub(super) fn connect(wizard: &mut Wizard<'_>, setup: &Setup) -> Result<(), Failure> {
    let found = installed(&setup.home);
    wizard.say("");
    if found.is_empty() {
        let names: Vec<&str> = nexus_vendors::all().map(|vendor| vendor.name()).collect();
        let names = nexus_node_format::join_names(&names, "or");
        let text = format!("No agent was found. Install {names}, then run `nexus setup` again.");
        wizard.report("connect", StepOutcome::Skipped, text);
        return Ok(());
    }
    for (agent, folder) in &found {
        if connect_one(wizard, *agent, folder, setup)? && !wizard.args.no_allow_tools {
            allow_tools(wizard, *agent, folder, setup)?;
        }
    }
    Ok(())
}

/// Returns the installed agents, each with its configuration folder.
pub(super) fn installed(home: &Path) -> Vec<(VendorRef, PathBuf)> {
    let path = nexus_node_config::search_path();
    let with_folder = |agent: VendorRef| {
        let chosen = nexus_node_config::client_folder(agent);
        let folder = match chosen.and_then(|folder| std::path::absolute(folder).ok()) {
            Some(chosen) => chosen,
            None => agent.is_present(home, &path).then(|| agent.default_home(home))?,
        };
        Some((agent, folder))
    };
    nexus_vendors::all().filter_map(with_folder).collect()
}

/// Returns whether the agent is connected afterwards, or would be.
fn connect_one(
    wizard: &mut Wizard<'_>,
    agent: VendorRef,
    folder: &Path,
    setup: &Setup,
) -> Result<bool, Failure> {
    let name = agent.name();
    let plan = install::install(agent, folder, setup);
    if plan.as_ref().is_ok_and(|plan| plan.steps.is_empty()) {
        wizard.report("connect", StepOutcome::Unchanged, format!("{name} is already connected."));
        return Ok(true);
    }
    let tools = setup.tools.map(|set| format!(" with the tool set {}", set.as_str()));
    let tools = tools.unwrap_or_default();
    let offer = Offer {
        step: "connect",
        introduction: format!("Connecting {name} makes these changes:"),
        action: format!("connect {name}{tools}"),
        done: format!("Connected {name}{tools}."),
    };
    let outcome = propose(wizard, offer, plan)?;
    // An install that failed halfway must be found by `nexus uninstall` too.
    if !wizard.args.dry_run
        && outcome != StepOutcome::Skipped
        && !matches!(install::remember_folder(agent, folder, &setup.home, true), Ok(Outcome::Done))
    {
        let folder = folder.display();
        wizard.out.warning(&format!("cannot record {folder}: name it when you uninstall"));
    }
    Ok(matches!(outcome, StepOutcome::Done | StepOutcome::Planned))
}

fn allow_tools(
    wizard: &mut Wizard<'_>,
    agent: VendorRef,
    folder: &Path,
    setup: &Setup,
) -> Result<(), Failure> {
    let name = agent.name();
    let plan = agent.installer().allow_tools(folder, setup);
    if plan.as_ref().is_ok_and(|plan| plan.steps.is_empty()) {
        return Ok(());
    }
    let offer = Offer {
        step: "permission",
        introduction: format!(
            "{name} asks before it uses a tool, so it cannot answer a message while you are away.\n\
             With this change, it can read shared data, send messages, and create, approve and \
             cancel tasks without asking. Merging a change still needs a person's approval. A \
             worker may run those tasks, and a meeting that it starts may run its invitees \
             read-only. It still asks before it deletes or replaces other shared data, or gives \
             another agent a prompt:"
        ),
        action: format!("let {name} use the everyday tools of nexus"),
        done: format!("{name} may use the everyday tools of nexus."),
    };
    propose(wizard, offer, plan).map(drop)
}

/// Shows a plan, asks, applies it, and reports the outcome.
fn propose(
    wizard: &mut Wizard<'_>,
    Offer { step, introduction, action, done }: Offer,
    plan: Result<Plan, InstallError>,
) -> Result<StepOutcome, Failure> {
    let plan = match plan {
        Ok(plan) => plan,
        Err(error) => {
            let text = format!("cannot {action}: {}", nexus_rt::error_chain(&error));
            wizard.report(step, StepOutcome::Failed, text);
            return Ok(StepOutcome::Failed);
        }
    };
    let mut details: Vec<String> = plan.steps.iter().map(ToString::to_string).collect();
    wizard.say(&format!("\n{introduction}\n  {}", details.join("\n  ")));
    let (outcome, text) = if !wizard.ask(&format!("Do you want to {action}?"), true)? {
        (StepOutcome::Skipped, "Skipped.".to_owned())
    } else if wizard.args.dry_run {
        (StepOutcome::Planned, format!("Would {action}."))
    } else {
        match apply(&plan) {
            Ok(()) => (StepOutcome::Done, done),
            Err(why) => (StepOutcome::Failed, format!("cannot {action}: {why}")),
        }
    };
    let notes = if outcome == StepOutcome::Done { plan.notes } else { Vec::new() };
    details.extend(notes.iter().cloned());
    wizard.add_report(Report { step, outcome, text, details });
    notes.iter().for_each(|note| wizard.out.hint(note));
    Ok(outcome)
}

/// Applies a plan. The error has the manual fix for each read-only file.
fn apply(plan: &Plan) -> Result<(), String> {
    let mut fixes = Vec::new();
    for step in &plan.steps {
        if step.apply().map_err(|error| nexus_rt::error_chain(&error))? == Outcome::ReadOnly {
            let path = step.path.display();
            let fix = step.manual_fix.trim_end();
            fixes.push(format!("{path} is read-only; edit it yourself:\n\n{fix}\n"));
        }
    }
    if fixes.is_empty() { Ok(()) } else { Err(fixes.join("\n")) }
}
