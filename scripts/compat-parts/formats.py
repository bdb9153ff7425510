"""no field of a stored format is gone, and the stored fixtures open"""

import functools
import json
import re

from trees import ROOT, CannotCheck, Result, run, scratch, tail

TESTS = " | ".join(
    [
        # These open the fixtures of each release.
        "test(/^stored::/)",
        "(package(regatta) & test(/release/))",
        "(package(regatta-entities) & test(/release|format_1/))",
        # Golden vectors of frames and of CBOR.
        "test(/::the_bytes_of_.*_are_stable$/)",
        # These compare docs/schema with the code.
        "test(/schema/)",
    ]
)


def check(release, _quick):
    schemas = [] if release.settings.get("migrated") else sorted(release.tree.glob("docs/schema/*.json"))
    count = 0
    broken = []
    for schema in schemas:
        name = schema.relative_to(release.tree)
        released = fields(schema)
        count += len(released)
        broken += [f"{name}: {field} is gone" for field in sorted(released - fields(ROOT / name))]

    compared = f"{count:,} fields of {len(schemas)} schemas, and " if schemas else ""
    return Result(f"{compared}the tests of the fixtures", broken + failed_tests())


@functools.cache
def failed_tests() -> list[str]:
    """Runs the tests, which are the same for every release."""
    if run("cargo", "nextest", "--version", check=False).returncode != 0:
        run("cargo", "install", "--locked", "cargo-nextest")
    tests = run(*"cargo nextest run --locked --workspace --features planted,ui --tests --no-fail-fast -E".split(), TESTS, check=False)
    log = scratch() / "formats.log"
    log.write_text(tests.stderr)

    failed = sorted(set(re.findall(r"^ +FAIL \[.*\] (?:\(.*\) )?(.*)", tests.stderr, re.MULTILINE)))
    if tests.returncode != 0 and not failed:
        raise CannotCheck(f"the tests of the fixtures did not run to their end:\n{tail(tests.stderr)}")
    return [f"the test {name} fails; see {log}" for name in failed]


def fields(file):
    """The path of each field that a JSON Schema describes, and of each fixed value: `.runs[].outcome = "pass"`."""
    root = json.loads(file.read_text()) if file.exists() else {}

    def below(schema, path, references):
        if not isinstance(schema, dict):
            return
        reference = schema.get("$ref")
        if reference and reference not in references:
            target = root
            for key in reference.split("/")[1:]:
                target = target[key]
            yield from below(target, path, references | {reference})

        # The version of a format may change.
        if path != ".schema":
            values = [schema["const"]] if "const" in schema else schema.get("enum", [])
            yield from (f"{path} = {json.dumps(value)}" for value in values)
        for name, member in schema.get("properties", {}).items():
            yield f"{path}.{name}"
            yield from below(member, f"{path}.{name}", references)
        # An earlier key is a pattern, `^key$`, so that editors do not offer it.
        yield from (f"{path}.{pattern.strip('^$')}" for pattern in schema.get("patternProperties", {}))
        for member in [schema.get("items"), schema.get("additionalProperties"), *schema.get("prefixItems", [])]:
            yield from below(member, f"{path}[]", references)
        for member in [*schema.get("oneOf", []), *schema.get("anyOf", []), *schema.get("allOf", [])]:
            yield from below(member, path, references)

    return set(below(root, "", frozenset()))
