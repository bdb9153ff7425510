"""a node of the release and one of the working tree exchange what they should"""

from trees import HERE, Result, run, tail, working_tree


def check(release, _quick):
    folder = release.folder / "nodes"
    folder.mkdir(exist_ok=True)
    env = {"ARTIFACTS": str(working_tree().messages), "RELEASE_TARGET": str(release.target)}
    done = run(HERE / "nodes", release.commit, release.tree, folder, env=env, check=False)

    log = folder / "nodes.log"
    log.write_text(done.stderr + done.stdout)
    exchanges = sum(line.startswith("  ok ") for line in done.stdout.splitlines())
    return Result(f"{exchanges} exchanges, listed in {log}", [tail(log.read_text())] if done.returncode else [])
