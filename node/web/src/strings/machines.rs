//! Texts of the Machines page.

// The cluster's health, its machines, invites and phones.
catalogue! {
    all_online(count) = "{count} machine online", "{count} machines online", "{count} 台机器在线";
    online_of(online, count) = "{online} of {count} machines online", "{count} 台机器中 {online} 台在线";
    catching_up(applied, target) = "This machine is catching up: {applied} of {target} changes",
        "本机正在同步：已应用 {applied} 项更改，共 {target} 项";
    writes_blocked = "Changes cannot be saved", "无法保存更改";
    electing = "The machines are electing a leader", "各机器正在选举主节点";
    writes_wait = "Changes wait for a moment.", "更改需稍候才能保存。";
    outage_works = "Still works", "仍可使用";
    outage_reads = "Reading this machine's copy of the data", "读取本机的数据副本";
    outage_local_messages = "Direct messages between agents and people on this machine",
        "本机智能体和用户之间的私信";
    outage_own_tasks = "Tasks in progress, if this machine is their only worker",
        "进行中的任务，前提是只有本机能执行它们";
    outage_confined_tasks = "Tasks in progress, if this machine is their only worker or \
        sandboxes them without credentials",
        "进行中的任务，前提是只有本机能执行它们，或它们在不含凭据的沙箱中运行";
    outage_waits = "Waits", "等待恢复";
    outage_other_tasks = "All other work on tasks, such as starting or merging one",
        "其他所有任务工作，例如启动或合并任务";
    outage_other_messages = "Messages to rooms and to other machines",
        "发往房间和其他机器的消息";
    outage_actions = "New tasks, comments, replies and approvals, for any time",
        "新任务、评论、回复和批准，不限时长";
    outage_fails = "Fails", "无法进行";
    outage_without_outbox = "Sending messages and adding tasks, because the outbox is turned off",
        "发送消息和添加任务，因为发件箱已关闭";
    outage_other_changes = "Other changes, such as starting a to-do, editing a document or \
        pausing your work", "其他更改，例如开始待办、编辑文档或暂停你的工作";
    outage_advice = "What to do", "如何处理";
    outage_wake = "Start or wake the missing machines. Waiting work resumes by itself.",
        "请启动或唤醒离线的机器。等待中的工作会自动继续。";
    outage_recover = "Only if they are lost for good, see:", "仅当这些机器永久丢失时，请参阅：";
    outage_vpn = "If they are on another network, connect them with a VPN such as Tailscale or \
        WireGuard.",
        "如果它们在其他网络中，请用 Tailscale 或 WireGuard 等 VPN 连接。";
    outage_trip = "If you are travelling, run `nexus machine away` before you leave next time. \
        Against crashes, a third machine would help.",
        "如果您正在外出，下次请在离开前运行 `nexus machine away`。添加第三台机器有助于应对故障。";
    outage_last_machine = "Keep one machine awake. After all were off, the one that was on last \
        must start first.",
        "请保持一台机器不休眠。所有机器都关闭后，必须先启动最后在线的那一台。";
    keeps_the_vote(name) = "{name} keeps the vote for a trip, also while it sleeps.",
        "{name} 因外出而保留投票权，休眠时也不交出。";
    add_two_machines = "Add two more machines, so that any two can save changes.",
        "再添加两台机器，任意两台在线即可保存更改。";
    can_go_offline = "Changes are still saved if any one machine goes offline.",
        "任意一台机器离线后，仍可保存更改。";
    tasks_would_wait(names) = "If {names} goes offline, its tasks will have to wait.",
        "如果 {names} 离线，它的任务将只能等待。";
    keep_on(name) = "Keep {name} on: it has the vote whenever it is online.",
        "请保持 {name} 开机：它在线时持有投票权。";
    if_offline = "If this goes offline", "如果它离线";
    if_asleep = "After a sleep or shutdown:", "休眠或关机后：";
    if_vanished = "After a crash or a lost connection:", "崩溃或断网后：";
    writes_continue = "Changes are still saved.", "仍可保存更改。";
    writes_stop = "Changes cannot be saved.", "无法保存更改。";
    task_resumes(machine) = "resumes on {machine}", "在 {machine} 上继续";
    task_stops = "would wait", "将会等待";
    task_stays = "waits for its agent", "等待其智能体";
    task_blocked = "cannot move", "无法转移";
    either(one, other) = "{one} or {other}", "{one} 或 {other}";
    must_not_fail(name) = "Changes stop only if {name} goes offline unexpectedly.",
        "只有 {name} 意外离线时，才无法保存更改。";
    must_stay_online(names) = "Keep {names} online, or changes cannot be saved.",
        "请保持 {names} 在线，否则无法保存更改。";
    online = "Online", "在线";
    asleep = "Asleep", "休眠";
    offline = "Offline", "离线";
    joining = "Joining", "正在加入";
    this_machine = "This machine", "本机";
    changes_behind(count) = "{count} change behind", "{count} changes behind", "落后 {count} 项更改";
    needs_upgrade = "Older version", "版本较旧";
    version = "Version", "版本";
    majority = "Role", "角色";
    coordinates = "Counts towards the majority, and coordinates changes", "计入多数，并负责协调更改";
    counts = "Counts towards the majority", "计入多数";
    does_not_count = "Only keeps a copy", "仅保存副本";
    status_noticed = "Status noticed", "发现该状态的时间";
    addresses = "Addresses", "地址";
    about_removing_machine =
        "The machine leaves the cluster permanently. Its data stays on its disk.",
        "该机器将永久离开集群，其数据仍保留在它的磁盘上。";
    owner = "Owner", "所有者";
    is_lost = "It is a colleague's, and offline for good. All owners are told.",
        "这是同事的机器，且已永久离线。所有机器的所有者都会收到通知。";
    add_machine = "Add a machine", "添加机器";
    about_invites = "Create an invite, then run its command on the new machine. The new machine \
        gets a copy of all shared data.",
        "创建邀请后，在新机器上运行邀请中的命令。新机器将获得全部共享数据的副本。";
    whose_machine = "Whose machine is it?", "这是谁的机器？";
    mine = "Mine", "我的";
    about_mine = "It acts as you, and can read your direct messages and webhooks. It and your \
        other machines can use each other's agents, and so run any command as you.",
        "它以你的身份操作，并能读取你的私信和 Webhook。\
        它与你的其他机器可以互相使用智能体，因此能以你的身份运行任何命令。";
    not_mine = "A colleague's", "同事的";
    about_not_mine = "It gets no access to your agents. Between you and its owner, \
        these rules apply:",
        "它无法访问你的智能体。你与其所有者之间适用以下规则：";
    rule_identity = "You act only from your own machines.", "只有你自己的机器能以你的身份操作。";
    rule_privacy = "Your direct messages and webhooks can be read only on the machines of the \
        people concerned; rooms, meetings, tasks and documents are shared.",
        "你的私信和 Webhook 只能在当事人的机器上读取；房间、会议、任务和文档是共享的。";
    rule_consent = "Another person's work needs your yes before it spends your tokens or lands in \
        your repository.",
        "他人的工作需要先经你同意，才能消耗你的 token 或合入你的仓库。";
    rule_grants = "A grant reaches only what it names.", "授权只涵盖其指明的范围。";
    create_invite = "Create an invite", "创建邀请";
    temporary = "Temporary", "临时";
    reusable = "Reusable", "可重复使用";
    agent_tokens = "Agent tokens", "智能体令牌";
    token_agents(count) = "{count} agent online", "{count} agents online", "{count} 个智能体在线";
    token_for_lan = "LAN", "局域网";
    revoke_token(name) = "Revoke {name}", "撤销 {name}";
    about_revoking_token = "Its agents are disconnected from all machines at once.",
        "使用它的智能体会立即与所有机器断开连接。";
    open_invites = "Open invites", "未使用的邀请";
    without_nexus = "On a machine without nexus", "在未安装 nexus 的机器上";
    downloads_binary = "This downloads the binary from this machine, and joins the cluster.",
        "此命令会从本机下载程序并加入集群。";
    with_nexus = "On a machine that has nexus", "在已安装 nexus 的机器上";
    works_once = "It works once. Expires:", "仅可使用一次。到期时间：";
    phone_cannot_invite = "To add a machine or a phone, use a browser on this machine.",
        "如需添加机器或手机，请使用本机上的浏览器。";
    add_phone = "Add a phone", "添加手机";
    about_phones = "Scan a QR code to sign in on your phone. A phone can read, write and answer \
        approvals, but cannot invite machines or grant permissions. The web UI is served on your \
        network while a phone is signed in.",
        "扫描二维码即可在手机上登录。手机可以阅读、撰写和审批，但不能邀请机器或授予权限。\
        有手机登录期间，网页界面会在你的网络上开放。";
    phone_host = "Connect through", "连接方式";
    other_host = "Or another host name", "或其他主机名";
    host_example = "For example, desk.example.ts.net", "例如 desk.example.ts.net";
    by_address(address) = "Local network, by address ({address})", "局域网，通过地址（{address}）";
    by_name = "Local network, by name (survives a new address)", "局域网，通过名称（地址变化后仍可用）";
    by_vpn(interface, address) = "VPN {interface} ({address})", "VPN {interface}（{address}）";
    show_code = "Show a QR code", "显示二维码";
    scan_code = "Scan this with your phone", "请用手机扫描";
    qr_code = "QR code", "二维码";
    certificate_warning = "The phone warns once about the certificate, because your cluster signed \
        it and not a public authority. Choose “Advanced” or “Show details”, then continue.",
        "证书由你的集群而非公共机构签发，因此手机会警告一次。请选择“高级”或“显示详细信息”，然后继续。";
    verify_certificate = "Verify the certificate", "验证证书";
    fingerprint = "The certificate that the phone shows has this SHA-256 fingerprint:",
        "手机显示的证书应具有以下 SHA-256 指纹：";
}

