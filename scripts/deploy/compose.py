"""The drill with the Compose file."""

import secrets
from collections.abc import Callable
from pathlib import Path

import image
from buyer import fetch
from commands import Failed, require, run, start
from drill import drill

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
    rolls = False

    def __init__(self) -> None:
        self.size = 3

    def up(self, secret: str) -> None:
        start("exits", "docker", "events", "--filter", "event=die", "--format", "{{.Actor.Attributes.exitCode}}")
        self.set_secret(secret)

        volumes = run("docker", "volume", "ls", "--quiet").split()
        require(volumes == ["shop_database"], f"the volume must be named after the service, but there are {volumes}")
        published = compose("port", "shop", "3000").strip()
        require(fetch(f"http://{published}/carts/alice") == "[]", "the published port does not lead to the front")

    def scale(self, size: int) -> None:
        self.size = size
        compose("up", "--wait", "--scale", f"shop={size}")

    def updates(self) -> dict[str, Callable[[], None]]:
        return {"update the image": self.update}

    def update(self) -> None:
        run("docker", "tag", "shop:1", "shop:2")
        file = Path("compose.yaml")
        file.write_text(file.read_text().replace("shop:1", "shop:2"))
        self.scale(self.size)

    def set_secret(self, secret: str) -> None:
        Path(".env").write_text(f"SECRET={secret}\nPASSWORD={PASSWORD}\n")
        self.scale(self.size)

    def kill(self, nodes: list[str]) -> None:
        """A node has the name of its host, which is the id of its container."""
        run("docker", "rm", "--force", *nodes)
        self.scale(self.size)

    def attach_inside(self, command: str) -> str:
        return compose("exec", "--no-TTY", "shop", "regatta-ctl", "attach", command)

    def ready(self) -> dict[str, str]:
        containers = run("docker", "ps", "--quiet", "--filter=health=healthy", "--filter=name=shop-shop-").split()
        listed = run("docker", "inspect", "--format", "{{.Config.Hostname}}=" + ADDRESS, *containers)
        return dict(pair.split("=") for pair in listed.split() if not pair.endswith("="))

    def exit_codes(self) -> list[int]:
        return [int(code) for code in Path("exits.log").read_text().split()]


def compose(*arguments: str) -> str:
    return run("docker-compose", *arguments)
