//! Texts of the board, the list of tasks and the page of a task.

pub(crate) mod page;
pub(crate) mod plans;
pub(crate) mod review;

use nexus_contract::board::{Situation, Stage};

pub(crate) fn situation_name(situation: Situation) -> &'static str {
    match situation {
        Situation::ToDo => plans::to_do(),
        Situation::Scheduled => plans::scheduled(),
        Situation::Stalled => plans::stalled(),
        Situation::Paused | Situation::PausedByFailure => plans::paused(),
        Situation::NeedsApproval => needs_approval(),
        Situation::Waiting => waiting(),
        Situation::Ready => ready(),
        Situation::CannotStart => plans::cannot_start(),
        Situation::InProgress | Situation::SubtasksRunning => in_progress(),
        Situation::Planning => plans::planning(),
        Situation::PlanProposed => plans::plan_ready(),
        Situation::Summarizing => plans::combining(),
        Situation::InReview => in_review(),
        Situation::PartlyDone => partly_done(),
        Situation::UnclearEnding => maybe_unfinished(),
        Situation::Answered => has_answer(),
        Situation::Question => page::needs_reply(),
        Situation::GaveUp => gave_up(),
        Situation::OnHold => on_hold(),
        Situation::Merging => merging(),
        Situation::Publishing => publishing(),
        Situation::PullRequestOpen => pull_request_open(),
        Situation::Escalated | Situation::OverBudget => needs_person(),
        Situation::Done => done(),
        Situation::Reverted => page::reverted(),
        Situation::Cancelled => cancelled(),
        Situation::Failed => failed(),
    }
}

pub(crate) fn stage_name(stage: Stage) -> &'static str {
    match stage {
        Stage::PendingApproval => needs_approval(),
        Stage::Waiting => waiting(),
        Stage::Ready => ready(),
        Stage::InProgress => in_progress(),
        Stage::Review => in_review(),
        Stage::Merging => merging(),
        Stage::Escalated => needs_person(),
        Stage::Done => done(),
        Stage::Cancelled => cancelled(),
        Stage::Failed => failed(),
    }
}

