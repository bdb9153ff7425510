"""the examples, and the service and suite of `regatta new`, compile; the suite of examples/own-cluster checks and runs its scenarios"""

import shutil

import scenarios
from trees import Result, working_tree

SUITE = "examples/own-cluster"
# The only program of a release that uses entities.
SERVICE = "harness/cli/template"


def check(release, quick):
    folder = release.empty_folder("examples")
    programs = [file.relative_to(release.tree) for file in sorted(release.tree.glob("*/examples/*.rs"))]
    for source in {program.parent for program in programs} | {SUITE}:
        shutil.copytree(release.tree / source, folder / source, ignore=shutil.ignore_patterns("Cargo.*"))
    crate = folder / SUITE
    library = crate / "libown_cluster.rlib"
    suite = crate / "suite"
    result = Result(f"{len(programs)} programs, and {SUITE}")

    def compiles(file, *options):
        """Compiles a file as it is. If that fails, makes the edits that docs/UPGRADE.md asks for, and tries again."""
        found = errors(release, folder / file, options, crate)
        if found and (edits := edit(folder / file, release.settings.get("example-edits", []))):
            result.edits.append(f"{file}: {', '.join(edits)}")
            found = errors(release, folder / file, options, crate)
        result.broken += found
        return not found

    for program in programs:
        compiles(program, "--emit=metadata", f"--out-dir={folder}")

    if (release.tree / SERVICE).is_dir():
        shutil.copytree(release.tree / SERVICE, folder / SERVICE)
        result.summary = f"{len(programs)} programs, {SERVICE}, and {SUITE}"
        shop = folder / "libshop.rmeta"
        as_library = [f"{SERVICE}/src/lib.rs", "--crate-name=shop", "--crate-type=lib", f"--emit=metadata={shop}"]
        if compiles(*as_library):
            for file in ["src/main.rs", "tests/scenarios.rs", "tests/scenarios/main.rs"]:
                if (folder / SERVICE / file).exists():
                    compiles(f"{SERVICE}/{file}", f"--extern=shop={shop}", "--emit=metadata", f"--out-dir={folder}")

    has_library = compiles(f"{SUITE}/src/lib.rs", "--crate-name=own_cluster", "--crate-type=lib", "-o", library)
    if has_library and compiles(f"{SUITE}/tests/scenarios.rs", f"--extern=own_cluster={library}", "-o", suite):
        result.broken += scenarios.failures([suite, "regatta"], crate, quick)
    return result


def errors(release, file, options, crate):
    env = {"CARGO_MANIFEST_DIR": str(crate), "CARGO_PKG_NAME": "example", "CARGO_PKG_VERSION": "0.1.0"}
    found = working_tree().rustc(file, *options, env=env)
    foreign = tuple(f"no method named `{name}`" for name in release.settings.get("foreign-methods", []))
    return [error["rendered"].strip() for error in found if not error["message"].startswith(foreign)]


def edit(file, edits):
    """Makes those of the edits that apply to a file, and returns a description of each."""
    text = file.read_text()
    applying = [(old, new) for old, new in edits if old in text]
    for old, new in applying:
        text = text.replace(old, new)
    file.write_text(text)
    return [f"`{old}` becomes `{new}`" for old, new in applying]
