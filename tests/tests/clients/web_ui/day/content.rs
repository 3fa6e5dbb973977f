//! The day's chat, meeting, vote, documents and projects.

use nexus_tests::api::{call, codex, meetings};
use nexus_tests::call::Caller;
use nexus_tests::process::Node;
use nexus_tests::repos::Team;
use serde_json::json;

use super::{DESK, LAP};

/// Returns a person as the caller.
pub(super) fn person(name: &str) -> Caller {
    Caller::Other(format!("person:{name}"))
}

/// Returns the agent that writes the shop's help pages. nexus cannot read its session.
fn writer() -> Caller {
    codex("help-pages")
}

/// Adds everything, and returns the meeting with an open draft.
pub(super) async fn add(team: &Team) -> String {
    let node = &team.machines[LAP].node;
    call(&team.machines[DESK].node, &person("anna"), "set_profile", json!({"note": "Reviews"}))
        .await;
    for (name, note) in [("ben", "Backend, on call this week"), ("mei", "Design and support")] {
        call(node, &person(name), "set_profile", json!({"note": note})).await;
    }
    let profile = json!({"name": "codex@help", "title": "Update the help pages"});
    call(node, &writer(), "set_profile", profile).await;
    Box::pin(add_rooms(node)).await;
    Box::pin(add_thread(&team.machines[DESK].node, node)).await;
    Box::pin(add_documents(node)).await;
    Box::pin(add_projects(node)).await;
    Box::pin(add_meetings(node)).await
}

/// Posts a message. An agent has to read the room first.
async fn say(node: &Node, by: &Caller, room: &str, words: &str) {
    call(node, by, "read_messages", json!({"meetingId": room})).await;
    meetings::say(node, by, room, words).await;
}

const ERROR_RATES: &str = "Failed payments since yesterday's release:

| Reason | Orders |
| --- | ---: |
| Card declined | 31 |
| Gateway timeout | **12** |

```sql
SELECT reason, count(*) FROM payments WHERE failed_at > now() - interval '1 day' GROUP BY 1;
```";

async fn add_rooms(node: &Node) {
    let anna = person("anna");
    let ben = person("ben");
    let mei = person("mei");
    let writer = writer();
    for member in [&anna, &ben, &mei, &writer] {
        call(node, member, "room", json!({"action": "join", "name": "checkout"})).await;
    }
    for member in [&anna, &ben] {
        call(node, member, "room", json!({"action": "join", "name": "releases"})).await;
    }
    for (by, room, words) in [
        (&anna, "global", "Good morning! The goal for this week: **coupons ship on Friday**."),
        (&mei, "global", "The newsletter is ready: https://shop.example.com/newsletter/preview"),
        (&writer, "global", "I have updated two help pages:\n\n- Returns\n- Delivery times"),
        (&ben, "releases", "`1.4.0` is live. To roll back:\n\n```sh\n./deploy --tag 1.3.2\n```"),
        (&mei, "checkout", "A customer says that order 8412 was charged twice. @ben can you look?"),
        (&ben, "checkout", ERROR_RATES),
        (&ben, "checkout", "I have refunded 8412. The timeouts look related."),
        (&anna, "checkout", "Thanks. I will have an agent read `shop/payments.py`."),
        (&writer, "checkout", "> charged twice\n\nI will add this to the page about refunds."),
    ] {
        say(node, by, room, words).await;
    }
    let vote = json!({
        "action": "open", "room": "checkout", "within": "10h",
        "question": "May a coupon be combined with a sale price?",
        "options": ["No, the better one applies", "Yes, always", "Only gift coupons"],
    });
    let id = call(node, &ben, "decide", vote).await["decisions"][0]["id"].take();
    call(node, &mei, "decide", json!({"action": "vote", "id": id, "option": "Only gift coupons"}))
        .await;
    for (by, to, words) in [
        (&anna, "ben", "Could you review the coupons today?"),
        (
            &ben,
            "anna",
            "Yes, after lunch. Can we move the release to **Thursday**? I am off Friday.",
        ),
    ] {
        call(node, by, "send", json!({"to": to, "text": words})).await;
    }
}

/// Adds direct messages between two agents.
async fn add_thread(desk: &Node, lap: &Node) {
    let editor = codex("newsletter");
    call(desk, &editor, "set_profile", json!({"name": "codex@newsletter"})).await;
    let question = json!({"to": writer().id(), "text": "Which help page explains coupons?"});
    let id = call(desk, &editor, "send", question).await["messageId"].take();
    let answer = json!({"messageId": id, "text": "`/help/coupons`, from **Friday** on."});
    call(lap, &writer(), "reply", answer).await;
}

