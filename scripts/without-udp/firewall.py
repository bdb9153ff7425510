"""Network namespaces that drop all UDP. Rules meet packets as they arrive, so a sender gets no error."""

import json

from commands import require, run, step

RULES = """
table inet test {
    counter dropped {}
    chain datagrams { type filter hook input priority 0; meta l4proto udp counter name dropped drop; }
    chain cut { type filter hook input priority 1; }
}
"""


def create(namespace: str) -> None:
    run("ip", "netns", "add", namespace)
    run(*within(namespace), "ip", "link", "set", "lo", "up")
    run(*within(namespace), "nft", "--file", "-", stdin=RULES)


def within(namespace: str) -> list[str]:
    return ["ip", "netns", "exec", namespace]


def block(namespace: str, source: str) -> None:
    run(*within(namespace), "nft", f"add rule inet test cut ip saddr {source} drop")


def unblock(namespace: str) -> None:
    run(*within(namespace), "nft", "flush chain inet test cut")


def udp_was_tried(namespaces: list[str]) -> None:
    listings = (run(*within(namespace), "nft", "--json", "list counter inet test dropped") for namespace in namespaces)
    dropped = sum(json.loads(listing)["nftables"][-1]["counter"]["packets"] for listing in listings)
    require(dropped > 0, "no node has tried UDP")
    step(f"  the kernel has dropped {dropped} UDP packets")
