//! Texts of the Permissions page, and of access requests.

catalogue! {
    access_requests = "Access requests", "访问请求";
    access_here(machine) = "Access to agents on {machine}", "{machine} 上智能体的访问权限";
    access_elsewhere = "Your access to other machines", "你对其他机器的访问权限";
    no_grants = "No other machine has access", "其他机器均无访问权限";
    about_grants = "People on this machine have full access. Everyone else needs a permission.",
        "本机用户拥有完整权限，其他人都需要授权。";
    phone_cannot_grant = "To grant access, use a browser on this machine.",
        "如需授予权限，请使用本机上的浏览器。";
    grant_access = "Grant access", "授予权限";
    may_read = "Read sessions", "查看会话";
    may_send = "Send prompts", "发送提示词";
    may_stop = "Stop other people's runs", "停止他人的运行";
    may_skip_approvals = "Run agents without approvals", "免审批运行智能体";
    may_approve = "Approve access requests", "批准访问请求";
    may_steer = "Steer agents and run commands", "操控智能体（可运行命令）";
    only_with(agents) = "Only with {agents}", "仅限 {agents}";
    only_in(folders) = "Only in {folders}", "仅限文件夹 {folders}";
    unbound_person = "Any machine can claim this name: use person:NAME@MACHINE.",
        "任何机器都可以冒用此名称：请使用 person:NAME@MACHINE。";
    configured = "In the settings", "来自设置";
    about_configured = "To revoke it, change agentRights in settings.json.",
        "如需撤销，请修改 settings.json 中的 agentRights。";
    no_access = "No access", "无访问权限";
    request_access = "Request access", "请求访问";
    grantee = "Grant to", "授予对象";
    duration = "Duration", "有效期";
    about_grantee = "A machine, “all”, or one person, such as person:ben@laptop",
        "一台机器、all，或一个人，例如 person:ben@laptop";
    about_duration = "For example, 2h or 7d. Leave it empty for permanent access.",
        "例如 2h 或 7d。留空则永久有效。";
    steering_warning = "Steering an agent runs commands on this machine.", "操控智能体会在本机上运行命令。";
    confirm_steering =
        "Grant steering? They can then read all sessions, run any command as the machine's owner, \
         and have their tasks and settings run without consent, including those that wait now.",
        "要授予操控权限吗？对方将能查看所有会话，以机器所有者的身份运行任意命令，\
         其任务和设置（包括正在等待的）也无需同意即可运行。";
    custom_permissions = "Custom permissions", "自定义权限";
    restrictions = "Restrictions", "限制条件";
    only_agents = "Only with these agents", "仅限这些智能体";
    only_folders = "Only in these folders (one per line)", "仅限这些文件夹（每行一个）";
    choose_one = "choose at least one", "请至少选择一项";
    wants_to_read(name, from, to) =
        "{name} at {from} wants to see the agents of {to} and read their sessions.",
        "{from} 上的 {name} 请求查看 {to} 上的智能体及其会话。";
    wants_to_send(name, from, to) =
        "{name} at {from} wants to send prompts to the agents of {to}, which can then read files \
         there.",
        "{from} 上的 {name} 请求向 {to} 上的智能体发送提示词，智能体随后可以读取该机器上的文件。";
    wants_to_stop(name, from, to) =
        "{name} at {from} wants to stop runs of the agents of {to}.",
        "{from} 上的 {name} 请求停止 {to} 上智能体的运行。";
    wants_to_steer(name, from, to) =
        "{name} at {from} wants to steer the agents of {to}, which run any command there.",
        "{from} 上的 {name} 请求操控 {to} 上的智能体，智能体可在该机器上运行任意命令。";
    covers_all_folders = "This covers all folders.", "此权限涵盖所有文件夹。";
    covers_one_folder(folder) = "This covers only {folder}, where the agents may also edit files.",
        "此权限仅涵盖 {folder}，智能体还可以编辑其中的文件。";
    person_on(name, machine) = "{name} on {machine}", "{machine} 上的 {name}";
    any_machine = "Any machine", "任何机器";
    withdraw_all = "Withdraw all", "全部撤销";
    revoke_and_deny = "Revoke and deny", "撤销并拒绝";
    lifts_denial(machine) = "You have denied {machine}. A grant to it also lifts that denial.",
        "你已拒绝 {machine}。向它授权也会解除这一拒绝。";
    confirm_withdrawing(machine) =
        "Withdraw all permissions and consent from {machine}? Its tasks here stop, and then need \
         your consent. It can still read and change shared data, such as tasks, \
         until it is removed from the cluster.",
        "要撤销 {machine} 的全部权限和同意吗？它在本机的任务会停止，之后需要你的同意。\
         在被移出集群之前，它仍可读取和更改任务等共享数据。";
    is_trusted = "Runs tasks as you, changes settings and pushes, without asking",
        "无需询问即可以你的身份运行任务、更改设置和推送";
    all_are_trusted = "Needs no consent, unless it is temporary or denied",
        "无需同意，临时机器和已拒绝的机器除外";
    is_denied = "Denied: its tasks need your consent",
        "已拒绝：它的任务需要你的同意";
    has_task_consent(task) = "Has your consent for task {task}", "你已同意任务 {task}";
    gets_answers(agent, topic) = "Gets answers from {agent} in the meeting {topic}",
        "{agent} 可在会议 {topic} 中为其作答";
    has_no_permission = "Has no permission or consent of its own", "没有单独授予的权限或同意";
    has_unbound_grants = "Can also use the grants to any machine, below, until you revoke them",
        "在你撤销之前，还可以使用下方授予任何机器的权限";
    afterwards = "Afterwards, with no expiry:", "之后长期有效：";
    allow_for_an_hour = "Allow for an hour", "允许一小时";
    always_allow(machine) = "Always allow {machine}", "始终允许 {machine}";
    deny = "Deny", "拒绝";
}
