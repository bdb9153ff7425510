"""What an operator does to a cluster in its life, as docs/DEPLOY.md describes it, while a customer buys."""

import re
from typing import Protocol

from buyer import Buyer, fetch
from commands import Failed, require, run, step, until

EXPIRY = "regatta_certificate_expiry_timestamp_seconds"


class Addresses(Protocol):
    def address(self, node: str) -> str: ...


class Cluster(Addresses, Protocol):
    """Compose or Kubernetes."""

    def up(self) -> None: ...
    def update(self, tag: str) -> None: ...
    def grow_to(self, size: int) -> None: ...
    def expect(self, size: int) -> None: ...
    def stop(self, node: str) -> None: ...
    def kill(self, node: str) -> None: ...
    def revive(self, node: str) -> None: ...
    def ready_addresses(self) -> list[str]: ...
    def exit_codes(self) -> list[int]: ...


def drill(cluster: Cluster) -> None:
    step("start three nodes")
    run("regatta", "ca", "init", *names(3))
    cluster.up()
    buyer = Buyer(cluster.ready_addresses)
    buyer.start()
    works(cluster, buyer, 3)

    step("renew their certificates")
    before = {node: metric(cluster, node, EXPIRY) for node in names(3)}
    run("regatta", "ca", "renew", *names(3))
    for node, expiry in before.items():
        until(f"{node} has its new certificate", lambda: metric(cluster, node, EXPIRY) > expiry)
    require(cluster.exit_codes() == [], "a node has ended")
    works(cluster, buyer, 3)

    step("restart them in turn, with another image")
    run("docker", "tag", "shop:1", "shop:2")
    cluster.update("shop:2")
    codes = cluster.exit_codes()
    require(codes == [0, 0, 0], f"each node must leave once, and in order, but the exit codes are {codes}")
    works(cluster, buyer, 3)

    for size in [4, 5]:
        step(f"grow to {size}")
        run("regatta", "ca", "issue", names(size)[-1])
        cluster.grow_to(size)
        works(cluster, buyer, size)

    step("shrink to 4")
    cluster.expect(4)
    cluster.stop("shop-4")
    works(cluster, buyer, 4)

    step("shrink to 3, with a node that is killed before it can leave")
    cluster.expect(3)
    cluster.kill("shop-3")
    works(cluster, buyer, 3)

    step("start it once more, and let it leave")
    cluster.revive("shop-3")
    cluster.stop("shop-3")
    works(cluster, buyer, 3)

    # Two nodes are a majority only if shop-3 no longer counts.
    step("lose one more")
    cluster.kill("shop-2")
    works(cluster, buyer, 2)

    buyer.stop_and_check()


def names(size: int) -> list[str]:
    return [f"shop-{number}" for number in range(size)]


def works(cluster: Cluster, buyer: Buyer, size: int) -> None:
    """Waits until the nodes are ready and see exactly each other, and then for more answers."""
    for node in names(size):
        until(f"{node} sees {size - 1} others", lambda: metric(cluster, node, "regatta_members") == size - 1)
        until(f"{node} is ready", lambda: metric(cluster, node, "regatta_ready") == 1)

    # At 50 a second, these take longer than the lease of a node that has lost its majority.
    wanted = len(buyer.tickets) + 200
    until("more requests are answered", lambda: len(buyer.tickets) >= wanted)


def metric(cluster: Addresses, node: str, name: str, label: str = "") -> float:
    address = cluster.address(node)
    require(address, f"{node} has no address")

    found = re.search(rf"^{name}(?:{{.*{label}.*}})? (\S+)$", fetch(f"http://{address}:9370/metrics"), re.MULTILINE)
    if not found:
        raise Failed(f"{node} has no metric {name}")
    return float(found[1])
