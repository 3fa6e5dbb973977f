//! Texts of the pages under "More".

// The overview, and words that several of these pages use.
catalogue! {
    list_separator = ", ", "、";
    signed_in(name, machine) = "Signed in as {name} on {machine}", "已在 {machine} 上以 {name} 登录";
    done_in_a_day(count) = "{count} task done in the last 24 hours",
        "{count} tasks done in the last 24 hours", "过去 24 小时完成 {count} 个任务";
    project_count(count) = "{count} project", "{count} projects", "{count} 个项目";
    repository_count(count) = "{count} repository", "{count} repositories", "{count} 个仓库";
    grant_count(count) = "{count} grant for this machine's agents",
        "{count} grants for this machine's agents", "本机智能体有 {count} 项授权";
    request_count(count) = "{count} access request is waiting",
        "{count} access requests are waiting", "有 {count} 个访问请求待处理";
    about_usage = "Tokens and time of agents", "智能体的 token 与时长";
    about_notifications = "Browser, desktop and phone", "浏览器、桌面和手机通知";
    details = "Details", "详情";
    remove = "Remove", "移除";
    remove_named(name) = "Remove {name}", "移除 {name}";
    revoke = "Revoke", "撤销";
    expires = "Expires:", "到期时间：";
    afterwards = "Afterwards, with no expiry:", "之后长期有效：";
    unknown = "Unknown", "未知";
    period = "Period", "时间范围";
    seven_days = "7 days", "7 天";
}

// Activity. Its sentences are in `activity.rs`.
catalogue! {
    twelve_hours = "12 hours", "12 小时";
    one_day = "24 hours", "24 小时";
    all_time = "All time", "全部时间";
    topic = "Topic", "类别";
    all_topics = "All topics", "全部类别";
    with_internal = "With system events", "含系统事件";
    summary = "Summary", "摘要";
    one_task_done = "Task done", "已完成任务";
    tasks_done = "Tasks done", "已完成任务";
    in_review = "In review", "评审中";
    one_failed_check = "Failed check", "检查失败";
    failed_checks = "Failed checks", "检查失败";
    one_needs_person = "Needs a person", "需人工处理";
    need_person = "Need a person", "需人工处理";
    one_machine_left = "Machine gone offline", "离线过的机器";
    machines_left = "Machines gone offline", "离线过的机器";
    older_events = "Older events", "更早的动态";
    no_events = "Nothing happened in this period", "这段时间没有动态";
    about_events = "Changes to tasks, agents, machines and documents appear here.",
        "任务、智能体、机器和文档的变化会显示在这里。";
    show_all_time = "Show earlier activity", "查看更早的动态";
    weekdays = "Sunday Monday Tuesday Wednesday Thursday Friday Saturday",
        "星期日 星期一 星期二 星期三 星期四 星期五 星期六";
    day(weekday, date) = "{weekday}, {date}", "{date} {weekday}";
}

