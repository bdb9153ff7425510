"""Customers of the template, and the audit of its books.

shop.py buy FRONT,FRONT   buys until SIGTERM, and writes each customer's orders into a file of its name
shop.py audit FRONT DIR   fails unless these orders are paid, and no coin and no piece has gone elsewhere
"""

import itertools
import json
import random
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPException
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

CUSTOMERS = [f"customer-{number}" for number in range(4)]
PRICE = 3
OPENING = 1_000_000


def ask(path: str, body: object = None, key: str = "") -> Any:
    """Repeats a request until some node answers it. With its key, it takes effect once."""
    data = None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": "application/json", "Idempotency-Key": key} if key else {}
    while True:
        front = random.choice(sys.argv[2].split(","))
        try:
            with urlopen(Request(f"http://{front}{path}", data, headers), timeout=5) as response:
                return json.load(response)
        except (OSError, HTTPException) as error:
            if isinstance(error, HTTPError) and error.code < 500:
                raise
            print(f"{front}{path}: {error}", file=sys.stderr)
            time.sleep(0.2)


def buy(customer: str, closing: threading.Event) -> None:
    ask("/stock/tea", {"pieces": OPENING}, "opening")
    ask(f"/wallets/{customer}", {"coins": OPENING}, "opening")
    orders = []
    for number in itertools.takewhile(lambda _: not closing.wait(0.05), itertools.count()):
        ask(f"/carts/{customer}", {"item": "tea"}, f"add-{number}")
        orders.append(ask(f"/carts/{customer}/checkout", {}, f"checkout-{number}")["order"])
    Path(customer).write_text("\n".join(orders))


def expect(what: str, found: object, wanted: object) -> None:
    if found != wanted:
        sys.exit(f"{what}: {found}, and not {wanted}")


def audit(folder: Path) -> None:
    sold = 0
    for customer in CUSTOMERS:
        orders = (folder / customer).read_text().split()
        expect(f"{customer} has bought", bool(orders), True)
        for order in orders:
            expect(f"the order {order}", ask(f"/orders/{order}")["status"], "paid")
        expect(f"the coins of {customer}", ask(f"/wallets/{customer}"), OPENING - PRICE * len(orders))
        sold += len(orders)
    expect("the pieces in stock", ask("/stock/tea"), OPENING - sold)
    print(f"{sold} orders are paid, and the books are right")


if sys.argv[1] == "audit":
    audit(Path(sys.argv[3]))
else:
    closing = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: closing.set())
    with ThreadPoolExecutor(len(CUSTOMERS)) as threads:
        list(threads.map(lambda customer: buy(customer, closing), CUSTOMERS))
