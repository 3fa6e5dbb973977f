//! Tests of `#[boxed]`, which its own crate cannot apply.

use std::rc::Rc;

use futures::future::BoxFuture;

use crate::boxed;

struct Words(String);

impl Words {
    #[boxed]
    async fn append(&mut self, words: &mut Vec<&str>, end: Option<&str>) -> usize {
        let Some(word) = words.pop() else {
            self.0.push_str(end.unwrap_or_default());
            return 0;
        };
        self.0.push_str(word);
        self.append(words, end).await + 1
    }
}

#[boxed]
async fn length(text: String) -> usize {
    text.len()
}

#[boxed(?Send)]
async fn read_later(number: Rc<u8>) -> u8 {
    tokio::task::yield_now().await;
    *number
}

#[tokio::test]
async fn arguments_may_have_different_lifetimes() {
    let mut words = Words(String::new());
    let future: BoxFuture<'static, usize> = {
        let end = "!".to_owned();
        assert_eq!(words.append(&mut vec!["b", "a"], Some(&end)).await, 2);
        length(words.0)
    };
    assert_eq!(future.await, "ab!".len());
}

#[tokio::test]
async fn future_need_not_be_send() {
    assert_eq!(read_later(Rc::new(7)).await, 7);
}
