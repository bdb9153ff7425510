"""The two sides of a check: a released commit, and the working tree."""

import functools
import json
import os
import re
import shutil
import subprocess
import tomllib
from dataclasses import dataclass, field
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
SETTINGS = tomllib.loads((HERE / "releases.toml").read_text())
# Only Regatta's own tests use `model` and `planted`, and `aws-lc-rs` adds no name. What any other feature adds is public.
UNPROMISED_FEATURES = {"aws-lc-rs", "model", "planted"}


class CannotCheck(Exception):
    """A tool is missing or failed, so nothing is known about compatibility."""


@dataclass
class Result:
    """What one part found."""

    summary: str
    broken: list = field(default_factory=list)
    # Findings for which docs/UPGRADE-OLD.md gives the edit.
    edits: list = field(default_factory=list)


def run(*command, cwd=ROOT, env=None, check=True, timeout=None):
    """Runs a program, and returns it with its output as text."""
    try:
        done = subprocess.run(
            command,
            cwd=cwd,
            env=os.environ | {"NO_COLOR": "1", "CARGO_TERM_COLOR": "never", "GIT_OPTIONAL_LOCKS": "0"} | (env or {}),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=timeout,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise CannotCheck(error) from error
    if check and done.returncode != 0:
        raise CannotCheck(f"`{' '.join(map(str, command))}` failed:\n{tail(done.stderr)}")
    return done


def tail(text, lines=40):
    return "\n".join(text.strip().splitlines()[-lines:])


def metadata(tree):
    return json.loads(run("cargo", "metadata", "--no-deps", "--format-version=1", cwd=tree).stdout)


@functools.cache
def scratch():
    """The folder for everything that the check writes."""
    folder = Path(metadata(ROOT)["target_directory"]) / "compat"
    folder.mkdir(parents=True, exist_ok=True)
    return folder


def build_in(folder):
    """The environment in which Cargo builds into this folder alone. Trees must not share one: Cargo would take
    what it built from one for a build of the other."""
    return {"CARGO_TARGET_DIR": str(folder), "CARGO_BUILD_BUILD_DIR": str(folder)}


def rustdoc(tree, folder):
    """The files with rustdoc's JSON of the published libraries of a tree, by the name of the crate."""
    packages = [package for package in metadata(tree)["packages"] if package["publish"] != []]
    # Without the names of their packages: Cargo would take `regatta-entities/sqlite` for the feature of a dev-dependency.
    features = sorted({feature for package in packages for feature in package["features"]} - UNPROMISED_FEATURES)
    flags = "-Zunstable-options --output-format=json --document-private-items --document-hidden-items"
    run(
        *"cargo doc --locked --no-deps --lib".split(),
        f"--features={','.join(features)}",
        '--config=profile.dev.package."*".opt-level=0',
        *[f"--package={package['name']}" for package in packages],
        cwd=tree,
        env=build_in(folder) | {"RUSTC_BOOTSTRAP": "1", "RUSTDOCFLAGS": f"{flags} --cap-lints=allow"},
    )
    crates = sorted(package["name"].replace("-", "_") for package in packages)
    return {crate: folder / "doc" / f"{crate}.json" for crate in crates}


class Release:
    """A commit of releases.toml. Its files are unpacked from Git, whose state stays as it is."""

    def __init__(self, revision):
        listed = {full_hash(release["commit"]): release for release in SETTINGS["release"]}
        commits = {release["version"]: release["commit"] for release in SETTINGS["release"]}
        if re.fullmatch(r"\d+\.\d+\.\d+", revision or ""):
            self.settings = listed[full_hash(commits[revision])] if revision in commits else None
        else:
            self.settings = listed.get(full_hash(revision or SETTINGS["release"][-1]["commit"]))
        if self.settings is None:
            known = ", ".join(f"{version} ({commit})" for version, commit in commits.items())
            raise CannotCheck(f"`{revision}` is not a release; scripts/compat-parts/releases.toml lists {known}")

        self.version = self.settings["version"]
        self.commit = self.settings["commit"]
        self.folder = scratch() / self.commit
        self.tree = self.folder / "tree"
        self.target = self.folder / "target"
        if not self.tree.exists():
            self.unpack()

    def unpack(self):
        # The tree gets its name last, so that an interrupted check leaves no half of one.
        partial = self.empty_folder("unpacking")
        archive = self.folder / "tree.tar"
        run("git", "archive", f"--output={archive}", self.commit)
        run("tar", "-xf", archive, "-C", partial)
        archive.unlink()
        partial.rename(self.tree)

    def empty_folder(self, name):
        shutil.rmtree(self.folder / name, ignore_errors=True)
        (self.folder / name).mkdir(parents=True)
        return self.folder / name

    def rustdoc(self):
        """As `rustdoc`, but made only once for each compiler."""
        folder = self.folder / f"rustdoc-{run('rustc', '--version').stdout.split()[1]}"
        if not folder.exists():
            partial = self.empty_folder("documenting")
            for file in rustdoc(self.tree, self.target).values():
                shutil.copy(file, partial)
            partial.rename(folder)
        return {file.stem: file for file in sorted(folder.iterdir())}

    def record(self, kind):
        """The file with what only a build of the release can tell, so that a quick check needs none."""
        return HERE / "records" / f"{self.commit}.{kind}"

    def recorded(self, kind):
        if not self.record(kind).exists():
            raise CannotCheck(f"{self.record(kind)} is missing; run `scripts/compat --record {self.commit}`")
        return [line for line in self.record(kind).read_text().splitlines() if not line.startswith("#")]

    def covers(self, path):
        """Whether later releases keep the item at this path."""
        covered = self.settings.get("covers")
        return covered is None or any(f"{path}::".startswith(f"{prefix}::") for prefix in covered)

    @functools.cached_property
    def upgrade_rows(self):
        """The names in code style in the two columns of each row of the release's tables in docs/UPGRADE-OLD.md."""
        heading = self.settings.get("upgrade-section")
        sections = (ROOT / "docs/UPGRADE-OLD.md").read_text().split("\n## ")
        section = next((text for text in sections if text.startswith(f"{heading}\n")), "")
        rows = re.findall(r"^\|([^|]*)\|([^|]*)\|", section, re.MULTILINE)
        return [[re.findall(r"`([\w:.]+)[^`]*`", column) for column in row] for row in rows]

    @functools.cached_property
    def upgrade_names(self):
        """The names that need an edit."""
        return {name for earlier, _ in self.upgrade_rows for name in earlier}


def full_hash(revision):
    found = run("git", "rev-parse", "--verify", "--quiet", "--end-of-options", f"{revision}^{{commit}}", check=False)
    if found.returncode != 0:
        raise CannotCheck(f"Git does not know `{revision}`; a shallow clone needs `git fetch --unshallow`")
    return found.stdout.strip()


class Build:
    """The debug build of the working tree."""

    def __init__(self):
        # With the examples, Cargo chooses the same features as for the tests, and reuses their build.
        command = "cargo build --locked --workspace --features planted,ui --lib --bins --examples"
        output = run(*command.split(), "--message-format=json-render-diagnostics").stdout
        self.messages = scratch() / "artifacts.json"
        self.messages.write_text(output)

        self.libraries = {}
        for message in map(json.loads, output.splitlines()):
            if message["reason"] != "compiler-artifact":
                continue
            name = message["target"]["name"]
            if message["target"]["kind"] == ["bin"] and name == "regatta":
                self.command = Path(message["executable"])
            for file in message["filenames"]:
                if file.endswith(".rlib"):
                    self.libraries.setdefault(name.replace("-", "_"), []).append(Path(file))

    def rustc(self, source, *options, env=None):
        """Compiles a program that may use the libraries of the build, and returns its errors as rustc's JSON."""
        unique = {name: files[0] for name, files in self.libraries.items() if len(files) == 1}
        folders = {file.parent for file in unique.values()}
        done = run(
            *"rustc --edition=2024 --cap-lints=allow --error-format=json".split(),
            *[f"--extern={name}={file}" for name, file in unique.items()],
            *[f"-Ldependency={folder}" for folder in folders],
            *options,
            source,
            env=env,
            check=False,
        )

        messages = [json.loads(line) for line in done.stderr.splitlines() if line.startswith("{")]
        errors = [message for message in messages if message["level"] == "error" and message["spans"]]
        if done.returncode != 0 and not errors:
            raise CannotCheck(f"rustc failed on {source}:\n{tail(done.stderr)}")
        return errors


working_tree = functools.cache(Build)