const DRAFT: &str = "**Refund policy**

1. Customers can return an order within 30 days.
2. A refund goes to the original payment method.
3. A coupon is restored if the whole order is returned.";

async fn add_meetings(node: &Node) -> String {
    let anna = person("anna");
    let ben = person("ben");
    let writer = writer();
    let ended = meetings::start(node, &ben, "Choose a payment gateway").await;
    say(node, &ben, &ended, "Our current gateway costs 0.3% more, but has idempotency keys.").await;
    let end = json!({"meetingId": ended, "summary": "We keep the current gateway for a year."});
    call(node, &ben, "end_meeting", end).await;

    let meeting = meetings::start(node, &writer, "Refunds for orders with a coupon").await;
    call(node, &writer, "invite_to_meeting", json!({"meetingId": meeting, "with": ["ben"]})).await;
    let approver = json!({"meetingId": meeting, "approver": "required"});
    call(node, &anna, "join_meeting", approver).await;
    say(node, &writer, &meeting, "The help page needs a rule: is a coupon refunded too?").await;
    say(node, &ben, &meeting, "Only for a full return. Partial ones would be hard to book.").await;
    call(node, &writer, "read_messages", json!({"meetingId": meeting})).await;
    let draft = meetings::draft(node, &writer, &meeting, DRAFT).await;
    meetings::stance(node, &ben, &meeting, draft, "endorse").await;
    meeting
}

const DESIGN: &str = r#"The checkout turns a cart into a paid order.

## Steps
1. The customer confirms the cart and the address.
2. `Cart.total` applies the coupon, and shipping is added.
3. The gateway charges the card.

## Rules
| Topic | Rule |
| --- | --- |
| Amounts | Integers, in cents |
| Rounding | Half to even |

```python
order = checkout(cart, address)
assert order.status == "paid"
```

## Open work
- [x] Guest checkout
- [ ] Coupons
"#;

const STRATEGY: &str = "## This quarter\n\nRaise the share of carts that become orders from 61% to \
    **70%**.\n\n- Ship coupons and free shipping before the spring sale.\n\
    - Every change to payments is reviewed by a person.";

async fn add_documents(node: &Node) {
    let anna = person("anna");
    let ben = person("ben");
    let writer = writer();
    let rounded = DESIGN.replace("Half to even", "Half up, as on the invoices");
    let retried = format!("{rounded}- [ ] Idempotent retries\n");
    let runbook = "1. Check the gateway's status page.\n2. Run `./deploy --tag PREVIOUS`.";
    for (by, id, title, content) in [
        (&ben, "on-call", "On-call runbook", runbook),
        (&writer, "tone", "Tone of the help pages", "Use short sentences, and say **you**."),
        (&anna, "checkout-design", "Checkout design", DESIGN),
        (&writer, "checkout-design", "Checkout design", rounded.as_str()),
        (&ben, "checkout-design", "Checkout design", retried.as_str()),
    ] {
        let document = json!({"docId": id, "title": title, "content": content});
        // Only an existing document has to be read first.
        node.http().call_as(by, "get_global_doc", json!({"docId": id}), None).await.ok();
        call(node, by, "sync_global_doc", document).await;
    }
    call(node, &anna, "update_global_strategy", json!({"content": STRATEGY})).await;
}

async fn add_projects(node: &Node) {
    let ben = person("ben");
    let needs = json!([{"targetId": "api_payments", "type": "dependency"}]);
    for (id, name, description, relations) in [
        ("api_payments", "Payments", "Charges and refunds cards through the gateway.", json!([])),
        ("web_shop", "Shop", "The storefront, the cart and the checkout.", needs),
    ] {
        let manifest = json!({
            "id": id, "name": name, "description": description, "relations": relations,
            "techStack": ["Python", "PostgreSQL"], "localPath": "", "endpoints": [],
            "repositoryUrl": format!("https://git.example.com/{id}"),
            "apiSpec": [{"method": "POST", "path": "/checkout", "summary": "Pay for a cart"}],
        });
        let notes = "Run the tests with `sh check.sh`. All amounts are in **cents**.";
        call(
            node,
            &ben,
            "sync_project_assets",
            json!({"manifest": manifest, "internalDocs": notes}),
        )
        .await;
    }
    for (name, content) in [("prices.csv", "c2t1LGNlbnRzCg=="), ("coupon-terms.txt", "VGVybXMK")] {
        let file = json!({"projectId": "web_shop", "fileName": name, "base64Content": content});
        call(node, &ben, "upload_project_asset", file).await;
    }
}
