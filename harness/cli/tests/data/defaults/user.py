"""Reads and writes the store, and prints a history. The argument names a weakness, or is `sound`."""

import json
import sys
import time
from http.client import HTTPConnection, HTTPException
from itertools import count

WEAKNESS = sys.argv[1]


def operate(kind: str, key: int, value: int | None) -> bool:
    """Returns whether the store has answered."""

    def say(stage: str, value: int | None) -> None:
        print(json.dumps({"process": 0, "type": stage, "f": kind, "key": key, "value": value}), flush=True)

    say("invoke", value)
    store = HTTPConnection("db", timeout=None if WEAKNESS == "patient" else 0.5)
    try:
        store.request("GET" if value is None else "PUT", f"/{key}", None if value is None else str(value))
        response = store.getresponse()
        is_answered = response.status == 200
        if is_answered:
            value = value or json.loads(response.read() or "0")
    except (OSError, HTTPException):
        is_answered = False
    say("ok" if is_answered else "info", value)
    time.sleep(0.1)
    return is_answered


# A client that is started again must not repeat its values.
first = time.time_ns() // 1_000_000
writes = count()
for turn in range(4) if WEAKNESS == "ends-early" else count():
    if WEAKNESS == "new-keys":
        operate("write", turn, first + turn)
        operate("read", turn, None)
    elif WEAKNESS == "overwrites":
        while not operate("write", 0, first + next(writes)):
            pass
        operate("read", 0, None)
        time.sleep(2)
    else:
        operate("read", turn % 3, None)
        operate("write", turn % 3, first + turn)
