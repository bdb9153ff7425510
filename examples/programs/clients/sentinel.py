"""Counts up in a key of its own, on the master that this node's Sentinel names, and prints what happens.

No other client writes that key. So a read with an older number shows a write that was acknowledged and lost.
The argument is the first number.
"""

import itertools
import socket
import sys
import time
from io import BufferedRWPair

from history import operation

Address = tuple[str, int]

KEY = socket.gethostname()
SENTINEL = ("127.0.0.1", 26379)
connections: dict[Address, BufferedRWPair] = {}


def call(address: Address, command: str) -> list[str]:
    # Only a success puts the connection back, so a late reply is never taken for that of the next command.
    server = connections.pop(address, None) or socket.create_connection(address, timeout=0.5).makefile("rwb")
    server.write(f"{command}\r\n".encode())
    server.flush()
    reply = receive(server)
    connections[address] = server
    return reply


def receive(server: BufferedRWPair) -> list[str]:
    """Returns the texts of a reply, none of which has a line break."""
    line = server.readline().decode()
    if line.startswith("-") or not line.endswith("\n"):
        raise OSError(line)
    if line.startswith("*"):
        return [text for _ in range(int(line[1:])) for text in receive(server)]
    if line.startswith("$"):
        return receive(server) if int(line[1:]) >= 0 else []
    return [line.strip()]


def master() -> Address:
    host, port = call(SENTINEL, "SENTINEL GET-MASTER-ADDR-BY-NAME main")
    return host, int(port)


def read() -> int | None:
    found = call(master(), f"GET {KEY}")
    return int(found[0]) if found else None


def write(number: int | None) -> int | None:
    call(master(), f"SET {KEY} {number}")
    return number


for number in itertools.count(int(sys.argv[1])):
    operation("read", None, lambda _: read(), KEY)
    operation("write", number, write, KEY)
    time.sleep(0.25)
