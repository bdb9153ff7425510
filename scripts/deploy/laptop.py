"""An operator's machine: a network namespace that reaches the cluster only through a port that is forwarded to one node."""

import itertools
import json
import os
import pty
import re
import select
import subprocess
import termios
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from buyer import fetch
from commands import refused, require, run, start, step, until
from drill import Addresses, metric

ON_LAPTOP = ["ip", "netns", "exec", "laptop"]
FORWARDED = "127.0.0.1:4370"


def create(gateway: str) -> None:
    """The laptop gets a route to this one address of the caller's namespace."""
    run("ip", "netns", "add", "laptop")
    run("ip", "link", "add", "laptop", "up", "type", "veth", "peer", "name", "eth0", "netns", "laptop")
    run("ip", "route", "add", "198.51.100.2", "dev", "laptop")
    for change in [
        "link set lo up",
        "link set eth0 up",
        "address add 198.51.100.2 dev eth0",
        f"route add {gateway} dev eth0",
    ]:
        run(*ON_LAPTOP, "ip", *change.split())


def forward(*command: str) -> subprocess.Popen[bytes]:
    """Starts the program that forwards the port."""
    forwarder = start("forward", *ON_LAPTOP, *command)
    until("the port is forwarded", lambda: FORWARDED in run(*ON_LAPTOP, "ss", "--listening", "--tcp", "--numeric"))
    return forwarder


def attach(*command: str, operator: str = "alice") -> str:
    return run(*regatta("attach", operator), *command)


def rows(*command: str, operator: str = "alice") -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = json.loads(attach("--json", *command, operator=operator))["rows"]
    return found


def statuses() -> dict[str, str]:
    return {row["node"]: row["status"] for row in rows("nodes")}


def look_around(cluster: Addresses, nodes: list[str]) -> None:
    """Inspects a cluster as the operator alice. The port is forwarded to its first node."""
    relay, other, *_ = nodes
    for node in nodes:
        refused("unreachable", run, *ON_LAPTOP, "ip", "route", "get", cluster.address(node))

    step("  nodes")
    until("all nodes are listed as up", lambda: statuses() == dict.fromkeys(nodes, "up"))

    step("  ps, the state of an entity, and trace on another node")
    # Shards still move in a young cluster, so a cart can leave between two commands.
    until("a cart is inspected", lambda: inspect_cart(other, f"http://{cluster.address(relay)}:3000/carts"))

    step("  top")
    top(nodes)
    until("the relay has counted datagrams", lambda: metric(cluster, relay, "regatta_datagrams_relayed_total") > 0)


def inspect_cart(node: str, carts: str) -> bool:
    key, pid = cart_on(node, carts)
    state = attach("entity", "show", f"cart/{key}", "--state")
    require(node in state and "oolong" in state, f"the cart lacks its owner or its item:\n{state}")

    with ThreadPoolExecutor() as pool:
        trace = pool.submit(rows, "trace", pid, "--count", "2", "--time", "60s")
        until("the trace has ended", lambda: fetch(f"{carts}/{key}") and trace.done())
    require(any(row["to"] == pid for row in trace.result()), f"the trace has no message to {pid}: {trace.result()}")
    return True


def cart_on(node: str, carts: str) -> tuple[str, str]:
    """Fills carts until the node lists one. Returns its key and its pid."""
    numbers = itertools.count()

    def fill() -> list[dict[str, Any]]:
        for number in itertools.islice(numbers, 10):
            fetch(f"{carts}/guest-{number}", {"item": "oolong"})
        return rows("ps", node, "--filter", "cart/guest-")

    process = until(f"{node} has a cart", fill)[0]
    return process["name"].removeprefix("cart/"), process["pid"]


def top(nodes: list[str]) -> None:
    """Runs `top` in a terminal until it shows figures of each node."""
    ours, theirs = pty.openpty()
    termios.tcsetwinsize(theirs, (40, 160))
    program = subprocess.Popen(
        ["setsid", "--ctty", *regatta("top", "alice")], stdin=theirs, stdout=theirs, stderr=theirs
    )
    written = bytearray()
    widths = itertools.cycle([161, 160])

    def read() -> str:
        while select.select([ours], [], [], 0)[0]:
            written.extend(os.read(ours, 1 << 16))
        return re.sub(r"(\x1b\[[0-9;?]*[a-zA-Z]| )+", " ", written.decode(errors="replace"))

    def shows_all() -> bool:
        text = read()
        # It writes only the cells that change, unless the size does.
        termios.tcsetwinsize(theirs, (40, next(widths)))
        # It shows the end of a long name.
        require(all(re.search(rf"{node[-15:]} up \d", text) for node in nodes), text[-2000:])
        return True

    until("top shows all nodes", shows_all)
    os.write(ours, b"q")
    until("top has ended", lambda: read() and program.poll() is not None)
    require(program.returncode == 0, f"top has ended with {program.returncode}")
    os.close(ours)
    os.close(theirs)


def regatta(verb: str, operator: str) -> list[str]:
    return [*ON_LAPTOP, "regatta", verb, FORWARDED, "--identity", f"certs/operators/{operator}"]