// Permissions.
catalogue! {
    access_requests = "Access requests", "访问请求";
    access_here(machine) = "Access to agents on {machine}", "{machine} 上智能体的访问权限";
    access_elsewhere = "Your access to other machines", "你对其他机器的访问权限";
    no_grants = "No other machine has access", "其他机器均无访问权限";
    about_grants = "People on this machine have full access. Everyone else needs a permission.",
        "本机用户拥有完整权限，其他人都需要授权。";
    phone_cannot_grant = "To grant access, use a browser on this machine.",
        "如需授予权限，请使用本机上的浏览器。";
    grant_access = "Grant access", "授予权限";
    may_read = "Read sessions", "查看会话";
    may_send = "Send prompts", "发送提示词";
    may_stop = "Stop other people's runs", "停止他人的运行";
    may_skip_approvals = "Run agents without approvals", "免审批运行智能体";
    may_approve = "Approve access requests", "批准访问请求";
    may_steer = "Steer agents and run commands", "操控智能体（可运行命令）";
    only_with(agents) = "Only with {agents}", "仅限 {agents}";
    only_in(folders) = "Only in {folders}", "仅限文件夹 {folders}";
    unbound_person = "Any machine can claim this name: use person:NAME@MACHINE.",
        "任何机器都可以冒用此名称：请使用 person:NAME@MACHINE。";
    configured = "In the settings", "来自设置";
    about_configured = "To revoke it, change agentRights in settings.json.",
        "如需撤销，请修改 settings.json 中的 agentRights。";
    no_access = "No access", "无访问权限";
    request_access = "Request access", "请求访问";
    grantee = "Grant to", "授予对象";
    duration = "Duration", "有效期";
    about_grantee = "A machine, “all”, or one person, such as person:ben@laptop",
        "一台机器、all，或一个人，例如 person:ben@laptop";
    about_duration = "For example, 2h or 7d. Leave it empty for permanent access.",
        "例如 2h 或 7d。留空则永久有效。";
    steering_warning = "Steering an agent runs commands on this machine.", "操控智能体会在本机上运行命令。";
    confirm_steering =
        "Grant steering? They can then read all sessions, run any command as the machine's owner, \
         and have their tasks and settings run without consent, including those that wait now.",
        "要授予操控权限吗？对方将能查看所有会话，以机器所有者的身份运行任意命令，\
         其任务和设置（包括正在等待的）也无需同意即可运行。";
    grant_reading = "Grant read access", "授予查看权限";
    grant_steering = "Grant steering", "授予操控权限";
    custom_permissions = "Custom permissions", "自定义权限";
    only_agents = "Only with these agents", "仅限这些智能体";
    only_folders = "Only in these folders (one per line)", "仅限这些文件夹（每行一个）";
    grant_these = "Grant these permissions", "授予这些权限";
    choose_one = "choose at least one", "请至少选择一项";
    wants_to_read(name, from, to) =
        "{name} at {from} wants to see the agents of {to} and read their sessions.",
        "{from} 上的 {name} 请求查看 {to} 上的智能体及其会话。";
    wants_to_send(name, from, to) =
        "{name} at {from} wants to send prompts to the agents of {to}, which can then read files \
         there.",
        "{from} 上的 {name} 请求向 {to} 上的智能体发送提示词，智能体随后可以读取该机器上的文件。";
    wants_to_stop(name, from, to) =
        "{name} at {from} wants to stop runs of the agents of {to}.",
        "{from} 上的 {name} 请求停止 {to} 上智能体的运行。";
    wants_to_steer(name, from, to) =
        "{name} at {from} wants to steer the agents of {to}, which run any command there.",
        "{from} 上的 {name} 请求操控 {to} 上的智能体，智能体可在该机器上运行任意命令。";
    person_on(name, machine) = "{name} on {machine}", "{machine} 上的 {name}";
    any_machine = "Any machine", "任何机器";
    withdraw_all = "Withdraw all", "全部撤销";
    confirm_withdrawing(machine) =
        "Withdraw all permissions and consent from {machine}? Its tasks here stop, and then need \
         your consent even in a sandbox. It can still read and change shared data, such as tasks, \
         until it is removed from the cluster.",
        "要撤销 {machine} 的全部权限和同意吗？它在本机的任务会停止，之后即使在沙箱中运行也需要你的同意。\
         在被移出集群之前，它仍可读取和更改任务等共享数据。";
    is_trusted = "Runs tasks as you, changes settings and pushes, without asking",
        "无需询问即可以你的身份运行任务、更改设置和推送";
    all_are_trusted = "Needs no consent, unless it is temporary or denied",
        "无需同意，临时机器和已拒绝的机器除外";
    is_denied = "Denied: its tasks need your consent even in a sandbox",
        "已拒绝：它的任务即使在沙箱中运行也需要你的同意";
    runs_in_sandbox(names) = "Runs tasks in a sandbox without asking, in {names}",
        "无需询问即可在沙箱中运行 {names} 的任务";
    has_task_consent(task) = "Has your consent for task {task}", "你已同意任务 {task}";
    gets_answers(agent, topic) = "Gets answers from {agent} in the meeting {topic}",
        "{agent} 可在会议 {topic} 中为其作答";
    has_no_permission = "Has no permission or consent of its own", "没有单独授予的权限或同意";
    has_unbound_grants = "Can also use the grants to any machine, below, until you revoke them",
        "在你撤销之前，还可以使用下方授予任何机器的权限";
    more_task_consents = "Only the first 1,000 unfinished tasks were searched for consents.",
        "仅在前 1,000 个未完成的任务中查找了同意记录。";
    allow_for_an_hour = "Allow for an hour", "允许一小时";
    always_allow(machine) = "Always allow {machine}", "始终允许 {machine}";
    deny = "Deny", "拒绝";
}

