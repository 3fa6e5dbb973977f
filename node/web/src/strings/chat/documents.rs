//! Texts of documents, the strategy and principles.

catalogue! {
    documents = "Documents", "文档";
    strategy = "Strategy", "策略";
    principles = "Principles", "原则";
    new = "New document", "新建文档";
    find = "Search titles…", "搜索标题…";
    older = "Older documents", "更早的文档";
    no_documents = "No documents yet", "还没有文档";
    documents_hint = "Write down what every agent should know, such as conventions or a design.",
        "写下每个智能体都应了解的内容，例如规范或设计方案。";
    no_match = "No title matches", "没有匹配的标题";
    no_match_hint = "The words may be in the text of a document.", "这些词可能出现在文档正文中。";
    search_texts = "Search the full text", "搜索全文";
    no_strategy = "No strategy yet", "还没有策略";
    strategy_hint = "The strategy tells all agents what the team is working towards.",
        "策略向所有智能体说明团队的目标。";
    write_strategy = "Write a strategy", "撰写策略";

    edit = "Edit", "编辑";
    create = "Create", "创建";
    delete = "Delete", "删除";
    confirm_delete = "Delete this document and its history for everyone?",
        "要为所有人删除此文档及其历史记录吗？";
    title = "Title", "标题";
    text = "Text (Markdown)", "正文（Markdown）";
    id = "ID (optional)", "标识（可选）";
    id_hint = "Agents find the document by this ID. It defaults to the title and cannot be \
        changed later.",
        "智能体通过此标识查找文档，创建后不可更改。留空则根据标题生成。";
    id_taken(id, title) = "the id {id} belongs to the document “{title}”: choose another id",
        "标识 {id} 已被文档“{title}”使用：请换一个标识";
    conflict = "Someone saved a change that conflicts with yours, so nothing was saved.",
        "有人保存的更改与你的更改冲突，因此未保存。";
    conflict_hint = "Take their lines into your text and save again, or overwrite them.",
        "请将对方的内容并入你的文本后重新保存，或覆盖对方的更改。";
    deleted = "Someone has deleted this document, so nothing was saved.", "有人删除了此文档，因此未保存。";
    save_as_new = "Save as a new document", "另存为新文档";
    overwritten = "Changes that overwriting would make", "覆盖后将产生的更改";
    renames(old, new) = "The title “{old}” becomes “{new}”.", "标题“{old}”将改为“{new}”。";
    overwrite = "Overwrite their change", "覆盖对方的更改";

    history = "History", "历史记录";
    revision = "Edited by", "编辑者：";
    known_as(id) = "ID for agents: {id}", "供智能体使用的标识：{id}";
    not_kept = "the text of this revision is not kept", "此修订的文本未保留";
    older_revisions = "Older revisions", "更早的修订";
    show_current = "Show current", "查看当前版本";
    restore_revision = "Restore…", "恢复…";

    no_principles = "No principles yet", "还没有原则";
    principles_hint = "Agents record lessons from their tasks, such as “Run the migrations before \
        the tests”. A lesson from two approved tasks becomes a principle, which new agents see.",
        "智能体会从任务中记录经验，例如“先运行迁移，再运行测试”。\
        两个已批准的任务都记录过的经验会成为原则，新的智能体都能看到。";
    view_tasks = "View tasks", "查看任务";
    principle = "Principle", "原则";
    lesson = "Lesson", "经验";
    retired = "Retired", "已停用";
    pin = "Make it a principle", "设为原则";
    retire = "Retire", "停用";
    restore = "Restore", "恢复";
    all_projects = "All projects", "所有项目";
}
