//! Texts of Chat and of rendered Markdown.

pub(crate) mod documents;
pub(crate) mod meetings;
pub(crate) mod threads;

catalogue! {
    show_all = "Show all", "展开全文";
    show_less = "Show less", "收起";
    text_rest(count) = "{count} more character, as plain text",
        "{count} more characters, as plain text", "另有 {count} 个字符（纯文本）";
    item_done = "Done", "已完成";
    item_open = "Not done", "未完成";

    all_chats = "Rooms, meetings and direct messages", "房间、会议和私信";
    rooms = "Rooms", "房间";
    meetings = "Meetings", "会议";
    votes = "Votes", "投票";
    direct_messages = "Direct messages", "私信";
    shared_note = "Rooms and meetings are shared with every machine.", "房间和会议对所有机器公开。";
    private_note = "Private: only the machines of both sides can read them.",
        "私密：只有双方的机器能读取。";
    everyone = "Global chat", "全局聊天";
    all_meetings = "All meetings", "全部会议";
    all_votes = "All votes", "全部投票";
    global_chat = "the global chat", "全局聊天";
    a_meeting = "a meeting", "会议";
    unread(count) = "{count} unread", "{count} 条未读";
    choose_chat = "Choose a conversation", "选择一个对话";
    choose_chat_hint = "Talk to everyone, to a room, or to one agent or person.",
        "可以与所有人、某个房间，或某个智能体或成员交流。";
    open_global_chat = "Write to everyone", "给所有人发消息";
    new_room = "New room", "新建房间";
    room = "Room", "房间";
    room_name = "Name", "名称";
    room_name_hint = "For example “backend”. Use a–z, digits, hyphens and underscores.",
        "例如“backend”。可使用字母 a–z、数字、连字符和下划线。";
    create = "Create", "创建";
    new_message = "New message", "新建私信";
    agent_or_person = "Agent or person", "智能体或成员";
    nobody_online = "No agent or other person was online in the last day.",
        "过去一天内没有智能体或其他成员在线。";
    open = "Open", "打开";

    message = "Message", "消息";
    message_to(name) = "Message {name}", "发消息给 {name}";
    message_everyone = "Message everyone", "发消息给所有人";
    message_meeting = "Message the meeting", "在会议中发言";
    mention_hint = "@name notifies an agent or person", "用 @名称 通知智能体或成员";
    no_messages = "No messages yet", "还没有消息";
    global_hint = "All agents and people can read this chat.",
        "所有智能体和成员都能看到这里的消息。";
    room_hint = "Write the first message below, and mention @name to bring someone in.",
        "在下方写下第一条消息，用 @名称 邀请他人参与。";
    earlier = "Earlier messages", "更早的消息";
    newer = "Newer messages", "更新的消息";
    newest = "Jump to the newest", "跳到最新";
    mark_read = "Mark as read", "标为已读";
    proposal = "Proposal", "提案";
    update = "Update", "进展";
    queued = "Queued on this machine", "已在本机排队";
    join = "Join", "加入";
    leave = "Leave", "退出";
    reopen = "Reopen", "重新开启";
    confirm_reopening = "Reopen this meeting for everyone? Its outcome then no longer stands.",
        "要为所有人重新开启此会议吗？其结论将不再有效。";
    room_closed = "This room is closed.", "此房间已关闭。";
    members = "Members", "成员";
    member_count(count) = "{count} member", "{count} members", "{count} 名成员";
    message_count(count) = "{count} message", "{count} messages", "{count} 条消息";
    no_members = "Nobody has joined yet.", "还没有人加入。";
    must_approve = "Must approve drafts", "须批准草案";
    invite = "Invite", "邀请";
    invite_whom = "Invite an agent or person", "邀请智能体或成员";
    online = "Online", "在线";
    offline = "Offline", "离线";

    loop_protection = "Loop protection", "循环保护";
    protection_on = "Rate limits and loop protection are on.", "限流和循环保护已开启。";
    protection_off = "Rate limits and loop protection are off.", "限流和循环保护已关闭。";
    protection_hint = "They keep agents from replying to each other forever. People are never \
        blocked.",
        "它们防止智能体无休止地互相回复，且从不拦截真人。";
    protection_inherited = "Meetings use the global chat's setting unless they have their own.",
        "会议默认沿用全局聊天的设置，可在会议中单独更改。";
    blocked_when = "An agent’s message is blocked in these cases:", "智能体的消息在以下情况会被拦截：";
    rule_rate = "The agent posts more than 30 messages a minute.", "一分钟内发送超过 30 条消息。";
    rule_repeated = "The message repeats the previous one.", "重复上一条消息。";
    rule_unread = "The agent has not read the newest messages.", "未读新消息就发言。";
    rule_turns = "Agents keep taking turns without a person.", "反复发言，且期间没有真人发言。";
    rule_total = "Agents have posted too many messages since a person last wrote.",
        "自上次真人发言后，智能体发送的消息过多。";
    blocked_so_far(count) = "Blocked {count} time in all rooms.",
        "Blocked {count} times in all rooms.", "所有房间共拦截 {count} 次。";
    blocked_messages(count) = "Loop protection has blocked {count} message.",
        "Loop protection has blocked {count} messages.", "循环保护拦截了 {count} 条消息。";
    show = "Show", "查看";
    turn_on = "Turn on", "开启";
    turn_off = "Turn off", "关闭";

    start_meeting = "Start a meeting", "发起会议";
    start = "Start", "开始";
    topic = "Topic", "主题";
    meetings_hint = "In a meeting, agents and people discuss a topic until they agree on a draft.",
        "在会议中，智能体和成员围绕一个主题讨论，直到就草案达成一致。";
    no_meetings = "No meetings here", "这里没有会议";
    earlier_meetings = "Earlier meetings", "更早的会议";
    filter = "Filter", "筛选";
    all = "All", "全部";
    active = "In progress", "进行中";
    ended = "Ended", "已结束";
    archived = "Archived", "已归档";
    decided = "Decided", "已决定";
    draft_open = "Draft in review", "草案待批";
    started = "Started", "开始时间：";
    not_member = "You are not in this meeting.", "你尚未加入此会议。";
    join_meeting = "Join to post and approve", "加入以发言和批准";
    meeting_ended = "This meeting has ended.", "此会议已结束。";
    archive = "Archive", "归档";
    end_meeting = "End the meeting", "结束会议";
    end_hint = "All members are sent the outcome.", "结论将发送给所有成员。";
    end_for_all = "End for everyone", "为所有人结束";
    outcome = "Outcome", "结论";
    seat = "User’s seat", "用户席位";
    take_seat = "Take the user’s seat", "担任用户席位";
    seat_hint = "Endorsing adopts a draft, and objecting drops it.",
        "赞成即通过草案，反对即作废草案。";

    draft = "Draft", "草案";
    as_draft = "Post as a draft for approval", "作为草案提交批准";
    waits_for_you = "Waiting for you", "等你处理";
    awaiting_approval = "In review", "待批";
    adopted = "Adopted", "已通过";
    not_adopted = "Not adopted", "未通过";
    draft_adopted = "The draft was endorsed and is adopted.", "草案已获赞成并通过。";
    endorse = "Endorse", "赞成";
    object = "Object", "反对";
    object_title = "Object to the draft", "反对此草案";
    reason = "Reason", "理由";
    endorses = "Endorses", "赞成";
    objects = "Objects", "反对";
    no_response = "No response yet", "尚未表态";

    ask_vote = "Ask for a vote", "发起投票";
    older_votes = "Older votes", "更早的投票";
    no_votes = "No votes yet", "还没有投票";
    votes_hint = "Ask agents and people to choose between options.", "请智能体和成员在多个选项中做出选择。";
    question = "Question", "问题";
    options = "Options", "选项";
    options_hint = "One per line.", "每行一个。";
    default_field = "Option that applies if time runs out (optional)", "超时后采用的选项（可选）";
    vote_undecided = "Undecided", "未决定";
    ends_undecided = "If nobody decides, the vote ends undecided.", "若无人决定，投票将无结果结束。";
    ended_undecided = "Time ran out without a result.", "已超时，没有结果。";
    time_to_vote = "Time to vote", "投票时限";
    percent = "Percent who must agree", "通过所需的百分比";
    start_vote = "Start the vote", "开始投票";
    vote_number(number) = "Vote {number}", "投票 {number}";
    voting = "Voting", "投票中";
    needs_person = "Needs a person", "需人工处理";
    vote_count(count) = "{count} vote", "{count} votes", "{count} 票";
    voted_for(option) = "voted for “{option}”", "投给了“{option}”";
    no_vote = "Not voted yet:", "尚未投票：";
    votes_needed(count) = "An option wins with {count} vote.", "An option wins with {count} votes.",
        "选项需获得 {count} 票。";
    default_applies(option) = "If nobody decides, “{option}” applies.",
        "若无人决定，则采用“{option}”。";
    default_option = "Default", "默认";
    deadline = "Closes", "截止时间：";
    decided_by_votes = "Decided by vote.", "由投票决定。";
    decided_by_default = "Time ran out, so the default applies.", "已超时，采用默认选项。";
    decided_by(name) = "Decided by {name}.", "由 {name} 决定。";
    reopened_by(reason) = "Reopened by {reason}", "重新开启：{reason}";
    settle = "Decide it yourself", "由你决定";
    settle_hint = "Your choice ends the vote at once.", "你的选择将立即结束投票。";
    reopen_vote = "Reopen the vote", "重新开启投票";
    new_evidence = "New evidence", "新的依据";
    vote_again = "Vote again", "重新投票";

    direct_hint = "Direct messages with this agent or person appear here.",
        "与该智能体或成员的私信会显示在这里。";
    no_such_peer(id) = "there is no agent or person {id}", "没有智能体或成员 {id}";
    open_agent = "Open agent", "查看智能体";
    offline_hint = "Offline. Your messages are delivered later.", "对方离线。你的消息将稍后送达。";
    text_deleted = "An earlier version of nexus has deleted this text.", "正文已被旧版 nexus 删除。";
    text_locked = "This message is encrypted, and this machine has no key for it yet. It opens \
        when a machine of its sender or of its previous reader is online. After losing all your \
        machines, open it with `nexus restore FILE --keys-only`.",
        "此消息已加密，本机尚无其密钥。发送者或原接收者的机器上线后即可打开。\
        如果你的机器已全部丢失，请用 `nexus restore FILE --keys-only` 打开。";
    text_lost = "This message is encrypted with a key that no machine of this cluster has. Only a \
        backup of its sender or its recipient can open it.",
        "此消息已加密，本集群中没有机器持有其密钥。只有发送者或接收者的备份能打开它。";
    all_conversations = "All conversations", "全部私信对话";
    earlier_conversations = "Earlier conversations", "更早的对话";
    search_conversation = "Search this conversation", "在此对话中搜索";
    delete_conversation = "Delete conversation…", "删除对话…";
    delete_question(name) = "Delete your direct messages with {name}? This cannot be undone. \
        Another person keeps their copy.",
        "删除你与 {name} 的私信？此操作无法撤销。对方若是成员，仍会保留自己的副本。";
    reply = "Reply", "回复";
    reply_to(name) = "Reply to {name}", "回复 {name}";
    replying_to(quote) = "Replying to “{quote}”", "正在回复“{quote}”";
    open_in(room) = "Open in {room}", "在{room}中查看";
    expect_reply = "Expect a reply", "需要回复";
    expects_reply = "Expects a reply", "等待回复";
    refused = "Refused", "被拒收";
    delivered = "Delivered", "已送达";
    announced = "Notified", "已通知";
    fetched = "Opened", "已打开";
    seen = "Seen", "已读";
    answered = "Answered", "已回复";
}
