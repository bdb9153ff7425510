"""The manifests before an API server, and the drill with them."""

import json
import re
import secrets
from pathlib import Path
from typing import Any

import image
import laptop
import one_node
from commands import PATIENCE_S, Failed, refused, require, run, start, step, until
from drill import drill, names
from one_node import ctr, kubectl

COMMON = Path("kubernetes.yaml")
NODE = Path("node.yaml")


def test_manifests() -> None:
    one_node.start_api_server()

    step("check the manifests: strictly, and against the Pod Security Standard `restricted`")
    levels = [f"pod-security.kubernetes.io/{mode}=restricted" for mode in ["enforce", "warn"]]
    kubectl("label", "namespace", "default", *levels)
    manifests = "---\n".join([COMMON.read_text(), *(manifest(node, 3) for node in names(3))])
    check(manifests)

    # Each of these mistakes shows that one of the checks is on.
    for right, wrong, complaint in [
        ("podManagementPolicy", "podManagement", "unknown field"),
        ("maxUnavailable: 1", "maxUnavailable: -1", "Invalid value"),
        ("runAsNonRoot: true", "runAsNonRoot: false", "PodSecurity"),
    ]:
        refused(complaint, check, manifests.replace(right, wrong))

    for node in names(3):
        volumes = pod_spec(node)["volumes"]
        mounted = [volume.get("secret", {}).get("secretName") for volume in volumes]
        require(mounted == [node], f"{node} must mount only its own Secret, but has {volumes}")


def test() -> None:
    image.build()
    test_manifests()
    start_database()
    # Before any pod: the first `ip netns add` mounts over /run/netns, and earlier namespaces can then not be removed.
    laptop.create(one_node.ADDRESS)
    one_node.start_node()
    try:
        drill(Kubernetes())
    except Failed:
        Path("pods.log").write_text(kubectl("get", "pods", "--output", "wide"))
        Path("events.log").write_text(kubectl("events"))
        for log in Path("/var/log/containers").iterdir():
            Path(log.name).symlink_to(log)
        raise


class Kubernetes:
    def up(self) -> None:
        one_node.import_image("shop:1")

        ended = "{.status.containerStatuses[*].state.terminated['containerID','exitCode']}"
        start("exits", "kubectl", "get", "pods", "--selector=app=shop", "--watch", f"--output=jsonpath={ended}{{'\\n'}}")
        start("renewal", "regatta", "ca", "renew", "--watch", "--copy", "./copy-to-secret")
        kubectl("apply", "--filename", COMMON)
        roll_out(3)
        default_mode_is_refused()
        attach_through_port_forward(self)

    def update(self, tag: str) -> None:
        one_node.import_image(tag)
        NODE.write_text(NODE.read_text().replace("shop:1", tag))
        roll_out(3)

        images = kubectl("get", "pods", "--selector=app=shop", "--output=jsonpath={..spec.containers[*].image}")
        require(images.split() == [tag] * 3, f"the pods run {images}")

    def grow_to(self, size: int) -> None:
        roll_out(size)
        if size == 5:
            only_one_pod_is_evicted()

    def expect(self, size: int) -> None:
        roll_out(size)

    def stop(self, node: str) -> None:
        kubectl("delete", "statefulset", node, "--ignore-not-found")
        kubectl("wait", "--for=delete", f"pod/{node}-0", "--timeout=3m")

    def kill(self, node: str) -> None:
        container = field(f"{node}-0", ".status.containerStatuses[0].containerID").removeprefix("containerd://")
        # Stopped, it cannot react to SIGTERM. Killed before its pod is deleted, it would be started again.
        ctr("tasks", "kill", "--signal", "SIGSTOP", container)
        kubectl("delete", "statefulset", node)
        until(f"{node} is being deleted", lambda: field(f"{node}-0", ".metadata.deletionTimestamp"))
        ctr("tasks", "kill", "--signal", "SIGKILL", container)
        self.stop(node)

    def revive(self, node: str) -> None:
        run("env", "NODES=3", "./roll-out", node)

    def ready_addresses(self) -> list[str]:
        ready = "{.items[*].endpoints[?(@.conditions.ready==true)].addresses[0]}"
        front = "--selector=kubernetes.io/service-name=shop-front"
        return kubectl("get", "endpointslices", front, f"--output=jsonpath={ready}").split()

    def address(self, node: str) -> str:
        return field(f"{node}-0", ".status.podIP")

    def exit_codes(self) -> list[int]:
        codes = dict(re.findall(r"^(containerd://\S+) (\d+)$", Path("exits.log").read_text(), re.MULTILINE))
        return [int(code) for code in codes.values()]


