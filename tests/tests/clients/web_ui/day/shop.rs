//! The files of the shop's repository at the start of the day.

/// The path and content of each file.
pub(super) const FILES: [(&str, &str); 13] = [
    (".gitignore", "__pycache__/\n"),
    ("check.sh", CHECK),
    ("design/coupon.gif", "GIF89a\x01\0\x01\0\0\0\0;"),
    ("pyproject.toml", "[project]\nname = \"shop\"\nversion = \"1.4.0\"\n"),
    ("shop/__init__.py", ""),
    ("shop/cart.py", CART),
    ("shop/money.py", MONEY),
    ("shop/payments.py", PAYMENTS),
    ("shop/vouchers.py", VOUCHERS),
    ("tests/__init__.py", ""),
    ("tests/test_cart.py", CART_TESTS),
    ("tools/load_test.py", LOAD_TEST),
    ("uv.lock", "version = 1\n\n[[package]]\nname = \"shop\"\nversion = \"1.4.0\"\n"),
];

/// The repository's check. While the freeze file exists, it keeps a task in the merge queue.
const CHECK: &str = r#"case $(pwd) in
  */queue) while [ -e "$HOME/../release-freeze" ]; do sleep 1; done ;;
esac
python3 -m unittest --verbose
"#;

const CART: &str = r#""""The shopping cart. All amounts are in cents."""

from dataclasses import dataclass, field


@dataclass
class Line:
    sku: str
    cents: int
    quantity: int = 1


@dataclass
class Cart:
    lines: list[Line] = field(default_factory=list)

    def add(self, sku: str, cents: int, quantity: int = 1) -> None:
        if quantity < 1:
            raise ValueError(f"invalid quantity {quantity}")
        self.lines.append(Line(sku, cents, quantity))

    def subtotal(self) -> int:
        return sum(line.cents * line.quantity for line in self.lines)

    def total(self) -> int:
        return self.subtotal()
"#;

const MONEY: &str = r#""""Arithmetic on amounts in cents."""


def percent_of(cents: int, percent: int) -> int:
    return round(cents * percent / 100)


def format_price(cents: int) -> str:
    return f"€{cents // 100}.{cents % 100:02}"
"#;

const PAYMENTS: &str = r#""""Card payments."""

TIMEOUT_SECONDS = 10


def charge(gateway, order):
    for attempt in range(3):
        try:
            return gateway.charge(order.total, timeout=TIMEOUT_SECONDS)
        except TimeoutError:
            continue
    raise RuntimeError(f"order {order.id} could not be charged")
"#;

const VOUCHERS: &str = r#""""The coupons that marketing has issued."""

from dataclasses import dataclass
from datetime import date


@dataclass(frozen=True)
class Coupon:
    code: str
    percent: int = 0
    cents: int = 0
    expires: date = date.max


COUPONS = [
    Coupon("WELCOME10", percent=10),
    Coupon("GIFT20", cents=2000),
    Coupon("SUMMER15", percent=15, expires=date(2020, 8, 31)),
]


def find_coupon(code: str) -> Coupon | None:
    return next((it for it in COUPONS if it.code == code.upper()), None)
"#;

const CART_TESTS: &str = r#"import unittest

from shop.cart import Cart


class CartTest(unittest.TestCase):
    def test_total_adds_all_lines(self):
        cart = Cart()
        cart.add("mug", 1250, quantity=2)
        cart.add("tea", 499)
        self.assertEqual(cart.total(), 2999)

    def test_quantity_must_be_positive(self):
        with self.assertRaises(ValueError):
            Cart().add("mug", 1250, quantity=0)
"#;

/// A command that keeps an agent working. It puts no load on anything.
const LOAD_TEST: &str = r#"import os
import time

print("200 simulated customers, ramping up", flush=True)
for second in range(10 * 60 * 60):
    if not os.path.isdir(os.environ["HOME"]):
        break
    time.sleep(1)
"#;
