"""the scenario files pass `check`, and those that are neither long nor heavy their run"""

import shutil
import tomllib

from trees import Result, run, tail, working_tree

# As in a suite: the build is not optimised, and the machine may be busy.
TIME_FACTOR = "4"


def check(release, quick):
    # In the tree of the release, the command would hand the files over to the release's own suite.
    folder = release.empty_folder("scenarios")
    shutil.copytree(release.tree / "scenarios", folder / "scenarios")
    # These are only checked: they fail on purpose.
    examples = [shutil.copy(file, folder) for file in release.tree.glob("examples/*.toml")]

    summary = f"{len(list(folder.rglob('*.toml')))} files checked"
    if not quick:
        summary += f", {len(short_files(folder))} run"
    return Result(summary, failures([working_tree().command], folder, quick, examples))


def failures(command, folder, quick, examples=()):
    """Checks the files below `scenarios` in a folder, and runs them unless `quick`. Returns what went wrong."""
    # This makes the folder the project, to which the command writes its results.
    (folder / "results").mkdir(exist_ok=True)

    checked = run(*command, "check", "scenarios", *examples, cwd=folder, check=False)
    if checked.returncode != 0:
        return [f"`check` in {folder} exits with {checked.returncode}:\n{tail(checked.stderr + checked.stdout)}"]
    if quick:
        return []

    ran = run(*command, "run", "--time-factor", TIME_FACTOR, *short_files(folder), cwd=folder, check=False)
    log = folder / "run.log"
    log.write_text(ran.stderr + ran.stdout)
    return [f"`run` exits with {ran.returncode}; {log} ends with:\n{tail(log.read_text())}"] if ran.returncode else []


def short_files(folder):
    def is_short(file):
        return {"long", "heavy"}.isdisjoint(tomllib.loads(file.read_text()).get("tags", []))

    return [file.relative_to(folder) for file in sorted(folder.glob("scenarios/**/*.toml")) if is_short(file)]
