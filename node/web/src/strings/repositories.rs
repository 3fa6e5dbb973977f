//! Texts of the Repositories page.

catalogue! {
    no_repositories = "No repositories yet", "还没有仓库";
    about_repositories = "Add a git repository, and agents work on its tasks in workspaces of \
        their own. By default, approved tasks are checked and merged.",
        "添加 git 仓库后，智能体会在各自的工作区中处理它的任务。默认情况下，通过评审的任务会被检查并合并。";
    copying(name, size) = "Copying {name}: {size} so far.", "正在复制 {name}：已复制 {size}。";
    copying_history = "Copying the history. A large repository can take minutes.",
        "正在复制历史记录，大型仓库可能需要几分钟。";
    phone_cannot_add = "Adding a repository lets others run commands on this machine, so a phone \
        cannot do it. Run this in your clone:",
        "添加仓库会允许他人在本机上运行命令，因此不能在手机上操作。请在你的克隆中运行：";
    runs_agents(agent, count) = "runs {agent}, up to {count} at a time",
        "运行 {agent}，最多同时 {count} 个";
    keeps_copy = "keeps a copy", "保存副本";
    sandbox = "Sandbox", "沙箱";
    without_approvals = "Skips approvals", "免审批";
    no_check = "None: tasks are not checked", "无：任务不会被检查";
    approved_tasks = "After approval", "通过评审后";
    land_merge = "Merge", "合并";
    land_push = "Merge and push to origin", "合并并推送到 origin";
    land_pull_request = "Open a pull request", "创建拉取请求";
    land_branch = "Keep on the task's branch", "保留在各自的分支上";
    merge_queue = "Merge queue", "合并队列";
    empty_queue = "Empty", "空";
    and_more(count) = "and {count} more", "另有 {count} 个";
    settings = "Settings", "设置";
    settings_of(name) = "Settings for {name}", "{name} 的设置";
    more_settings = "More settings", "更多设置";
    about_adding = "Enter the path of a git clone on this machine. nexus adds the remote \
        “nexus”, and never changes your files or branches.",
        "请填写本机上一个 git 克隆的路径。nexus 会添加远程仓库“nexus”，不会更改你的文件或分支。";
    folder = "Folder", "文件夹";
    folder_example = "For example, ~/code/shop", "例如 ~/code/shop";
    no_such_folder(path) = "{path} does not exist: enter the path of a git clone on this machine",
        "{path} 不存在：请输入本机上 git 克隆的路径";
    check_example = "For example, npm test", "例如 npm test";
    name = "Name", "名称";
    branch = "Target branch", "目标分支";
    agent = "Agent", "智能体";
    agents_at_once = "Agents at a time", "同时运行的智能体";
    only_copy = "None: only keep a copy", "不运行，仅保存副本";
    default_choice = "Default", "默认";
    check_command = "Check command", "检查命令";
    container = "Container", "容器";
    setup_command = "Setup command", "准备命令";
    check_timeout = "Timeout of each command, such as 10m", "每条命令的超时时间，例如 10m";
    skip_approvals = "Let agents run any command without asking", "允许智能体无需审批即可运行任何命令";
    repository_warning = "Every machine in the cluster can read this repository, and add tasks \
        that run commands here. Outside a sandbox, or with your credentials, the code of other \
        machines runs only with your consent.",
        "集群中的每台机器都可以读取此仓库，并添加在本机运行命令的任务。\
        其他机器的代码只有在你同意后，才能在沙箱之外运行或使用你的凭据。";
    repository_approvers = "Approvers", "批准人";
    pending_settings(from, machines) = "These settings from {from} are not in force yet. They \
        wait for consent on {machines}.",
        "来自 {from} 的这些设置尚未生效，正在等待 {machines} 同意。";
    settings_await_queue(from) = "These settings from {from} apply once the merge queue is empty.",
        "来自 {from} 的这些设置将在合并队列清空后生效。";
    repository_ready(name) = "{name} is ready for tasks.", "{name} 已可接收任务。";
    open_project = "Open the project", "打开项目";
    clone_elsewhere = "Clone", "克隆";
    about_cloning = "Run this on any machine of the cluster, which then also keeps a copy:",
        "在集群中的任意机器上运行以下命令，该机器也会保存一份副本：";
    about_removing_repository = "This machine stops keeping the repository and running its tasks. \
        Your clone stays. If no other machine has it, it leaves the cluster.",
        "本机将不再保存此仓库，也不再运行它的任务。你的克隆会保留。如果其他机器都没有此仓库，它将从集群中移除。";
    removed_everywhere(name) = "Removed {name} from the cluster.", "已从集群中移除 {name}。";
    removed_here(name, machines) = "Removed {name} from this machine. It stays on {machines}.",
        "已从本机移除 {name}，它仍保留在 {machines} 上。";
    commits_kept(folder) =
        "The commits on this machine, including those of tasks, are kept in {folder}",
        "本机上的提交（包括任务的提交）保存在 {folder}";
}
