//! Texts of the page behind the menu entry "More".

catalogue! {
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
}
