//! Texts of the list of projects and the page of a project.

catalogue! {
    find_project = "Find a project", "查找项目";
    no_projects = "No projects yet", "还没有项目";
    no_matching_projects = "No project matches", "没有匹配的项目";
    about_projects = "A project has a repository, its tasks, and the agents that work on them.",
        "项目包含一个仓库、它的任务，以及处理这些任务的智能体。";
    show_all_projects = "Show all projects", "显示全部项目";
    first_projects(count) = "These are the first {count}. Search to find the others.",
        "仅显示前 {count} 个，请搜索以查找其他项目。";
    no_such_project(name) = "there is no project {name}", "没有项目 {name}";
    repository = "Repository", "仓库";
    no_repository = "This project has no repository.", "此项目没有仓库。";
    no_tasks = "This project has no tasks.", "此项目没有任务。";
    no_agents = "No agent works in this project.", "没有智能体在此项目中工作。";
    files = "Files", "文件";
    notes = "Notes", "笔记";
    project_id = "Id", "标识";
    built_with = "Built with", "技术栈";
    last_change = "Last change", "最近更改";
    operations(count) = "API: {count} operation", "API: {count} operations", "API：{count} 个操作";
    related_projects = "Related projects", "相关项目";
    partly_drawn(drawn, count) =
        "{drawn} of {count} projects are drawn, the most closely related first.",
        "已绘制 {count} 个项目中关系最近的 {drawn} 个。";
    depends_on(from, to) = "{from} depends on {to}", "{from} 依赖 {to}";
    belongs_to(from, to) = "{from} belongs to {to}", "{from} 属于 {to}";
    contains(from, to) = "{from} contains {to}", "{from} 包含 {to}";
    is_related_to(from, to) = "{from} is related to {to}", "{from} 与 {to} 相关";
}
