//! The reasons why a task waits, in Chinese. `nexus_node_format::waiting` has the English.

use nexus_contract::board::{LandingWait, Stage, Wait, WorkerError, WorkerWait};
use nexus_node_format::tasks::short_commit;
use nexus_node_format::waiting::{agent_command, edit_command};

const UNKNOWN: &str = "任务正在等待，原因需要更新版本的 nexus 才能显示。";

/// Describes why the task `id` waits.
pub(super) fn chinese(id: &str, wait: &Wait) -> String {
    match wait {
        Wait::Confirmation => format!("等待有人运行 `nexus task approve-start {id}`。"),
        Wait::WorkPaused { person } => format!("已暂停，直到 {person} 运行 `nexus resume`。"),
        Wait::Approval => "智能体需要批准才能继续：请查看 `nexus inbox`。".to_owned(),
        Wait::Dependencies { tasks, stacked } => {
            let what = if *stacked { " 的成果通过检查" } else { "" };
            format!("等待任务 {}{what}，之后自动开始。", tasks.join("、"))
        }
        Wait::Answer { from } if from.is_empty() => "它的智能体即将继续。".to_owned(),
        Wait::Answer { from } => format!("它的智能体正在等待 {} 的回答。", from.join("、")),
        Wait::Subtasks { tasks } => format!("正在等待子任务：{}。", tasks.join("、")),
        Wait::ParentBudget { task } => format!("提高父任务 {task} 的 token 上限后，它会继续。"),
        Wait::ScheduleBusy { task } => {
            format!("正在等待任务 {task}，因为同一个定时任务一次只运行一个任务。")
        }
        Wait::ScheduleMovedOn { task } => {
            format!("任务 {task} 完成或取消后它才能继续，因为同一个定时任务一次只运行一个任务。")
        }
        Wait::Worker(cause) => worker(id, cause),
        Wait::Check { machine: Some(name) } => format!("正在 {name} 上检查提交。"),
        Wait::Check { machine: None } => "提交尚未检查：没有可执行检查的机器。".to_owned(),
        Wait::FirstReview { profile, machine: Some(name) } => {
            format!("初审者 {profile} 正在 {name} 上评审。你无需等待初审。")
        }
        Wait::FirstReview { profile, machine: None } => {
            format!("初审者 {profile} 没有可用的工作机。你无需等待初审。")
        }
        Wait::Consent { machines } => format!(
            "等待 {} 同意。机器的所有者可在 `nexus inbox` 中看到请求。",
            machines.join(" 或 ")
        ),
        Wait::Declined { machines } => format!(
            "{} 已拒绝，正在等待其他机器。`nexus task reassign {id}` 会就此任务再次征求同意；\
             在该机器上运行 `nexus repo add` 则会就设置和目标分支再次征求同意。",
            machines.join("、")
        ),
        Wait::Landing(cause) => landing(id, cause),
        Wait::Retrying { error } => format!("以下问题解决后会自动继续：{}。", stored(error)),
        Wait::Majority { has_result: true } => {
            "智能体已完成，结果要等到能连上多数机器后才会提交：请查看 `nexus status`。".to_owned()
        }
        Wait::Majority { has_result: false } => {
            "结果要等到其工作机连上多数机器后才会提交：请查看 `nexus status`。".to_owned()
        }
        Wait::Other => UNKNOWN.to_owned(),
    }
}

