"""Counts up in one register of a database, and prints what happens. A read with an older number shows a lost write."""

import contextlib
import itertools
import socket
import sys
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator

from history import operation


class Register(ABC):
    """One connection to a database. Each method raises an `OSError` unless the server reports a success."""

    port: int

    def __init__(self, server: socket.socket) -> None:
        self.server = server
        self.replies = server.makefile("rb")

    @abstractmethod
    def read(self) -> int | None: ...

    @abstractmethod
    def write(self, number: int | None) -> int | None: ...

    def receive(self, length: int) -> bytes:
        data = self.replies.read(length)
        if len(data) < length:
            raise OSError("the server has closed the connection")
        return data


def count(kind: type[Register]) -> None:
    """The arguments of the script are the server's host and the first number."""
    numbers = itertools.count(int(sys.argv[2]))
    while True:
        with contextlib.suppress(OSError), socket.create_connection((sys.argv[1], kind.port), timeout=2) as server:
            use(kind(server), numbers)
        time.sleep(0.2)


def use(register: Register, numbers: Iterator[int]) -> None:
    """Reads first, because a write would cover up what a restart has lost. Returns after an error."""
    while operation("read", None, lambda _: register.read()) and operation("write", next(numbers), register.write):
        time.sleep(0.1)
