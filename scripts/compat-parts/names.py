"""every public path, method, field and variant still resolves

A generated program uses each name that was recorded for the release. Unlike cargo-semver-checks, the compiler
follows re-exports from other crates, and knows every kind of alias.

A line of the record is the kind of an item, its path, and its members: `.field`, `::method`, `::Variant{}`, or
`::Variant{its,fields}`. An item with several paths has its members at the first one. The members of a generic
trait follow its parameters, as in `<_,_>`.
"""

import json
import re

from trees import SETTINGS, CannotCheck, Result, working_tree

# The program does not say which types its generic items are used with. These errors mean no more than that.
UNDECIDED_TYPE = {"E0282", "E0283", "E0284", "E0790"}
# The compiler must report this one. Otherwise it has stopped before it looked at members.
CANARY = "std::string::String::no_such_method"


def check(release, _quick):
    uses = {CANARY: f"let _ = {CANARY};"}
    for line in release.recorded("names"):
        uses.update(uses_of(*line.split()))

    gone = unresolved(uses, release.empty_folder("names"))
    if gone.pop(CANARY, None) is None:
        raise CannotCheck("rustc did not get to the members of types")

    result = Result(f"{len(uses) - 1 - len(gone):,} of {len(uses) - 1:,} public names resolve")
    for name in (name for name in uses if name in gone):
        owner = re.sub(r"(::|\.)\w+$", "", name)
        if owner in gone:
            continue
        if any(name.endswith(f"::{listed}") for listed in release.upgrade_names):
            result.edits.append(name)
        else:
            result.broken.append(f"{name}: {gone[name]}")
    return result


def uses_of(kind, path, *members):
    """The name of an item and of each of its members, with a statement that uses it."""
    is_value = kind in ("function", "constant", "static")
    yield path, f"let _ = &{path};" if is_value else f"use {path} as _;"

    parameters = ""
    if members and members[0].startswith("<"):
        parameters, *members = members
    for member in members:
        name, is_variant, fields = member.removesuffix("}").partition("{")
        if fields:
            patterns = "".join(f"{field}: _, " for field in fields.split(","))
            yield path + name, f"if let {path}{name} {{ {patterns}.. }} = any() {{}}"
        elif is_variant:
            yield path + name, f"if let {path}{name} = any() {{}}"
        elif name.startswith("."):
            yield path + name, f"let value @ {path} {{ .. }} = any(); let _ = value{name};"
        elif kind != "trait":
            yield path + name, f"let _ = {path}{name};"
        elif not (name.islower() or name.isupper()):
            yield path + name, f"let _: <_ as {path}{parameters}>{name};"
        else:
            yield path + name, f"let _ = <_ as {path}{parameters}>{name};"


def unresolved(uses, folder):
    """The names whose use does not compile, each with the compiler's message."""
    gone = {}
    source = folder / "names.rs"
    # An error can end the compilation before others are found, so what has failed is left out of another round.
    while CANARY not in gone:
        names = [name for name in uses if name not in gone]
        functions = [f"fn use_{index}() {{ {uses[name]} }}\n" for index, name in enumerate(names)]
        source.write_text("".join(functions) + "fn any<T>() -> T { loop {} }\n")

        errors = working_tree().rustc(source, "--crate-type=lib", "--emit=metadata", f"--out-dir={folder}")
        errors = [error for error in errors if (error["code"] or {}).get("code") not in UNDECIDED_TYPE]
        if not errors:
            break
        for error in errors:
            for span in error["spans"]:
                if span["is_primary"]:
                    gone.setdefault(names[span["line_start"] - 1], error["message"])
    return gone


def record(release):
    crates = {name: json.loads(file.read_text()) for name, file in release.rustdoc().items()}
    api = Api(crates)

    lines = [f"# The public names of {release.commit}, written by `scripts/compat --record`. See ../names.py."]
    described = set()
    for name, crate in crates.items():
        if name in SETTINGS["internal"]:
            continue
        items = api.below(name, crate["index"][str(crate["root"])], name)
        for path, owner, item in sorted(items, key=lambda found: (found[0].count("::"), found[0])):
            if release.covers(path):
                is_new = (owner, item["id"]) not in described
                described.add((owner, item["id"]))
                lines.append(" ".join([kind_of(item), path, *(api.members(owner, item) if is_new else [])]))
    return "\n".join(lines) + "\n"


class Api:
    """The public items of several crates, from rustdoc's JSON."""

    def __init__(self, crates):
        self.crates = crates
        self.definitions = {
            (tuple(summary["path"]), summary["kind"]): (name, id)
            for name, crate in crates.items()
            for id, summary in crate["paths"].items()
            if summary["crate_id"] == 0
        }

    def items(self, crate, ids):
        index = self.crates[crate]["index"]
        return [index[str(id)] for id in ids if str(id) in index]

    def definition(self, crate, id):
        """The crate that defines an item, and the item. It is `None` for an item of a dependency."""
        summary = self.crates[crate]["paths"].get(str(id))
        if summary and summary["crate_id"] != 0:
            crate, id = self.definitions.get((tuple(summary["path"]), summary["kind"]), (crate, None))
        return crate, self.crates[crate]["index"].get(str(id))

    def below(self, crate, module, path):
        """Each item that can be named below a module: its path, the crate that defines it, and the item."""
        for entry in filter(is_promised, self.items(crate, module["inner"]["module"]["items"])):
            use = entry["inner"].get("use")
            owner, item = self.definition(crate, use["id"]) if use else (crate, entry)
            if use and use["is_glob"]:
                yield from self.below(owner, item, path)
                continue

            name = f"{path}::{(use or entry)['name']}"
            yield name, owner, item or entry
            # A crate that is re-exported as a whole is recorded under its own name.
            if item and kind_of(item) == "module" and not item["inner"]["module"]["is_crate"]:
                yield from self.below(owner, item, name)

    def members(self, crate, item):
        inner = item["inner"][kind_of(item)]
        if kind_of(item) == "trait":
            blanks = ["_" for parameter in inner["generics"]["params"] if "lifetime" not in parameter["kind"]]
            parameters = [f"<{','.join(blanks)}>"] if blanks else []
            return parameters + [f"::{member['name']}" for member in self.items(crate, inner["items"])]
        if kind_of(item) not in ("struct", "enum"):
            return []

        members = []
        if kind_of(item) == "struct":
            members += [f".{field['name']}" for field in self.fields(crate, inner["kind"]) if is_promised(field)]
        for variant in self.items(crate, inner.get("variants", [])):
            fields = self.fields(crate, variant["inner"]["variant"]["kind"])
            members.append(f"::{variant['name']}{{{','.join(field['name'] for field in fields)}}}")
        for block in (found["inner"]["impl"] for found in self.items(crate, inner["impls"])):
            if block["trait"] is None:
                methods = filter(is_promised, self.items(crate, block["items"]))
                members += [f"::{method['name']}" for method in methods]
        return sorted(set(members))

    def fields(self, crate, shape):
        if isinstance(shape, str):
            return []
        (fields,) = shape.values()
        return self.items(crate, fields if isinstance(fields, list) else fields["fields"])


def kind_of(item):
    return next(iter(item["inner"]))


def is_promised(item):
    """Whether an item is public. A hidden one is not, unless it is an alias or holds aliases."""
    is_hidden = "doc(hidden)" in json.dumps(item["attrs"])
    holds_aliases = kind_of(item) == "module" or item["inner"].get("use", {}).get("is_glob")
    return item["visibility"] == "public" and bool(not is_hidden or item["deprecation"] or holds_aliases)
