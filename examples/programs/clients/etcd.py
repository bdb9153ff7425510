"""Reads and writes one key of the etcd on this node, and prints what happens. Arguments: the kind of reads, a seed."""

import json
import random
import sys
import time
from base64 import b64decode, b64encode
from http.client import OK, HTTPConnection, HTTPException
from typing import Any

from history import operation

KEY = b64encode(b"register").decode()
# It connects at the first request, and again after `close`.
member = HTTPConnection("127.0.0.1", 2379, timeout=1)


def call(method: str, **request: object) -> Any:
    try:
        member.request("POST", f"/v3/kv/{method}", json.dumps({"key": KEY, **request}))
        response = member.getresponse()
        if response.status != OK:
            raise HTTPException(response.status)
        return json.load(response)
    except (OSError, HTTPException) as error:
        # A late answer must not be taken for that of the next request.
        member.close()
        raise OSError(error) from error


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
    time.sleep(0.1)
