//! The answers of the day's models. A machine's script has its agents' turns in their order.

use std::path::Path;

use serde_json::{Value, json};

use crate::agents::terminal_client::{Program, step};

const CLAUDE: Program = Program::Claude;
const CODEX: Program = Program::CodexWithApprovals;
const TESTS: &str = "python3 -m unittest";

/// The file that appears when the load test begins.
pub(super) const WORKING: &str = "load-test-begun";
/// The file that appears when the idle agent has finished its turn.
pub(super) const IDLE: &str = "audit-finished";

fn read(path: &str) -> Value {
    json!({"tool": "Read", "input": {"file_path": path}})
}

fn edit(path: &str, old: &str, new: &str) -> Value {
    json!({"tool": "Edit", "input": {"file_path": path, "old_string": old, "new_string": new}})
}

/// Adds words that the model says before a tool call.
fn saying(words: &str, call: Value) -> Value {
    step(call, json!({"text": words}))
}

/// Makes a step wait for a prompt that matches `pattern`.
fn after(pattern: &str, first: Value) -> Value {
    step(first, json!({"after": pattern}))
}

/// Returns the end of a turn whose last command has passed the tests.
fn after_passing(summary: &str) -> Value {
    json!({"text": summary, "expect": "OK"})
}

/// Returns a script whose answers report a plausible number of tokens.
fn script(steps: Vec<Value>) -> Value {
    let numbered = steps.into_iter().zip(0_u64..);
    let usage = |at: u64| json!({"usage": [9_400 + 730 * at, 90 + at * 137 % 400]});
    numbered.map(|(answer, at)| step(answer, usage(at))).collect()
}

/// Returns the script of the desk: tasks 1, 3 with its rework, and 4.
pub(super) fn desk(folder: &Path) -> Value {
    let load_test = saying(
        "I will start with 200 simulated customers, and watch the latency of `POST /checkout`.",
        CLAUDE.shell("python3 tools/load_test.py --customers 200"),
    );
    let working = vec![
        after("Task 4: ", read("shop/cart.py")),
        step(load_test, json!({"touch": folder.join(WORKING)})),
        json!({"text": "The checkout answers within **180 ms** at the 95th percentile."}),
    ];
    script([rounding(), coupons(), expiry(), working].concat())
}

fn rounding() -> Vec<Value> {
    vec![
        after("Task 1: ", read("shop/money.py")),
        saying(
            "Python's `round` rounds half to even, so 2.5 cents become 2. Integers avoid that.",
            edit("shop/money.py", "round(cents * percent / 100)", "(cents * percent + 50) // 100"),
        ),
        CLAUDE.shell(TESTS),
        after_passing("`percent_of` rounds **half up**, as the invoices do. The tests pass."),
    ]
}

const CART_IMPORTS: &str = "from dataclasses import dataclass, field

from shop.coupons import Coupon, find_coupon
from shop.money import percent_of
";

const CART_TOTAL: &str = r#"    def apply_coupon(self, code: str) -> None:
        coupon = find_coupon(code)
        if coupon is None:
            raise ValueError(f"unknown coupon {code!r}")
        self.coupon = coupon

    def discount(self) -> int:
        if self.coupon is None:
            return 0
        return self.coupon.cents + percent_of(self.subtotal(), self.coupon.percent)

    def total(self) -> int:
        return self.subtotal() - self.discount()
"#;

const COUPON_TESTS: &str = r#"import unittest

from shop.cart import Cart


def cart_with(cents, code):
    cart = Cart()
    cart.add("mug", cents)
    cart.apply_coupon(code)
    return cart


class CouponTest(unittest.TestCase):
    def test_percentage_is_taken_off(self):
        self.assertEqual(cart_with(5000, "welcome10").total(), 4500)

    def test_total_is_never_negative(self):
        self.assertEqual(cart_with(1250, "GIFT20").total(), 0)
"#;

const COUPON_SUMMARY: &str = r#"Customers can enter one coupon per cart.

## Changes
- `Cart.apply_coupon` looks the code up, ignoring case.
- `vouchers.py` is renamed to `coupons.py`, the word that the shop's pages use.
- The total never drops below zero.

| Code | Subtotal | Total |
| --- | ---: | ---: |
| `WELCOME10` | €50.00 | €45.00 |
| `GIFT20` | €12.50 | €0.00 |

```python
cart.apply_coupon("welcome10")
assert cart.total() == 4500
```"#;

fn coupons() -> Vec<Value> {
    let cart = "shop/cart.py";
    let lines = "field(default_factory=list)\n";
    let total = "    def total(self) -> int:\n        return self.subtotal()\n";
    let difference = "self.subtotal() - self.discount()";
    let tests = json!({"file_path": "tests/test_coupons.py", "content": COUPON_TESTS});
    let fix = saying(
        "A gift coupon that is worth more than the cart makes the total **negative**. It has to \
         stop at zero.",
        edit(cart, difference, &format!("max(0, {difference})")),
    );
    vec![
        after("Task 3: ", saying("I will look at how the cart computes its total.", read(cart))),
        CLAUDE.shell("grep -rn -i voucher --include='*.py' . ; ls shop"),
        CLAUDE.shell("mv shop/vouchers.py shop/coupons.py"),
        edit(cart, "from dataclasses import dataclass, field\n", CART_IMPORTS),
        edit(cart, lines, &format!("{lines}    coupon: Coupon | None = None\n")),
        edit(cart, total, CART_TOTAL),
        json!({"tool": "Write", "input": tests}),
        CLAUDE.shell(TESTS),
        step(fix, json!({"expect": "FAILED"})),
        CLAUDE.shell("mkdir -p static && cp design/coupon.gif static/coupon.gif"),
        CLAUDE.shell("sed -i 's/1.4.0/1.5.0/' pyproject.toml uv.lock"),
        CLAUDE.shell(TESTS),
        after_passing(COUPON_SUMMARY),
    ]
}