def start_database() -> None:
    """Outside of the cluster, as the manifests expect."""
    password = secrets.token_hex()
    run("docker", "run", "--detach", "--network=host", f"--env=POSTGRES_PASSWORD={password}", image.POSTGRES)
    url = f"postgres://postgres:{password}@{one_node.ADDRESS}/postgres"
    kubectl("create", "secret", "generic", "shop-database", f"--from-literal=url={url}")


def default_mode_is_refused() -> None:
    """For a key in a folder of its volume."""
    spec = pod_spec("shop-0")
    spec["restartPolicy"] = "Never"
    items = [{"key": file, "path": f"folder/{file}"} for file in ["node.pem", "node-key.pem", "roots.pem", "crl.pem"]]
    spec["volumes"][0]["secret"] = {"secretName": "shop-0", "items": items}
    identity = next(variable for variable in spec["containers"][0]["env"] if variable["name"] == "REGATTA_IDENTITY")
    identity["value"] += "/folder"

    one_node.create({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "exposed"}, "spec": spec})
    until("a key with the default mode is refused", lambda: "644" in kubectl("logs", "exposed"))
    until("that node has failed", lambda: field("exposed", ".status.phase") == "Failed")
    kubectl("delete", "pod", "exposed")


def attach_through_port_forward(cluster: Kubernetes) -> None:
    """With the commands at the top of kubernetes.yaml."""
    step("attach through kubectl port-forward")
    run("regatta", "ca", "issue", "--operator", "alice")
    forwarder = laptop.forward("kubectl", "port-forward", "pod/shop-0-0", "4370")

    laptop.look_around(cluster)
    # It can exit when a pod resets a stream.
    require(forwarder.poll() is None, "kubectl port-forward has ended")
    forwarder.terminate()


def only_one_pod_is_evicted() -> None:
    def evict(pod: str) -> str:
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
        url = f"/api/v1/namespaces/default/pods/{pod}/eviction"
        return kubectl("create", "--raw", url, "--filename", "-", stdin=json.dumps(eviction))

    step("evict a pod, and try a second one")
    evicted = field("shop-1-0", ".metadata.uid")
    until("the budget allows an eviction", lambda: evict("shop-1-0"))
    refused("disruption budget", lambda: evict("shop-2-0"))
    until("the pod is replaced", lambda: field("shop-1-0", ".metadata.uid") != evicted)


def roll_out(size: int) -> None:
    run("./roll-out", *names(size), patience_s=size * PATIENCE_S)


def manifest(node: str, size: int) -> str:
    return NODE.read_text().replace("$NODE", node).replace("$COUNT", str(size))


def pod_spec(node: str) -> dict[str, Any]:
    parsed = kubectl("create", "--dry-run=client", "--output=json", "--filename", "-", stdin=manifest(node, 3))
    spec: dict[str, Any] = json.loads(parsed)["spec"]["template"]["spec"]
    return spec


def check(manifests: str) -> None:
    kubectl("apply", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "--filename", "-", stdin=manifests)


def field(pod: str, path: str) -> str:
    return kubectl("get", "pod", pod, f"--output=jsonpath={{{path}}}")
