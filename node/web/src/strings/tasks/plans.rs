//! Texts of the form for a new task, and of to-dos, priorities, plans and schedules.

catalogue! {
    needs_input = "Needs input", "等待回应";
    to_do = "To-do", "待办";
    start = "Start", "开始";
    start_task = "Start the task", "开始任务";
    priority = "Priority", "优先级";
    urgent = "Urgent", "紧急";
    high = "High priority", "高优先级";
    normal = "Normal", "普通";
    low = "Low priority", "低优先级";
    part_of(task) = "Part of #{task}", "属于 #{task}";
    scheduled_by(task) = "Schedule #{task}", "定时任务 #{task}";

    title_field = "What should be done?", "要做什么？";
    description_field = "Description (optional)", "描述（可选）";
    criteria_field = "Acceptance criteria (optional, one per line)", "验收标准（可选，每行一条）";
    repository = "Repository", "仓库";
    no_repository = "No repository", "不指定仓库";
    open_folders = "Folders of open agents", "已打开的智能体所在的文件夹";
    mode = "How to begin", "开始方式";
    start_now = "Start now", "立即开始";
    plan_first = "Plan first", "先做计划";
    save_to_do = "Save as to-do", "存为待办";
    goes_nowhere = "No agent gets this task until you start it.", "在你开始此任务之前，不会分配给智能体。";
    goes_to(name) = "{name} gets this task.", "此任务将交给 {name}。";
    goes_to_worker(workers, project) = "{workers} gets this task, in its own copy of {project}.",
        "此任务将交给 {workers}，在 {project} 的独立副本中进行。";
    agent_on(agent, machine) = "{agent} on {machine}", "{machine} 上的 {agent}";
    or = " or ", " 或 ";
    goes_to_open_agent = "Any open agent that is free can get this task. It then works in its own \
        checkout, without a check or a merge.",
        "任何已打开且空闲的智能体都可能接到此任务，并直接在其工作目录中修改，不经检查与合并。";
    goes_to_agent_in(project) = "An open agent in {project} gets this task if one is free. It then \
        works in that checkout, without a check or a merge.",
        "如果 {project} 中有空闲的智能体，它会接到此任务，并直接在该工作目录中修改，不经检查与合并。";
    otherwise(workers) = "Otherwise, {workers} gets it.", "否则交给 {workers}。";
    no_worker = "No worker can take this task yet, so it will wait.", "目前没有工作机能接手，此任务将等待。";
    will_wait = "This task will not start yet.", "此任务暂时不会开始。";
    unshared_commits(branch) =
        "Your clone has commits on {branch} that the task will lack. Push them first.",
        "你的克隆在 {branch} 上有此任务不会包含的提交。请先推送这些提交。";
    plans_first = "The agent only reads, and proposes subtasks for you to confirm.",
        "智能体只读取代码，并提出子任务供你确认。";

    plan = "Plan", "计划";
    proposal = "Proposed plan", "建议的计划";
    step_proposed = "proposed a plan", "提出了计划";
    step_confirmed = "confirmed the plan", "确认了计划";
    step_combined = "combined the answers", "汇总了答复";
    step_paused = "paused the schedule", "暂停了定时任务";
    step_resumed = "resumed the schedule", "恢复了定时任务";
    planning = "Planning", "制定计划中";
    plan_ready = "Plan ready", "计划待确认";
    combining = "Summarizing", "汇总中";
    planning_hint = "An agent reads the repository and proposes subtasks. Nothing changes until \
        you confirm them.", "智能体将阅读仓库并提出子任务。在你确认之前不会有任何改动。";
    editor_hint = "Edit any text before you confirm.", "确认前可直接修改任意内容。";
    subtask(number) = "Subtask {number}", "子任务 {number}";
    subtasks = "Subtasks", "子任务";
    subtask_count(count) = "{count} subtask", "{count} subtasks", "{count} 个子任务";
    more_subtasks(count) = "{count} more", "另有 {count} 个";
    add_subtask = "Add a subtask…", "添加子任务…";
    remove = "Remove", "移除";
    optional = "Optional", "可选";
    one_per_line = "One per line", "每行一条";
    criteria = "Criteria", "验收标准";
    after = "Waits for", "依赖";
    after_example = "Numbers, such as 1, 2", "子任务编号，如 1, 2";
    all_fields = "Show all fields", "显示所有字段";
    remove_or_restore = "Remove or restore", "移除或恢复";
    edit_subtasks_instead = "The plan is confirmed. To change the work, edit its subtasks.",
        "计划已确认。如需更改工作内容，请编辑子任务。";
    confirm_plan = "Confirm and start", "确认并开始";
    review_plan = "Review the plan", "查看计划";
    done_of(done, total) = "{done} of {total} done", "已完成 {done}/{total}";
    submitted_count(count) = "{count} submitted", "{count} 个已提交";
    cannot_start = "Cannot start", "无法开始";
    edit_schedule_too(id) = "Also edit its schedule #{id}", "同时修改其定时任务 #{id}";
    cancelled_count(count) = "{count} cancelled", "{count} 个已取消";
    tokens(count) = "{count} tokens", "{count} 个 token";
    tokens_of(count, limit) = "{count} of {limit} tokens", "{count}/{limit} 个 token";
    raise_limit = "Raise the limit and resume", "提高上限并继续";
    answer = "Combined answer", "汇总结果";
    open = "Open", "打开";
    needs_title(number) = "subtask {number} has no title: add one, or remove the subtask",
        "子任务 {number} 没有标题：请填写标题，或移除该子任务";
    unknown_subtask(number, other) = "subtask {number} waits for “{other}”, which is not in the \
        plan: use the numbers of other subtasks",
        "子任务 {number} 等待的“{other}”不在计划中：请使用其他子任务的编号";
    cycle(number, other) = "the dependencies of subtask {number} form a cycle: remove {other}",
        "子任务 {number} 的依赖形成了循环：请移除 {other}";
    subtask_limit(count, limit) = "the plan has {count} subtasks: keep between 1 and {limit}",
        "计划中有 {count} 个子任务：数量须在 1 到 {limit} 之间";
    outdated_form = "the form does not say which plan it shows: reload the page",
        "表单未注明对应的计划版本：请刷新页面";

    schedule = "Schedule", "定时";
    scheduled = "Scheduled", "已定时";
    stalled = "Missed a time", "已错过执行时间";
    paused = "Paused", "已暂停";
    repeat = "Repeat", "重复";
    repeat_field = "Repeat (optional)", "重复（可选）";
    repeat_examples = "1h, daily 9:00, mon-fri 9:00, or cron", "1h、daily 9:00、mon-fri 9:00 或 cron";
    time_zone = "Time zone", "时区";
    browser_zone = "This browser’s", "此浏览器的时区";
    next_runs = "Next runs", "接下来的运行时间";
    next_runs_in(zone) = "Next runs ({zone}):", "接下来的运行时间（{zone}）：";
    next_run = "Next:", "下次：";
    time_format = "%a %-d %b %Y, %H:%M", "%Y年%-m月%-d日 %H:%M";
    invalid_schedule = "This schedule is not valid.", "此定时设置无效。";
    last_task = "Last task", "上一个任务";
    pause = "Pause", "暂停";
    resume = "Resume", "恢复";
    run_now = "Run now", "立即运行";
    remove_schedule = "Remove the schedule", "移除定时任务";
    paused_by_person = "Paused until you resume it.", "已暂停，恢复后才会继续运行。";
    paused_by_failures = "Paused, because three tasks in a row failed.", "连续三个任务失败，已暂停。";
    paused_by_error = "Paused, because its task could not be created.", "无法创建任务，已暂停。";
    blocked_by(task) = "Runs are skipped until #{task} is finished.", "在 #{task} 完成之前会跳过运行。";

    stalled_headline = "A schedule has missed a time", "有一个定时任务错过了执行时间";
    plan_headline = "A plan is ready to confirm", "有一份计划待确认";
    schedule_headline = "A schedule is paused", "有一个定时任务已暂停";
    group_headline(count) = "{count} tasks need approval to start", "{count} 个任务待批准开始";
    written_by = "Written by", "创建者：";
    start_all(count) = "Start all {count}", "全部开始（{count} 个）";
}
