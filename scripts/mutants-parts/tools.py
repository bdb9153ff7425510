"""The folders of a measurement, and the tools that it installs there."""

import importlib
import os
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
WORK = ROOT / "target/mutants"
CARGO_MUTANTS = "27.1.0"
TREE_SITTER = ["tree-sitter==0.27.0", "tree-sitter-rust==0.24.2"]


class CannotMeasure(Exception):
    """A tool has failed, or the code has a finding without any mutant."""


def output(*command: str | Path, env: dict[str, str] | None = None) -> str:
    """What a program prints when it runs in the repository."""
    try:
        return subprocess.check_output(command, cwd=ROOT, env=os.environ | (env or {}), text=True)
    except (OSError, subprocess.CalledProcessError) as error:
        raise CannotMeasure(error) from error


def install_parser() -> None:
    """Makes tree-sitter and its grammar of Rust importable."""
    folder = WORK / "-".join([sys.implementation.cache_tag, *TREE_SITTER])
    if not folder.exists():
        output(sys.executable, "-m", "pip", "install", "--quiet", "--target", folder, *TREE_SITTER)
    sys.path.insert(0, str(folder))
    importlib.invalidate_caches()


def cargo_mutants() -> Path:
    """The program that lists mutants. It only parses, so a debug build is fast enough."""
    folder = WORK / f"cargo-mutants-{CARGO_MUTANTS}"
    program = folder / "bin/cargo-mutants"
    if not program.exists():
        install = ["cargo", "install", "--debug", "--locked", f"cargo-mutants@{CARGO_MUTANTS}"]
        output(*install, "--root", folder, env={"CARGO_PROFILE_DEV_DEBUG": "false"})
    return program
