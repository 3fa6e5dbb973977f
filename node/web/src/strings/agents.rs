//! Texts of the list of agents and of an agent's page.

// The list.
catalogue! {
    title = "Agents", "智能体";
    waiting = "Waiting for you", "等你处理";
    working = "Working", "工作中";
    idle = "Idle", "空闲";
    asleep = "Asleep", "休眠";
    ended = "Ended", "已结束";
    task(id) = "Task {id}", "任务 {id}";
    token(name) = "Token {name}", "令牌 {name}";
    filter = "Filter", "筛选";
    kind = "Kind of agent", "智能体类型";
    acp_agent = "ACP agent", "ACP 智能体";
    all_kinds = "All kinds", "全部类型";
    machine = "Machine", "机器";
    all_machines = "All machines", "全部机器";
    apply = "Apply", "应用";
    older = "Show older agents", "显示更早的智能体";
    none = "No agents yet", "还没有智能体";
    none_help = "Start one here, or open Claude Code or Codex in a terminal and it appears in this \
        list.", "在这里启动一个，或在终端中打开 Claude Code 或 Codex，它就会出现在列表中。";
    unknown = "The agents are not listed yet", "智能体列表尚未载入";
    unknown_help = "This machine is slow to answer. The page keeps trying.",
        "本机响应较慢，页面会继续重试。";
    no_match = "No agents match", "没有匹配的智能体";
    no_match_help = "The filter looks at the names, titles, branches and folders of recent agents.",
        "筛选范围是最近的智能体的名称、标题、分支和文件夹。";
    clear_filters = "Clear filters", "清除筛选";
    search_sessions = "Search all sessions", "搜索全部会话";
    not_permitted(machine) = "You do not have permission to see the sessions on {machine}.",
        "你没有查看 {machine} 上会话的权限。";
    unprompted(name, machine) =
        "{name} is open on {machine}, but gets no messages yet. Type a first prompt there.",
        "{name} 已在 {machine} 上打开，但还收不到消息。请先在那里输入一条提示词。";
    request_access = "Request access", "申请权限";
    unreachable(machine) = "{machine} is not responding, so its sessions may be missing.",
        "{machine} 没有响应，其会话可能未列出。";
    unreachable_cached(machine) = "{machine} is not responding. Its sessions were last listed:",
        "{machine} 没有响应。上次获取其会话的时间：";
}

// Starting an agent.
catalogue! {
    start = "Start", "启动";
    agent = "Agent", "智能体";
    profile(name) = "Profile {name}", "配置档 {name}";
    agent_on(agent, machine) = "{agent} on {machine}", "{machine} 上的 {agent}";
    prompt = "What should it do?", "要它做什么？";
    folder = "Folder", "文件夹";
    folder_example = "~/projects/shop", "~/projects/shop";
    allowed = "Allowed without approval", "无需审批即可";
    may_read = "Read only", "仅读取";
    may_edit = "Edit files in the folder", "编辑文件夹中的文件";
    may_all = "Everything", "执行任何操作";
    nothing_to_start = "No machine that you may use has a coding agent, such as Codex. Install \
        one, then connect it:",
        "你可以使用的机器上都没有 Codex 等编程智能体。请先安装一个，然后连接：";
    request_other_machine = "Request access to another machine", "申请使用其他机器";
}

// The transcript.
catalogue! {
    no_such_agent = "there is no such agent", "没有这个智能体";
    no_transcript = "The transcript is not available", "无法显示会话记录";
    no_session = "No session was found for this agent. This page shows your direct messages.",
        "未找到此智能体的会话，这里显示你们的私信。";
    cannot_approve(machine) = "This agent waits for an approval. To answer it here, you need \
        permission to control the agents on {machine}.",
        "此智能体正在等待审批。要在这里处理，你需要控制 {machine} 上智能体的权限。";
    approval_needed = "Approval needed", "需要审批";
    answer_needed = "Answer needed", "需要回答";
    earlier = "Show earlier turns", "显示更早的内容";
    later = "Show later turns", "显示之后的内容";
    latest = "Go to the latest turn", "跳到最新内容";
    whole_message(count) = "Show the whole message ({count} more character)",
        "Show the whole message ({count} more characters)", "显示完整消息（另有 {count} 个字符）";
    rest_of_prompt = "Show more", "显示更多";
    note_sent = "Note, not read yet", "留言，未读";
    note_read = "Note, read", "留言，已读";
    note_failed = "Not delivered", "未送达";
    note_first_line = "Note, first line", "留言的第一行";
    notice = "Notification from nexus", "来自 nexus 的通知";
    notice_own = "The agent was notified of your note", "已通知智能体查看你的留言";
    notice_from(name, text) = "Message from {name}: {text}", "来自 {name} 的消息：{text}";
    notice_several(count) = "{count} new messages", "{count} 条新消息";
    queued = "Queued", "排队中";
    stopped = "Stopped", "已停止";
    run_paused = "Paused", "已暂停";
    run_in_progress = "Run in progress", "正在运行";
    run_failed = "The run failed", "运行失败";
    run_log = "Run log", "运行日志";
    replaced = "A new session was started, because the old one could not be resumed.",
        "原会话无法继续，因此已开始新的会话。";
    tokens(input, output) = "Last turn: {input} tokens in, {output} out",
        "上一轮 token：输入 {input}，输出 {output}";
    cost(dollars) = "Session cost: ${dollars}", "会话累计：{dollars} 美元";
}

