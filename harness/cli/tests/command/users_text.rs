//! Users' text stays text: no report lets it start a line, and each parser names a character that came with copying.

use regatta_console::Command;

use crate::folder::Folder;

const NODE: &str = "about = 'x'\nworlds = ['sim']\n[[node]]\nname = 'n'\n[[step]]\nid = 'up'\nsleep = '1s'\n";
/// A text whose second line would pass for a verdict, as TOML and EDN write it.
const FORGED: &str = r#""a\nforged: pass""#;

/// Checks that the command ends with this code and shows the second line of [`FORGED`], but not at the start of a line.
#[track_caller]
fn quotes(folder: &Folder, arguments: &[&str], code: i32) {
    let ended = folder.regatta(arguments);
    assert_eq!(ended.code, Some(code), "{arguments:?}: {}", ended.text);
    assert!(ended.text.contains("forged: pass"), "{arguments:?}: {}", ended.text);
    assert!(!ended.text.lines().any(|line| line.starts_with("forged")), "{arguments:?}: {}", ended.text);
}

#[test]
fn the_error_of_an_operation_starts_no_line_of_linear() {
    let folder = Folder::new();
    let write = ":process 0, :f :write, :value 1";
    folder.write("h.edn", format!("{{:type :invoke, {write}}}\n{{:type :fail, {write}, :error {FORGED}}}\n"));
    quotes(&folder, &["linear", "h.edn"], 2);
}

#[test]
fn an_id_or_a_key_starts_no_line_of_a_report() {
    let folder = Folder::new();
    let never = "finally = 'nodes.exists(n, n.name.size() == 9)'";
    folder.write("id.toml", format!("{NODE}[[expect]]\nid = {FORGED}\n{never}\n"));
    folder.write("key.toml", format!("{FORGED} = 1\n{NODE}"));

    quotes(&folder, &["run", "id.toml"], 1);
    quotes(&folder, &["shrink", "id.toml"], 0);
    quotes(&folder, &["explore", "id.toml", "--seeds", "0..1"], 1);
    quotes(&folder, &["check", "key.toml"], 65);
    quotes(&folder, &["node", "key.toml"], 65);
}

#[test]
fn the_name_of_a_file_starts_no_line_of_the_gate() {
    let folder = Folder::new();
    let load = "[[node]]\nname = 'm'\n[[process]]\non = 'm'\nbehaviour = 'echo'\nglobal = 'e'\n\
                [[load]]\nid = 'l'\nafter = 'up'\nfrom = 'n'\nto = 'e'\nmodel = 'closed'\nmessages = 10\n\
                [[gate]]\nmetric = 'l.bytes_per_message'\nexact = true\n";
    folder.write("results/.keep", "");
    folder.write("g/a\nforged: pass.toml", format!("{NODE}{load}"));
    quotes(&folder, &["gate", "g", "--accept"], 0);
    quotes(&folder, &["gate", "g"], 0);
}

#[test]
fn an_argument_starts_no_line_of_an_error() {
    let folder = Folder::new();
    for (before, code) in [
        (&["run"][..], 64),
        (&["bench"], 64),
        (&["explore", "--seeds"], 64),
        (&["ca", "init", "a", "--valid-for"], 64),
        (&["ca", "status", "--dir"], 1),
        (&["acl", "verify"], 65),
    ] {
        quotes(&folder, &[before, &["1a\nforged: pass"]].concat(), code);
    }
    quotes(&folder, &["run", "--a\nforged: pass"], 64);
}

#[test]
fn each_parser_names_a_character_that_came_with_copied_text() {
    let folder = Folder::new();
    folder.write("space.toml", NODE.replace("about = ", "about =\u{a0}"));
    folder.write("quotes.toml", NODE.replace("'x'", "“x”"));
    folder.write("quantity.toml", NODE.replace("'1s'", "'1m\u{200b}s'"));
    folder.write(
        "condition.toml",
        format!("{NODE}[[expect]]\nid = 'e'\nfinally = 'nodes.size() \u{2212} 1 == 0'\n"),
    );
    folder.write("node.toml", "name =\u{a0}'a'\n");
    folder.write("h.edn", "{:process 0, :type :in\u{ad}voke, :f :read}\n");

    for (line, code, name) in [
        ("check space.toml", 65, "column 8 has a no-break space (U+00A0)"),
        ("check quotes.toml", 65, "a typographic quote (U+201C)"),
        ("check quantity.toml", 65, "a zero-width space (U+200B)"),
        ("check condition.toml", 65, "a typographic dash (U+2212)"),
        ("node node.toml", 65, "a no-break space (U+00A0)"),
        ("linear h.edn", 65, "a soft hyphen (U+00AD)"),
        ("linear h.edn --steps\u{a0}9", 64, "a no-break space (U+00A0)"),
        ("linear h.edn --steps 1\u{202f}000", 64, "a narrow no-break space (U+202F)"),
        ("linear h.edn \u{2013}independent", 64, "a typographic dash (U+2013)"),
    ] {
        let ended = folder.regatta(line.split(' '));
        assert!(ended.code == Some(code) && ended.text.contains(name), "{line}: {}", ended.text);
    }

    let mistake = Command::parse("info\u{a0}a#1").expect_err("it is one word");
    assert!(mistake.contains("a no-break space (U+00A0)"), "{mistake}");
}
