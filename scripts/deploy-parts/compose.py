"""The drill with the Compose file."""

import os
from pathlib import Path

import image
from commands import Failed, run, start
from drill import drill, names


def test():
    image.build()
    try:
        drill(Compose())
    except Failed:
        for container in run("docker", "ps", "--all", "--format", "{{.Names}}").split():
            run("sh", "-c", 'docker logs "$0" >"$0.log" 2>&1', container)
        raise


class Compose:
    def up(self):
        start("exits", "docker", "events", "--filter", "event=die", "--format", "{{.Actor.Attributes.exitCode}}")
        start("renewal", "regatta", "ca", "renew", "--watch")
        self.prepare(3)
        compose("up", "--wait")

    def start_buyer(self):
        start("buyer", "docker-compose", "run", "--rm", "-T", "office-0", "buy")

    def buyer_output(self):
        return Path("buyer.log").read_text()

    def update(self, tag):
        file = Path("compose.yaml")
        file.write_text(file.read_text().replace("office:1", tag))
        self.up_in_turn(names(3))

    def grow_to(self, size):
        self.prepare(size)
        self.up_in_turn(reversed(names(size)))

    def expect(self, size):
        self.prepare(size)
        self.up_in_turn(names(size))

    def stop(self, node):
        compose("rm", "--stop", "--force", node)

    def kill(self, node):
        compose("kill", node)
        self.stop(node)

    def execute(self, node, *command):
        return compose("exec", "-T", node, *command)

    def address(self, node):
        addresses = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"
        return run("docker", "inspect", "--format", addresses, f"deploy-{node}-1").strip()

    def exit_codes(self):
        return [int(code) for code in Path("exits.log").read_text().split()]

    def prepare(self, size):
        run("chmod", "-R", "g+rX", "certs/nodes")
        Path(".env").write_text(f"KEY_GROUP={os.getgid()}\nNODES={size}\n")

    def up_in_turn(self, nodes):
        for node in nodes:
            compose("up", "--wait", node)


def compose(*arguments):
    return run("docker-compose", *arguments)
