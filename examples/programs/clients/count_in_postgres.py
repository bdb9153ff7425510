"""Counts up in a table of PostgreSQL. It speaks the protocol itself, so that the example needs no driver."""

import socket
import struct

from counter import Register, count


class Postgres(Register):
    port = 5432

    def __init__(self, server: socket.socket) -> None:
        super().__init__(server)
        version = struct.pack("!HH", 3, 0)
        self.call(b"", version + b"user\0test\0database\0postgres\0\0")

    def read(self) -> int | None:
        value = self.call(b"Q", b"SELECT number FROM counter\0")
        return int(value) if value else None

    def write(self, number: int | None) -> int | None:
        self.call(b"Q", f"UPDATE counter SET number = {number}\0".encode())
        return number

    def call(self, kind: bytes, body: bytes) -> bytes:
        """Sends a message, and returns the only value of the result, if there is one."""
        self.server.sendall(kind + struct.pack("!I", 4 + len(body)) + body)
        value = b""
        while kind != b"Z":  # ReadyForQuery
            kind, length = struct.unpack("!cI", self.receive(5))
            body = self.receive(length - 4)
            if kind == b"E":  # ErrorResponse
                raise OSError(body)
            if kind == b"D":  # DataRow: the number of values, a length and a value
                value = body[6:]
        return value


count(Postgres)
