"""Reads and writes one key of the etcd on this node, and prints what happens. Arguments: the kind of reads, a seed."""

import json
import random
import sys
import time
from base64 import b64decode, b64encode
from typing import Any
from urllib.request import urlopen

from history import operation

KEY = b64encode(b"register").decode()


def call(method: str, **request: object) -> Any:
    body = json.dumps({"key": KEY, **request}).encode()
    with urlopen(f"http://localhost:2379/v3/kv/{method}", body, timeout=1) as response:
        return json.load(response)


def read() -> int | None:
    found = call("range", serializable=sys.argv[1] == "serializable").get("kvs")
    return int(b64decode(found[0]["value"])) if found else None


def write(value: int | None) -> int | None:
    call("put", value=b64encode(str(value).encode()).decode())
    return value


random.seed(sys.argv[2])
while True:
    if random.random() < 0.5:
        operation("read", None, lambda _: read())
    else:
        operation("write", random.randrange(1_000_000), write)
    time.sleep(0.05)
