"""The drill with the Compose file."""

import os
import secrets
from collections.abc import Iterable
from pathlib import Path

import image
from commands import Failed, require, run, start, step, until
from drill import drill, names

ADDRESS = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"
PASSWORD = secrets.token_hex()


def test() -> None:
    image.build()
    try:
        drill(Compose())
    except Failed:
        for container in run("docker", "ps", "--all", "--format", "{{.Names}}").split():
            run("sh", "-c", 'docker logs "$0" >"$0.log" 2>&1', container)
        raise


class Compose:
    def up(self) -> None:
        start("exits", "docker", "events", "--filter", "event=die", "--format", "{{.Actor.Attributes.exitCode}}")
        start("renewal", "regatta", "ca", "renew", "--watch")
        self.prepare(3)
        compose("up", "--wait")

        volumes = run("docker", "volume", "ls", "--quiet").split()
        require(volumes == ["shop_database"], f"the volume must be named after the service, but there are {volumes}")

        step("attach through the published port")
        run("regatta", "ca", "issue", "--operator", "alice")
        attach = ["regatta", "attach", "127.0.0.1:4370", "--identity", "certs/operators/alice"]
        until("another node lists its processes", lambda: "shop-1#" in run(*attach, "ps", "shop-1"))

    def update(self, tag: str) -> None:
        file = Path("compose.yaml")
        file.write_text(file.read_text().replace("shop:1", tag))
        self.up_in_turn(names(3))

    def grow_to(self, size: int) -> None:
        self.prepare(size)
        self.up_in_turn(reversed(names(size)))

    def expect(self, size: int) -> None:
        self.prepare(size)
        self.up_in_turn(names(size))

    def stop(self, node: str) -> None:
        compose("rm", "--stop", "--force", node)

    def kill(self, node: str) -> None:
        compose("kill", node)
        self.stop(node)

    def revive(self, node: str) -> None:
        self.up_in_turn([node])

    def address(self, node: str) -> str:
        return run("docker", "inspect", "--format", ADDRESS, f"shop-{node}-1").strip()

    def ready_addresses(self) -> list[str]:
        containers = run("docker", "ps", "--quiet", "--filter=health=healthy", "--filter=name=shop-shop-").split()
        return run("docker", "inspect", "--format", ADDRESS, *containers).split()

    def exit_codes(self) -> list[int]:
        return [int(code) for code in Path("exits.log").read_text().split()]

    def prepare(self, size: int) -> None:
        run("chmod", "-R", "g+rX", "certs/nodes")
        Path(".env").write_text(f"KEY_GROUP={os.getgid()}\nNODES={size}\nPASSWORD={PASSWORD}\n")

    def up_in_turn(self, nodes: Iterable[str]) -> None:
        for node in nodes:
            compose("up", "--wait", node)


def compose(*arguments: str) -> str:
    return run("docker-compose", *arguments)
