//! Texts of the page that sets up notifications.

catalogue! {
    introduction = "You are notified of each new item in your Inbox, unless you have just seen it.",
        "收件箱中每有新事项都会通知你，你刚看过的除外。";
    on = "On", "已开启";
    off = "Off", "已关闭";
    blocked = "Blocked", "已被阻止";
    unavailable = "Unavailable", "不可用";
    turn_on = "Turn on", "开启";
    turn_off = "Turn off", "关闭";
    test = "Send a test", "发送测试";
    test_sent = "The test notification was sent.", "测试通知已发送。";
    test_failed(error) = "The test notification failed: {error}", "测试通知发送失败：{error}";

    browser = "This browser", "此浏览器";
    browser_default = "The browser needs your permission to show notifications.",
        "浏览器需要你的许可才能显示通知。";
    browser_granted = "The browser shows notifications.", "浏览器会显示通知。";
    browser_denied = "Allow notifications in the browser's settings for this site.",
        "请在浏览器的网站设置中允许通知。";
    browser_needs_tab = "A nexus tab must stay open. It can be in the background.",
        "只要有 nexus 标签页打开即可，在后台也可以。";

    desktop(machine) = "Desktop notifications on {machine}", "{machine} 上的桌面通知";
    desktop_on = "Shown while no browser shows them.", "没有浏览器显示通知时，在桌面上显示。";
    desktop_off = "Turn this on to be notified without a browser.", "开启后，不用浏览器也能收到通知。";
    desktop_of_other = "This desktop shows the notifications of another person.",
        "此桌面显示的是其他人的通知。";
    desktop_unavailable = "This machine has no desktop session.", "这台机器没有桌面会话。";

    targets = "Phones and chat tools", "手机和聊天工具";
    no_targets = "No webhooks yet", "还没有 webhook";
    why_targets = "Add an ntfy topic or a Slack webhook to be notified while you are away. \
        Until then, no notification leaves your network.",
        "添加 ntfy 主题或 Slack webhook，离开电脑时也能收到通知。在此之前，通知不会离开你的网络。";
    links_to(url) = "Links open {url}", "链接指向 {url}";
    added_on(machine) = "Added on {machine}", "添加于 {machine}";
    command = "Command", "命令";
    without_text = "No names or titles", "不含名称和标题";
    sent = "Sent", "已发送";
    failed = "Failed", "失败";
    nothing_sent = "Nothing sent yet", "尚未发送";
    failed_on(machine, error) = "The last attempt failed on {machine}: {error}",
        "上一次在 {machine} 上发送失败：{error}";
    remove = "Remove", "移除";
    confirm_removal(address) = "Stop sending notifications to {address}?", "不再向 {address} 发送通知？";
    run_command = "Run a command instead", "改为运行命令";
    command_line_only = "A command runs on one machine, and can be added only in its terminal.",
        "命令只在一台机器上运行，并且只能在该机器的终端中添加。";

    add_webhook = "Add a webhook", "添加 webhook";
    add = "Add", "添加";
    url = "Webhook URL", "Webhook 地址";
    url_example = "https://ntfy.sh/SECRET-TOPIC", "https://ntfy.sh/保密的主题名";
    format = "Format", "格式";
    guess_format = "Guess from the URL", "根据地址判断";
    link = "Base URL for links", "链接的基础地址";
    phone_link = "Your phone reaches this machine at this base URL.",
        "你的手机通过此基础地址访问这台机器。";
    local_link = "This base URL works only on this machine. For links that open on a phone, sign \
        in on the phone first.", "此基础地址仅在本机有效。要在手机上打开链接，请先在手机上登录。";
    no_text = "Leave out names and titles", "不发送名称和标题";
    what_is_sent = "The webhook gets the kind of each new item, the name of the agent or person, \
        the title or first line, and a link. Commands and diffs that need approval are never sent. \
        Only your own machines can read the webhook URL.",
        "Webhook 会收到每个新事项的类型、智能体或成员的名称、标题或第一行，以及一个链接。\
        待审批的命令和代码差异绝不会发送。只有你自己的机器能读取该地址。";
}
