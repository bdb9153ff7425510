"""What an operator does to a cluster in its life, as docs/DEPLOY.md describes it, while a customer buys."""

import re
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Protocol

from buyer import Buyer, fetch
from commands import Failed, require, run, step, until

# So many keys leave hardly any of the 64 shards of a kind out.
KEYS = [f"/wallets/probe-{number}" for number in range(300)]
RECOVERY_S = 15


class Addresses(Protocol):
    def address(self, node: str) -> str: ...


class Cluster(Protocol):
    """Compose or Kubernetes."""

    # Whether it replaces replicas in turn, and first takes each out of its list of addresses.
    rolls: bool

    def up(self, secret: str) -> None: ...
    def scale(self, size: int) -> None: ...
    def updates(self) -> dict[str, Callable[[], None]]: ...
    def set_secret(self, secret: str) -> None: ...
    def kill(self, nodes: list[str]) -> None: ...
    def attach_inside(self, command: str) -> str: ...
    def ready(self) -> dict[str, str]: ...
    def exit_codes(self) -> list[int]: ...


def drill(cluster: Cluster) -> None:
    step("start three replicas")
    secret = new_secret()
    cluster.up(secret)
    buyer = Buyer(lambda: list(cluster.ready().values()))
    buyer.start()
    works(cluster, buyer, 3)

    step("attach inside a container, without any option")
    listed = cluster.attach_inside("nodes")
    require(all(node in listed for node in cluster.ready()), f"a replica is missing:\n{listed}")

    step("rotate the secret")
    new = new_secret()
    for secrets in [f"{secret},{new}", f"{new},{secret}", new]:
        cluster.set_secret(secrets)
        works(cluster, buyer, 3)

    for name, update in cluster.updates().items():
        step(name)
        update()
        works(cluster, buyer, 3)

    for size in [1, 8, 2, 5]:
        step(f"scale to {size}")
        cluster.scale(size)
        works(cluster, buyer, size)

    step(f"so far, {len(buyer.failures)} requests have failed, and {len(buyer.tickets)} deposits were answered")
    require(not cluster.rolls or not buyer.failures, f"none may fail, but: {buyer.failures[:5]}")
    codes = cluster.exit_codes()
    require(set(codes) == {0}, f"each replica must leave in order, but the exit codes are {codes}")

    kill_all_but_one(cluster)
    works(cluster, buyer, 5)

    step("scale to 3, and kill ten replicas in a row")
    cluster.scale(3)
    works(cluster, buyer, 3)
    for _ in range(10):
        cluster.kill([min(cluster.ready())])
        works(cluster, buyer, 3)

    until("`check` has no finding", lambda: cluster.attach_inside("check"))
    buyer.stop_and_check()


def kill_all_but_one(cluster: Cluster) -> None:
    step("kill all replicas but one")
    (_, address), *others = cluster.ready().items()

    def answers(key: str) -> float:
        until(f"{key} answers", lambda: fetch(f"http://{address}:3000{key}"))
        return time.monotonic()

    before = metric_at(address, "regatta_nodes_down_total")
    with ThreadPoolExecutor(8) as pool:
        began = time.monotonic()
        killed = pool.submit(cluster.kill, [node for node, _ in others])
        # Otherwise a key might answer before its replica is killed.
        lost = before + len(others)
        until("the last replica has lost the others", lambda: metric_at(address, "regatta_nodes_down_total") >= lost)
        took = max(pool.map(answers, KEYS)) - began
        killed.result()

    step(f"  every key has answered after {took:.1f} s")
    require(took <= RECOVERY_S, f"that is more than {RECOVERY_S} s")


def works(cluster: Cluster, buyer: Buyer, size: int) -> None:
    """Waits until so many replicas are ready and see exactly each other, and then for more answers."""

    def is_whole() -> bool:
        seen = [metric_at(address, "regatta_members") for address in cluster.ready().values()]
        require(seen == [size - 1] * size, f"the ready replicas see {seen} others")
        return True

    until(f"{size} replicas see each other", is_whole)
    wanted = len(buyer.tickets) + 50
    until("more requests are answered", lambda: len(buyer.tickets) >= wanted)


def new_secret() -> str:
    return run("regatta", "secret", "new").strip()


def metric(cluster: Addresses, node: str, name: str, label: str = "") -> float:
    return metric_at(cluster.address(node), name, label)


def metric_at(address: str, name: str, label: str = "") -> float:
    found = re.search(rf"^{name}(?:{{.*{label}.*}})? (\S+)$", fetch(f"http://{address}:9370/metrics"), re.MULTILINE)
    if not found:
        raise Failed(f"{address} has no metric {name}")
    return float(found[1])