// Tool calls.
catalogue! {
    command = "Run", "运行";
    edit = "Edit", "编辑";
    read = "Read", "读取";
    search = "Search", "搜索";
    sent_to(name) = "Sent to {name}:", "已发送给 {name}：";
    replied = "Replied:", "已回复：";
    not_sent = "Not sent:", "未发送：";
    posted = "Posted in the chat:", "已发到聊天：";
    posted_in(room) = "Posted in {room}:", "已发到 {room}：";
    read_mail = "Read its direct messages", "读取了私信";
    read_chat = "Read the chat", "读取了聊天消息";
    listed_agents = "Listed the agents", "查看了智能体列表";
    used_board = "Task board", "任务看板";
    used_room = "Chat room", "聊天房间";
    joined_room = "Joined a chat room", "加入了聊天房间";
    updated_profile = "Updated its profile", "更新了自己的资料";
    nexus_tool(name) = "nexus: {name}", "nexus：{name}";
    failed = "Failed", "失败";
    exit_code(code) = "Exit code {code}", "退出码 {code}";
    details = "Show the details", "显示详情";
    output = "Output", "输出";
    no_output = "No output", "没有输出";
    shortened = "This call is too large to show in full.", "此调用过大，未完整显示。";
}

// The composer and the actions.
catalogue! {
    message(name) = "Message {name}", "给 {name} 发消息";
    as_instruction = "Arrives as an instruction.", "将作为指令送达。";
    as_note = "Arrives as a note.", "将作为留言送达。";
    is_open = "The agent takes instructions only in its terminal.", "此智能体只接受终端里的指令。";
    note_help = "The agent reads it as information, not as an instruction.",
        "智能体会把它当作信息，而不是指令。";
    take_over = "Take over from the terminal", "从终端接管";
    closes_terminal = "Sending closes the agent in its terminal.", "发送后将关闭终端中的智能体。";
    not_resumable = "This session cannot be resumed, so a new one starts with its last messages.",
        "此会话无法继续，将带上最后几条消息开始新的会话。";
    resumes = "Sending resumes the agent.", "发送后智能体将继续运行。";
    without_approvals = "Skip approvals", "跳过审批";
    after_this_run = "Send after this run", "本次运行结束后发送";
    expect_reply = "Expect a reply", "需要回复";
    direct_messages = "Direct messages", "私信";
    stop = "Stop", "停止";
    fork = "Fork", "分叉";
    fork_title = "Fork this session", "分叉此会话";
    fork_help = "Start a new agent in the same folder, with a copy of this history. The original \
        session does not change.", "在同一个文件夹中启动新的智能体，并带上这段历史的副本。原会话不受影响。";
    move_title = "Move to another machine", "迁移到其他机器";
    move_help = "The session moves with its branch and uncommitted changes. The original becomes \
        read-only.", "会话将连同分支和未提交的更改一起迁移，原会话变为只读。";
    copy_help = "For a backup instead, keep a copy. The copy is updated after each turn, and you \
        can resume from it if the agent's machine fails.",
        "如果只需备份，可以保留副本。副本在每轮之后更新，智能体所在的机器故障时可以从副本继续。";
    move_folder = "Folder (empty for the same path)", "文件夹（留空则使用相同路径）";
    move_button = "Move", "迁移";
    keep_copy = "Keep a copy there", "在那里保留副本";
    copied(machine) = "{machine} has a copy, and gets a new one after each turn.",
        "{machine} 已有副本，并会在每轮之后更新。";
    copy_here(title) = "This machine has a copy of “{title}”, last updated:",
        "本机有“{title}”的副本，最后更新于：";
    resume_copy = "Resume from the copy", "从副本继续";
    moved_to(machine) = "This session has moved to {machine}.", "此会话已迁移到 {machine}。";
    not_moved(what) = "Not moved: {what}", "未迁移：{what}";
    move_note(machine, note) = "On {machine}: {note}", "在 {machine} 上：{note}";
    not_resumed(reason) = "Not all work was resumed: {reason}", "部分工作未能继续：{reason}";
}

// The changes in an agent's folder.
catalogue! {
    changes = "Changes", "更改";
    changed_files(count) = "{count} file changed since the last commit",
        "{count} files changed since the last commit", "自上次提交以来更改了 {count} 个文件";
    no_changes = "No uncommitted changes", "没有未提交的更改";
    no_changes_help = "The agent's folder matches its last commit.", "智能体的文件夹与上次提交一致。";
    open_task = "Open the task", "打开任务";
    back_to_agent = "Back to the agent", "返回智能体";
    diff_truncated = "The diff is too large to show in full. Run “git diff” in the folder for the \
        rest.", "差异过大，未完整显示。请在该文件夹中运行“git diff”查看其余部分。";
}
