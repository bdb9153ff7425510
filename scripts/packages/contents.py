"""The `.crate` files of the workspace, and what they must and must not contain."""

import json
import posixpath
import re
import subprocess
import tarfile
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
PRIVATE_KEY = re.compile(rb"-----BEGIN [A-Z ]*PRIVATE KEY-----")
KEY_FILES = (".der", ".key", ".p12", ".pem", ".pk8")
# Of a `concat!`, this finds the first part, which names a folder.
INCLUDED = re.compile(r'(?:include(?:_str|_bytes)?!\(\s*(?:concat!\(\s*)?|#\[path = )"([^"]+)"')
TEST_FILE = re.compile(r"[/_]tests(/|\.rs$)")
TEST_ITEM = re.compile(r"^#\[cfg\(test\)\]\nmod \w+ \{$.*?^\}$|^#\[cfg\(doctest\)\]\n[^\n]*", re.MULTILINE | re.DOTALL)
# The limit of crates.io.
ARCHIVE_BYTES_MAX = 10 << 20


class Package:
    """A `.crate` file, and what `cargo metadata` says of its source."""

    def __init__(self, metadata: dict[str, Any], folder: Path) -> None:
        self.metadata = metadata
        self.name: str = metadata["name"]
        self.version: str = metadata["version"]
        self.source = Path(metadata["manifest_path"]).parent

        path = folder / f"{self.name}-{self.version}.crate"
        self.archive = path.read_bytes()
        with tarfile.open(path) as tar:
            contents = {file.name: tar.extractfile(file) for file in tar if file.isfile()}
            self.files = {name.partition("/")[2]: content.read() for name, content in contents.items() if content}

    def problems(self) -> Iterator[str]:
        manifest = tomllib.loads(self.files["Cargo.toml"].decode())["package"]
        for key in ("description", "license", "keywords", "categories", "include"):
            if not manifest.get(key):
                yield f"add `{key}` to its Cargo.toml"
        if len(manifest.get("keywords", [])) > 5:
            yield "crates.io takes at most five keywords"
        if len(self.archive) > ARCHIVE_BYTES_MAX:
            yield "it is too large for crates.io; narrow `include`"

        for licence in ("LICENSE-APACHE", "LICENSE-MIT"):
            if self.files.get(licence) != (ROOT / licence).read_bytes():
                yield f"it lacks the text of {licence}; add a symbolic link to the one in the root"

        readme = self.files.get("README.md", b"").decode()
        if not readme:
            yield "add a README.md"
        for link in re.findall(r"\]\((?!https://|#)([^)]*)", readme):
            yield f"its README links to {link}, which leads nowhere on a registry; remove the link"

        for name, content in self.files.items():
            if name.endswith(KEY_FILES) or PRIVATE_KEY.search(content):
                yield f"{name} looks like a private key; leave it out of `include`"
        for name in sorted(set(self.needed()) - set(self.files)):
            yield f"its build needs {name}; keep that within the package, and add it to `include`"

    def needed(self) -> Iterator[str]:
        """The roots of its targets, and the files that code outside of tests includes."""
        for target in self.metadata["targets"]:
            if {"lib", "bin", "custom-build"} & set(target["kind"]):
                yield str(Path(target["src_path"]).relative_to(self.source))

        for name, content in self.files.items():
            if not name.endswith(".rs") or TEST_FILE.search(name):
                continue
            for included in INCLUDED.findall(TEST_ITEM.sub("", content.decode())):
                path = posixpath.normpath(posixpath.join(posixpath.dirname(name), included))
                if included.endswith("/"):
                    yield from output("git", "-C", str(self.source), "ls-files", path).splitlines()
                else:
                    yield path


def package_all() -> list[Package]:
    workspace = json.loads(output("cargo", "metadata", "--no-deps", "--format-version=1"))
    published = [package for package in workspace["packages"] if package["publish"] != []]
    chosen = [f"--package={package['name']}" for package in published]
    output("cargo", "package", "--locked", "--no-verify", "--allow-dirty", *chosen)
    return [Package(package, Path(workspace["target_directory"]) / "package") for package in published]


def output(*command: str) -> str:
    return subprocess.run(command, cwd=ROOT, check=True, capture_output=True, text=True).stdout
