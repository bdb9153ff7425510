//! No condition takes unbounded time, memory or stack.

use proptest::prelude::*;

use super::language::value;
use super::*;

/// Whether an evaluation ends within `steps`.
fn fits(source: &str, steps: usize) -> bool {
    let condition = Condition::compile_value(source, &ids()).expect(source);
    let result = Scope::new(&three_nodes(), steps).evaluate(&condition.expression);
    !result.is_err_and(|failure| failure.why == NoValue::TooCostly)
}

#[test]
fn whatever_grows_exponentially_runs_out_of_steps() {
    let doubled = |start: &str, twice: &str| format!("[{start}]{}", format!(".map(a, {twice})").repeat(40));
    let shared = doubled("1", "[a, a]");
    assert!(fits(&shared, 100_000), "sharing costs nothing until the value is read");
    assert!(value(&shared).expect("a list").ends_with("… (1 elements)"));

    for source in [
        format!("{}true{}", "nodes.all(n, ".repeat(30), ")".repeat(30)),
        format!("{}false{} || true", "nodes.exists(n, ".repeat(30), ")".repeat(30)),
        doubled("'a'", "a + a"),
        doubled("[1]", "a + a"),
        format!("{shared} == {shared}"),
        format!("string({shared})"),
        format!("'{}'.matches('a{{500}}')", "a".repeat(1_000)),
    ] {
        assert!(!fits(&source, 100_000), "{source}");
    }
}

#[test]
fn an_explanation_ends_with_its_steps() {
    let source = format!("{}true{}", "nodes.all(n, ".repeat(30), ")".repeat(30));
    let condition = Condition::compile(&source, &ids()).expect("valid");
    let explanation = explain::explain(&source, &condition.expression, Scope::new(&three_nodes(), 10_000));
    assert!(
        matches!(&explanation.parts[..], [only] if only.contains("is unknown: it takes more than")),
        "{explanation}"
    );
}

#[test]
fn the_deepest_conditions_fit_on_the_stack_of_a_thread() {
    let nested = parse::NESTED_MAX - 1;
    let sum = vec!["1"; parse::DEPTH_MAX - 1].join(" + ");
    for source in [
        format!("{sum} == 0"),
        format!("{}false{}", "[1].all(n, ".repeat(nested - 1), ")".repeat(nested - 1)),
    ] {
        let condition = Condition::compile(&source, &ids()).expect("not too deep");
        assert_eq!(condition.evaluate(&three_nodes()), Ok(false));
        assert_eq!(condition.explain(&three_nodes()).parts.len(), LINES_MAX);
    }
    let wrapped = format!("[1]{}", ".map(a, [[a]])".repeat(40));
    assert_eq!(value(&wrapped), Err(NoValue::Unusable("more than 64 lists and maps are nested".to_owned())));
}

#[test]
fn a_pattern_has_a_bounded_size() {
    assert!(!holds("'a'.matches('a{900}')"));
    assert!(mistake("'a'.matches('(a{100}){100}')").0.starts_with("not a valid pattern"));
    assert!(mistake(&format!("'a'.matches('{}')", "a".repeat(1_001))).0.contains("more than 1000 bytes"));
    assert!(value("'a'.matches('(' + 'a')").is_err_and(|why| !why.is_absence()));
}

#[test]
fn mistakes_in_a_large_file_are_told_briefly() {
    let ids = Ids { steps: (0..10_000).map(|step| format!("step{step}")).collect(), ..Ids::default() };
    let source = vec!["steps.step77x.error == '' && steps.other.error == ''"; 1_000].join(" && ");
    let flaws = Condition::compile(&source, &ids).expect_err("unknown steps");
    assert_eq!(flaws.len(), check::FLAWS_MAX);
    assert!(flaws[0].help.as_ref().is_some_and(|help| help.starts_with("did you mean `step77")));
    assert_eq!(flaws[1].help.as_deref(), Some("it is none of the step ids of this file"));
}

fn expression() -> impl Strategy<Value = String> {
    let leaves = [
        "1",
        "0u",
        "2.5",
        "'n1'",
        "b'é'",
        "true",
        "null",
        "int",
        "nodes",
        "nodes[0]",
        "[]",
        "{}",
        "nodes[0].names",
    ];
    let forms = [
        "(A == B)",
        "(A < B)",
        "(A in B)",
        "(A + B)",
        "(A % B)",
        "(A * B)",
        "(A && B)",
        "(A ? A : B)",
        "[A, B]",
        "{A: B}",
        "(A)[B]",
        "(A).name",
        "(A).members",
        "-(A)",
        "!(A)",
        "size(A)",
        "int(A)",
        "string(A)",
        "bytes(A)",
        "max(A)",
        "min(A, B)",
        "matches(A, B)",
        "type(A)",
        "(A).map(x, [x, B])",
        "(A).filter(x, x != B)",
    ];
    prop::sample::select(leaves.to_vec()).prop_map(str::to_owned).prop_recursive(3, 12, 2, move |inner| {
        (prop::sample::select(forms.to_vec()), inner.clone(), inner)
            .prop_map(|(form, a, b)| form.replace('A', &a).replace('B', &b))
    })
}

proptest! {
    #[test]
    fn a_comparison_that_is_called_always_false_is_never_true(left in expression(), right in expression()) {
        let source = format!("{left} == {right}");
        let whole = 0..source.len();
        let flaws = Condition::compile(&source, &ids()).err().unwrap_or_default();
        let result = value(&source);
        // Two empty lists or maps are equal, whatever their elements would be.
        if let [flaw] = &flaws[..] && flaw.span == whole && !flaw.message.contains(" in a ") {
            prop_assert_ne!(result.as_deref(), Ok("true"), "{}", flaw.message);
        }
    }
}
