"""compare.py [MODULE…]: runs CPython's own tests in `sim` and, in the world `namespace`, on Linux itself.

It fails if a test passes only on Linux and `differences.toml` has no reason for that, or if a reason is no longer needed.
It needs `regatta` in the PATH, and Debian's `libpython3.11-testsuite`.
"""

import shutil
import subprocess
import sys
import tempfile
import tomllib
from concurrent.futures import ThreadPoolExecutor
from fnmatch import fnmatchcase
from pathlib import Path

HERE = Path(__file__).resolve().parent
MODULES = [
    *(f"test_{name}" for name in "os posix socket select selectors poll epoll signal subprocess".split()),
    *(f"test_{name}" for name in "threading time fcntl mmap shutil tempfile fileio ssl".split()),
    *(f"test_asyncio.test_{name}" for name in "events sendfile server sock_lowlevel streams subprocess unix_events".split()),
]
SCENARIO = """about = "The tests of one module of CPython."
worlds = ["sim", "namespace"]
timeout = "16m"
shared_paths = ["{log.parent}"]
node = [{{ name = "n", cluster = false }}]
process = [{{ on = "n", command = ["sleep", "1000"] }}]

[[step]]
within = "15m"
run = {{ on = "n", command = ["/usr/bin/python3", "{{{{project}}}}/on_node.py", "{module}", "{log}"] }}
"""


def outcomes(module: str, world: str) -> dict[str, str]:
    """By the name of the test. After a test that ends its run, a new run goes on with the next one."""
    with tempfile.TemporaryDirectory() as folder:
        log = Path(folder, "shared", "log")
        log.parent.mkdir()
        log.touch()
        shutil.copy(HERE / "on_node.py", folder)
        Path(folder, "it.toml").write_text(SCENARIO.format(module=module, log=log))

        while True:
            before = log.read_text()
            command = ["regatta", "run", "it.toml", "--world", world]
            run = subprocess.run(command, cwd=folder, capture_output=True, text=True, stdin=subprocess.DEVNULL)
            if run.returncode == 0:
                return dict(line.split("\t", 1) for line in log.read_text().splitlines())
            if log.read_text() == before:
                sys.exit(f"{module} does not run in {world}:\n{run.stdout}{run.stderr}")


def main(modules: list[str]) -> None:
    with ThreadPoolExecutor(3) as pool:
        runs = [[pool.submit(outcomes, module, world) for module in modules] for world in ("namespace", "sim")]
        linux, simulated = ({test: it for run in of_world for test, it in run.result().items()} for of_world in runs)

    passing = [test for test, outcome in linux.items() if outcome == "passes"]
    differing = {test: simulated.get(test, "is not run") for test in passing if simulated.get(test) != "passes"}
    listed = tomllib.loads((HERE / "differences.toml").read_text())["difference"]
    patterns = [f"test.{pattern}" for difference in listed for pattern in difference["tests"]]

    wrong = [f"{test} {it}" for test, it in differing.items() if not any(fnmatchcase(test, one) for one in patterns)]
    for pattern in patterns:
        tests = [test for test in passing if fnmatchcase(test, pattern)]
        if tests and differing.keys().isdisjoint(tests):
            wrong.append(f"{pattern} passes in `sim`; remove it from differences.toml")

    print(f"{len(passing) - len(differing)} of the {len(passing)} tests that pass on Linux pass in `sim`")
    sys.exit("\n".join(wrong) or (None if passing else "no test has passed on Linux"))


if __name__ == "__main__":
    main(sys.argv[1:] or MODULES)
