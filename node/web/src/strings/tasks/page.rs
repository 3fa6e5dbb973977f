//! Texts of a task's page: its transcript, its message box and its images.

catalogue! {
    start = "Start", "开始";
    part_of = "Part of", "所属任务";
    scheduled_by = "Scheduled by", "来自定时任务";
    next_for_you = "Next for you", "下一个待你处理";
    continued_after_outage(from, task, to) = "{from} went offline; task {task} continued on {to}",
        "{from} 已离线；任务 {task} 已在 {to} 上继续";
    continued_after_sleep(from, task, to) = "{from} went to sleep; task {task} continued on {to}",
        "{from} 已休眠；任务 {task} 已在 {to} 上继续";
    decided_in = "Decided in", "决定来源";
    priority = "Priority", "优先级";
    key = "Key", "唯一键";
    reverted = "Reverted", "已撤销";
    reverted_by(task) = "Task {task} reverts this change.", "任务 {task} 撤销了此改动。";
    open_task = "Open the task", "打开任务";
    pull_hint = "To update your clone, run:", "要更新你的克隆，请运行：";

    stop = "Stop", "停止";
    stop_title = "Stop the agent", "停止智能体";
    stop_effect = "The agent stops now, and its changes so far are kept. The task then waits in \
        the Inbox until you try again or cancel it.",
        "智能体将立即停止，已有的改动都会保留。任务随后在收件箱中等待，直到你重试或取消。";
    stop_is_outdated = "nothing was stopped, because the task has changed since this page was \
        shown", "未停止：任务在此页面显示之后已有变化";
    agent_is_not_running = "nothing was stopped, because the agent is not running right now: \
        nexus may be preparing the workspace or checking the result",
        "未停止：智能体目前没有在运行，可能正在准备工作区或检查成果";
    revert = "Revert", "撤销";
    revert_title = "Revert the task", "撤销任务";
    revert_effect(branch) = "A new task undoes this change on {branch}. It goes to the merge \
        queue with your approval, without another review.",
        "将创建一个新任务，在 {branch} 上撤销此改动。新任务视为已获你批准，不再评审，直接进入合并队列。";

    transcript = "Transcript", "对话记录";
    task_prompt = "nexus sent the task to the agent", "nexus 已将任务发送给智能体";
    no_transcript = "No transcript is available yet.", "暂无对话记录。";
    transcript_not_allowed(machine) =
        "You need permission to read the sessions on {machine}.",
        "你需要获得权限才能读取 {machine} 上的会话。";
    request_access = "Request access", "申请权限";
    transcript_unavailable(machine) = "The transcript cannot be read from {machine} right now.",
        "目前无法从 {machine} 读取对话记录。";
    needs_reply = "Needs a reply", "待回复";
    agent_asks = "The agent has a question", "智能体有一个问题";
    agent_answered = "The agent's answer", "智能体的回答";
    agent_gave_up = "The agent gave up", "智能体已放弃";

    message_prompt = "Message the agent…", "给智能体发消息…";
    changes_prompt = "Describe what should change…", "描述需要修改的内容…";
    comment_only = "Comment only", "仅评论";
    plan_again = "Plan again", "重新规划";
    send_and_retry = "Send and try again", "发送并重试";
    comment_effect = "Adds a comment to the history.", "在历史记录中添加一条评论。";
    subtasks_effect = "Adds a comment to each open subtask too.", "评论也会添加到每个未完成的子任务。";
    before_start_effect = "The agent reads this when it starts.", "智能体开始工作时会读到这条消息。";
    working_effect = "The agent gets this by its next turn.", "智能体最迟会在下一轮收到这条消息。";
    late_images_effect = "Images follow when its turn ends.", "图片将在本轮结束后送达。";
    reply_effect = "The agent continues with your reply.", "智能体将根据你的回复继续工作。";
    changes_effect = "Returns the task, with your line comments.", "退回任务，并附上你的行内评论。";
    plan_effect = "The agent replaces this plan with a new one.", "智能体将用新计划替换当前计划。";
    retry_effect = "An agent tries again with your message.", "智能体将根据你的消息重试。";

    attach_image = "Attach an image", "添加图片";
    remove_image = "Remove this image", "移除这张图片";
    uploading = "Uploading the image…", "正在上传图片…";
    upload_failed = "The message was not sent, because an image could not be uploaded.",
        "图片上传失败，消息未发送。";
    not_an_image = "This file cannot be attached: use a PNG, JPEG, GIF or WebP image.",
        "无法添加此文件：请使用 PNG、JPEG、GIF 或 WebP 图片。";
    image_too_large = "This image exceeds the limit of 3 MiB: crop it or scale it down.",
        "图片超过 3 MiB 的上限：请裁剪或缩小。";
    too_many_images(limit) =
        "A task takes at most {limit} images between two submissions: remove some.",
        "两次提交之间最多可添加 {limit} 张图片：请移除一些。";
}
