//! Texts of the Usage page.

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
    share = "Share", "占比";
    total = "Total", "合计";
    at_least(count) = "at least {count}", "至少 {count}";
    other_sessions = "Other sessions", "其他会话";
    first_rows(count) = "These are the first {count}. The total includes the others.",
        "仅显示前 {count} 行，合计包含其余各行。";
    not_counted(reason) = "Not counted: {reason}.", "未计入：{reason}。";
    deleted_sessions = "Deleted sessions are not counted. Grouping by task keeps those of tasks.",
        "已删除的会话不计入。按任务分组时，任务的会话仍会计入。";
    unrecorded_tokens =
        "Some tokens are not recorded, such as those of Cursor, so the total may be too low.",
        "部分 token 没有记录（例如 Cursor 的用量），因此合计可能偏低。";
    no_usage = "No usage in this period", "这段时间没有用量";
    about_tokens = "Claude Code and Codex report tokens and time. Costs are not shown.",
        "token 与时长由 Claude Code 和 Codex 报告，不显示费用。";
}