catalogue! {
    tasks = "Tasks", "任务";
    view = "View", "视图";
    board = "Board", "看板";
    list = "List", "列表";
    filters = "Filters", "筛选";
    filter_text = "Title or number", "标题或编号";
    apply_filters = "Apply the filters", "应用筛选";
    clear_filters = "Clear filters", "清除筛选";
    me = "Me", "我";
    show_all = "Show all", "显示全部";
    older_tasks = "Older tasks", "更早的任务";
    none = "No open tasks", "没有进行中的任务";
    none_hint = "Describe some work, and an agent does it on a branch for you to review.",
        "描述一项工作，智能体会在分支上完成并交给你评审。";
    no_match = "No matching tasks", "没有匹配的任务";
    no_match_hint = "Change or clear the filters.", "请修改或清除筛选条件。";
    add_prompt = "Add a task in one line…", "用一句话添加任务…";
    drag_hint = "Drag a card, or select it with the arrow keys and move it with Shift+← →.",
        "拖动卡片，或用方向键选中后按 Shift+← → 移动。";
    cannot_move = "This task cannot move to that column. Open the task to see its actions.",
        "此任务不能移到该列。打开任务可查看可用的操作。";
    cannot_review = "Only a task with acceptance criteria is reviewed, after it is submitted.",
        "只有带验收标准的任务才会在提交后进入评审。";
    no_workers = "No machine starts agents for tasks.", "还没有机器会为任务启动智能体。";
    offer(count, agent, folder) = "Starts {agent} in {folder}, {count} at a time",
        "在 {folder} 中启动 {agent}，同时最多 {count} 个";
    tokens_a_day(count) = "{count} tokens a day", "每天 {count} 个 token";
    limit_reached = "Limit reached", "已达上限";
    paused(agent) = "{agent} is paused", "{agent} 已暂停";
    resumes = "Resumes:", "恢复时间：";

    not_started = "Not started", "未开始";
    needs_approval = "Needs approval", "待审批";
    waiting = "Waiting", "等待中";
    ready = "Ready", "就绪";
    in_progress = "In progress", "进行中";
    in_review = "In review", "评审中";
    merging = "Merging", "合并中";
    publishing = "Publishing", "发布中";
    needs_person = "Needs a person", "需人工处理";
    done = "Done", "已完成";
    cancelled = "Cancelled", "已取消";
    failed = "Failed", "已失败";

    high_risk = "High risk", "高风险";
    progress = "Progress", "进度";
    waits_for(tasks) = "Waits for {tasks}", "等待 {tasks}";
    written_by(author) = "Written by {author}.", "由 {author} 创建。";
    waits_for_approval = "Work on this task starts only after you approve it.",
        "此任务经你批准后才会开始。";
    queue_chip(position) = "No. {position} in the queue", "队列第 {position} 位";
    warnings_chip(count) = "{count} warning", "{count} warnings", "{count} 条警告";
    overlaps_chip(task) = "Overlaps #{task}", "与 #{task} 重叠";
    due = "Due", "截止";
    overdue = "Overdue", "已逾期";

    not_checked = "Not checked", "未检查";
    check_passed = "Check passed", "检查通过";
    check_failed = "Check failed", "检查未通过";
    check_timed_out = "Check timed out", "检查超时";
    check_exited(code) = "Check failed with exit code {code}", "检查未通过，退出码 {code}";
    check_killed = "Check was killed", "检查被终止";
    check_tests(ran, skipped) = "Tests: {ran} ran, {skipped} skipped",
        "测试：运行 {ran} 个，跳过 {skipped} 个";
    check_run(commit, seconds) = "Run by nexus on {commit} in {seconds} s",
        "由 nexus 在 {commit} 上运行，用时 {seconds} 秒";
    no_output = "The command printed nothing.", "该命令没有输出。";
    agent_says = "The agent says", "智能体自述";
    owner_says = "The assignee says", "负责人自述";
    submitted_output = "Output", "输出";
    not_verified = "Not verified by nexus", "未经 nexus 核实";
    queue_position(position, branch) = "Queued to merge into {branch}, at position {position}.",
        "在 {branch} 的合并队列中排第 {position} 位。";
    queued_for_pull_request(position, branch) =
        "Queued for a pull request into {branch}, at position {position}.",
        "正在排队向 {branch} 提交拉取请求，排第 {position} 位。";
    merged(branch, commit) = "Merged into {branch} as {commit}.", "已合并到 {branch}，提交为 {commit}。";
    pull_request_open = "Pull request open", "拉取请求待合并";
    pull_request = "Pull request", "拉取请求";
    on_hold = "On hold", "已暂缓";
    check_flaky = "This check is flaky: its first run failed.", "此检查不稳定：首次运行失败。";
    check_red_base(commit) = "The check also fails without this task, on commit {commit}.",
        "即使没有此任务，检查在提交 {commit} 上也会失败。";
    commit_message = "Commit message", "提交说明";
    target_branch = "Target branch", "目标分支";
    issue = "Issue", "议题";
    issue_field = "URL of an issue to resolve", "要解决的议题的 URL";
    stack_field = "Start before its dependencies are merged", "在依赖任务合并之前开始";
    reverts = "Reverts", "撤销的任务";
    purged = "Purged", "已清除";
    approve_again = "Approve again", "再次批准";
    pull_request_opened = "A pull request was opened:", "已创建拉取请求：";
    stays_on_branch(branch) = "The commit stays on the branch {branch}. To get it, run:",
        "提交保留在分支 {branch} 上。获取命令：";
    overlaps(task, files) = "Task {task} also changed {files}, so the two may conflict.",
        "任务 {task} 也修改了 {files}，两者可能冲突。";
    open_other(task) = "Open #{task}", "打开 #{task}";
    view_agent = "View agent", "查看智能体";
    view_changes = "View the changes", "查看更改";

    approve_start = "Approve start", "批准开始";
    confirm_start(title, author) = "Start the task “{title}”, written by {author}?",
        "开始由 {author} 创建的任务“{title}”？";
    has_answer = "Answered", "已回答";
    gave_up = "Gave up", "已放弃";
    partly_done = "Partly done", "部分完成";
    maybe_unfinished = "Maybe unfinished", "可能未完成";
    reply = "Reply", "回复";
    reply_field = "Your reply to the agent", "你给智能体的回复";
    accept_answer = "Mark as done", "标记为完成";
    refused_host(host) = "The sandbox refused {host}.", "沙箱拒绝了对 {host} 的访问。";
    allow_host = "Allow this host", "允许此主机";
    allow_host_on(machine) = "To allow it, run this in the clone on {machine}:",
        "要允许它，请在 {machine} 上的克隆中运行：";
    review = "Review", "评审";
    approve = "Approve", "批准";
    approve_and_merge = "Approve and merge", "批准并合并";
    approve_and_push = "Approve and push", "批准并推送";
    approve_and_propose = "Approve and open PR", "批准并创建 PR";
    approve_and_update = "Approve and update PR", "批准并更新 PR";
    retry = "Try again", "重试";
    start_without(ids) = "Start without task {ids}", "不等任务 {ids}，直接开始";
    approve_without(ids) = "Approve without task {ids}", "不等任务 {ids}，直接批准";
    claim = "Claim", "认领";
    submit = "Submit", "提交";
    finish = "Finish", "完成";
    add_result = "Finish with a result", "填写结果并结束";
    mark_failed = "Mark as failed", "标记为失败";
    release = "Release", "放弃";
    reopen = "Reopen", "重新打开";
    assign = "Assign", "指派";
    edit = "Edit", "编辑";
    edit_task = "Edit task", "编辑任务";
    set_dependencies = "Set dependencies", "设置依赖";
    cancel_task = "Cancel the task", "取消任务";
    create = "Create", "创建";
    unconfirmed = "No machine starts an agent for this task until a person approves the start.",
        "此任务尚未获准开始，机器不会为它启动智能体。";
    due_date_asked = "You are asked to commit to this due date:", "请你确认以下截止时间：";
    promise = "Commit to the due date", "承诺按时完成";
    decline = "Decline", "拒绝";

    properties = "Properties", "属性";
    title_field = "Title", "标题";
    description = "Description", "描述";
    criteria = "Acceptance criteria", "验收标准";
    criteria_line(criteria) = "Acceptance criteria: {criteria}", "验收标准：{criteria}";
    comment = "Comment", "评论";
    comment_prompt = "Write a comment…", "写评论…";
    result = "Result", "结果";
    stage = "Stage", "阶段";
    assignee = "Assignee", "负责人";
    nobody = "Unassigned", "未指派";
    approver = "Approver", "审批人";
    risk = "Risk", "风险";
    project = "Project", "项目";
    machine = "Machine", "机器";
    agent = "Agent", "智能体";
    model = "Model", "模型";
    needed_labels = "Needs", "所需标签";
    profile = "Profile", "配置档";
    container = "Container", "容器";
    room = "Room", "房间";
    source = "From", "来源";
    meeting = "A meeting", "会议";
    depends_on = "Depends on", "依赖";
    times_out = "Times out", "超时时间";
    time_spent = "Time spent", "已用时间";
    seconds(seconds) = "{seconds} s", "{seconds} 秒";
    minutes(minutes) = "{minutes} min", "{minutes} 分钟";
    hours(hours, minutes) = "{hours} h {minutes} min", "{hours} 小时 {minutes} 分钟";
    tokens = "Tokens", "Token 用量";
    with_subtasks(count) = "{count}, including subtasks", "{count}（含子任务）";
    token_limit = "Token limit", "Token 上限";
    due_requested = "requested", "待确认";
    due_confirmed = "confirmed", "已承诺";
    due_met = "met", "已按时完成";
    due_missed = "missed", "已逾期";
    due_void = "no longer applies", "已失效";
    branch = "Branch", "分支";
    base = "Base", "基准";
    commit = "Commit", "提交";
    merged_as = "Merged as", "合并提交";
    checkpoint = "Work saved", "进度已保存";
    rescued = "Rescued work", "找回的改动";

    criteria_field = "Acceptance criteria (one per line)", "验收标准（每行一条）";
    project_field = "Repository or project", "仓库或项目";
    assignee_field = "Assignee (optional)", "负责人（可选）";
    approver_field = "Approver (you by default)", "审批人（默认为你）";
    room_field = "Only members of a room", "仅限某房间的成员";
    depends_on_field = "Depends on (such as 3, 4)", "依赖的任务（如 3, 4）";
    risk_field = "High risk: a person must approve the start", "高风险：需经人工批准才能开始";
    more_options = "More options", "更多选项";
    any = "Any", "不限";
    result_field = "The result: a link, files or test output", "结果：链接、文件或测试输出";
    reopen_field = "What is wrong?", "存在什么问题？";
    reason_field = "Reason (optional)", "原因（可选）";
    new_token_limit = "New token limit", "新的 Token 上限";

    history = "History", "历史";
    replaced_text = "Replaced text:", "被替换的文本：";
    show_full_history = "Show all texts in full", "显示全部完整文本";
    step_created = "created the task", "创建了任务";
    step_changed = "updated it", "更新了任务";
    step_assigned = "assigned it", "指派了任务";
    step_promised(date) = "committed to the due date {date}", "承诺在 {date} 前完成";
    step_declined = "declined the due date", "拒绝了截止时间";
    step_missed = "recorded a missed due date", "记录了一次逾期";
    step_due_date = "updated the due date", "更新了截止时间";
    step_confirmed = "approved the start", "批准了开始";
    step_released = "released it", "放弃了任务";
    step_submitted = "submitted it", "提交了任务";
    step_answered = "answered", "给出了答复";
    step_asked = "asked a question", "提出了问题";
    step_gave_up = "gave up", "放弃了任务";
    step_replied = "replied", "作了回复";
    step_followed_up = "resumed the work", "恢复了工作";
    step_returned = "requested changes", "要求修改";
    step_approved = "approved it", "批准了任务";
    step_cancelled = "cancelled it", "取消了任务";
    step_reopened = "reopened it", "重新打开了任务";
    step_reviewed = "reported as first reviewer", "提交了初审结果";
    step_commented = "commented", "发表了评论";
    step_refused = "could not submit the work", "未能提交成果";
    step_escalated = "asked for help", "请求人工处理";
    step_edited = "edited it", "编辑了任务";
    step_prepared = "prepared the workspace", "准备了工作区";
    step_check_failed = "found that the check fails", "发现检查未通过";
    step_interrupted = "interrupted it", "中断了任务";
    step_queued = "added it to the merge queue", "将任务加入合并队列";
    step_conflicted = "could not merge it", "未能合并";
    step_landed = "merged it", "完成了合并";
    step_saw_merge = "saw it merged", "发现改动已合并";
    step_published = "published it", "发布了改动";
    step_finished = "finished it without a review", "未经评审完成了任务";
    step_superseded = "answered before reading a comment", "在读到评论之前作了回答";
    step_waited = "waited for an answer", "等待回答";
    step_messaged_agent = "wrote to the agent", "给智能体发了消息";
    step_rescued = "rescued unsaved work", "找回了未保存的改动";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_and_commands_give_each_situation_the_same_name() {
        for situation in Situation::ALL {
            assert_eq!(situation_name(situation).to_lowercase(), situation.label());
        }
    }
}
