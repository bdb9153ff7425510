"""The manifests before an API server, and the drill with them."""

import json
import re
from pathlib import Path

import image
import one_node
from commands import Failed, require, start, step, until
from drill import drill, names
from one_node import ctr, kubectl

MANIFESTS = Path("kubernetes.yaml")


def test_manifests():
    one_node.start_api_server()

    step("check the manifests: strictly, and against the Pod Security Standard `restricted`")
    levels = [f"pod-security.kubernetes.io/{mode}=restricted" for mode in ["enforce", "warn"]]
    kubectl("label", "namespace", "default", *levels)
    check(MANIFESTS.read_text())

    # Each of these mistakes shows that one of the checks is on.
    for right, wrong, complaint in [
        ("podManagementPolicy", "podManagement", "unknown field"),
        ("maxUnavailable: 1", "maxUnavailable: -1", "Invalid value"),
        ("runAsNonRoot: true", "runAsNonRoot: false", "PodSecurity"),
    ]:
        refused(complaint, lambda: check(MANIFESTS.read_text().replace(right, wrong)))


def test():
    image.build()
    test_manifests()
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
    def up(self):
        one_node.import_image("office:1")
        for node in names(5):
            one_node.add_volume(node)

        ended = "{.status.containerStatuses[*].state.terminated['containerID','exitCode']}"
        start("exits", "kubectl", "get", "pods", "--selector=app=office", "--watch", f"--output=jsonpath={ended}{{'\\n'}}")
        start("renewal", "regatta", "ca", "renew", "--watch", "--copy", "./copy-to-secret")
        apply()
        default_mode_is_refused()

    def start_buyer(self):
        pod = pod_like_a_node("buyer")
        pod["spec"]["containers"][0]["args"] = ["buy"]
        one_node.create(pod)
        kubectl("wait", "--for=condition=Ready", "pod/buyer", "--timeout=3m")

    def buyer_output(self):
        return kubectl("logs", "buyer")

    def update(self, tag):
        one_node.import_image(tag)
        apply(image=tag)
        images = kubectl("get", "pods", "--selector=app=office", "--output=jsonpath={..spec.containers[*].image}")
        require(images.split() == [tag] * 3, f"the pods run {images}")

    def grow_to(self, size):
        apply(replicas=size, expect_nodes=size)
        if size == 5:
            only_one_pod_is_evicted()

    def expect(self, size):
        apply(expect_nodes=size)

    def stop(self, node):
        apply(replicas=number(node))
        kubectl("wait", "--for=delete", f"pod/{node}", "--timeout=3m")

    def kill(self, node):
        container = field(node, ".status.containerStatuses[0].containerID").removeprefix("containerd://")
        # Stopped, it cannot react to SIGTERM. Killed before its pod is deleted, it would be started again.
        ctr("tasks", "kill", "--signal", "SIGSTOP", container)
        edit(replicas=number(node))
        until(f"{node} is being deleted", lambda: field(node, ".metadata.deletionTimestamp"))
        ctr("tasks", "kill", "--signal", "SIGKILL", container)
        self.stop(node)

    def execute(self, node, *command):
        return kubectl("exec", node, "--", *command)

    def address(self, node):
        return field(node, ".status.podIP")

    def exit_codes(self):
        codes = dict(re.findall(r"^(containerd://\S+) (\d+)$", Path("exits.log").read_text(), re.MULTILINE))
        return [int(code) for code in codes.values()]


def default_mode_is_refused():
    pod = pod_like_a_node("exposed")
    del pod["spec"]["volumes"][0]["projected"]["defaultMode"]
    one_node.create(pod)
    until("a key with the default mode is refused", lambda: "644" in kubectl("logs", "exposed"))
    until("that node has failed", lambda: field("exposed", ".status.phase") == "Failed")
    kubectl("delete", "pod", "exposed")


def only_one_pod_is_evicted():
    def evict(pod):
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
        url = f"/api/v1/namespaces/default/pods/{pod}/eviction"
        return kubectl("create", "--raw", url, "--filename", "-", stdin=json.dumps(eviction))

    step("evict a pod, and try a second one")
    evicted = field("office-1", ".metadata.uid")
    until("the budget allows an eviction", lambda: evict("office-1"))
    refused("disruption budget", lambda: evict("office-2"))
    until("the pod is replaced", lambda: field("office-1", ".metadata.uid") != evicted)


def pod_like_a_node(name):
    """With the certificate of office-0, but without its label, probes and data."""
    spec = json.loads(kubectl("get", "statefulset", "office", "--output=json"))["spec"]["template"]["spec"]
    spec["restartPolicy"] = "Never"
    spec["volumes"].append({"name": "data", "emptyDir": {}})

    container = spec["containers"][0]
    container["env"][0] = {"name": "POD", "value": "office-0"}
    del container["livenessProbe"], container["readinessProbe"]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def apply(**changes):
    edit(**changes)
    kubectl("rollout", "status", "statefulset/office")


def edit(**changes):
    """Changes values in the file, and applies it."""
    before = {"image": "image: ", "replicas": "replicas: ", "expect_nodes": 'REGATTA_EXPECT_NODES, value: "'}
    text = MANIFESTS.read_text()
    for name, value in changes.items():
        text, count = re.subn(rf"(?<={before[name]})[\w:]+", str(value), text)
        require(count == 1, f"{MANIFESTS} has {count} places for {name}")

    MANIFESTS.write_text(text)
    kubectl("apply", "--filename", MANIFESTS)


def check(manifests):
    kubectl("apply", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "--filename", "-", stdin=manifests)


def refused(complaint, attempt):
    try:
        attempt()
    except Failed as failure:
        require(complaint in str(failure), f"expected `{complaint}`, but {failure}")
    else:
        raise Failed(f"expected `{complaint}`, but the API server has accepted the request")


def field(pod, path):
    return kubectl("get", "pod", pod, f"--output=jsonpath={{{path}}}")


def number(node):
    return int(node.removeprefix("office-"))
