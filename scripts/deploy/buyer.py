"""A customer who keeps using the HTTP front, and repeats a request on the next node until it has an answer."""

import contextlib
import itertools
import json
import threading
import time
import urllib.request
import uuid
from collections.abc import Callable
from http.client import HTTPException

from commands import Failed, require, step, until

PRICE = 3
# The service lists at most 100 orders.
TICKETS_PER_ORDER = 400


class Buyer(threading.Thread):
    """A ticket is the balance of a wallet after one more coin, so it shows a request that was lost or took effect twice."""

    def __init__(self, addresses: Callable[[], list[str]]) -> None:
        super().__init__(daemon=True)
        self.find_addresses = addresses
        self.addresses = addresses()
        self.tickets: list[int] = []
        self.orders = 0
        self.failures: list[str] = []
        self.turns = itertools.count()
        self.stopping = threading.Event()

    def run(self) -> None:
        threading.Thread(target=self.follow_addresses, daemon=True).start()
        while not self.stopping.wait(0.02):
            self.tickets.append(int(self.insist("/wallets/tickets", {"coins": 1})))
            if len(self.tickets) % TICKETS_PER_ORDER == 1:
                self.insist("/stock/tea", {"pieces": 1})
                self.insist("/wallets/alice", {"coins": PRICE})
                self.insist("/carts/alice", {"item": "tea"})
                self.insist("/carts/alice/checkout", {})
                self.orders += 1

    def follow_addresses(self) -> None:
        """As the proxy of a Service does."""
        while not self.stopping.wait(1):
            with contextlib.suppress(Failed):
                self.addresses = self.find_addresses() or self.addresses

    def stop_and_check(self) -> None:
        self.stopping.set()
        until("the buyer has stopped", lambda: not self.is_alive())

        wrong = [(place, ticket) for place, ticket in enumerate(self.tickets, 1) if place != ticket]
        require(not wrong, f"a request was lost or took effect twice; (request, ticket): {wrong[:3]}")

        front = f"http://{self.find_addresses()[0]}:3000"
        until(f"{self.orders} orders are paid", lambda: fetch(f"{front}/orders").count('"paid"') == self.orders)
        for account in ["stock/tea", "wallets/alice"]:
            left = fetch(f"{front}/{account}")
            require(left == "0", f"{account} has {left} left")
        step(f"{len(self.tickets)} deposits and {self.orders} checkouts have each taken effect once")

    def insist(self, path: str, body: object) -> str:
        key = uuid.uuid4().hex
        while True:
            addresses = self.addresses
            address = addresses[next(self.turns) % len(addresses)]
            try:
                return fetch(f"http://{address}:3000{path}", body, key)
            except (OSError, HTTPException) as error:
                self.failures.append(f"{address}{path}: {error}")
                with open("buyer.log", "a") as log:
                    print(self.failures[-1], file=log)
                time.sleep(0.2)


def fetch(url: str, body: object = None, key: str | None = None) -> str:
    headers = {"Content-Type": "application/json"} | ({"Idempotency-Key": key} if key else {})
    request = urllib.request.Request(url, None if body is None else json.dumps(body).encode(), headers)
    with WITHOUT_PROXY.open(request, timeout=5) as response:
        answer: bytes = response.read()
    return answer.decode()


WITHOUT_PROXY = urllib.request.build_opener(urllib.request.ProxyHandler({}))
