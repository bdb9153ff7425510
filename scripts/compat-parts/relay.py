"""A narrow path between two nodes on loopback."""

import select
import socket
import threading
import time
from collections import deque
from typing import Self

BYTES_PER_SECOND = 40_000_000 / 8
LATENCY_S = 0.005
# A datagram that would wait longer than this for its turn is dropped.
QUEUE_S = 0.05
# What fits into an MTU of 1,500.
DATAGRAM_BYTES_MAX = 1472
# How long the thread sleeps at most, and so how long it takes to end.
IDLE_S = 0.05


class Direction:
    """The datagrams on their way to one node."""

    def __init__(self, to: tuple[str, int] | None) -> None:
        self.to = to
        self.queue: deque[tuple[float, bytes]] = deque()
        self.free_at = 0.0
        self.carried_bytes = 0

    def accept(self, datagram: bytes, now: float) -> None:
        if len(datagram) <= DATAGRAM_BYTES_MAX and self.free_at - now <= QUEUE_S:
            self.free_at = max(self.free_at, now) + len(datagram) / BYTES_PER_SECOND
            self.queue.append((self.free_at + LATENCY_S, datagram))

    def deliver(self, by: socket.socket, now: float) -> float:
        """Sends what is due, and returns the time until the next datagram is."""
        while self.queue and self.queue[0][0] <= now:
            self.carried_bytes += by.sendto(self.queue.popleft()[1], self.to)
        return self.queue[0][0] - now if self.queue else IDLE_S


class NarrowPath:
    """Relays between the node at an address and the one that dials `addr`, until the `with` block ends."""

    def __init__(self, acceptor: str) -> None:
        host, port = acceptor.split(":")
        self.forth = Direction((host, int(port)))
        self.back = Direction(None)

        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 * 1024 * 1024)
        self.socket.bind(("127.0.0.1", 0))
        self.addr = f"127.0.0.1:{self.socket.getsockname()[1]}"

        self.ended = threading.Event()
        self.thread = threading.Thread(target=self.relay)

    def __enter__(self) -> Self:
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.ended.set()
        self.thread.join()
        self.socket.close()

    @property
    def carried_bytes(self) -> tuple[int, int]:
        return self.forth.carried_bytes, self.back.carried_bytes

    def relay(self) -> None:
        while not self.ended.is_set():
            wait = min(direction.deliver(self.socket, time.monotonic()) for direction in (self.forth, self.back))
            readable, _, _ = select.select([self.socket], [], [], wait)
            if not readable:
                continue

            datagram, sender = self.socket.recvfrom(65_536)
            if sender != self.forth.to:
                self.back.to = sender
                self.forth.accept(datagram, time.monotonic())
            elif self.back.to:
                self.back.accept(datagram, time.monotonic())
