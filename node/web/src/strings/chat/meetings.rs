//! Texts of moderated meetings.

catalogue! {
    invite_self = "Me: decide nothing without my approval", "我：未经我同意不作决定";
    invitees = "Invite", "邀请";
    invitees_hint = "Each agent states its position, one drafts the decision, and all endorse it.",
        "每个智能体先表明立场，其中一个起草决定，再由所有成员认可。";
    other_invitees = "Other names or tasks, separated by commas", "其他名称或任务，用逗号分隔";
    time_limit = "Time limit (30m if empty)", "时限（留空为 30m）";
    limit_field = "Time limit", "时限";
    remove = "Remove", "移除";
    ask_again = "Ask again", "再次询问";
    waiting_for = "Waiting for", "正在等待";
    deadline = "Time limit:", "时限：";
    owes_position = "to state a position", "表明立场";
    owes_draft = "to write the draft", "撰写草案";
    owes_stance = "to endorse or object", "认可或反对";
    no_answer = "No answer yet", "尚未回应";
    next_prompt = "Idle until its next prompt", "空闲，收到下一条提示后才会处理";
    failed = "Failed", "失败";
    retrying = "Waiting for its model", "正在等待模型恢复";
    numbered_draft(number) = "Draft {number}", "草案 {number}";
    adopted(draft) = "{draft} was endorsed and is adopted.", "{draft} 已获赞成并通过。";
    no_decision = "No decision", "未达成决定";
    repository = "Repository", "仓库";
    create_another_task = "Create another task", "再创建一个任务";
    open_task(id) = "Open task {id}", "打开任务 {id}";
    create_task = "Create a task from the decision", "根据决定创建任务";
}
