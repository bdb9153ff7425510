//! What literals, operators, functions and macros compute.

use super::*;

/// The value of an expression as an explanation shows it, whatever flaws it has.
#[track_caller]
pub(super) fn value(source: &str) -> Result<String, NoValue> {
    let ids = ids();
    let compiled =
        Condition::compile_in(source, Declared { ids: &ids, nodes: None, trusts: None }).expect(source);
    let observation = three_nodes();
    let value = Scope::new(&observation, STEPS_MAX).evaluate(&compiled.condition.expression);
    value.map(|value| value.show()).map_err(|failure| failure.why)
}

#[track_caller]
fn assert_values(all: &[(&str, &str)]) {
    for (source, shown) in all {
        assert_eq!(value(source).as_deref(), Ok(*shown), "{source}");
        assert!(Condition::compile_value(source, &ids()).is_ok(), "{source} has no flaw");
    }
}

#[test]
fn numbers_are_written_as_in_cel() {
    assert_values(&[
        ("[0x10, 0XfF, 1u, 0x10U, .5, 2e-3]", "[16, 255, 1u, 16u, 0.5, 0.002]"),
        ("-9223372036854775808", "-9223372036854775808"),
        ("18446744073709551615u", "18446744073709551615u"),
        ("-0.0", "-0.0"),
    ]);
    for source in ["9223372036854775808 > 0", "18446744073709551616u > 0", "1 - 9223372036854775808 < 0"] {
        assert!(mistake(source).0.contains("too large"), "{source}");
    }
}

#[test]
fn texts_and_bytes_are_written_as_in_cel() {
    assert_values(&[
        (r"r'a\d'", r#""a\\d""#),
        (r#"'''it's''' + """ "so" """"#, r#""it's \"so\" ""#),
        (r"'\u00e9\U0001f431\x41\101\xe9'", r#""é🐱AAé""#),
        (r#"bytes('\a\b\f\n\r\t\v\\\?\`')"#, r#"b"\x07\x08\x0c\n\r\t\x0b\\?`""#),
        (r"b'é\xff\377' + BR'\n'", r#"b"\xc3\xa9\xff\xff\\n""#),
        ("'//' // it's a comment\n + 'a' // and another", r#""//a""#),
        ("{'a-b': [1, 2,],}.`a-b`", "[1, 2]"),
    ]);
    for source in [r"'\d'", r"'\ud800'", r"b'\u00e9'", r"'\x4'", r"'\x+1'", r"'\400'", r"'\"] {
        assert!(mistake(source).0.contains("does not begin a valid escape"), "{source}");
    }
    assert!(mistake("'''a' == 'a'").0.contains("does not end"));
}

#[test]
fn numbers_of_different_kinds_mix() {
    assert_values(&[
        ("[1 + 0.5, 3u - 5, 3u * 2u, 7 / 2, -7 % 2]", "[1.5, -2, 6u, 3, -1]"),
        ("1u == 1 && 1.0 == 1u && -1 < 18446744073709551615u && 2.0 in [1, 2]", "true"),
        ("{1: 'a', 2u: 'b', true: 'c'}[2.0]", r#""b""#),
        ("{1: 2} == {1u: 2.0}", "true"),
        ("[0.0 / 0.0 < 1, 0.0 / 0.0 == 0.0 / 0.0, false < true, b'a' < b'b']", "[false, false, true, true]"),
    ]);
}

#[test]
fn functions_convert_search_and_choose() {
    assert_values(&[
        ("[int(1.9), int('-3'), int(2u), uint(2.5), uint('3'), double(1u)]", "[1, -3, 2, 2u, 3u, 1.0]"),
        ("[string(1u), string(1.5), string(b'é'), string(true)]", r#"["1", "1.5", "é", "true"]"#),
        ("[bool('True'), bool('0'), size('é'), size(b'é')]", "[true, false, 1, 2]"),
        (
            "[type(1), type(1u), type(nodes), type(nodes[0]), type(int), type(null)]",
            "[int, uint, list, map, type, null_type]",
        ),
        ("type(nodes[0].name) == string && dyn(1) != 'a'", "true"),
        (
            "[max(1, 2.5, 2), min('b', 'a'), max(7), nodes.map(n, n.members.size()).min()]",
            r#"[2.5, "a", 7, 1]"#,
        ),
        (r"nodes.all(n, n.name.matches(r'^n\d$')) && !matches('an1', '^n')", "true"),
        ("nodes.existsOne(n, n.name.matches(nodes[2].name + '$'))", "true"),
        ("string(nodes).endsWith('}]') && string(nodes).size() > 500", "true"),
    ]);
}

#[test]
fn what_cel_does_not_define_has_no_value() {
    for (source, why) in [
        ("47.5 % 5.5", "a whole number is needed, but the value is 47.5"),
        ("47 % 5.5", "a whole number is needed, but the value is 5.5"),
        ("1 % 0", "a whole number is divided by zero"),
        ("0u - 1u", "the result is not a number that fits into 64 bits"),
        ("-(-9223372036854775808)", "the result is not a number that fits into 64 bits"),
        ("-1u", "a number with a sign is needed, but the value is 1u"),
        ("uint(-1)", "a number in the range of `uint` is needed, but the value is -1"),
        ("{'a': 1, 'a': 2}", r#"the map has the key "a" twice"#),
        ("{1.5: 1}", "a text, a whole number, true or false is needed, but the value is 1.5"),
        ("[1][0.5]", "a whole number is needed, but the value is 0.5"),
        ("max([])", "the list has no element 0"),
        ("max(1, 'a')", "a text is needed, but the value is 1"),
    ] {
        assert_eq!(value(source).map_err(|why| why.to_string()), Err(why.to_owned()), "{source}");
    }
}

#[test]
fn an_explanation_leaves_comments_out() {
    let condition = Condition::compile("size('//') // it's two\n  // not\n  == 3", &ids()).expect("valid");
    assert_eq!(condition.explain(&three_nodes()).parts[0], "size('//') == 3 is false");
}
