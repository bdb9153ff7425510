"""Does what a new user does, outside the clone: installs the commands, runs scenarios, and tests a new service with a new lock file."""

import os
import shutil
import subprocess
import tempfile
import tomllib
from pathlib import Path

import registry
from contents import ROOT, Package


class Failed(Exception):
    """A user would see an error or a warning."""


def check(packages: list[Package]) -> None:
    work = Path(tempfile.mkdtemp(prefix="regatta-packages-"))
    print(f"working in {work}, which stays if a command fails", flush=True)

    with registry.serve(packages) as url:
        user = User(work, url)
        user.first_service("registry", [])
        user.first_service("git", ["--git", ROOT.as_uri()])
    shutil.rmtree(work)


class User:
    """Has a Cargo home of its own, because Cargo would keep our packages and take them for the real ones of their version."""

    def __init__(self, work: Path, registry_url: str) -> None:
        self.work = work
        self.environment = os.environ | {
            "CARGO_HOME": str(work / "cargo"),
            "CARGO_INCREMENTAL": "0",
            "CARGO_TARGET_DIR": str(work / "target"),
            "CARGO_TERM_COLOR": "never",
            "XDG_STATE_HOME": str(work / "state"),
        }

        (work / "cargo").mkdir()
        replacement = f'[source]\ncrates-io.replace-with = "local"\nlocal.registry = "{registry_url}"\n'
        (work / "cargo/config.toml").write_text(replacement)
        self.profile = work / "profile.toml"
        self.profile.write_text(cheapest_profile())

    def first_service(self, source: str, options: list[str]) -> None:
        folder = self.work / source
        folder.mkdir()
        install = ["cargo", "install", "--locked", "--debug", f"--config={self.profile}", f"--root={folder}"]
        self.run(folder, folder, *install, *options, "regatta-cli")
        self.run(folder, folder, *install, *options, "regatta-ctl")
        self.run(folder, folder, "regatta-ctl", "ca", "init", "london")

        # Outside a project, the installed command runs the nodes itself.
        shutil.copytree(ROOT / "scenarios/smoke", folder / "smoke")
        self.run(folder, folder, "regatta", "run", "smoke", "--world", "sim", "--twice")
        self.run(folder, folder, "regatta", "run", "smoke", "--world", "process", "--time-factor", "4")

        self.run(folder, folder, "regatta", "new", "shop")
        self.run(folder, folder / "shop", "cargo", "test")

        for package in tomllib.loads((folder / "shop/Cargo.lock").read_text())["package"]:
            origin = package.get("source", "a path")
            if package["name"].startswith("regatta") and not origin.startswith(f"{source}+"):
                raise Failed(f"after an install from {source}, the service takes {package['name']} from {origin}")
        print(f"pass: from {source}, without a warning", flush=True)

    def run(self, installed: Path, folder: Path, *command: str) -> None:
        shown = " ".join(command)
        print(f"$ {shown}", flush=True)

        environment = self.environment | {"PATH": f"{installed / 'bin'}{os.pathsep}{os.environ['PATH']}"}
        warnings = []
        with subprocess.Popen(
            command, cwd=folder, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        ) as process:
            assert process.stdout, "it is a pipe"
            for line in process.stdout:
                print(line, end="", flush=True)
                if line.startswith("warning") and "spurious network error" not in line:
                    warnings.append(line)

        if process.returncode != 0:
            raise Failed(f"`{shown}` failed in {folder}")
        if warnings:
            raise Failed(f"`{shown}` warned in {folder}:\n{''.join(warnings)}")


def cheapest_profile() -> str:
    """Overrides the profile of the workspace, which only an install from git has, so that both installs share their dependencies."""
    tuned = tomllib.loads((ROOT / "Cargo.toml").read_text())["profile"]["dev"]["package"]
    plain = "{ opt-level = 0, codegen-units = 16, debug = false, debug-assertions = false }"
    lines = ["[profile.dev]", "debug = false", 'lto = "off"', *(f'package."{name}" = {plain}' for name in tuned)]
    return "\n".join(lines)
