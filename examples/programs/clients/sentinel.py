"""Counts up in a key of its own, on the master that this node's Sentinel names, and prints what happens.

No other client writes that key. So a read with an older number shows a write that was acknowledged and lost.
"""

import itertools
import socket
import time

from history import operation

KEY = socket.gethostname()


def call(address: tuple[str, int], command: str) -> list[str]:
    """Returns the lines of the reply, which is short enough for one packet."""
    with socket.create_connection(address, timeout=0.5) as server:
        server.sendall(f"{command}\r\n".encode())
        reply = server.recv(4096).decode()
    if not reply or reply.startswith("-"):
        raise OSError(reply)
    return reply.split("\r\n")


def master() -> tuple[str, int]:
    _, _, host, _, port, _ = call(("localhost", 26379), "SENTINEL GET-MASTER-ADDR-BY-NAME main")
    return host, int(port)


def read() -> int | None:
    length, number, *_ = call(master(), f"GET {KEY}")
    return None if length == "$-1" else int(number)


def write(number: int | None) -> int | None:
    call(master(), f"SET {KEY} {number}")
    return number


for number in itertools.count(1):
    operation("read", None, lambda _: read(), KEY)
    operation("write", number, write, KEY)
    time.sleep(0.1)
