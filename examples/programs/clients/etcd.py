"""Reads and writes keys of the etcd on this node, and prints what happens.

Arguments: the kind of reads, a seed, and the number of keys if there is more than one.
"""

import json
import random
import sys
import time
from base64 import b64decode, b64encode
from functools import partial
from http.client import OK, HTTPConnection, HTTPException
from typing import Any

from history import operation

KEYS = int(sys.argv[3]) if len(sys.argv) > 3 else 1
# It connects at the first request, and again after `close`.
member = HTTPConnection("127.0.0.1", 2379, timeout=1)


def call(method: str, key: str, **request: object) -> Any:
    try:
        member.request("POST", f"/v3/kv/{method}", json.dumps({"key": b64encode(key.encode()).decode(), **request}))
        response = member.getresponse()
        if response.status != OK:
            raise HTTPException(response.status)
        return json.load(response)
    except (OSError, HTTPException) as error:
        # A late answer must not be taken for that of the next request.
        member.close()
        raise OSError(error) from error


def read(key: str, _: int | None) -> int | None:
    found = call("range", key, serializable=sys.argv[1] == "serializable").get("kvs")
    return int(b64decode(found[0]["value"])) if found else None


def write(key: str, value: int | None) -> int | None:
    call("put", key, value=b64encode(str(value).encode()).decode())
    return value


random.seed(sys.argv[2])
while True:
    key = "register" if KEYS == 1 else f"register-{random.randrange(KEYS)}"
    if random.random() < 0.5:
        operation("read", None, partial(read, key), key)
    else:
        operation("write", random.randrange(1_000_000), partial(write, key), key)
    time.sleep(0.1)
