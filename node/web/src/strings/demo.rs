//! Texts of the guide of `nexus demo`.

catalogue! {
    title = "Demo: three real nodes, with scripted agents", "演示：三个真实节点，智能体由脚本扮演";
    ready = "Let an agent on laptop and one on server decide how a cart adds up its prices.",
        "让 laptop 和 server 上的两个智能体决定购物车如何计算总价。";
    start_meeting = "Start the meeting", "开始会议";
    meeting = "The agents discuss until both endorse a draft. That decision becomes a task.",
        "智能体将持续讨论，直到双方都认可草案。该决定随后会成为任务。";
    working = "The decision is now a task. laptop is halfway through, and has committed nothing.",
        "决定已成为任务。laptop 完成了一半，尚未提交任何内容。";
    turn_off = "Turn laptop off", "关闭 laptop";
    offline = "laptop was killed without warning. The others wait ten seconds, and then take over.",
        "laptop 已被强制关闭。其他机器将等待十秒，然后接手。";
    review = "server finished the work of laptop, and the check passed. Approve it to merge it.",
        "server 完成了 laptop 的工作，检查已通过。批准后即可合并。";
    merged = "Merged. laptop is back, and has caught up. Ctrl-C in the terminal ends the demo.",
        "已合并。laptop 已重新上线并完成同步。在终端按 Ctrl-C 结束演示。";
    open_meeting = "Open the meeting", "打开会议";
    open_task = "Open the task", "打开任务";
}
