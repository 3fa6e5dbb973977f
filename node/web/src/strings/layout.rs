//! Texts of the navigation, the command palette and the scripts.

catalogue! {
    inbox = "Inbox", "收件箱";
    agents = "Agents", "智能体";
    tasks = "Tasks", "任务";
    chat = "Chat", "聊天";
    docs = "Docs", "文档";
    more = "More", "更多";
    activity = "Activity", "动态";
    projects = "Projects", "项目";
    repositories = "Repositories", "仓库";
    machines = "Machines", "机器";
    more_machines(count) = "and {count} more", "另有 {count} 台";
    permissions = "Permissions", "权限";
    usage = "Usage", "用量";
    notifications = "Notifications", "通知";
    search = "Search", "搜索";
    sections = "Sections", "导航";
    skip = "Skip to the content", "跳到正文";
    on_machine(machine) = "on {machine}", "位于 {machine}";
    pause_work = "Pause all my work", "暂停我的全部工作";
    work_is_paused = "All your work is paused.", "你的全部工作已暂停。";
    about_paused_work = "Your tasks, runs, meetings and schedules wait, and messages wake none of \
        your agents.",
        "你的任务、运行、会议和定时任务都在等待，消息也不会唤醒你的智能体。";
    agents_not_stopped(names) = "nexus cannot stop these agents, which may still be working: \
        {names}.",
        "nexus 无法停止以下智能体，它们可能仍在工作：{names}。";
    machines_not_paused(names) = "These machines are offline, and pause only when they reconnect: \
        {names}.",
        "以下机器已离线，重新连接后才会暂停：{names}。";
    resume_work = "Resume", "继续";
    read_only = "Changes cannot reach the cluster right now.", "更改目前无法提交到集群。";
    outage_details = "Details", "详情";
    outage_link = "See what still works, and what to do", "查看哪些功能仍可用，以及如何处理";
    outage_messages = "Direct messages on this machine still arrive. Other messages, new tasks, \
        comments and reviews are queued.",
        "本机上的私信仍可送达。其他消息、新任务、评论和评审会排队，稍后发送。";
    stale = "This page may be out of date. Last update:", "此页面可能已过时。上次更新：";
    outdated = "This page is out of date, because it cannot be updated.",
        "此页面无法更新，内容已过时。";
    disconnected = "Not connected. Reconnecting…", "连接已断开，正在重连…";

    palette = "Command palette", "命令面板";
    palette_prompt = "Search, or type a command…", "搜索或输入命令…";
    search_everything = "Search everything", "搜索全部内容";
    shortcuts = "Keyboard shortcuts", "键盘快捷键";
    key_palette = "Search and commands", "搜索和命令";
    key_general = "General", "通用";
    key_next = "Next item", "下一项";
    key_previous = "Previous item", "上一项";
    key_open = "Open the item", "打开所选项";
    key_create = "Create or write", "新建或撰写";
    key_go = "Go to", "前往";
    key_reply = "Reply or review", "回复或评审";
    key_submit = "Submit a form", "提交表单";
    key_escape = "Leave a field or close", "退出输入框或关闭";

    link_expired = "This link has expired or was already used.", "此链接已过期或已被使用。";
    signed_out(machine) = "Sign in to nexus on {machine}", "登录 {machine} 上的 nexus";
    sign_in = "Run this in a terminal on that machine:", "请在该机器的终端中运行：";
    sign_in_phone = "For a phone:", "如需在手机上登录：";

    copied = "Copied", "已复制";
    just_now = "just now", "刚刚";
    form_gone = "The form is no longer on this page. You had typed:", "该表单已不在此页面上。你输入的内容：";
    updated = "nexus was updated. Reload the page after you have sent what you typed.",
        "nexus 已更新。请先发送已输入的内容，再刷新页面。";
    session_ended = "This browser is signed out. To sign in again, run: nexus open",
        "此浏览器已退出登录。要重新登录，请运行：nexus open";
    failed = "That did not work: reload the page.", "操作失败：请刷新页面。";
    unanswered = "nexus does not answer. What you typed is still here: send it again in a moment.",
        "nexus 没有响应。你输入的内容仍在，请稍后重新发送。";
    more_waiting = "More items are waiting in your Inbox", "收件箱中还有更多待办事项";
}
