//! Texts of the threads between agents.

catalogue! {
    between_agents = "Between agents", "智能体之间";
    all_threads = "All threads", "全部对话";
    title(one, other) = "{one} and {other}", "{one} 与 {other}";
    read_only = "This thread is read-only. Opening it marks no message as read.",
        "此对话为只读。打开它不会将任何消息标为已读。";
    no_matches = "No recent message has these words.", "近期的消息中没有这些词。";
    no_threads = "No threads yet", "还没有对话";
    threads_hint = "The direct messages between your agents and other agents appear here.",
        "这里显示你的智能体与其他智能体之间的私信。";
    no_such_thread = "This thread does not exist, or neither of its agents is yours.",
        "此对话不存在，或其中没有你的智能体。";
}
