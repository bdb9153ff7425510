"""the command still accepts every verb, flag and value of a flag

Each line of the record is a command line from the help of the release. With `--help` at its end, it is parsed
and not carried out.
"""

import re

from trees import CannotCheck, Result, build_in, metadata, run, working_tree

# Stands for a value that the help does not list. The parser may refuse it, once it has accepted its flag.
ANY_VALUE = "VALUE"
# The command must refuse this one. Otherwise its messages have changed, and a refusal would go unnoticed.
CANARY = "run --no-such-flag"
REFUSAL = re.compile(r"error: (unexpected (argument|value)|unrecognized subcommand|invalid value|a value is req).*")


def check(release, _quick):
    folder = release.empty_folder("commands")
    if not refusal(CANARY, folder):
        raise CannotCheck(f"`regatta {CANARY}` is not refused in the expected words")

    lines = release.recorded("commands")
    broken = [f"regatta {line}: {why}" for line in lines if (why := refusal(line, folder))]
    return Result(f"{len(lines) - len(broken)} of {len(lines)} verbs, flags and values are accepted", broken)


def refusal(line, folder):
    done = run(working_tree().command, *line.split(), "--help", cwd=folder, check=False, timeout=60)
    found = REFUSAL.match(done.stderr)
    return found[0] if found and f"invalid value '{ANY_VALUE}'" not in found[0] else None


def record(release):
    has_ui = any("ui" in package["features"] for package in metadata(release.tree)["packages"])
    build = "cargo build --locked --workspace --bin regatta".split() + ["--features=ui"] * has_ui
    run(*build, cwd=release.tree, env=build_in(release.target))
    return record_of(release.commit, release.target / "debug/regatta")


def record_of(commit, command):
    header = f"# The command lines of {commit}, written by `scripts/compat --record`. See ../commands.py."
    return "\n".join([header, *map(" ".join, command_lines(command, []))]) + "\n"


def command_lines(command, verb):
    """A verb, each of its flags with each listed value, and the same for the verbs below it."""
    help = run(command, *verb, "--help").stdout
    if verb:
        yield verb

    # An entry is a line with the flag, and its description up to the next flag or heading.
    entries = re.findall(r"^ {2,6}(?:(-\w), )?(--[\w-]+)( <[^>]+>)?(.*(?:\n(?: {7,}.*)?$)*)", help, re.MULTILINE)
    for short, long, takes_value, description in entries:
        values = [[value] for value in listed_values(description) or [ANY_VALUE]] if takes_value else [[]]
        if long != "--help":
            yield from ([*verb, flag, *value] for flag in (short, long) if flag for value in values)

    below = help.partition("\nCommands:\n")[2].partition("\n\n")[0]
    for name in re.findall(r"^  (\S+)", below, re.MULTILINE):
        if name != "help":
            yield from command_lines(command, [*verb, name])


def listed_values(description):
    inline = re.search(r"\[possible\s+values:([^]]*)\]", description)
    if inline:
        return inline[1].replace(",", " ").split()
    return re.findall(r"^ +- ([\w-]+)", description.partition("Possible values:")[2], re.MULTILINE)
