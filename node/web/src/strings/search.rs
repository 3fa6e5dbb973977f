//! Texts of the search page.

catalogue! {
    title = "Search", "搜索";
    prompt = "Search tasks, chat, docs and sessions", "搜索任务、聊天、文档和会话";
    only_with(name) = "Only your direct messages with {name}.", "仅限你与 {name} 的私信。";
    only_room = "Only the messages of this conversation.", "仅限此对话中的消息。";
    filters = "Kinds of results", "结果类型";
    all = "All", "全部";
    tasks = "Tasks", "任务";
    chat = "Chat", "聊天";
    decisions = "Decisions", "决定";
    documents = "Docs", "文档";
    projects = "Projects", "项目";
    sessions = "Sessions", "会话";
    task = "Task", "任务";
    decision = "Decision", "决定";
    document = "Document", "文档";
    project = "Project", "项目";
    session = "Session", "会话";
    global_chat = "Global chat", "全局聊天";
    untitled = "Untitled", "无标题";
    start_title = "Search everything", "搜索全部内容";
    start_explanation =
        "Find tasks, messages, documents, and what agents said or ran on any machine. Put a \
         phrase in quotes.",
        "查找任务、消息、文档，以及智能体在任意机器上说过的话和运行过的命令。用引号可搜索短语。";
    show_results = "Show results", "显示结果";
    count(count) = "{count} result", "{count} results", "{count} 条结果";
    best(count) = "The best {count} results", "最相关的 {count} 条结果";
    partial_matches = "Nothing matches every word, so these are partial matches.",
        "没有匹配所有词的结果，以下是部分匹配的结果。";
    partial_match = "Partial match", "部分匹配";
    show_more = "Show more results", "显示更多结果";
    nothing_title(words) = "No results for “{words}”", "没有找到“{words}”";
    nothing_explanation =
        "Check the spelling, or try other words. Other people's direct messages are not searched.",
        "请检查拼写，或尝试其他的词。他人的私信不在搜索范围内。";
    direct_message = "Direct message", "私信";
    search_all_kinds = "Search all kinds", "搜索所有类型";
    change_words = "Change the search", "修改搜索词";
    search_again = "Search again", "重新搜索";
    indexing(machine, percent) =
        "{machine} is building its search index ({percent}%), so results are incomplete.",
        "{machine} 正在建立搜索索引（{percent}%），结果尚不完整。";
    progress = "Progress of the search index", "搜索索引进度";
    offline(machine) = "{machine} did not respond, so its sessions were not searched.",
        "{machine} 没有响应，未搜索其会话。";
    refused(machine) = "You have no permission to search the sessions of {machine}.",
        "你没有搜索 {machine} 上会话的权限。";
    permissions = "Permissions", "权限";
    outdated(machine) = "Upgrade nexus on {machine} to search its sessions.",
        "升级 {machine} 上的 nexus 后才能搜索其会话。";
    unreadable(machine) = "Some sessions on {machine} cannot be read.",
        "{machine} 上的部分会话无法读取。";
    failed(machine) = "The search failed on {machine}.", "{machine} 上的搜索失败。";
}
