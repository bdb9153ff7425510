"""What an operator does to a cluster in its life, as the example's guide describes it, while a buyer buys tickets."""

import re
import urllib.request

from commands import require, run, step, until

EXPIRY = "regatta_certificate_expiry_timestamp_seconds"


def drill(cluster):
    """`cluster` is a `Compose` or a `Kubernetes`."""
    step("start three nodes")
    run("regatta", "ca", "init", *names(3))
    cluster.up()
    cluster.start_buyer()
    works(cluster, 3)

    step("renew their certificates")
    before = {node: metric(cluster, node, EXPIRY) for node in names(3)}
    run("regatta", "ca", "renew", *names(3))
    for node, expiry in before.items():
        until(f"{node} has its new certificate", lambda: metric(cluster, node, EXPIRY) > expiry)
    require(cluster.exit_codes() == [], "a node has ended")
    works(cluster, 3)

    step("restart them in turn, with another image")
    run("docker", "tag", "office:1", "office:2")
    cluster.update("office:2")
    codes = cluster.exit_codes()
    require(codes == [0, 0, 0], f"each node must leave once, and in order, but the exit codes are {codes}")
    works(cluster, 3)

    for size in [4, 5]:
        step(f"grow to {size}")
        run("regatta", "ca", "issue", names(size)[-1])
        cluster.grow_to(size)
        works(cluster, size)

    step("shrink to 4")
    cluster.expect(4)
    cluster.stop("office-4")
    forget(cluster, "office-4")
    works(cluster, 4)

    step("shrink to 3, with a node that is killed before it can leave")
    cluster.expect(3)
    cluster.kill("office-3")
    forget(cluster, "office-3")
    works(cluster, 3)

    # Two nodes are a majority only if office-3 no longer counts.
    step("lose one more")
    cluster.kill("office-2")
    works(cluster, 2)

    sold = tickets(cluster)
    wrong = [(place, ticket) for place, ticket in enumerate(sold, 1) if place != ticket]
    require(not wrong, f"a ticket was skipped or sold twice; (order, ticket): {wrong[:3]}")
    step(f"the buyer got the tickets 1 to {len(sold)}, each once and in order")


def names(size):
    return [f"office-{number}" for number in range(size)]


def forget(cluster, node):
    until(f"{node} is forgotten", lambda: cluster.execute("office-0", "office", "forget", node) == "")


def works(cluster, size):
    """Waits until the nodes are ready and see exactly each other, and then for more sales."""
    for node in names(size):
        until(f"{node} sees {size - 1} others", lambda: metric(cluster, node, "regatta_members") == size - 1)
        until(f"{node} is ready", lambda: metric(cluster, node, "regatta_ready") == 1)

    # At 50 a second, these take longer than the lease of a seller that has lost its majority.
    wanted = len(tickets(cluster)) + 200
    until("more tickets are sold", lambda: len(tickets(cluster)) >= wanted)


def tickets(cluster):
    return [int(number) for number in re.findall(r"^ticket (\d+)\n", cluster.buyer_output(), re.MULTILINE)]


def metric(cluster, node, name):
    address = cluster.address(node)
    require(address, f"{node} has no address")

    without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with without_proxy.open(f"http://{address}:9370/metrics", timeout=5) as response:
        found = re.search(rf"^{name}(?:{{.*}})? (\S+)$", response.read().decode(), re.MULTILINE)
    require(found, f"{node} has no metric {name}")
    return float(found[1])
