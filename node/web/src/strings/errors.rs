//! Texts of error pages, and the advice below an error.

catalogue! {
    title = "That did not work", "操作未成功";
    not_found = "Not found", "未找到";
    back_to_inbox = "Back to the Inbox", "返回收件箱";
    no_such_page = "there is no such page", "没有这个页面";
    unknown_action(action) = "this page cannot do {action}: reload the page",
        "此页面不支持 {action}：请刷新页面";
    other_person(name) = "this browser is now signed in as {name}: reload the page",
        "此浏览器现在以 {name} 的身份登录：请刷新页面";
    invalid = "The input is invalid", "输入无效，请修改后重试";
    not_allowed = "You do not have permission", "你没有执行此操作的权限";
    missing = "The item was not found", "未找到所需内容";
    unsupported = "This action is not supported", "不支持此操作";
    conflict = "The current state does not allow this action", "当前状态不允许此操作";
    expired = "The request or invite has expired", "请求或邀请已失效";
    too_large = "The content is too large", "内容过大，请缩减后重试";
    busy = "The node is busy: try again later", "节点繁忙，请稍后重试";
    unavailable = "The node is unavailable: try again later", "节点暂时不可用，请稍后重试";
    no_quorum = "No majority of the machines is reachable",
        "无法连接过半数的机器，请让更多机器上线";
    unknown_outcome = "The action may or may not have been done", "无法确定操作是否已完成";
    full = "A limit was reached", "已达到容量上限";
    disk_full = "The disk is full", "磁盘已满，请释放空间";
    unexpected = "An unexpected error occurred", "发生意外错误";
    with_detail(summary, detail) = "{summary}. Details: “{detail}”", "{summary}。详情：“{detail}”";
    advice(text) = "Advice: “{text}”", "建议：“{text}”";
    check_before_retry = "Check whether it was done before you try again.", "重试之前，请先确认是否已完成。";
    reload_later = "The change was made. Reload the page in a moment.", "更改已完成。请稍后刷新页面。";
    try_again = "Try again.", "请重试。";
    reload = "Reload the page.", "请刷新页面。";
    upgrade(machine) = "Run “nexus upgrade” on {machine}.", "请在 {machine} 上运行“nexus upgrade”。";
    grant(name) = "On that machine, change the permissions of {name}.", "请在该机器上修改 {name} 的权限。";
    permissions = "Permissions", "权限";
    reopen_meeting = "Reopen the meeting, or start another.", "请重新开启该会议，或发起新会议。";
    end_meeting = "End the meeting first.", "请先结束会议。";
    join_meeting = "Join the meeting first.", "请先加入会议。";
    create_room = "Create the room", "创建该房间";
    all_tasks = "All tasks", "全部任务";
    all_agents = "All agents", "全部智能体";
    all_chats = "All rooms and direct messages", "全部房间和私信";
    all_votes = "All votes", "全部投票";
    all_principles = "All principles", "全部原则";
    all_meetings = "All meetings", "全部会议";
    all_documents = "All documents", "全部文档";
    all_projects = "All projects", "全部项目";
    all_machines = "All machines", "全部机器";
}
