//! `docs/CONDITIONS.md` and `docs/reference/VARIABLES.md` say what the code does.

use super::flaws::flaws;
use super::*;
use crate::Words;

/// The text below a heading of either page, up to the next heading.
fn section(heading: &str) -> String {
    let docs = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs");
    let read = |page| std::fs::read_to_string(format!("{docs}/{page}")).expect("the reference is there");
    let pages = ["reference/VARIABLES.md", "CONDITIONS.md"].map(read).concat();
    let (_, below) = pages.split_once(&format!("# {heading}")).expect(heading);
    below.split("\n#").next().unwrap_or_default().to_owned()
}

/// What stands between backticks.
fn code(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// The cells of a column of the table in a section.
fn column(section: &str, at: usize) -> impl Iterator<Item = &str> {
    let rows = section.lines().filter_map(|line| line.strip_prefix("| ")?.strip_suffix(" |")).skip(1);
    rows.filter_map(move |row| row.split(" | ").nth(at))
}

fn names<W: Words>() -> BTreeSet<&'static str> {
    W::ALL.iter().map(|word| word.name()).collect()
}

#[test]
fn the_reference_has_exactly_the_functions_macros_and_types() {
    let listed = |heading: &str| -> Vec<String> {
        let name = |call: &str| call.trim_start_matches("list.").split('(').next().map(str::to_owned);
        column(&section(heading), 0).flat_map(code).filter_map(name).collect()
    };
    let macros = names::<expression::Macro>().into_iter().chain(["has"]).collect();
    for (heading, known) in [
        ("Functions", names::<expression::Function>()),
        ("Macros", macros),
        ("Literals", names::<datum::Type>()),
    ] {
        assert_eq!(listed(heading).iter().map(String::as_str).collect::<BTreeSet<_>>(), known);
    }

    let operators = section("Operators");
    assert!(
        names::<expression::Operator>().iter().all(|operator| operators.contains(&format!("`{operator}`")))
    );
}

#[test]
fn the_reference_has_every_field_and_word_under_its_variable() {
    for (variable, words) in
        [("nodes", variables::STATUSES), ("steps", variables::OUTCOMES), ("downs", variables::KINDS)]
    {
        let section = section(&format!("`{variable}`"));
        assert!(words.all.iter().all(|word| code(&section).any(|named| named == *word)), "{}", words.what);
    }
    let paths = field_paths();
    for variable in variables() {
        let section = section(&format!("`{variable}`"));
        let listed: BTreeSet<&str> = column(&section, 0).flat_map(code).collect();
        let inner = paths.iter().filter_map(|path| path.strip_prefix(variable)?.strip_prefix('.'));
        assert_eq!(listed, BTreeSet::from_iter(inner.chain(fields(variable))), "{variable}");
    }
}

#[test]
fn the_examples_of_the_reference_are_accepted_or_refused_as_it_says() {
    let ids = Ids { steps: ["there-and-back".to_owned()].into(), ..Ids::default() };
    let head = section("Conditions\n");
    let literals = section("Literals");
    let refused = section("What `check` refuses");
    let examples = head.split("```").nth(1).expect("examples").lines().skip(1);
    for example in examples.chain(column(&literals, 1).flat_map(code).filter(|code| !code.contains("(x)"))) {
        assert!(Condition::compile_value(example, &ids).is_ok(), "{example}");
    }

    let mistakes: Vec<&str> = column(&refused, 1).flat_map(code).collect();
    assert!(mistakes.len() > 10);
    for mistake in mistakes {
        assert_eq!(flaws(mistake).len(), 1, "{mistake}");
    }
}

#[test]
fn the_reference_has_the_limits() {
    let limits: Vec<usize> =
        column(&section("Limits"), 1).map(|limit| limit.replace(',', "").parse().expect(limit)).collect();
    let depth = usize::from(operators::VALUE_DEPTH_MAX);
    assert_eq!(
        limits,
        [
            parse::NESTED_MAX,
            parse::DEPTH_MAX,
            depth,
            pattern::PATTERN_BYTES_MAX,
            STEPS_MAX,
            explain::EVALUATIONS_MAX,
            check::FLAWS_MAX
        ]
    );
}
