"""Runs programs, and waits for their effects."""

import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")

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


def start(name: str, *command: str | Path) -> subprocess.Popen[bytes]:
    """Starts a program that runs until the host ends. Its output goes to NAME.log."""
    with open(f"{name}.log", "a") as log:
        return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)


def require(holds: object, otherwise: str) -> None:
    if not holds:
        raise Failed(otherwise)


def refused(complaint: str, attempt: Callable[..., object], *arguments: str) -> None:
    """Requires that a command fails, with the complaint in its output."""
    try:
        attempt(*arguments)
    except Failed as failure:
        # The first line is the command itself.
        require(complaint in str(failure).partition("\n")[2], f"expected `{complaint}`, but {failure}")
    else:
        raise Failed(f"expected `{complaint}`, but the command has succeeded")


def until(what: str, holds: Callable[[], T]) -> T:
    """Waits until `holds` returns something true, and does not fail."""
    deadline = time.monotonic() + PATIENCE_S
    while True:
        try:
            if result := holds():
                return result
            last = str(result)
        except (Failed, OSError) as error:
            last = str(error)
        require(time.monotonic() < deadline, f"waited in vain until {what}: {last}")
        time.sleep(0.5)


def report(test: Callable[[], None]) -> int:
    """Runs a test, and returns its exit code. A failure shows the end of each log."""
    try:
        test()
    except Failed as failure:
        for log in sorted(Path().glob("*.log")):
            print(f"\n== {log}", *log.read_text().splitlines()[-25:], sep="\n")
        print(f"\nFAILED: {failure}")
        return 1
    print("passed")
    return 0


def step(text: str) -> None:
    print(text, flush=True)
