"""a node of the release and one of the working tree exchange what they should"""

from trees import HERE, ROOT, Result, metadata, run, tail, working_tree


def check(release, _quick):
    folder = release.folder / "nodes"
    folder.mkdir(exist_ok=True)
    env = {"ARTIFACTS": str(working_tree().messages), "RELEASE_TARGET": str(release.target)}
    # Cargo tells two trees apart by the versions of their crates. The manifests of 0.1.1 and 0.1.2 still say 0.1.0.
    if version(release.tree) == release.version != version(ROOT):
        env |= {"RELEASE_TARGET": metadata(ROOT)["target_directory"], "SHARES_TARGET": "1"}
    done = run(HERE / "nodes", release.commit, release.tree, folder, env=env, check=False)

    log = folder / "nodes.log"
    log.write_text(done.stderr + done.stdout)
    exchanges = sum(line.startswith("  ok ") for line in done.stdout.splitlines())
    return Result(f"{exchanges} exchanges, listed in {log}", [tail(log.read_text())] if done.returncode else [])


def version(tree):
    return next(package["version"] for package in metadata(tree)["packages"] if package["name"] == "regatta")
