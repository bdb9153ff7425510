"""Takes this node out of etcd's cluster, or adds it as a new member. Arguments: `leave` or `join`, this node, all nodes."""

import json
import shutil
import sys
from pathlib import Path
from typing import Any
from urllib.request import urlopen

action, node, nodes = sys.argv[1:]
peer = next(other for other in nodes.split(",") if other != node)
urls = [f"http://{node}:2380"]


def call(method: str, **request: object) -> Any:
    with urlopen(f"http://{peer}:2379/v3/{method}", json.dumps(request).encode(), timeout=3) as response:
        return json.load(response)


# A member lists the others from its own state, which a linearizable read brings up to date.
# That read fails until the others have a leader, and this node may have been the last one.
for attempts_left in reversed(range(3)):
    try:
        call("kv/range", key="AA==")
        break
    except OSError:
        if not attempts_left:
            raise

# An earlier attempt may have had an effect, so `join` also begins by leaving.
for member in call("cluster/member/list")["members"]:
    if member["peerURLs"] == urls:
        call("cluster/member/remove", ID=member["ID"])

if action == "join":
    call("cluster/member/add", peerURLs=urls)
    shutil.rmtree(f"{node}.etcd", ignore_errors=True)
    Path("cluster-state").write_text("existing")