fn worker(id: &str, cause: &WorkerWait) -> String {
    match cause {
        WorkerWait::NoProject { known } => format!(
            "任务未指定项目，而工作机有多个项目（{}）。请运行 {}。",
            known.join("、"),
            edit_command(id, "project", None)
        ),
        WorkerWait::UnknownProject { name, suggestion, editable } => {
            let run = format!("请运行 {}", edit_command(id, "project", suggestion.as_deref()));
            let fix = if *editable { run.as_str() } else { "请取消任务后重新添加" };
            let end = alternatives(suggestion.as_deref(), &[]);
            format!("没有机器拥有 {name}{end}{fix}，或在该仓库中运行 `nexus repo add`。")
        }
        WorkerWait::UnknownMachine { name, suggestion, known } => format!(
            "没有名为 {name} 的机器{}请运行 {}。",
            alternatives(suggestion.as_deref(), known),
            edit_command(id, "on", suggestion.as_deref())
        ),
        WorkerWait::UnknownAgent { name, suggestion, known, profile } => format!(
            "没有工作机装有{}智能体 {name}{}请运行 {}，或在工作机上安装该智能体。",
            profile.as_ref().map(|it| format!("配置档 {it} 的")).unwrap_or_default(),
            alternatives(suggestion.as_deref(), known),
            agent_command(id, profile.as_deref(), suggestion.as_deref())
        ),
        WorkerWait::UnknownLabel { needs } => format!(
            "没有工作机具备所需的标签：{}。`nexus machine workers` 可列出标签，\
             `nexus machine labels LABEL` 可设置工作机的标签。",
            needs.join("、")
        ),
        WorkerWait::NoWorker { project, machine } => {
            no_worker(project.as_deref(), machine.as_deref())
        }
        WorkerWait::FreeAgent => String::from(
            "任务将交给下一个空闲的智能体。\
             要为任务自动启动智能体，请在 git 仓库中运行 `nexus repo add`。",
        ),
        WorkerWait::Offline { machines } => {
            format!("工作机均已离线：请唤醒或启动 {}。", machines.join(" 或 "))
        }
        WorkerWait::Broken { problems } => problems.iter().map(broken).collect(),
        WorkerWait::Busy { machines } => format!(
            "{} 上有智能体完成工作后即开始。调高 `--max-agents` 可同时运行更多任务。",
            machines.join(" 或 ")
        ),
        WorkerWait::Paused { machine, agent, until, error, pinned } => {
            let fix = format!("要在其他机器上重新开始，请运行 `nexus task reassign {id}`。");
            let error = stored(error);
            let fix = if *pinned { fix.as_str() } else { "" };
            format!("将于 {until} 开始，届时 {machine} 上的 {agent} 结束暂停（{error}）。{fix}")
        }
        WorkerWait::DailyLimit { machines } => format!(
            "{} 已达到每日 token 上限（按最近 24 小时计）：请等待，或在该机器上用 \
             `nexus machine limit` 提高上限。",
            machines.join("、")
        ),
        WorkerWait::AssigneeLimit => format!(
            "负责人的机器低于每日 token 上限后即开始。\
             `nexus task reassign {id}` 可将任务交给其他智能体。"
        ),
        WorkerWait::Other => UNKNOWN.to_owned(),
    }
}

fn landing(id: &str, cause: &LandingWait) -> String {
    match cause {
        LandingWait::Queue { ahead: 1 } => "等待前一个任务。".to_owned(),
        LandingWait::Queue { ahead } => format!("等待前面的 {ahead} 个任务。"),
        LandingWait::NoMerger { advice } => {
            let advice = advice.as_deref().map(stored);
            let advice = advice.as_deref().unwrap_or("请唤醒 `nexus repo list` 中的一台");
            format!("能合并此任务的机器均不在线：{advice}。")
        }
        LandingWait::FailingBase { commit } => format!(
            "即使没有此任务，提交 {} 也无法通过检查。目标分支更新、通过检查或检查命令改变后，\
             任务会继续。要立即重试，请运行 `nexus task reassign {id}`。",
            short_commit(commit)
        ),
        LandingWait::Conflict { task } => format!("等待任务 {task} 先解决相同文件中的冲突。"),
        LandingWait::Dependency { task, stage: Stage::Done } => {
            format!("将在任务 {task} 之后合入，该任务有未关闭的拉取请求。")
        }
        LandingWait::Dependency { task, stage } => {
            format!("将在任务 {task}（{}）之后合入。", crate::strings::tasks::stage_name(*stage))
        }
        LandingWait::Dropped { commit } => format!(
            "目标分支已丢弃它的提交 {}。要重新合入，请运行 `nexus task reopen {id} REASON`。\
             要彻底清除，请运行 `nexus task purge {id}`。",
            short_commit(commit)
        ),
        LandingWait::Other => UNKNOWN.to_owned(),
    }
}

fn broken(WorkerError { machine, error }: &WorkerError) -> String {
    format!("工作机 {machine} 无法开始此任务：{}。", stored(error))
}

fn no_worker(project: Option<&str>, machine: Option<&str>) -> String {
    let project = project.map_or_else(|| "未指定项目的任务".to_owned(), |it| format!(" {it} "));
    let fix = "请在克隆中运行 `nexus repo add --max-agents 1`";
    match machine {
        Some(name) => format!("机器 {name} 不为{project}启动智能体：在该机器上，{fix}。"),
        None => format!("没有机器为{project}启动智能体：{fix}。"),
    }
}

/// Returns the end of a sentence about an unknown name.
fn alternatives(suggestion: Option<&str>, known: &[String]) -> String {
    match suggestion {
        Some(name) => format!("，是否指 {name}？"),
        None if known.is_empty() => "。".to_owned(),
        None => format!("（现有 {}）。", known.join("、")),
    }
}

/// Translates a text from the log, or quotes it if it is unknown, as the output of git is.
fn stored(text: &str) -> String {
    super::known(text).unwrap_or_else(|| format!("“{text}”"))
}