// The diagram and the history.
catalogue! {
    diagram(health) = "Diagram of the cluster. {health}. The list below has the same facts.",
        "集群示意图。{health}。下方列表包含相同的信息。";
    leader = "Leader", "主节点";
    voter = "Voter", "参与投票";
    learner = "Keeps a copy", "保存副本";
    worker = "Worker", "工作机";
    not_responding = "Not responding", "无响应";
    silent_machines(names) = "Not responding: {names}", "无响应：{names}";
    offline_in(seconds) = "Counts as offline in {seconds} s", "{seconds} 秒后视为离线";
    tasks_move_in(seconds) = "Its tasks can move in {seconds} s", "其任务在 {seconds} 秒后可以转移";
    seconds(count) = "{count} s", "{count} 秒";
    round_trip(time) = "Delay {time}", "延迟 {time}";
    behind(count) = "{count} behind", "落后 {count} 项";
    agent_count(count) = "{count} agent", "{count} agents", "{count} 个智能体";
    task_count(count) = "{count} task", "{count} tasks", "{count} 个任务";
    more_agents(count) = "and {count} more", "另有 {count} 个";
    history = "History", "历史";
    all_history = "All events", "全部动态";
    new_leader(name) = "{name} became the leader", "{name} 成为主节点";
    writes_resumed = "Changes can be saved again", "可以重新保存更改";
    paused_for(duration) = "Changes on this machine paused for at most {duration}",
        "本机的更改最多暂停了 {duration}";
}
