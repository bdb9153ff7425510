"""the examples, and the services and suites of `regatta new` and `regatta init`, compile; the suite of examples/own-cluster checks and runs its scenarios"""

import shutil

import scenarios
from trees import Result, working_tree

SUITE = "examples/own-cluster"
SERVICE = "harness/cli/template"
MINIMAL_SERVICE = "harness/cli/template-minimal"
INIT = "harness/cli/template-init"
# Modules in place of the crates that a template uses, and that the working tree does not build.
STAND_INS = {
    f"{SERVICE}/src/main.rs": "mod mimalloc { pub use std::alloc::System as MiMalloc; }",
    f"{INIT}/tests/scenarios.rs": "mod my_service { pub async fn run() {} }",
}


def check(release, quick):
    folder = release.empty_folder("examples")
    programs = [file.relative_to(release.tree) for file in sorted(release.tree.glob("*/examples/*.rs"))]
    for source in {program.parent for program in programs} | {SUITE}:
        shutil.copytree(release.tree / source, folder / source, ignore=shutil.ignore_patterns("Cargo.*"))
    crate = folder / SUITE
    library = crate / "libown_cluster.rlib"
    suite = crate / "suite"
    templates = [template for template in (SERVICE, MINIMAL_SERVICE, INIT) if (release.tree / template).is_dir()]
    result = Result(", ".join([f"{len(programs)} programs", *templates, f"and {SUITE}"]))

    def compiles(file, *options):
        """Compiles a file as it is. If that fails, makes the edits that docs/UPGRADE-OLD.md asks for, and tries again."""
        found = errors(release, folder / file, options, crate)
        if found and (edits := edit(folder / file, release.settings.get("example-edits", []))):
            result.edits.append(f"{file}: {', '.join(edits)}")
            found = errors(release, folder / file, options, crate)
        result.broken += found
        return not found

    for program in programs:
        compiles(program, "--emit=metadata", f"--out-dir={folder}")

    for template in templates:
        shutil.copytree(release.tree / template, folder / template)
    for file, module in STAND_INS.items():
        if (folder / file).exists():
            (folder / file).write_text(f"{(folder / file).read_text()}\n{module}\n")

    for template in templates:
        shop = folder / template / "libshop.rmeta"
        as_library = [f"{template}/src/lib.rs", "--crate-name=shop", "--crate-type=lib", f"--emit=metadata={shop}"]
        if template == INIT:
            compiles(f"{INIT}/tests/scenarios.rs", "--emit=metadata", f"--out-dir={folder}")
        elif compiles(*as_library):
            for file in ["src/main.rs", "tests/scenarios.rs", "tests/scenarios/main.rs"]:
                if (folder / template / file).exists():
                    compiles(f"{template}/{file}", f"--extern=shop={shop}", "--emit=metadata", f"--out-dir={folder}")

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
