"""The copy of the working tree that has the mutants, and its build."""

import hashlib
import json
import re
import subprocess
from collections.abc import Mapping
from typing import Any

from mutant import Mutant, part, text
from rewrite import Drop, const_keyword, number_at, rewritten
from tools import HERE, ROOT, WORK, CannotMeasure, output

TREE = WORK / "tree"
TARGET = WORK / "build"
PROGRAMS = TARGET / "sim"
CHECK = ["check", "--package=regatta-entities", "--features=transfer,regatta/generate,regatta/disk,regatta/instrument"]
BUILD = ["build", "--package=regatta-cli"]

APPENDED = {
    "runtime/proto/src/lib.rs": "pub mod mutant;",
    "runtime/src/lib.rs": "pub use regatta_proto::mutant;",
    "runtime/entities/src/lib.rs": "use regatta::mutant;",
    # As a test of its own crate, the suite would need a second build of everything, also of PostgreSQL's client.
    "harness/cli/Cargo.toml": """
[[bin]]
name = "entities"
path = "../../runtime/entities/tests/simulated.rs"

[target.'cfg(unix)'.dependencies]
futures-util.workspace = true
parking_lot.workspace = true
regatta-entities = { workspace = true, features = ["json", "simulated", "sqlite", "transfer"] }
tracing.workspace = true
""",
}
SEARCH = "harness/src/explore/search.rs"
HOOKS = {
    b"self.run(source, seed, done)": b"regatta::mutant::run(source, seed, || self.run(source, seed, done))",
    b"done.send(trial).is_err()": b"trial.is_some_and(|trial| done.send(trial).is_err())",
}
# A call where only constants may stand.
NOT_CONSTANT = "E0015"


class Throwaway:
    """The files of the working tree as they were at the start, with the switch."""

    def __init__(self) -> None:
        names = output("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard").split("\0")
        paths = [ROOT / name for name in names]
        # A link to a folder becomes a copy of it.
        paths += [path for link in paths if link.is_symlink() for path in link.rglob("*")]
        self.files = {str(path.relative_to(ROOT)): path.read_bytes() for path in sorted(paths) if path.is_file()}

        self.files["runtime/proto/src/mutant.rs"] = (HERE / "switch.rs").read_bytes()
        for name, appended in APPENDED.items():
            self.files[name] += appended.encode()
        for old, new in HOOKS.items():
            if self.files[SEARCH].count(old) != 1:
                raise CannotMeasure(f"{SEARCH} must contain `{old.decode()}` once; adapt HOOKS in {__file__}")
            self.files[SEARCH] = self.files[SEARCH].replace(old, new)

    def digest(self) -> str:
        """Changes with the code that is measured, or that measures."""
        code = (content for name, content in self.files.items() if name.startswith(("runtime/", "harness/", "Cargo.")))
        return hashlib.sha256(b"\0".join(code)).hexdigest()[:16]

    def compile(self, verb: list[str], mutants: Mapping[int, Mutant]) -> dict[int, Drop]:
        """Runs cargo with these mutants, and returns those that cause errors."""
        self.write(mutants)
        command = ["cargo", *verb, "--profile=sim", f"--target-dir={TARGET}", "--message-format=json"]
        done = subprocess.run(command, cwd=TREE, capture_output=True, text=True, check=False)
        messages = (json.loads(line).get("message") for line in done.stdout.splitlines())
        errors = [message for message in messages if message and message["level"] == "error"]

        rendered = "".join(error["rendered"] for error in errors)
        with (WORK / "errors.log").open("a") as log:
            log.write(rendered)
        dropped = {number: drop for error in errors for number, drop in blamed(error, mutants).items()}
        if done.returncode != 0 and not dropped:
            raise CannotMeasure(f"{TREE} does not compile, and no mutant is the cause:\n{rendered or done.stderr}")
        return dropped

    def write(self, mutants: Mapping[int, Mutant]) -> None:
        """Leaves unchanged files alone, so that cargo does too."""
        for path in TREE.rglob("*"):
            if path.is_file() and str(path.relative_to(TREE)) not in self.files:
                path.unlink()

        for name, source in self.files.items():
            content = rewritten(source, {number: it for number, it in mutants.items() if it.file == name})
            # Cargo adds the suite's dependencies to the lock file, so that is compared with a second copy.
            path = WORK / name if name == "Cargo.lock" else TREE / name
            if not (TREE / name).exists() or not path.exists() or path.read_bytes() != content:
                (TREE / name).parent.mkdir(parents=True, exist_ok=True)
                (TREE / name).write_bytes(content)
                path.write_bytes(content)


def blamed(error: dict[str, Any], mutants: Mapping[int, Mutant]) -> dict[int, Drop]:
    """The mutants that have caused an error of the compiler."""
    drop = Drop.INEXPRESSIBLE if error["code"] and error["code"]["code"] == NOT_CONSTANT else Drop.UNVIABLE
    if drop == Drop.INEXPRESSIBLE and "mutant::" not in error["message"]:
        called: dict[int, Drop] = {
            number: drop for number, mutant in mutants.items() if was_const(mutant, error["message"])
        }
        if called:
            return called

    for span in sorted(error["spans"], key=lambda span: not span["is_primary"]):
        while span["expansion"]:
            span = span["expansion"]["span"]
        path = TREE / span["file_name"]
        number = number_at(path.read_bytes(), span["byte_start"]) if path.is_file() else None
        if number is not None:
            return {number: drop}
    return {}


def was_const(mutant: Mutant, message: str) -> bool:
    """Whether the message names a function that has lost its `const` for this mutant."""
    name = text(part(mutant.within("function_item"), "name"))
    return bool(const_keyword(mutant) and re.search(rf"\b{name}(::<.*>)?`", message))
