"""Three nodes of the first service without UDP, and an operator behind `ssh -L`.

laptop ── sshd, in the script's namespace ── bridge ── shop-0, shop-1, shop-2
"""

import subprocess
from pathlib import Path

import firewall
import laptop
import ssh
from buyer import fetch
from commands import refused, require, run, start, step, until
from drill import metric

NODES = ["shop-0", "shop-1", "shop-2"]
BASTION = "192.0.2.254"

# The operator alice may do everything, bob may observe only the relay, and carol all nodes but the relay.
ACL = """
grant = [
    { peer = ["node/*", "operator/alice"], verb = "*", target = "*" },
    { peer = "operator/bob", verb = "attach:observe", target = "shop-0" },
    { peer = "operator/carol", verb = "attach:observe", target = ["shop-1", "shop-2"] },
]
"""


class Shops:
    def __init__(self) -> None:
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    def up(self) -> None:
        run("ip", "link", "add", "shops", "up", "type", "bridge")
        run("ip", "address", "add", f"{BASTION}/24", "dev", "shops")
        for node in NODES:
            firewall.create(node)
            run(
                "ip",
                "link",
                "add",
                node,
                "up",
                "master",
                "shops",
                "type",
                "veth",
                "peer",
                "name",
                "eth0",
                "netns",
                node,
            )
            run(*firewall.within(node), "ip", "address", "add", f"{self.address(node)}/24", "dev", "eth0")
            run(*firewall.within(node), "ip", "link", "set", "eth0", "up")

        for node in NODES:
            self.start(node)

    def start(self, node: str) -> None:
        variables = [
            "DATABASE=carts.db",
            "LISTEN=0.0.0.0:3000",
            "REGATTA_ACL=acl.toml",
            "REGATTA_ADDRESS=0.0.0.0:4370",
            "REGATTA_HTTP=0.0.0.0:9370",
            f"REGATTA_IDENTITY=certs/nodes/{node}",
            "REGATTA_TCP=fallback",
        ]
        self.processes[node] = start(node, *firewall.within(node), "env", *variables, "shop")

    def kill(self, node: str) -> None:
        self.processes[node].kill()
        self.processes[node].wait()

    def address(self, node: str) -> str:
        return f"192.0.2.{NODES.index(node) + 1}"

    def see(self, *others: int) -> None:
        """Waits until the first nodes each see so many others."""

        def seen() -> tuple[float, ...]:
            return tuple(metric(self, node, "regatta_members") for node in NODES[: len(others)])

        until(f"the nodes see {others} others", lambda: seen() == others)

    def work(self) -> None:
        self.see(2, 2, 2)
        until("all are ready", lambda: all(metric(self, node, "regatta_ready") for node in NODES))
        until("all answer", lambda: all(fetch(f"http://{self.address(node)}:3000/carts/alice") for node in NODES))


def test() -> None:
    step("start three nodes without UDP")
    run("regatta", "ca", "init", *NODES)
    run("regatta", "ca", "issue", "--operator", "alice", "bob", "carol")
    Path("acl.toml").write_text(ACL)
    shops = Shops()
    shops.up()
    shops.work()
    firewall.udp_was_tried(NODES)
    until("the metrics say tcp", lambda: all(paths(shops, node) == {"udp": 0, "tcp": 2} for node in NODES))

    step("attach through ssh -L")
    laptop.create(BASTION)
    client = ssh.start_server(BASTION)
    laptop.forward(*client, "-N", "-L", f"4370:{shops.address(NODES[0])}:4370", "bastion")
    laptop.look_around(shops, NODES)

    step("  connections and check")
    until("`connections` says tcp", lambda: uses_tcp("shop-1"))
    until("`check` says so", lambda: "TCP carries 3 of 3 connections" in laptop.attach("check"))

    refusals()
    cut(shops)
    crash(shops)


def refusals() -> None:
    step("an operator who may not observe the relay gets nothing through it")
    refused("attach:observe", lambda: laptop.attach("ps", operator="carol"))
    refused("shop-1", lambda: laptop.attach("ps", "shop-1", operator="carol"))
    # So it was the relay that refused.
    run("regatta", "attach", "192.0.2.2:4370", "--identity", "certs/operators/carol", "ps")

    step("an operator who may observe only the relay is refused by another node")
    require(laptop.rows("ps", operator="bob"), "bob sees no process of the relay")
    refused("attach:observe", lambda: laptop.attach("ps", "shop-1", operator="bob"))

    step("a name that no member has is refused")
    refused("shop-9", laptop.attach, "ps", "shop-9")


def cut(shops: Shops) -> None:
    step("cut a node off in the kernel")
    for other in NODES[:2]:
        firewall.block(other, shops.address("shop-2"))
        firewall.block("shop-2", shops.address(other))
    shops.see(1, 1, 0)

    step("heal the cut")
    for node in NODES:
        firewall.unblock(node)
    shops.work()
    until("the operator reaches it again", lambda: uses_tcp("shop-2"))


def crash(shops: Shops) -> None:
    step("kill a node, and start it again")
    shops.kill("shop-2")
    shops.see(1, 1)

    shops.start("shop-2")
    shops.work()
    until("the operator reaches it again", lambda: uses_tcp("shop-2"))


def paths(shops: Shops, node: str) -> dict[str, float]:
    return {path: metric(shops, node, "regatta_path_connections", f'path="{path}"') for path in ["udp", "tcp"]}


def uses_tcp(node: str) -> bool:
    peers = {row["peer"] for row in laptop.rows("connections", node) if row["path"] == "tcp"}
    return peers == set(NODES) - {node}
