//! Texts of the shared components, and words that many pages use.

catalogue! {
    cancel = "Cancel", "取消";
    close = "Close", "关闭";
    save = "Save", "保存";
    send = "Send", "发送";
    copy = "Copy", "复制";
    more_actions = "More actions", "更多操作";
    send_keys = "Enter to send, Shift+Enter for a new line", "Enter 发送，Shift+Enter 换行";
    more_characters(count) = "Show {count} more character", "Show {count} more characters",
        "显示其余 {count} 个字符";
    start_agent = "Start an agent", "启动智能体";
    add_repository = "Add a repository", "添加仓库";
    new_task = "New task", "新建任务";
    list_separator = ", ", "、";
    details = "Details", "详情";
    remove = "Remove", "移除";
    remove_named(name) = "Remove {name}", "移除 {name}";
    revoke = "Revoke", "撤销";
    expires = "Expires:", "到期时间：";
    unknown = "Unknown", "未知";
    period = "Period", "时间范围";
    seven_days = "7 days", "7 天";
    open_board = "Open the board", "打开看板";
    seconds(count) = "{count}s", "{count} 秒";
    minutes_and_seconds(minutes, rest) = "{minutes}m {rest}s", "{minutes} 分 {rest} 秒";
    hours_and_minutes(hours, minutes) = "{hours}h {minutes}m", "{hours} 小时 {minutes} 分";
}
