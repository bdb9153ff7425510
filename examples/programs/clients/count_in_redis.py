"""Counts up in a key of Redis."""

from counter import Register, count


class Redis(Register):
    port = 6379

    def read(self) -> int | None:
        length = int(self.call("GET counter"))
        return None if length < 0 else int(self.receive(length + len("\r\n")))

    def write(self, number: int | None) -> int | None:
        self.call(f"SET counter {number}")
        return number

    def call(self, command: str) -> bytes:
        """Returns the first line of the reply, without the letter for its type."""
        self.server.sendall(f"{command}\r\n".encode())
        line = self.replies.readline()
        if line.startswith(b"-") or not line.endswith(b"\n"):
            raise OSError(line)
        return line[1:]


count(Redis)
