//! Texts of the Inbox, of approval requests, and of browser notifications.

catalogue! {
    title = "Inbox", "收件箱";
    since_visit = "Since your last summary", "自上次摘要以来";
    so_far = "All tasks so far", "迄今的全部任务";
    finished = "Finished", "已完成";
    failed = "Failed", "失败";
    tokens = "Tokens", "Token 用量";
    work_time = "Work time", "工作时长";
    more_failovers = "See the earlier interruptions", "查看更早的中断";
    more_finished(count) = "and {count} more", "另有 {count} 个";
    approval(name) = "{name} needs approval", "{name} 请求审批";
    question(name) = "{name} has a question", "{name} 有一个问题";
    answered(name) = "{name} has answered", "{name} 已回答";
    may_be_unfinished = "A task may be unfinished", "有任务可能未完成";
    gave_up(name) = "{name} gave up", "{name} 已放弃";
    worker_paused(name) = "{name} cannot start tasks", "{name} 无法开始任务";
    action_refused = "A queued change was not applied", "排队的更改未能生效";
    change_saved(from) = "The upgrade could not apply a change from {from}", "升级时未能应用 {from} 的一项更改";
    change_saved_hint = "It was made just before the upgrade. Repeat it if it still applies.",
        "此更改发生在升级之前。如果仍然需要，请重新操作。";
    queued = "Queued. It is applied once a majority of the machines is reachable.",
        "已排队。多数机器可连接后即会生效。";
    queued_count(count) = "{count} change waits on this machine",
        "{count} changes wait on this machine", "本机有 {count} 项更改在等待";
    answer_queued = "Answered. Your answer is queued until a majority is reachable.",
        "已答复。你的答复已排队，等待多数机器可连接。";
    queued_add = "Add a task", "添加任务";
    queued_comment(task) = "Comment on task {task}", "评论任务 {task}";
    queued_reply(task) = "Reply to task {task}", "回复任务 {task}";
    queued_approval(commit, task) = "Approve commit {commit} of task {task}",
        "批准任务 {task} 的提交 {commit}";
    queued_message(name) = "Send a message to {name}", "给 {name} 发消息";
    queued_answer(message) = "Answer message {message}", "回复消息 {message}";
    queued_meeting_post(meeting) = "Post in meeting {meeting}", "在会议 {meeting} 中发言";
    queued_post = "Post in the global chat", "在全局聊天中发言";
    discard_action = "Discard", "丢弃";
    discard_question = "Discard this change and its text?", "丢弃此更改及其文本？";
    cluster_problem = "The machines have different data", "各机器的数据不一致";
    worker_resumes = "It resumes by itself once this is fixed.", "问题解决后会自动恢复。";
    repository_alert(name) = "Repository {name} needs attention", "仓库 {name} 需要处理";
    storage_nearly_full = "Storage is nearly full", "存储空间即将用尽";
    dismiss = "Dismiss", "忽略";
    open_repositories = "Open the repositories", "查看仓库";
    approve_several = "Approve several", "批量批准";
    approve_several_text = "Select the tasks that you have reviewed.", "请选择你已评审的任务。";
    approve_selected = "Approve selected tasks", "批准所选任务";
    retry_all = "Retry all", "全部重试";
    none_selected = "select at least one task", "请至少选择一个任务";
    not_approved(tasks) = "any other selected tasks were approved, but not these: {tasks}",
        "以下任务未获批准（其余所选任务已批准）：{tasks}";
    escalation = "Needs a person", "需人工处理";
    confirmation = "Needs approval to start", "开始前需要批准";
    access_request(name) = "{name} requests access", "{name} 请求访问权限";
    access_read = "To see agents and read their sessions", "查看智能体并读取其会话";
    access_send = "To send prompts to agents in all folders, read-only",
        "以只读方式向所有文件夹中的智能体发送提示词";
    access_send_in(folder) = "To send prompts to agents that may edit files in {folder}",
        "向智能体发送提示词，智能体可编辑 {folder} 中的文件";
    access_stop = "To stop the runs of agents", "停止智能体的运行";
    access_steer = "To start and control agents", "启动并控制智能体";
    review = "Ready for review", "等待评审";
    vote = "Vote", "投票";
    draft = "Draft for your opinion", "草案等待你的意见";
    message(name) = "Message from {name}", "来自 {name} 的消息";
    assignment = "Assigned to you", "已分配给你";
    high_risk = "High risk", "高风险";
    show_item = "Show", "显示";
    open_agent = "Open the transcript", "查看对话记录";
    mark_read = "Mark as read", "标为已读";
    more_messages(count) = "{count} earlier unread message is not listed.",
        "{count} earlier unread messages are not listed.", "另有 {count} 条更早的未读消息未列出。";
    open_chat = "Open Chat", "打开聊天";
    mark_all_read = "Mark messages as read", "将消息全部标为已读";
    more_tasks = "There are too many open tasks for the Inbox, so more of them may need you.",
        "未完成的任务过多，收件箱无法全部列出，可能还有其他任务需要你处理。";
    enable_alerts = "Turn on notifications", "开启通知";

    empty = "Nothing needs you", "没有待办事项";
    empty_text = "Approvals, reviews and messages appear here as soon as they wait for you.",
        "需要你处理的审批、评审和消息会显示在这里。";
    see_activity = "See what happened", "查看动态";
    welcome = "Welcome to nexus", "欢迎使用 nexus";
    welcome_text = "This Inbox collects what your agents need from you. Begin with one of these.",
        "收件箱会汇总智能体需要你处理的事项。请从下面任选一步开始。";
    start_agent_text = "Give Claude Code or Codex a prompt on any machine, and watch it work.",
        "在任意机器上向 Claude Code 或 Codex 发出指令，并查看其工作过程。";
    add_repository_text = "Let agents work on tasks in your repository. You review and merge.",
        "让智能体在你的仓库中完成任务，由你评审并合并。";
    add_machine_text = "Add a second machine, so that tasks continue while this one sleeps.",
        "添加第二台机器，本机休眠时任务仍可继续。";
    start_meeting_text = "Ask several agents a question, and get one decision.",
        "向多个智能体提出问题，得到一个决定。";
    new_task_text = "Describe a change, and review the result.", "描述一项改动，然后评审结果。";
    step_done = "Done", "已完成";
    demo_text = "To watch a conversation and a failover with scripted agents, run:",
        "要观看脚本智能体演示对话和故障转移，请运行：";
    recently_answered = "Recently answered", "最近处理的请求";

    consent(from) = "{from} asks for consent:", "{from} 请求你同意：";
    consent_task(from, machines) = "Run this task from {from} on {machines}? It spends your \
        tokens, and can read the credentials that you pass in. Without a sandbox, it runs commands \
        as you.",
        "要在 {machines} 上运行来自 {from} 的这项任务吗？它会消耗你的 token，并能读取你传入的凭据。\
        没有沙箱时，它会以你的身份运行命令。";
    consent_push(from, machines) = "This task was approved by {from}. Push it to origin with your \
        credentials on {machines}? Without a sandbox, the check also runs its code as you.",
        "此任务已由 {from} 批准。要使用你在 {machines} 上的凭据将其推送到 origin 吗？\
        没有沙箱时，检查还会以你的身份运行其代码。";
    consent_settings(from, machines) = "Use these repository settings from {from} on {machines}?",
        "要在 {machines} 上使用来自 {from} 的这些仓库设置吗？";
    consent_head(from, machines) = "The target branch has new commits from {from}. May {machines} \
        run their code as you, and push them if tasks land on origin?",
        "目标分支有来自 {from} 的新提交。是否允许 {machines} 以你的身份运行其代码，\
        并在任务需合入 origin 时推送这些提交？";
    consent_original = "Original text", "原文";
    consent_once = "Consent once", "仅同意这一次";
    consent_always(from) = "Always for {from}", "始终同意 {from}";
    consent_always_text(from) = "“Always” lets {from} run tasks and push as you, on all your \
        machines, until you run nexus access deny.",
        "选择“始终同意”后，{from} 可以在你的所有机器上以你的身份运行任务和推送，\
        直到你运行 nexus access deny。";
    consent_decline = "Decline", "拒绝";

    tool = "Tool", "工具";
    command = "Command", "命令";
    agent_reason = "Agent's reason", "智能体的理由";
    unavailable = "The details are too large or unavailable. Approve in the agent's own terminal.",
        "详情过大或无法获取。请在智能体自己的终端中批准。";
    allow = "Allow", "允许";
    allow_session = "Allow for this session", "本次会话内允许";
    allow_repository = "Always allow in this repository", "在此仓库中始终允许";
    allow_repository_text = "Also allows this command, with any further arguments, in all its \
                             tasks",
        "在此仓库的所有任务中同样允许此命令（可带更多参数）";
    allow_session_text = "Also allows the same command, or edits of the same files, from now on",
        "在本次会话中同样允许相同的命令或对相同文件的修改";
    deny = "Deny", "拒绝";
    deny_with_reason = "Deny with a reason", "拒绝并说明原因";
    reason = "What should the agent do instead? (optional)", "希望智能体改为怎么做？（可选）";
    answer = "Answer", "回答";
    refuse = "Refuse to answer", "拒绝回答";
    own_answer = "Or your own answer", "或输入你自己的回答";
}