// Usage.
catalogue! {
    today = "Today", "今天";
    thirty_days = "30 days", "30 天";
    group_by = "Group by", "分组方式";
    per_session = "Session", "会话";
    per_task = "Task", "任务";
    per_machine = "Machine", "机器";
    per_model = "Model", "模型";
    per_day = "Day", "日期";
    tokens = "Tokens", "Token";
    input = "Tokens in", "输入 token";
    output = "Tokens out", "输出 token";
    cached = "Cached", "缓存命中";
    time = "Time", "时长";
    seconds(count) = "{count}s", "{count} 秒";
    minutes_and_seconds(minutes, rest) = "{minutes}m {rest}s", "{minutes} 分 {rest} 秒";
    hours_and_minutes(hours, minutes) = "{hours}h {minutes}m", "{hours} 小时 {minutes} 分";
    share = "Share", "占比";
    total = "Total", "合计";
    at_least(count) = "at least {count}", "至少 {count}";
    other_sessions = "Other sessions", "其他会话";
    first_rows(count) = "These are the first {count}. The total includes the others.",
        "仅显示前 {count} 行，合计包含其余各行。";
    not_counted(reason) = "Not counted: {reason}.", "未计入：{reason}。";
    no_usage = "No usage in this period", "这段时间没有用量";
    about_tokens = "Claude Code and Codex report tokens and time. Costs are not shown.",
        "token 与时长由 Claude Code 和 Codex 报告，不显示费用。";
}

// Projects.
catalogue! {
    find_project = "Find a project", "查找项目";
    no_projects = "No projects yet", "还没有项目";
    no_matching_projects = "No project matches", "没有匹配的项目";
    about_projects = "A project has a repository, its tasks, and the agents that work on them.",
        "项目包含一个仓库、它的任务，以及处理这些任务的智能体。";
    show_all_projects = "Show all projects", "显示全部项目";
    first_projects(count) = "These are the first {count}. Search to find the others.",
        "仅显示前 {count} 个，请搜索以查找其他项目。";
    no_such_project(name) = "there is no project {name}", "没有项目 {name}";
    repository = "Repository", "仓库";
    no_repository = "This project has no repository.", "此项目没有仓库。";
    no_tasks = "This project has no tasks.", "此项目没有任务。";
    no_agents = "No agent works in this project.", "没有智能体在此项目中工作。";
    open_board = "Open the board", "打开看板";
    files = "Files", "文件";
    notes = "Notes", "笔记";
    project_id = "Id", "标识";
    built_with = "Built with", "技术栈";
    last_change = "Last change", "最近更改";
    operations(count) = "API: {count} operation", "API: {count} operations", "API：{count} 个操作";
    related_projects = "Related projects", "相关项目";
    partly_drawn(drawn, count) =
        "{drawn} of {count} projects are drawn, the most closely related first.",
        "已绘制 {count} 个项目中关系最近的 {drawn} 个。";
    depends_on(from, to) = "{from} depends on {to}", "{from} 依赖 {to}";
    belongs_to(from, to) = "{from} belongs to {to}", "{from} 属于 {to}";
    contains(from, to) = "{from} contains {to}", "{from} 包含 {to}";
    is_related_to(from, to) = "{from} is related to {to}", "{from} 与 {to} 相关";
}

