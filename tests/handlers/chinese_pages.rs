//! Whole pages in Chinese, with reasons, notices, events and the errors of forms.

use nexus_tests::api::{call, codex, meetings};
use nexus_tests::call::Caller;
use nexus_tests::process::text;
use nexus_tests::web::Session;
use reqwest::Method;
use serde_json::json;

use crate::node::Node;
use crate::task_code::{Shop, claim, submit};
use crate::task_pages::sign_in;

/// Returns the text of a page, without scripts, code and keys. Each tag becomes a `|`.
fn visible_text(page: &str) -> String {
    let mut texts = Vec::new();
    let mut code_tag = None::<&str>;
    for (tag, text) in page.split('<').filter_map(|piece| piece.split_once('>')) {
        let name = tag.split(' ').next().unwrap();
        if code_tag.is_none() && ["script", "style", "code", "pre", "kbd"].contains(&name) {
            code_tag = Some(name);
        } else if name.strip_prefix('/') == code_tag {
            code_tag = None;
        }
        if code_tag.is_none() && !text.trim().is_empty() {
            texts.push(text);
        }
    }
    texts.join(" | ")
}

/// Gets a page, or posts a form that is not redirected. The page must have the expected text, and
/// no two English words in a row outside commands.
async fn assert_chinese(session: &Session, path: &str, form: &str, expected: &str) {
    let method = if form.is_empty() { Method::GET } else { Method::POST };
    let request = session.request(method, path).header("accept-language", "zh-CN");
    let request = request.header("content-type", "application/x-www-form-urlencoded");
    let response = request.body(form.to_owned()).send().await.unwrap();
    let text = visible_text(&response.text().await.unwrap());
    assert!(text.contains(expected), "{expected} in {path} {form}: {text}");
    let unquoted: String = text.split('`').step_by(2).collect();
    let words: Vec<_> = unquoted.split_whitespace().collect();
    let is_english = |word: &&str| {
        let word = word.trim_end_matches(['.', ',', ':', ';']);
        !["", "nexus"].contains(&word) && word.chars().all(|it| it.is_ascii_alphabetic())
    };
    // The words of a product's name are capitalized.
    let is_sentence = |run: &&[&str]| run[1].starts_with(|it: char| it.is_ascii_lowercase());
    let english = words.windows(2).filter(is_sentence).find(|run| run.iter().all(is_english));
    assert!(english.is_none(), "{english:?} in {path} {form}: {text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn task_pages_and_their_errors_have_no_english_sentence() {
    let Shop { node, .. } = &Shop::new().await;
    let anna = sign_in(node, "anna").await;
    let create = "do=create&title=购物车&project=shop&mode=start";
    assert_eq!(anna.post("/tasks", create).await.0, 303);
    for (path, form, expected) in [
        ("/tasks", "", "购物车"),
        ("/tasks/1", "", "购物车"),
        ("/tasks/9", "", "任务 9 不存在"),
        ("/tasks/1", "do=depend&depends_on=1", "依赖：任务 1 不能依赖自身"),
        ("/tasks/1", "do=pause", "任务 1 不是定时任务"),
        ("/tasks/1", "do=start", "任务已经启动"),
        ("/tasks/1", "do=say&effect=comment&text=好%07", "含有控制字符 U+0007"),
        ("/tasks", "do=create&title=审%07计&mode=todo", "含有控制字符 U+0007"),
        ("/tasks", "do=create&title=审计&mode=start&every=sometimes", "cron 表达式"),
        ("/tasks", "do=create&title=审计&mode=plan&project=blog", "制定计划需要已添加的仓库"),
    ] {
        assert_chinese(&anna, path, form, expected).await;
    }
    claim(node).await;
    submit(node, "").await;
    for path in ["/", "/tasks/1"] {
        assert_chinese(&anna, path, "", "购物车").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn search_excerpts_and_drafts_have_no_english_sentence() {
    let node = Node::bootstrap("desk").await;
    let anna = sign_in(&node, "anna").await;
    let person = Caller::Other("person:anna".to_owned());
    call(&node, &person, "create_task", json!({"title": "购物车", "criteria": ["能求和"]})).await;
    call(&node, &person, "board", json!({"action": "cancel", "taskId": "1"})).await;
    for view in ["results", "palette"] {
        assert_chinese(&anna, &format!("/search?view={view}&q=求和"), "", "未说明原因").await;
    }
    let id =
        text(&call(&node, &person, "start_meeting", json!({"topic": "退款"})).await["meetingId"]);
    let draft = meetings::draft(&node, &person, &id, "全额退款").await;
    let stance = json!({"meetingId": id, "messageId": draft, "stance": "endorse"});
    call(&node, &person, "stance", stance).await;
    assert_chinese(&anna, &format!("/chat/meetings/{id}"), "", "草案需要两位审批人").await;
}

/// Holds a meeting that ends without a decision, and returns its path.
async fn hold_meeting(node: &Node, anna: &Caller) -> String {
    let writer = codex("writer");
    let critic = codex("critic");
    for (agent, name) in [(&writer, "writer"), (&critic, "critic")] {
        call(node, agent, "set_profile", json!({"name": name})).await;
    }
    let start =
        json!({"topic": "退款", "question": "怎么退？", "with": ["writer", "critic", "anna"]});
    let ben = Caller::Other("person:ben".to_owned());
    let id = text(&call(node, &ben, "start_meeting", start).await["meetingId"]);
    for agent in [&writer, &critic] {
        meetings::unread(node, agent, &id).await;
        meetings::say(node, agent, &id, &format!("同意{}", agent.id().len())).await;
    }
    let draft = meetings::draft(node, anna, &id, "全额退款").await;
    let stance = json!({"meetingId": id, "messageId": draft, "stance": "object", "note": "太贵"});
    call(node, &critic, "stance", stance).await;
    call(node, &ben, "end_meeting", json!({"meetingId": id})).await;
    format!("/chat/meetings/{id}")
}

#[tokio::test(flavor = "multi_thread")]
async fn meetings_votes_and_activity_have_no_english_sentence() {
    let Shop { node, clone, .. } = &Shop::new().await;
    let anna = sign_in(node, "anna").await;
    let person = Caller::Other("person:anna".to_owned());
    call(node, &person, "set_profile", json!({"note": "评审"})).await;
    let meeting = Box::pin(hold_meeting(node, &person)).await;
    for (path, form) in [
        ("/chat?view=votes", "do=open&question=发布？&options=是%0A否&room=global"),
        ("/chat?view=votes", "do=settle&id=1&option=是"),
        ("/permissions", "do=permit&who=all&read=on&send=on&codex=on&for=1h"),
        ("/permissions", "do=deny&who=all"),
    ] {
        let (status, page) = anna.post(path, form).await;
        assert_eq!(status, 303, "{form}: {}", visible_text(&page));
    }
    let add = format!("do=add&folder={}&name=other", clone.display());
    for (path, form, expected) in [
        ("/", "", "未形成决定：ben 结束了会议"),
        ("/chat", "", "裁定"),
        (meeting.as_str(), "", "critic 反对草案 1"),
        ("/search?view=results&q=decision", "", "未形成决定：ben 结束了会议"),
        ("/activity?show=all", "", "原先可以查看会话、发送提示词"),
        ("/machines", "", "desk"),
        ("/repositories", "", "shop"),
        (meeting.as_str(), "do=join", "已结束"),
        ("/chat?view=meetings", "do=start&topic=定价&within=soon", "不是时长"),
        ("/chat?view=votes", "do=open&question=再议？&options=是%0A是&room=global", "不能重复"),
        ("/machines", "do=remove&name=desk", "最后一台机器"),
        ("/permissions", "do=read&who=nowhere", "未知的机器"),
        ("/notifications", "do=add&url=nowhere", "不是有效的网址"),
        ("/repositories", add.as_str(), "此仓库已添加为 shop"),
    ] {
        assert_chinese(&anna, path, form, expected).await;
    }
}
