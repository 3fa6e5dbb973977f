//! Texts of reviews and diffs.

catalogue! {
    title(task) = "Review: {task}", "评审：{task}";
    scope = "Changes to show", "显示范围";
    summary = "Summary", "摘要";
    all_changes = "All changes", "全部更改";
    since_approval = "Since approval", "批准以来的更改";
    resolution = "This task was approved, and has changed since, for example to resolve a \
                  conflict. Only that difference is shown.",
        "此任务获批后又有更改（例如为了解决冲突）。这里只显示这部分差异。";
    since_last_review = "Since last review", "上次评审以来的更改";
    last_review = "Last review", "上次评审";
    reply_to_agent = "Reply to the agent", "给智能体的回复";
    follow_up = "Follow-up", "后续工作";
    line_was = "The line was:", "该行原为：";
    removed_line_of(file, number) = "{file}, removed line {number}", "{file}，已删除的第 {number} 行";
    start_preview = "Start preview", "启动预览";
    open_preview(machine) = "Open preview (runs on {machine})", "打开预览（在 {machine} 上运行）";
    no_preview_on_phone = "A preview opens only in a browser on this machine.",
        "预览只能在本机的浏览器中打开。";
    viewed = "Viewed", "已查看";
    expand(count) = "Expand {count} unchanged line", "Expand {count} unchanged lines",
        "展开 {count} 行未更改的内容";
    expand_part(shown, total) = "Expand {shown} of {total} unchanged lines",
        "展开 {shown} 行未更改的内容（共 {total} 行）";
    expand_below = "Expand the lines below", "展开下方内容";
    end_of_file = "End of file", "文件结尾";
    layout = "Layout", "布局";
    unified = "Unified", "单栏";
    split = "Split", "双栏";
    newer_submission = "This is not the latest submission.", "这不是最新的提交。";
    newer_work = "The task has newer work, which is not submitted yet.", "该任务有更新的改动，但尚未提交评审。";
    show_latest = "Show the latest", "查看最新内容";

    no_earlier_review = "No earlier review is known, so all changes are shown.",
        "没有可比较的早期评审，因此显示全部更改。";
    unchecked = "nexus has run no check on this commit.", "nexus 尚未对此提交运行检查。";
    submitted_as_text = "This diff was submitted as text. nexus has not compared it with a commit.",
        "此差异以文本形式提交，nexus 未将其与任何提交核对。";
    not_submitted = "This is the task's latest commit. It is not up for review.",
        "这是该任务的最新提交，目前不在评审中。";
    own_work = "You worked on this task, so another person has to review it.",
        "此任务由你完成，需由其他人评审。";
    first_reviewer(name) = "First reviewer: {name}", "初审：{name}";
    approved_by(name) = "Approved by {name}", "{name} 已批准";
    changes_requested_by(name) = "Changes requested by {name}", "{name} 要求修改";
    reply_from(name) = "Reply from {name}", "{name} 的回复";
    work_resumed = "Work has resumed in the workspace", "工作区中的工作已恢复";

    files = "Files", "文件";
    files_changed(count) = "{count} file", "{count} files", "{count} 个文件";
    changes = "Changes", "更改";
    added = "Added", "新增";
    deleted = "Deleted", "已删除";
    renamed = "Renamed", "已重命名";
    copied = "Copied", "已复制";
    binary = "Binary", "二进制";
    generated = "Generated", "自动生成";
    large = "Large", "较大";
    executable = "Executable", "可执行";
    symbolic_link = "Symbolic link", "符号链接";
    submodule = "Submodule", "子模块";
    mode(old, new) = "Mode {old} → {new}", "模式 {old} → {new}";
    binary_note = "Binary files are not shown.", "不显示二进制文件。";
    no_changed_lines = "No lines have changed.", "没有行发生变化。";
    escapes_note = "This file has invisible characters or invalid UTF-8, shown as escapes.",
        "此文件含有不可见字符或无效的 UTF-8，已用转义形式显示。";
    no_newline = "No newline at the end", "末尾没有换行符";
    bytes_left_out(count) = "{count} more byte is not shown", "{count} more bytes are not shown",
        "另有 {count} 字节未显示";
    lines_left_out(count) = "The diff is too large: {count} more line is not shown.",
        "The diff is too large: {count} more lines are not shown.", "差异过大，另有 {count} 行未显示。";
    files_left_out(count) = "The diff is too large: {count} more file is not shown.",
        "The diff is too large: {count} more files are not shown.", "差异过大，另有 {count} 个文件未显示。";
    raw_diff = "Open the whole diff as text", "以文本形式打开完整差异";
    show_lines(count) = "Show {count} line", "Show {count} lines", "显示 {count} 行";
    page_of(page, pages) = "Page {page} of {pages}", "第 {page} 页，共 {pages} 页";
    previous = "Previous", "上一页";
    next = "Next", "下一页";
    compared_by_file = "These files differ from the last review. Each shows all of its changes, \
        because the two submissions have no common base commit.",
        "这些文件与上次评审时不同。由于两次提交没有共同的基准提交，每个文件显示其全部更改。";
    reverted(count, names) = "{count} file is no longer changed: {names}",
        "{count} files are no longer changed: {names}", "{count} 个文件不再有更改：{names}";

    load_diff = "Load the diff", "加载差异";
    cannot_load = "Cannot load the diff", "无法加载差异";
    try_again = "Try again", "重试";
    diff_too_slow(seconds) = "the diff did not arrive within {seconds} s",
        "差异未在 {seconds} 秒内加载完成";
    nothing_new = "Nothing has changed", "没有新的更改";
    nothing_new_explanation = "No file has new changes since the last review.",
        "自上次评审以来，没有文件出现新的更改。";
    nothing_submitted = "Nothing to review yet", "暂无可评审的内容";
    nothing_submitted_explanation = "The changes appear here when the task is submitted.",
        "任务提交后，更改会显示在这里。";
    no_diff = "No diff", "没有差异";
    no_diff_explanation = "No commit or diff was submitted.", "此次提交不含任何代码提交或差异。";
    diff_gone_explanation = "This submission had no diff, or the history no longer has it.",
        "此次提交没有差异，或历史记录中已不再保留。";
    open_task = "Open the task", "打开任务";

    comment = "Comment", "评论";
    comment_on_file = "Comment on this file", "评论此文件";
    comment_on_line(number) = "Comment on line {number}", "评论第 {number} 行";
    comment_on_removed_line(number) = "Comment on removed line {number}", "评论已删除的第 {number} 行";
    line_optional = "Line (optional)", "行号（可选）";
    add_comment = "Add comment", "添加评论";
    edit_comment = "Edit", "编辑";
    delete_comment = "Delete", "删除";
    confirm_deletion = "Delete this comment?", "要删除这条评论吗？";
    request_changes = "Request changes", "要求修改";
    what_to_change = "What needs to change?", "需要修改什么？";
    comments_are_sent(count) = "{count} comment will be sent with your request.",
        "{count} comments will be sent with your request.", "{count} 条评论将随此请求一并发送。";
    approval_merges(commit, branch) = "Approve commit {commit} for merging into {branch}.",
        "这将批准把提交 {commit} 合入 {branch}。";
    approval_pushes(commit, branch) =
        "Approve commit {commit} for merging into {branch}, which is then pushed to origin.",
        "这将批准把提交 {commit} 合入 {branch}，并推送到 origin。";
    approval_proposes(commit, branch) =
        "Approve commit {commit} for a pull request into {branch}. nexus does not merge it.",
        "这将批准把提交 {commit} 作为拉取请求提交到 {branch}。nexus 不会合并它。";
    approval_keeps(commit, branch) =
        "This finishes the task. Commit {commit} stays on the branch {branch}, and is not merged.",
        "这将完成该任务。提交 {commit} 保留在分支 {branch} 上，不会被合并。";
    approve_first(task) = "Approve task {task} first, because this branch also has its changes.",
        "此分支还包含任务 {task} 的改动，请先批准该任务。";
    approval_finishes = "This finishes the task. Nothing is merged.", "这将完成该任务，不会合并任何内容。";
    unsent_comments = "Some of your comments have not been sent. Discard them and continue?",
        "你有尚未发送的评论。要放弃这些评论并继续吗？";
    approval_despite_shortfall(label) =
        "{label}: the agent has not said that this work is finished.",
        "{label}：智能体并未表示这项工作已经完成。";
    approval_despite_check = "The check has failed.", "检查未通过。";
    approval_despite_comments(count) =
        "This submission has {count} comment. To have it addressed, request changes instead.",
        "This submission has {count} comments. To have them addressed, request changes instead.",
        "此提交有 {count} 条评论。如需处理这些评论，请改为要求修改。";
    comment_optional = "Comment (optional)", "评论（可选）";

    form_incomplete = "the form does not say which submission it is about: reload the page",
        "表单未指明所针对的提交：请刷新页面";
    file_not_in_diff(file) = "“{file}” is not in this diff: comment on one of its files",
        "“{file}”不在此差异中：请评论差异中的文件";
    line_not_in_diff(file) = "the diff of “{file}” does not have that line: choose one that is \
        shown, or none", "“{file}”的差异中没有这一行：请选择已显示的行，或不填行号";
    refused_replaced = "nothing was saved, because a newer submission has replaced this one: \
        review the latest", "未保存：此提交已被更新的提交取代，请评审最新提交";
    refused_changed = "nothing was saved, because the task has changed since the page showed it: \
        reload the page and review it again", "未保存：页面显示之后任务已发生变化，请刷新页面后重新评审";
    refused_approved(name) = "nothing was saved, because {name} has already approved this \
        submission", "未保存：{name} 已批准此提交";
    refused_returned(name) = "nothing was saved, because {name} has already requested changes",
        "未保存：{name} 已要求修改";
    refused_replied(name) = "nothing was saved, because {name} has already replied",
        "未保存：{name} 已回复";
    refused_not_in_review = "nothing was saved, because the task is not in review",
        "未保存：该任务不在评审中";
}