// Repositories.
catalogue! {
    no_repositories = "No repositories yet", "还没有仓库";
    about_repositories = "Add a git repository, and agents work on its tasks in workspaces of \
        their own. By default, approved tasks are checked and merged.",
        "添加 git 仓库后，智能体会在各自的工作区中处理它的任务。默认情况下，通过评审的任务会被检查并合并。";
    copying(name, size) = "Copying {name}: {size} so far.", "正在复制 {name}：已复制 {size}。";
    copying_history = "Copying the history. A large repository can take minutes.",
        "正在复制历史记录，大型仓库可能需要几分钟。";
    phone_cannot_add = "Adding a repository lets others run commands on this machine, so a phone \
        cannot do it. Run this in your clone:",
        "添加仓库会允许他人在本机上运行命令，因此不能在手机上操作。请在你的克隆中运行：";
    runs_agents(agent, count) = "runs {agent}, up to {count} at a time",
        "运行 {agent}，最多同时 {count} 个";
    keeps_copy = "keeps a copy", "保存副本";
    sandbox = "Sandbox", "沙箱";
    without_approvals = "Skips approvals", "免审批";
    no_check = "None: tasks are not checked", "无：任务不会被检查";
    approved_tasks = "After approval", "通过评审后";
    land_merge = "Merge", "合并";
    land_push = "Merge and push to origin", "合并并推送到 origin";
    land_pull_request = "Open a pull request", "创建拉取请求";
    land_branch = "Keep on the task's branch", "保留在各自的分支上";
    merge_queue = "Merge queue", "合并队列";
    empty_queue = "Empty", "空";
    and_more(count) = "and {count} more", "另有 {count} 个";
    settings = "Settings", "设置";
    settings_of(name) = "Settings for {name}", "{name} 的设置";
    more_settings = "More settings", "更多设置";
    about_adding = "Enter the path of a git clone on this machine. nexus adds the remote \
        “nexus”, and never changes your files or branches.",
        "请填写本机上一个 git 克隆的路径。nexus 会添加远程仓库“nexus”，不会更改你的文件或分支。";
    folder = "Folder", "文件夹";
    folder_example = "For example, ~/code/shop", "例如 ~/code/shop";
    no_such_folder(path) = "{path} does not exist: enter the path of a git clone on this machine",
        "{path} 不存在：请输入本机上 git 克隆的路径";
    check_example = "For example, npm test", "例如 npm test";
    name = "Name", "名称";
    branch = "Target branch", "目标分支";
    agent = "Agent", "智能体";
    agents_at_once = "Agents at a time", "同时运行的智能体";
    only_copy = "None: only keep a copy", "不运行，仅保存副本";
    default_choice = "Default", "默认";
    check_command = "Check command", "检查命令";
    container = "Container", "容器";
    setup_command = "Setup command", "准备命令";
    check_timeout = "Timeout of each command, such as 10m", "每条命令的超时时间，例如 10m";
    skip_approvals = "Let agents run any command without asking", "允许智能体无需审批即可运行任何命令";
    repository_warning = "Every machine in the cluster can read this repository, and add tasks \
        that run commands here. Outside a sandbox, or with your credentials, the code of other \
        machines runs only with your consent.",
        "集群中的每台机器都可以读取此仓库，并添加在本机运行命令的任务。\
        其他机器的代码只有在你同意后，才能在沙箱之外运行或使用你的凭据。";
    repository_approvers = "Approvers", "批准人";
    pending_settings(from, machines) = "These settings from {from} are not in force yet. They \
        wait for consent on {machines}.",
        "来自 {from} 的这些设置尚未生效，正在等待 {machines} 同意。";
    settings_await_queue(from) = "These settings from {from} apply once the merge queue is empty.",
        "来自 {from} 的这些设置将在合并队列清空后生效。";
    repository_ready(name) = "{name} is ready for tasks.", "{name} 已可接收任务。";
    open_project = "Open the project", "打开项目";
    clone_elsewhere = "Clone", "克隆";
    about_cloning = "Run this on any machine of the cluster, which then also keeps a copy:",
        "在集群中的任意机器上运行以下命令，该机器也会保存一份副本：";
    about_removing_repository = "This machine stops keeping the repository and running its tasks. \
        Your clone stays. If no other machine has it, it leaves the cluster.",
        "本机将不再保存此仓库，也不再运行它的任务。你的克隆会保留。如果其他机器都没有此仓库，它将从集群中移除。";
    removed_everywhere(name) = "Removed {name} from the cluster.", "已从集群中移除 {name}。";
    removed_here(name, machines) = "Removed {name} from this machine. It stays on {machines}.",
        "已从本机移除 {name}，它仍保留在 {machines} 上。";
    commits_kept(folder) =
        "The commits on this machine, including those of tasks, are kept in {folder}",
        "本机上的提交（包括任务的提交）保存在 {folder}";
}
