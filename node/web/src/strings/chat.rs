//! Texts of Chat, Docs and rendered Markdown.

catalogue! {
    show_all = "Show all", "展开全文";
    show_less = "Show less", "收起";
    text_cut(count) = "{count} more character is not shown.",
        "{count} more characters are not shown.", "另有 {count} 个字符未显示。";
    item_done = "Done", "已完成";
    item_open = "Not done", "未完成";
}
