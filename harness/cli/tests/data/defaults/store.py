"""Keeps a text for each path, over HTTP. The argument names a bug, or is `sound`."""

import os
import signal
import sys
import time
from http.server import BaseHTTPRequestHandler
from itertools import count
from pathlib import Path
from socketserver import TCPServer

BUG = sys.argv[1]
FOLDER = Path("/tmp" if BUG == "in-tmp" else ".")
IS_RESTART = Path("started").exists()
requests = count(1)


def sync() -> None:
    if BUG != "in-tmp":
        os.sync()


class Store(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        file = FOLDER / f"value-{self.path[1:]}"
        self.answer(200, file.read_bytes() if file.exists() else b"null")

    def do_PUT(self) -> None:
        value = self.rfile.read(int(self.headers["Content-Length"]))
        if BUG == "read-only" and IS_RESTART:
            return self.answer(503)
        (FOLDER / "next").write_bytes(value)
        sync()
        (FOLDER / "next").replace(FOLDER / f"value-{self.path[1:]}")
        sync()
        return self.answer(200)

    def answer(self, status: int, body: bytes = b"") -> None:
        number = next(requests)
        is_late = number > 8
        if (BUG == "drops-some" and number % 5 == 0) or (BUG == "dead-key" and IS_RESTART and self.path == "/1"):
            return
        if BUG == "hangs" and is_late:
            signal.pause()
        self.send_response_only(500 if BUG == "gives-up" and is_late else status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


if BUG == "forgets":
    for stored in FOLDER.glob("value-*"):
        stored.unlink()
if BUG == "recovers-slowly" and IS_RESTART:
    time.sleep(5)
Path("started").touch()
sync()

TCPServer.allow_reuse_address = True
TCPServer(("", 80), Store).serve_forever()
