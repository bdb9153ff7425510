"""Counts up in a table of MariaDB. It speaks the protocol itself, so that the example needs no driver."""

import socket
import struct

from counter import Register, count

PROTOCOL_41 = 0x200
SECURE_CONNECTION = 0x8000
UTF8 = 45
QUERY = b"\x03"
NULL = b"\xfb"
ERROR = b"\xff"


class MariaDB(Register):
    port = 3306

    def __init__(self, server: socket.socket) -> None:
        super().__init__(server)
        _greeting = self.packet()
        self.call(struct.pack("<IIB23x", PROTOCOL_41 | SECURE_CONNECTION, 1 << 20, UTF8) + b"root\0\0", sequence=1)

    def read(self) -> int | None:
        self.call(QUERY + b"SELECT MAX(number) FROM test.counter")
        _column, _end_of_columns, row, _end_of_rows = (self.packet() for _ in range(4))
        return None if row == NULL else int(row[1:])

    def write(self, number: int | None) -> int | None:
        self.call(QUERY + f"UPDATE test.counter SET number = {number}".encode())
        return number

    def call(self, body: bytes, sequence: int = 0) -> None:
        """Sends a packet, and takes the first packet of the reply."""
        self.server.sendall(len(body).to_bytes(3, "little") + bytes([sequence]) + body)
        self.packet()

    def packet(self) -> bytes:
        body = self.receive(int.from_bytes(self.receive(4)[:3], "little"))
        if body.startswith(ERROR):
            raise OSError(body)
        return body


count(MariaDB)