const EXPIRY_CHECK: &str = r#"        if coupon.expires < date.today():
            raise ValueError(f"coupon {coupon.code} expired on {coupon.expires}")
        self.coupon = coupon
"#;

const EXPIRY_TEST: &str = r#"    def test_expired_coupon_is_refused(self):
        with self.assertRaisesRegex(ValueError, "expired on 2020-08-31"):
            cart_with(5000, "SUMMER15")

    def test_total_is_never_negative"#;

fn expiry() -> Vec<Value> {
    let cart = "shop/cart.py";
    let tests = "tests/test_coupons.py";
    let imports = "import dataclass, field\n";
    vec![
        after("Task 3: ", saying("You are right: nothing reads `expires` yet.", read(cart))),
        edit(cart, imports, &format!("{imports}from datetime import date\n")),
        edit(cart, "        self.coupon = coupon\n", EXPIRY_CHECK),
        read(tests),
        edit(tests, "    def test_total_is_never_negative", EXPIRY_TEST),
        CLAUDE.shell(TESTS),
        after_passing(
            "Customers can enter one coupon per cart, and **expired coupons are refused**.\n\n\
             - The error names the date: `coupon SUMMER15 expired on 2020-08-31`.\n\
             - The total never drops below zero.\n\
             - `vouchers.py` is renamed to `coupons.py`.\n\nAll 5 tests pass.",
        ),
    ]
}

const SHIPPING_PATCH: &str = r#"apply_patch <<'PATCH'
*** Begin Patch
*** Add File: shop/shipping.py
+"""Shipping costs, in cents."""
+
+FREE_FROM = 5000
+STANDARD = 490
+
+
+def shipping_for(total: int) -> int:
+    return 0 if total >= FREE_FROM else STANDARD
*** End Patch
PATCH"#;

const DOUBLE_CHARGE: &str = r#"A **timeout is retried without an idempotency key**.

1. The gateway charged the card for order 8412, but answered after 10 seconds.
2. `charge` in `shop/payments.py` tried again, as a new payment.

The fix is one argument:

```python
gateway.charge(order.total, key=f"order-{order.id}")
```

I have changed nothing."#;

/// Returns the script of the laptop: task 2, a run that ends, and one that asks for an approval.
pub(super) fn lap() -> Value {
    let mut cleanup = saying(
        "The old builds are outside my sandbox, so deleting them needs your approval.",
        CODEX.asking("find ../shop-builds -mtime +365 -delete && du -sh ../shop-builds"),
    );
    cleanup["input"]["justification"] = json!("Delete last year's builds to free disk space");
    script(vec![
        after("Task 2: ", CODEX.shell("cat shop/cart.py")),
        saying("Shipping gets a module of its own.", CODEX.shell(SHIPPING_PATCH)),
        CODEX.shell(TESTS),
        after_passing("Shipping costs €4.90, and is **free from €50**. See `shipping_for`."),
        after("charged twice", CODEX.shell("grep -n -A6 'def charge' shop/payments.py")),
        saying("Is the retry tested?", CODEX.shell("python3 -m unittest tests.test_payments")),
        CODEX.shell("git --no-pager log --oneline -- shop/payments.py"),
        json!({"text": DOUBLE_CHARGE}),
        after("old builds", cleanup),
        json!({"text": "That was the last step."}),
    ])
}

/// Returns the script of the agent that reports to the team, and then is idle.
pub(super) fn auditor(folder: &Path) -> Value {
    let post = "@anna `shop/payments.py` has **no tests**. It is the only module without any:\n\n\
                ```text\nshop/cart.py       2 tests\nshop/payments.py   0 tests\n```";
    let question = "Should free shipping depend on the total **before** or **after** the coupon? \
                    I would use the total after it.";
    let summary = "The cart is covered, but **payments are not**. I have told the team in \
                   #checkout, and asked Anna about free shipping.";
    script(vec![
        CLAUDE.tool("set_profile", json!({"name": "claude@audit", "title": "Audit the tests"})),
        CLAUDE.shell("python3 -m unittest --verbose"),
        CLAUDE.tool("room", json!({"action": "join", "name": "checkout"})),
        CLAUDE.tool("read_messages", json!({"meetingId": "checkout"})),
        CLAUDE.tool("send_message", json!({"meetingId": "checkout", "message": post})),
        CLAUDE.tool("send", json!({"to": "anna", "text": question})),
        json!({"text": summary, "touch": folder.join(IDLE)}),
    ])
}

/// Returns the script of the agent whose edit waits for an approval.
pub(super) fn fixer() -> Value {
    let old = "            return gateway.charge(order.total, timeout=TIMEOUT_SECONDS)\n";
    let new = "            key = f\"order-{order.id}\"\n            \
               return gateway.charge(order.total, key=key, timeout=TIMEOUT_SECONDS)\n";
    let profile = json!({"name": "claude@payments", "title": "Make retries idempotent"});
    script(vec![
        CLAUDE.tool("set_profile", profile),
        read("shop/payments.py"),
        saying(
            "With the same key in each attempt, the gateway charges an order only once.",
            edit("shop/payments.py", old, new),
        ),
        json!({"text": "That was the last step."}),
    ])
}
