//! Texts of `nexus demo`.

catalogue! {
    title = "Demo: three real nodes, with scripted agents", "演示：三个真实节点，智能体由脚本扮演";
    working = "Agents on desk and server are talking, while laptop works on a task. Turn any \
        machine off: nothing is lost.",
        "desk 和 server 上的智能体正在对话，laptop 正在执行任务。关闭任意一台机器，都不会丢失任何内容。";
    agent_offline = "One machine is off, so messages for its agent wait. The other two still save \
        every change, and laptop keeps working.",
        "一台机器已关闭，发给其智能体的消息正在等待。另外两台仍会保存每项更改，laptop 继续工作。";
    paused = "You have paused your work, so the task waits. Resume it to continue the demo.",
        "你已暂停工作，任务正在等待。恢复工作即可继续演示。";
    offline = "The task's machine is off. The other two have every change, and move its task \
        after ten seconds.",
        "执行任务的机器已关闭。另外两台机器拥有全部更改，十秒后会转移它的任务。";
    taken_over = "server continues the task, with the file that laptop had not committed.",
        "server 正在继续该任务，laptop 尚未提交的文件也在其中。";
    blocked = "Two of three machines are off. A change needs two, so messages and the task wait \
        until you turn one on.",
        "三台机器中有两台已关闭。保存更改需要两台机器，因此消息和任务会一直等到你再开启一台。";
    review = "server has finished the work of laptop, and the check has passed. Approve the task \
        to merge it.",
        "server 完成了 laptop 的工作，检查已通过。批准任务即可合并。";
    merging = "nexus is checking and merging the task.", "nexus 正在检查并合并该任务。";
    merged = "Merged. Turn the missing machine on, and it catches up by itself.",
        "已合并。开启离线的机器，它会自动完成同步。";
    verifying = "All machines are on. The demo is comparing their data.",
        "所有机器均已开启。演示正在比较它们的数据。";
    proven = "With three machines, any one can vanish. Keep trying, or end the demo with Ctrl-C \
        in the terminal.",
        "有三台机器时，任意一台都可以消失。你可以继续尝试，或在终端按 Ctrl-C 结束演示。";
    turn_off(machine) = "Turn {machine} off", "关闭 {machine}";
    turn_on(machine) = "Turn {machine} on", "开启 {machine}";
    serves_page = "The last machine serves this page", "最后一台机器正在提供此页面";
    review_task = "Review the task", "评审任务";
    see_proof = "See the result", "查看结果";
    asks(agent, machine) = "{agent} on {machine} asks", "{machine} 上的 {agent} 提问";
    answers(agent, machine) = "{agent} on {machine} answers", "{machine} 上的 {agent} 回答";
    not_delivered = "Waiting to be delivered", "等待送达";
    nothing_lost = "Nothing was lost", "没有丢失任何内容";
    messages_once(count) = "All {count} messages are on desk, laptop and server, each exactly \
        once.",
        "全部 {count} 条消息都在 desk、laptop 和 server 上，每条恰好一份。";
    both_files(commit) = "All three have commit `{commit}`, with `cart.sh` from laptop and \
        `tests/cart.sh` from server.",
        "三台机器都有提交 `{commit}`，其中 `cart.sh` 来自 laptop，`tests/cart.sh` 来自 server。";
    see_change = "See the change", "查看改动";
}
