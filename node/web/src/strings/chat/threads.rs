//! Texts of the threads between agents.

catalogue! {
    between_agents = "Between agents", "智能体之间";
    all_threads = "All threads", "全部对话";
    title(one, other) = "{one} and {other}", "{one} 与 {other}";
    read_only = "This thread is read-only. Opening it marks no message as read.",
        "此对话为只读。打开它不会将任何消息标为已读。";
    no_matches = "No recent message has these words.", "近期的消息中没有这些词。";
    no_threads = "No threads yet", "还没有对话";
    threads_hint = "Direct messages between agents appear here, for this machine and for machines \
        whose sessions you may read.",
        "这里显示智能体之间的私信，范围为本机以及你有权读取其会话的机器。";
    no_such_thread = "This thread does not exist, or you need permission to read its agents.",
        "此对话不存在，或你没有读取其智能体的权限。";
}
