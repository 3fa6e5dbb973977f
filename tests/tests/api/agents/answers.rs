//! Two people answer one approval at once, on two machines.

use nexus_contract::approvals::PATH_APPROVALS;
use nexus_tests::approval::Dialog;
use nexus_tests::process::Node;
use serde_json::{Value, json};

use crate::agents::remote::pair;

/// The number of races, so that their order varies.
const ROUNDS: usize = 12;

/// Answers an approval, and returns whether that answer counts.
async fn answer(node: &Node, request: Value) -> bool {
    let answered = node.http().post(PATH_APPROVALS, &request).await;
    if let Err(error) = &answered {
        let text = error.to_string();
        let is_late = ["first answer counts", "is closed", "already answered", "no longer waiting"];
        assert!(is_late.iter().any(|words| text.contains(words)), "{request}: {text}");
    }
    answered.is_ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_first_of_two_answers_counts_with_its_rule_or_reason() {
    let (desk, sofa) = pair().await;
    let desk = &desk.node;
    for round in 0..ROUNDS {
        let id = format!("a{round:02}");
        let session = format!("session-{round}");
        let dialog = Dialog::open(desk, &id, &session, "make");
        dialog.wait_until_listed(&sofa).await;
        let (of_anna, of_ben) = if round.is_multiple_of(2) { (desk, &sofa) } else { (&sofa, desk) };
        let ben_allows = round % 4 >= 2;
        let anna = json!({"id": id, "by": "person:anna", "allow": true, "for_session": true});
        let mut ben = json!({"id": id, "by": "person:ben", "allow": ben_allows});
        if !ben_allows {
            ben["reason"] = "use ninja".into();
        }
        let (anna_won, ben_won) = tokio::join!(answer(of_anna, anna), answer(of_ben, ben));
        assert_ne!(anna_won, ben_won, "round {round}");
        let decision = dialog.decision().await;
        if anna_won || ben_allows {
            assert_eq!(decision["behavior"], "allow", "round {round}");
        } else {
            assert_eq!(decision["message"], "ben denied this request: use ninja", "round {round}");
        }

        // The session has a rule only if anna's answer was the one that counted.
        let id = format!("b{round:02}");
        let repeated = Dialog::open(desk, &id, &session, "make");
        if ben_won {
            repeated.wait_until_listed(desk).await;
            assert!(answer(desk, json!({"id": id, "allow": false})).await);
        }
        let expected = if anna_won { "allow" } else { "deny" };
        assert_eq!(repeated.decision().await["behavior"], expected, "round {round}");
    }
}
