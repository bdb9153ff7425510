"""Appends the body of each OTLP export of traces to the file `exported`. Prints its port on loopback."""

from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import TCPServer


class Collector(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        with Path("exported").open("ab") as file:
            file.write(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response_only(200)
        self.end_headers()


# `HTTPServer` would first look up the name of its address, which can take over 30 s on macOS.
server = TCPServer(("127.0.0.1", 0), Collector)
print(server.server_address[1], flush=True)
server.serve_forever()
