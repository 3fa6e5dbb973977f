//! Whole pages in Chinese, with reasons and the errors of forms.

use nexus_tests::web::Session;
use reqwest::Method;

use crate::task_code::{Shop, claim, submit};
use crate::task_pages::sign_in;

/// Returns the text of a page, without scripts and code. Each tag becomes a `|`.
fn visible_text(page: &str) -> String {
    let (mut texts, mut code_tag) = (Vec::new(), None::<&str>);
    for (tag, text) in page.split('<').filter_map(|piece| piece.split_once('>')) {
        let name = tag.split(' ').next().unwrap();
        if code_tag.is_none() && ["script", "style", "code", "pre"].contains(&name) {
            code_tag = Some(name);
        } else if name.strip_prefix('/') == code_tag {
            code_tag = None;
        }
        if code_tag.is_none() && !text.is_empty() {
            texts.push(text);
        }
    }
    texts.join(" | ")
}

/// Gets a page, or posts a form that is refused. The page must have the expected text, and no
/// three English words in a row outside quotes and commands.
async fn assert_chinese(session: &Session, path: &str, form: &str, expected: &str) {
    let method = if form.is_empty() { Method::GET } else { Method::POST };
    let request = session.request(method, path).header("accept-language", "zh-CN");
    let request = request.header("content-type", "application/x-www-form-urlencoded");
    let response = request.body(form.to_owned()).send().await.unwrap();
    let text = visible_text(&response.text().await.unwrap());
    assert!(text.contains(expected), "{expected} in {path} {form}: {text}");
    let unquoted: String = text.split(['“', '”', '`']).step_by(2).collect();
    let words: Vec<_> = unquoted.split_whitespace().collect();
    let is_english = |word: &&str| {
        let word = word.trim_end_matches(['.', ',', ':', ';']);
        !["", "nexus"].contains(&word) && word.chars().all(|it| it.is_ascii_alphabetic())
    };
    let english = words.windows(3).find(|run| run.iter().all(is_english));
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
