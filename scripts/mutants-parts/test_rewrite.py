"""Each mutant behind the switch must do what it does when it is written into the source."""

import subprocess
import tempfile
import unittest
from pathlib import Path

from mutant import Genre, Mutant
from rewrite import Drop, number_at, obstacle, rewritten
from tools import HERE

SOURCE = """
// Bytes are not characters: é.
#[derive(Debug, Default)]
struct Pair { left: i32, right: i32 }

const fn sum(a: i32, b: i32) -> i32 { a + b + 2 }
fn odd(end: i32) -> impl Iterator<Item = i32> { (0..end).filter(|n| n % 2 == 1) }
fn unused() -> bool { true }

pub fn all(a: i32) -> String {
    let mut total = sum(a, 3);
    total -= -a;
    let kind = match a { 0 | 1 => 'a', n if n < 3 => 'b', _ => 'c' };
    let holds = a == 0 || a > 9 || !(a != 2);
    let pair = Pair { left: a, ..Pair::default() };
    format!("{total} {kind} {holds} {pair:?} {}", odd(a).count())
}
"""
# The brackets enclose what is replaced.
CHANGES = [
    (Genre.BODY, "{ [true] }", "false"),
    (Genre.BINARY, "a [>] 9", ">="),
    (Genre.BINARY, "b [+] 2", "*"),
    (Genre.BINARY, "a [+] b", "-"),
    (Genre.BODY, "[a + b + 2]", "0"),
    (Genre.BODY, "[a + b + 2]", "1"),
    (Genre.BODY, "[(0..end).filter(|n| n % 2 == 1)]", "::std::iter::empty()"),
    (Genre.BINARY, "total [-=]", "+="),
    (Genre.UNARY, "[-]a;", ""),
    (Genre.ARM, "[0 | 1 => 'a',]", ""),
    (Genre.BINARY, "n [<] 3", "<="),
    (Genre.GUARD, "[n < 3]", "true"),
    (Genre.BINARY, "n [<] 3", "=="),
    (Genre.BINARY, "9 [||]", "&&"),
    (Genre.UNARY, "[!](a", ""),
    (Genre.FIELD, "[left: a,]", ""),
]


def mutant_of(source: str, genre: Genre, place: str, replacement: str) -> Mutant:
    before, replaced, after = place.replace("]", "[").split("[")
    start = source.encode().index((before + replaced + after).encode()) + len(before)
    return Mutant(place, "lib.rs", genre, start, start + len(replaced), replacement, source.encode())


MUTANTS = {number: mutant_of(SOURCE, *change) for number, change in enumerate(CHANGES)}


def program() -> str:
    """Prints a line for the switched source, one for the original, and one for each plain mutant."""
    source = SOURCE.encode()
    plain = [source[: it.start] + it.replacement.encode() + source[it.end :] for it in MUTANTS.values()]
    modules = [rewritten(source, MUTANTS), source, *plain]
    items = "".join(f"mod m{index} {{ {module.decode()} }}" for index, module in enumerate(modules))
    lines = "".join(f'println!("{{:?}}", [0, 2, 3, 4].map(m{index}::all));' for index in range(len(modules)))
    main = f"fn main() {{ mutant::run(0, 7, || {{ {lines} }}); }}"
    return f'#[path = "{HERE}/switch.rs"] mod mutant; {items} {main}'


class Switched(unittest.TestCase):
    folder: Path

    @classmethod
    def setUpClass(cls) -> None:
        cls.folder = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        (cls.folder / "main.rs").write_text(program())
        subprocess.run(["rustc", "--edition=2024", "-Awarnings", "main.rs"], cwd=cls.folder, check=True)

    def lines(self, number: str, runs: str) -> list[str]:
        (self.folder / "marks").write_bytes(bytes(len(MUTANTS)))
        (self.folder / "journal").write_text("")
        (self.folder / "runs").write_text(runs)
        env = {"MUTANT": number, "MUTANT_FOLDER": str(self.folder)}
        return subprocess.check_output([self.folder / "main"], env=env, text=True).splitlines()

    def test_each_mutant_does_what_its_plain_form_does(self) -> None:
        for number, mutant in MUTANTS.items():
            switched, original, *plain = self.lines(str(number), "0 7")
            self.assertEqual(switched, plain[number], mutant)
            self.assertEqual(switched == original, number < 2, mutant)

    def test_the_baseline_is_the_original_and_marks_what_a_mutant_would_change(self) -> None:
        switched, original, *_ = self.lines("", "")
        self.assertEqual(switched, original)
        self.assertEqual((self.folder / "journal").read_text(), f"0 7 01{'2' * (len(MUTANTS) - 2)}\n")

    def test_a_mutant_makes_only_its_runs(self) -> None:
        self.assertEqual(self.lines("2", "0 8\n1 7"), [])


class Dropped(unittest.TestCase):
    def test_an_error_belongs_to_the_innermost_mutant(self) -> None:
        source = rewritten(SOURCE.encode(), MUTANTS)
        for text, number in [(b"b * 2", 2), (b"a - b", 3), (b"return 0", 4), (b"format!", None)]:
            self.assertEqual(number_at(source, source.index(text)), number)

    def test_constants_and_let_chains_need_no_compiler(self) -> None:
        source = "const K: u8 = 2 * 3; fn f() { if a && b && let Some(c) = d && (e && g) {} }"
        for place, replacement, drop in [
            ("[*]", "+", Drop.INEXPRESSIBLE),
            ("a [&&]", "||", Drop.UNVIABLE),
            ("d [&&]", "||", Drop.UNVIABLE),
            ("e [&&]", "||", None),
        ]:
            self.assertEqual(obstacle(mutant_of(source, Genre.BINARY, place, replacement)), drop, place)
