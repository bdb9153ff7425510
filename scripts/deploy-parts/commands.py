"""Runs programs, and waits for their effects."""

import subprocess
import time
from pathlib import Path

# Only a test that fails waits this long.
PATIENCE_S = 180


class Failed(Exception):
    """A command has failed, or its effect is not the promised one."""


def run(*command: str | Path, stdin: str = "", patience_s: float = PATIENCE_S) -> str:
    """Returns the standard output of a command that must succeed."""
    try:
        done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=patience_s)
    except subprocess.TimeoutExpired as error:
        raise Failed(error) from None
    require(done.returncode == 0, f"`{' '.join(map(str, command))}` failed:\n{done.stdout}{done.stderr}")
    return done.stdout


def start(name, *command):
    """Starts a program that runs until the host ends. Its output goes to NAME.log."""
    with open(f"{name}.log", "w") as log:
        subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)


def require(holds, otherwise):
    if not holds:
        raise Failed(otherwise)


def until(what, holds):
    """Waits until `holds` returns something true, and does not fail."""
    deadline = time.monotonic() + PATIENCE_S
    while True:
        try:
            if last := holds():
                return last
        except (Failed, OSError) as error:
            last = error
        require(time.monotonic() < deadline, f"waited in vain until {what}: {last}")
        time.sleep(0.5)


def step(text):
    print(text, flush=True)
