"""A sparse registry on loopback that looks like crates.io after a release: it has our packages, and redirects Cargo for all others."""

import hashlib
import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from typing import Any

from contents import Package


@contextmanager
def serve(packages: list[Package]) -> Iterator[str]:
    """Yields the URL for Cargo's configuration."""
    with Registry(packages) as registry:
        threading.Thread(target=registry.serve_forever, daemon=True).start()
        try:
            yield f"sparse+{registry.url}/"
        finally:
            registry.shutdown()


class Registry(ThreadingTCPServer):
    """No `HTTPServer`, which would first look up the name of its address. That can take over 30 s on macOS."""

    daemon_threads = True

    def __init__(self, packages: list[Package]) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_address[1]}"

        self.files = {"/config.json": json.dumps({"dl": f"{self.url}/crates"}).encode()}
        for package in packages:
            name = package.name
            self.files[f"/{name[:2]}/{name[2:4]}/{name}"] = json.dumps(index_entry(package)).encode()
            self.files[f"/crates/{name}/{package.version}/download"] = package.archive


class Handler(BaseHTTPRequestHandler):
    server: Registry

    def do_GET(self) -> None:
        body = self.server.files.get(self.path, b"")
        if body:
            self.send_response(200)
        else:
            host = "static.crates.io" if self.path.startswith("/crates/") else "index.crates.io"
            self.send_response(307)
            self.send_header("Location", f"https://{host}{self.path}")

        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: Any) -> None:
        """Cargo reports what fails."""


def index_entry(package: Package) -> dict[str, Any]:
    dependencies = [
        {
            "name": dependency["rename"] or dependency["name"],
            "package": dependency["name"] if dependency["rename"] else None,
            "default_features": dependency["uses_default_features"],
            **{key: dependency[key] for key in ("req", "features", "optional", "target", "kind")},
        }
        for dependency in package.metadata["dependencies"]
        if dependency["kind"] != "dev"
    ]
    return {
        "name": package.name,
        "vers": package.version,
        "deps": dependencies,
        "features": package.metadata["features"],
        "cksum": hashlib.sha256(package.archive).hexdigest(),
    }
