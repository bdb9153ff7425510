"""The manifests before an API server, and the drill with them."""

import json
import re
import secrets
from collections.abc import Callable
from functools import partial
from pathlib import Path

import image
import laptop
import one_node
from commands import Failed, refused, require, run, start, step, until
from drill import drill
from one_node import ctr, kubectl

MANIFESTS = Path("kubernetes.yaml")
PODS = ["pods", "--selector=app=shop"]


def test_manifests() -> None:
    one_node.start_api_server()

    step("check the manifests: strictly, and against the Pod Security Standard `restricted`")
    levels = [f"pod-security.kubernetes.io/{mode}=restricted" for mode in ["enforce", "warn"]]
    kubectl("label", "namespace", "default", *levels)
    manifests = MANIFESTS.read_text()
    check(manifests)

    # Each of these mistakes shows that one of the checks is on.
    for right, wrong, complaint in [
        ("minReadySeconds", "minReady", "unknown field"),
        ("maxUnavailable: 0", "maxUnavailable: -1", "Invalid value"),
        ("runAsNonRoot: true", "runAsNonRoot: false", "PodSecurity"),
    ]:
        refused(complaint, check, manifests.replace(right, wrong))


def test() -> None:
    image.build()
    test_manifests()
    database = start_database()
    # Before any pod: the first `ip netns add` mounts over /run/netns, and earlier namespaces can then not be removed.
    laptop.create(one_node.ADDRESS)
    one_node.start_node()
    try:
        drill(Kubernetes(database))
    except Failed:
        Path("pods.log").write_text(kubectl("get", "pods", "--output", "wide"))
        Path("events.log").write_text(kubectl("events"))
        for log in Path("/var/log/containers").iterdir():
            Path(log.name).symlink_to(log)
        raise


class Kubernetes:
    rolls = True

    def __init__(self, database: str) -> None:
        self.database = database

    def up(self, secret: str) -> None:
        """With the commands at the top of the manifests."""
        one_node.import_image("shop:1")
        ended = "{.status.containerStatuses[*].state.terminated['containerID','exitCode']}"
        start("exits", "kubectl", "get", *PODS, "--watch", f"--output=jsonpath={ended}{{'\\n'}}")

        values = [f"--from-literal=database={self.database}", f"--from-literal=secret={secret}"]
        kubectl("create", "secret", "generic", "shop", *values)
        kubectl("apply", "--filename", MANIFESTS)
        rollout("status")
        self.attach_through_port_forward(secret)

    def scale(self, size: int) -> None:
        kubectl("scale", "deployment/shop", f"--replicas={size}")

    def updates(self) -> dict[str, Callable[[], None]]:
        return {f"rollout {verb}": partial(self.replace_all, verb) for verb in ["restart", "undo"]}

    def set_secret(self, secret: str) -> None:
        kubectl("patch", "secret", "shop", "--patch", json.dumps({"stringData": {"secret": secret}}))
        self.replace_all("restart")

    def replace_all(self, verb: str) -> None:
        before = self.ready().keys()
        rollout(verb)
        rollout("status")
        require(before.isdisjoint(self.ready()), f"`rollout {verb}` has kept some of {before}")

    def kill(self, nodes: list[str]) -> None:
        listed = kubectl("get", "pods", *nodes, "--output=jsonpath={..status.containerStatuses[0].containerID}")
        containers = listed.replace("containerd://", "").split()

        # Stopped, they cannot react to SIGTERM. Killed before their pods are deleted, they would come back under their names.
        for container in containers:
            ctr("tasks", "kill", "--signal", "SIGSTOP", container)
        kubectl("delete", "pods", *nodes, "--wait=false")
        for container in containers:
            ctr("tasks", "kill", "--signal", "SIGKILL", container)
        until("they are not ready", lambda: self.ready().keys().isdisjoint(nodes))

    def attach_inside(self, command: str) -> str:
        return kubectl("exec", min(self.ready()), "--", "regatta-ctl", "attach", command)

    def ready(self) -> dict[str, str]:
        pairs = "{range .items[*].endpoints[?(@.conditions.ready==true)]}{.targetRef.name}={.addresses[0]} {end}"
        listed = kubectl("get", "endpointslices", "--selector=kubernetes.io/service-name=shop", f"--output=jsonpath={pairs}")
        return dict(pair.split("=") for pair in listed.split())

    def address(self, node: str) -> str:
        return self.ready()[node]

    def exit_codes(self) -> list[int]:
        codes = dict(re.findall(r"^(containerd://\S+) (\d+)$", Path("exits.log").read_text(), re.MULTILINE))
        return [int(code) for code in codes.values()]

    def attach_through_port_forward(self, secret: str) -> None:
        step("attach through kubectl port-forward, as an operator without the secret")
        run("env", f"REGATTA_SECRET={secret}", "regatta", "secret", "issue", "alice", "certs/operators/alice")
        until("three pods are listed", lambda: len(self.ready()) == 3)
        nodes = sorted(self.ready())
        forwarder = laptop.forward("kubectl", "port-forward", f"pod/{nodes[0]}", "4370")

        laptop.look_around(self, nodes)
        # It can exit when a pod resets a stream.
        require(forwarder.poll() is None, "kubectl port-forward has ended")
        forwarder.terminate()


def start_database() -> str:
    """Outside of the cluster, as the manifests expect. Returns its URL."""
    password = secrets.token_hex()
    run("docker", "run", "--detach", "--network=host", f"--env=POSTGRES_PASSWORD={password}", image.POSTGRES)
    return f"postgres://postgres:{password}@{one_node.ADDRESS}/postgres?sslmode=disable"


def rollout(verb: str) -> None:
    kubectl("rollout", verb, "deployment/shop")


def check(manifests: str) -> None:
    kubectl("apply", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "--filename", "-", stdin=manifests)
