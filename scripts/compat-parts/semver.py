"""cargo-semver-checks finds no other break, such as a new variant, parameter or required method

It does not follow re-exports from other crates, and takes a hidden alias for a removal. So what it reports as
missing or hidden is left to the part `names`, if the record of the release has that name.
"""

import os
import re
import shutil

import names
from trees import ROOT, SETTINGS, CannotCheck, Result, run, rustdoc, scratch, tail

REMOVAL = re.compile(r"_missing$|_now_doc_hidden$")
GROWTH = re.compile(r"variant_added$|_field_added$|_adds_(private_)?field$|no_repr_variant_discriminant_changed$")


def check(release, _quick):
    released = release.rustdoc()
    current = rustdoc(ROOT, scratch() / "target")
    recorded = [name for line in release.recorded("names") for name, _ in names.uses_of(*line.split())]

    result = Result(f"{len(released)} crates")
    for crate, baseline in released.items():
        if crate not in current:
            result.broken.append(f"the crate {crate} is gone")
            continue
        # The crate regatta re-exports types of regatta_proto.
        owners = (crate, "regatta") if crate == "regatta_proto" else (crate,)
        is_internal = crate in SETTINGS["internal"]
        known = {short(name) for name in recorded if is_internal or name.split("::")[0] in owners}

        for lint, message in findings(baseline, current[crate], release.folder / f"semver-{crate}.log"):
            name = short(subject(message))
            owner, _ = split(name)
            if lint.endswith("adds_private_field"):
                name = owner

            is_covered = not (is_internal or "covers" in release.settings) or name in known or owner in known
            if not is_covered or is_harmless(release, lint, message, name, known):
                continue
            if name in release.upgrade_names:
                result.edits.append(f"{name} ({lint})")
            else:
                result.broken.append(f"{crate}: {lint}: {message}")

    # An item with several paths is reported for each.
    return Result(result.summary, list(dict.fromkeys(result.broken)), list(dict.fromkeys(result.edits)))


def is_harmless(release, lint, message, name, known):
    """Whether a finding is no break, or is one that the part `names` decides."""
    if REMOVAL.search(lint):
        # In a release with aliases, the message may call a type by its new name.
        return name in known or "covers" in release.settings
    if GROWTH.search(lint):
        owner, _ = split(name)
        is_model = any(model == owner or ("/" in model and model in message) for model in SETTINGS["may-grow"])
        return is_model or is_successor(release, name)
    # rustdoc lists no auto traits for a hidden type.
    return lint == "auto_trait_impl_removed" and "/compat" in message


def is_successor(release, name):
    """Whether a new field or variant is an earlier one under another name."""
    owner, member = split(name)
    rows = release.upgrade_rows
    is_listed = any(member in now and any(split(old)[0] == owner for old in earlier) for earlier, now in rows)
    return is_listed or name in release.settings.get("aliased-variants", [])


def findings(baseline, current, log):
    """The name of the lint and the message, for each break that the tool reports."""
    options = ["--release-type=minor", f"--baseline-rustdoc={baseline}", f"--current-rustdoc={current}"]
    done = run(tool(), "semver-checks", *options, check=False)
    log.write_text(done.stderr + done.stdout)

    found = []
    for report in done.stdout.split("\n--- failure ")[1:]:
        messages = report.partition("Failed in:\n")[2].partition("\n\n")[0]
        found += [(report.partition(":")[0], message.strip()) for message in messages.splitlines()]
    if done.returncode != 0 and not found:
        raise CannotCheck(f"cargo-semver-checks failed; it may be too old for this compiler:\n{tail(done.stderr)}")
    return found


def tool():
    tools = scratch() / "tools"
    found = shutil.which("cargo-semver-checks", path=f"{tools / 'bin'}{os.pathsep}{os.environ['PATH']}")
    if not found:
        print("installing cargo-semver-checks (once, several minutes)", flush=True)
        run("cargo", "install", "--locked", f"--root={tools}", f"--target-dir={tools / 'build'}", "cargo-semver-checks")
    return found or tools / "bin/cargo-semver-checks"


def subject(message):
    """The item that a message is about, as in `Limits.pulse` or `ExitReason::Denied`."""
    member = re.match(r"(?:field|method) (\w+) of (struct|trait|variant) ([\w:]+)", message)
    if member:
        name, kind, owner = member.groups()
        return {"struct": f"{owner}.{name}", "trait": f"{owner}::{name}", "variant": owner}[kind]

    words = re.findall(r"[\w:.]+", message)
    path = next((word for word in words if "::" in word or not word.islower()), words[0])
    return re.sub(r":+", "::", path)


def short(path):
    """A path from its type on; without a type, its last two parts. The messages have no more of it."""
    from_type = re.search(r"\b[A-Z].*", path)
    return from_type[0] if from_type else "::".join(path.split("::")[-2:])


def split(name):
    """The type and the member in `Type.field` or `Type::Variant`."""
    parts = re.split(r"::|\.", name)
    return parts[0], parts[-1]
