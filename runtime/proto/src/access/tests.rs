use std::time::{Duration, Instant};

use super::pattern::Pattern;
use super::*;

const ACL: &str = r#"
[[grant]]
peer   = ["node/web-*", "node/admin"]
verb   = ["send", "monitor"]
target = "cart/*"

[[grant]]
peer   = "*"
verb   = "*"
target = "open"

[[limit]]
peer             = "*"
calls_per_second = 1_000

[[limit]]
peer             = "node/web-1"
calls_per_second = 10
processes        = 2
"#;

fn node(name: &str) -> Principal {
    Principal::Node(name.parse().unwrap())
}

#[test]
fn the_role_is_the_ceiling_and_the_acl_the_grant() {
    let (acl, alice) = (ACL.parse::<Acl>().unwrap(), Principal::Operator("alice".parse().unwrap()));
    for (peer, verb, target, expected) in [
        (node("web-1"), Verb::Send, "cart/7", Ok(2)),
        (node("admin"), Verb::Monitor, "cart/", Ok(2)),
        (node("admin-2"), Verb::Send, "cart/7", Err(DenialReason::NoGrant)),
        (node("web-1"), Verb::Link, "cart/7", Err(DenialReason::NoGrant)),
        (node("web-1"), Verb::Send, "my-cart/7", Err(DenialReason::NoGrant)),
        (node("web-1"), Verb::Operate, "open", Err(DenialReason::Role)),
        (alice.clone(), Verb::Operate, "open", Ok(7)),
        (alice, Verb::Send, "open", Err(DenialReason::Role)),
        (Principal::Shared, Verb::Exit, "open", Ok(7)),
    ] {
        assert_eq!(acl.check(&peer, verb, target), expected, "{peer} {verb} {target}");
        assert_eq!(Rights::new(Some(&acl), &peer).allows(verb, target), expected.is_ok());
        assert_eq!(Rights::new(None, &peer).allows(verb, target), expected != Err(DenialReason::Role));
    }
}

#[test]
fn only_a_grant_that_names_it_gives_the_right_to_forget() {
    let alice = Principal::Operator("alice".parse().unwrap());
    let check = |peer: &Principal, verb: &str| {
        let acl: Acl = format!("grant = [{{ peer = '*', verb = '{verb}', target = '*' }}]").parse().unwrap();
        acl.check_right(peer, Right::Forget, "a")
    };

    for verb in ["*", "attach:*", "attach:operate"] {
        assert_eq!(check(&alice, verb), Err(DenialReason::NoGrant), "{verb}");
    }
    assert_eq!(check(&alice, "attach:forget"), Ok(1));
    assert_eq!(check(&node("web-1"), "attach:forget"), Err(DenialReason::Role));
}

#[test]
fn the_lowest_limit_applies() {
    let limits = |name| {
        let rights = Rights::new(Some(&ACL.parse().unwrap()), &node(name));
        (rights.per_second(Rate::Calls), rights.per_second(Rate::Spawns), rights.processes_max)
    };
    assert_eq!([limits("web-1"), limits("web-2")], [(Some(10), None, Some(2)), (Some(1_000), None, None)]);
}

#[test]
fn a_mistake_is_reported_with_its_line() {
    for (right, wrong, expected) in [
        ("[[grant]]", "[[grants]]", r#"line 2: unknown key "grants"; the keys are grant, limit"#),
        ("node/admin", "admin", r#"line 3: unknown peer "admin"; write "node/NAME""#),
        ("node/admin", "node/Admin", r#"line 3: no certificate has the name "Admin""#),
        ("monitor", "watch", r#"line 4: unknown verb "watch"; the verbs are send, "#),
        ("monitor", "attach:trace", r#"line 4: this kind of peer cannot have "attach:trace", only send, "#),
        (r#""cart/*""#, "[]", "line 2: `target` is missing or empty"),
        (r#""cart/*""#, "7", "line 5: expected a string, found integer"),
        (r#""cart/*""#, r#""cart"#, "line 5: not valid TOML: invalid basic string"),
        ("calls_per_second", "calls", r#"line 14: unknown key "calls""#),
        ("1_000", "-1", "line 14: expected 0 to 4294967295, found -1"),
    ] {
        let error = ACL.replacen(right, wrong, 1).parse::<Acl>().unwrap_err().to_string();
        assert!(error.starts_with(expected), "{error}");
    }
}

#[test]
fn all_short_patterns_match_as_their_definition_says() {
    fn by_definition(pattern: &[u8], name: &[u8]) -> bool {
        match pattern {
            [] => name.is_empty(),
            [b'*', rest @ ..] => (0..=name.len()).any(|skip| by_definition(rest, &name[skip..])),
            [first, rest @ ..] => name.first() == Some(first) && by_definition(rest, &name[1..]),
        }
    }
    let mut texts = vec![String::new()];
    for shorter in 0..121 {
        texts.extend(["a", "b", "*"].map(|letter| texts[shorter].clone() + letter));
    }
    for text in &texts {
        let pattern = Pattern::new(text);
        for name in &texts {
            assert_eq!(
                pattern.matches(name),
                by_definition(text.as_bytes(), name.as_bytes()),
                "{text} {name}"
            );
        }
        assert_eq!(pattern.is_any(), texts.iter().all(|name| pattern.matches(name)), "{text}");
    }
}

#[test]
fn a_bucket_allows_its_burst_and_then_its_rate() {
    #[expect(clippy::disallowed_methods, reason = "a test needs a start time")]
    let (start, mut bucket) = (Instant::now(), TokenBucket::default());
    let taken = |ms| (0..100).filter(|_| bucket.take(start + Duration::from_millis(ms), 10, 30)).count();
    assert_eq!([0, 99, 500, 60_000].map(taken), [30, 0, 5, 30]);
    assert!(!TokenBucket::default().take(start, 0, 0));
}

#[test]
fn a_file_of_another_shape_is_refused_with_the_cause() {
    let cases = [
        ("\ngrants = []", "line 2: unknown key"),
        ("grant = [1]", "expected a table"),
        ("grant = { peer = 'here' }", "unknown peer"),
        ("grant = { peer = 'node/A' }", "no certificate"),
        ("grant = { peer = '*', verb = [] }", "`verb` is missing"),
        ("grant = { peer = '*', verb = 'fly' }", "unknown verb"),
        ("grant = { peer = 'operator/*', verb = 'send' }", "cannot have"),
        ("limit = { peer = '*', processes = -1 }", "expected 0 to"),
    ];
    for (text, cause) in cases {
        let error = text.parse::<Acl>().expect_err(text).to_string();
        assert!(error.contains(cause), "{text}: {error}");
    }
}
