//! Texts of the Activity page.

// The filters and the summary.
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

// The sentences of the feed.
catalogue! {
    chat_and_docs = "Chat and docs", "聊天和文档";

    task(id) = "Task {id}", "任务 {id}";
    task_with_title(id, title) = "Task {id} “{title}”", "任务 {id}「{title}」";
    task_created(task) = "{task} was created", "{task}已创建";
    task_confirmed(task) = "{task} was approved to start", "{task}已获准开始";
    task_started(task) = "{task} was started", "{task}已开始";
    task_released(task) = "{task} went back to the queue", "{task}已退回队列";
    task_submitted(task) = "{task} was submitted for review", "{task}已提交评审";
    task_answered(task) = "{task}: the agent answered", "{task}：智能体给出了答复";
    task_asked(task) = "{task}: the agent asked a question", "{task}：智能体提出了问题";
    task_given_up(task) = "{task}: the agent gave up", "{task}：智能体放弃了任务";
    task_replied(task) = "{task}: the agent got a reply", "{task}：智能体收到了回复";
    task_resumed(task) = "{task}: the work was resumed", "{task}：工作已恢复";
    task_returned(task) = "{task}: changes were requested", "{task}：已要求修改";
    plan_proposed(task) = "{task}: the agent proposed a plan", "{task}：智能体提出了计划";
    plan_confirmed(task) = "{task}: the plan was confirmed", "{task}：计划已确认";
    answers_combined(task) = "{task}: the answers were combined", "{task}：答复已汇总";
    task_approved(task) = "{task} was approved", "{task}已通过评审";
    task_escalated(task) = "{task} needs a person", "{task}需人工处理";
    task_cancelled(task) = "{task} was cancelled", "{task}已取消";
    task_purged(task) = "{task} was purged", "{task}已清除";
    task_reopened(task) = "{task} was reopened", "{task}已重新打开";
    dependencies_changed(task) = "{task}: the dependencies were changed",
        "{task}：依赖已更改";
    schedule_removed(task) = "{task}: the schedule was removed", "{task}：定时计划已移除";
    task_check_failed(task) = "{task} failed its check", "{task}未通过检查";
    task_interrupted(task) = "{task} was interrupted", "{task}被中断";
    task_conflicted(task) = "{task} has a merge conflict", "{task}存在合并冲突";
    task_landed(task) = "{task} passed the merge queue", "{task}已通过合并队列";
    task_finished(task) = "{task} is done", "{task}已完成";
    task_failed(task) = "{task} failed", "{task}已失败";
    task_moved(task, machine) = "{task} moved to {machine}", "{task}已转移到 {machine}";
    token_limit_changed = "A daily token limit was changed", "每日 token 上限已更改";
    worker_changed(project) = "A worker of {project} was changed", "{project} 的工作机器设置已更改";
    repository_set_up(name, machine) = "The repository {name} was set up on {machine}",
        "仓库 {name} 已在 {machine} 上完成设置";
    repository_cloned(name, machine) = "The repository {name} has a clone on {machine}",
        "仓库 {name} 在 {machine} 上有一个克隆";
    removed_machine = "a removed machine", "已移除的机器";
    starts_agents(count) = "starts {count} agent at a time",
        "starts up to {count} agents at a time", "最多同时启动 {count} 个智能体";
    repository_removed(name) = "The repository {name} was removed from a machine",
        "仓库 {name} 已从一台机器上移除";
    commits_rescued(name) = "Commits of the repository {name} were saved to a rescued branch",
        "仓库 {name} 的提交已保存到 rescued 分支";
    rescued_branch_deleted(name) = "A rescued branch of the repository {name} was deleted",
        "仓库 {name} 的一个 rescued 分支已删除";

    profile_saved(name) = "The profile {name} was saved", "配置档 {name} 已保存";
    profile_removed(name) = "The profile {name} was removed", "配置档 {name} 已移除";
    profile_trusted(name) = "The profile {name} was trusted", "配置档 {name} 已获信任";
    permission_granted(name) = "{name} was granted a permission", "已向 {name} 授予权限";
    permission_revoked(name) = "The permissions of {name} were revoked", "{name} 的权限已撤销";
    permission_expired(name) = "A permission of {name} expired", "{name} 的权限已过期";
    approval_asked(tool) = "An agent asked for approval to use {tool}", "智能体请求批准使用 {tool}";
    approval_answered(tool) = "A request to use {tool} was answered", "使用 {tool} 的请求已答复";
    approval_expired(tool) = "A request to use {tool} expired", "使用 {tool} 的请求已过期";
    agent_moved = "An agent changed its machine", "智能体更换了机器";
    run_started = "A run started", "一次运行已开始";
    run_ended = "A run ended", "一次运行已结束";
    run_failed = "A run failed", "一次运行失败";
    session_moving = "The move of a session began", "会话开始转移";
    session_stayed = "The move of a session failed, and it went back",
        "会话转移失败，已退回原机器";

    authority_replaced = "The certificate authority was replaced", "证书颁发机构已更换";
    cluster_created = "The cluster was created", "集群已创建";
    quota_changed = "The storage quota was changed", "存储配额已更改";
    cluster_recovered = "The cluster was recovered", "集群已恢复";
    cluster_restored = "The cluster was restored from a backup", "集群已从备份还原";
    timing_changed = "The network timing was changed", "网络时序设置已更改";
    format_upgraded = "The data format was upgraded", "数据格式已升级";
    token_created(name) = "The agent token {name} was created", "智能体令牌 {name} 已创建";
    token_expired(name) = "The agent token {name} expired", "智能体令牌 {name} 已过期";
    token_revoked(name) = "The agent token {name} was revoked", "智能体令牌 {name} 已撤销";
    invite_blocked(id) = "The invite {id} was blocked", "邀请 {id} 已被封禁";
    invite_created(id) = "The invite {id} was created", "邀请 {id} 已创建";
    invite_revoked(id) = "The invite {id} was revoked", "邀请 {id} 已撤销";
    machine_demoted(name) = "{name} stopped counting towards the majority", "{name} 不再计入多数";
    machine_expired(name) = "{name} was removed after being offline for too long",
        "{name} 因离线时间过长已被移除";
    machine_joined(name) = "{name} joined the cluster", "{name} 已加入集群";
    machine_offline(name) = "{name} went offline", "{name} 已离线";
    machine_online(name) = "{name} is back online", "{name} 已重新上线";
    machine_promoted(name) = "{name} began to count towards the majority", "{name} 开始计入多数";
    machine_away(name) = "{name} asked to take the vote on a trip", "{name} 请求带着投票权外出";
    machine_back(name) = "The trip of {name} ended", "{name} 的外出已结束";
    machine_removed(name) = "{name} was removed from the cluster", "{name} 已从集群中移除";
    machine_admits(name) = "{name} can admit other machines", "{name} 可以接纳其他机器";
    machine_asleep(name) = "{name} went to sleep or was stopped", "{name} 已休眠或停止";

    document_deleted(title) = "The document “{title}” was deleted", "文档“{title}”已删除";
    document_saved(title) = "The document “{title}” was saved", "文档“{title}”已保存";
    chat_cleared = "The global chat was cleared", "全局聊天已清空";
    messages_deleted = "Old messages were deleted", "旧消息已删除";
    cleanup_started = "A cleanup of expired data was started", "已开始清理过期数据";
    retention_changed = "The retention periods were changed", "保留期限已更改";
    meeting_archived(name) = "“{name}” was archived", "“{name}”已归档";
    meeting_ended(name) = "“{name}” has ended", "“{name}”已结束";
    meeting_joined(name) = "A member joined “{name}”", "有成员加入“{name}”";
    meeting_left(name) = "A member left “{name}”", "有成员离开“{name}”";
    meeting_invited(name) = "Members were invited to “{name}”", "已邀请成员加入“{name}”";
    meeting_member_removed(name) = "A member was removed from “{name}”", "有成员被移出“{name}”";
    meeting_deleted(name) = "The meeting “{name}” was deleted", "会议“{name}”已删除";
    meeting_reopened(name) = "“{name}” was reopened", "“{name}”已重新开启";
    meeting_seat_taken(name) = "A member took the user’s seat in “{name}”",
        "有成员在“{name}”中担任用户席位";
    meeting_started(name) = "“{name}” was opened in Chat", "“{name}”已在聊天中开启";
    principle_adopted = "A principle was adopted", "已采纳一条原则";
    principle_retired = "A principle was retired", "已停用一条原则";
    file_uploaded(project) = "A file was uploaded to {project}", "已向 {project} 上传文件";
    file_deleted(project) = "A file was deleted from {project}", "已从 {project} 删除文件";
    project_deleted(project) = "The project {project} was deleted", "项目 {project} 已删除";
    project_renamed(project) = "A project was renamed to {project}", "项目已更名为 {project}";
    project_saved(project) = "The project {project} was saved", "项目 {project} 已保存";
    loop_protection_changed(room) = "Loop protection was changed in “{room}”",
        "“{room}”的循环保护已更改";
    strategy_saved = "The strategy was saved", "策略已保存";
}
