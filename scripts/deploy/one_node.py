"""A Kubernetes cluster of one node, on a host of scripts/hosts. It has no kube-proxy and no DNS: replicas need neither."""

import json
import os
import secrets
from pathlib import Path

from commands import run, start, step, until

ADDRESS = "192.0.2.1"
CONTAINERD = "/run/kubernetes-containerd.sock"


def start_api_server() -> None:
    """From then on, `kubectl` reaches it."""
    step("start an API server")
    token = secrets.token_hex()
    tokens = write("tokens.csv", f"{token},admin,admin,system:masters\n")
    key = path("accounts.key")
    run("openssl", "genrsa", "-out", key, "2048")

    # In memory, so that a busy disk does not slow it down.
    start("etcd", "etcd", "--data-dir=/run/etcd")
    start(
        "kube-apiserver",
        "kube-apiserver",
        "--etcd-servers=http://127.0.0.1:2379",
        f"--advertise-address={ADDRESS}",
        f"--cert-dir={path('tls')}",
        f"--token-auth-file={tokens}",
        "--authorization-mode=RBAC",
        "--service-cluster-ip-range=10.96.0.0/24",
        "--service-account-issuer=test",
        f"--service-account-key-file={key}",
        f"--service-account-signing-key-file={key}",
        "--kubelet-preferred-address-types=InternalIP",
    )

    server = {"server": f"https://{ADDRESS}:6443", "certificate-authority": path("tls/apiserver.crt")}
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "test", "cluster": server}],
        "users": [{"name": "test", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "current-context": "test",
    }
    os.environ["KUBECONFIG"] = write("kubeconfig", json.dumps(config))
    os.environ["KUBECACHEDIR"] = path("cache")
    until("the API server is ready", lambda: kubectl("get", "--raw", "/readyz"))
    until("it has a namespace", lambda: kubectl("get", "namespace", "default"))


def start_node() -> None:
    """Needs the image `base` in the host's engine: each pod's sandbox runs it."""
    step("start a kubelet")
    config = os.environ["KUBECONFIG"]
    options = [f"--kubeconfig={config}", "--leader-elect=false", "--secure-port=0"]
    start("kube-scheduler", "kube-scheduler", *options)
    start("kube-controller-manager", "kube-controller-manager", *options, f"--flex-volume-plugin-dir={path('plugins')}")

    isolate()
    start_containerd()
    import_image("base")
    start_kubelet()
    until("the node is ready", lambda: kubectl("wait", "--for=condition=Ready", "node/host-a", "--timeout=5s"))
    until("pods have an account", lambda: kubectl("get", "serviceaccount", "default"))


def import_image(tag: str) -> None:
    run("docker", "save", "--output", path("image.tar"), tag)
    ctr("images", "import", path("image.tar"))


def kubectl(*arguments: str | Path, stdin: str = "") -> str:
    return run("kubectl", *arguments, stdin=stdin)


def ctr(*arguments: str) -> str:
    return run("ctr", "--address", CONTAINERD, "--namespace", "k8s.io", *arguments)


def isolate() -> None:
    """Mounts and rules in the namespaces of the host, which the machine does not see."""
    # The kubelet and the CNI plugins have fixed paths in these.
    for folder in ["/var/lib", "/var/log"]:
        run("mount", "-t", "tmpfs", "tmpfs", folder)

    # The kubelet insists on these values. The sysctls are the machine's, so it gets files in their place.
    for name, value in KUBELET_SYSCTLS.items():
        run("mount", "--bind", write(name.replace("/", "."), f"{value}\n"), f"/proc/sys/{name}")

    # Docker may have set it to DROP, which would keep pods apart.
    run("iptables", "--policy", "FORWARD", "ACCEPT")


def start_containerd() -> None:
    addresses = {"type": "host-local", "subnet": "10.244.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}
    bridge = {"type": "bridge", "isGateway": True, "ipam": addresses}
    write("cni/pods.conflist", json.dumps({"cniVersion": "0.4.0", "name": "pods", "plugins": [bridge]}))

    config = f"""
        version = 2
        root = "{path('containerd')}"
        state = "/run/kubernetes-containerd"
        grpc.address = "{CONTAINERD}"

        [plugins."io.containerd.grpc.v1.cri"]
        sandbox_image = "base:latest"
        # Root may lack the capability to lower that score.
        restrict_oom_score_adj = true
        cni.bin_dir = "{os.environ.get('CNI_PATH', '/usr/lib/cni')}"
        cni.conf_dir = "{path('cni')}"
    """
    start("containerd", "containerd", "--config", write("containerd.toml", config))
    until("containerd runs", lambda: ctr("version"))


def start_kubelet() -> None:
    cgroup = os.environ["HOST_CGROUP"]
    root = Path("/sys/fs/cgroup")
    hierarchies = [root] if (root / "cgroup.procs").exists() else root.iterdir()
    for hierarchy in hierarchies:
        os.makedirs(f"{hierarchy}{cgroup}", exist_ok=True)

    config = {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "containerRuntimeEndpoint": f"unix://{CONTAINERD}",
        "cgroupRoot": cgroup,
        "failCgroupV1": False,
        "failSwapOn": False,
        "oomScoreAdj": 0,
        "protectKernelDefaults": True,
        "volumePluginDir": path("plugins"),
        "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
        "authorization": {"mode": "AlwaysAllow"},
        "resolvConf": "",
        # A full disk on the machine must not evict pods or remove images.
        "evictionHard": {"memory.available": "1Mi"},
        "imageGCHighThresholdPercent": 100,
    }
    start(
        "kubelet",
        "kubelet",
        f"--config={write('kubelet.json', json.dumps(config))}",
        f"--kubeconfig={os.environ['KUBECONFIG']}",
        f"--root-dir={path('kubelet')}",
        f"--node-ip={ADDRESS}",
    )


def path(name: str) -> str:
    return os.path.abspath(f"cluster/{name}")


def write(name: str, text: str) -> str:
    file = Path(path(name))
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)
    return str(file)


KUBELET_SYSCTLS = {
    "vm/overcommit_memory": 1,
    "vm/panic_on_oom": 0,
    "kernel/panic": 10,
    "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1_000_000,
    "kernel/keys/root_maxbytes": 25_000_000,
}
