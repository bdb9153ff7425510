//! Node files, ACLs and scripts as people save them.

use crate::folder::Folder;
use crate::terminal::Terminal;

const NODE: &str = "# Büro\nname = \"a\"\n[[process]]\nbehaviour = \"echo\"\nglobal = \"büro\"\n";
const ACL: &str = "# Büro\n[[grant]]\npeer = \"node/web\"\nverb = \"send\"\ntarget = \"büro\"\n";
const ASK_ACL: [&str; 5] = ["acl", "check", "certs/nodes/web", "send", "büro"];

/// The text as editors save it without losing a letter.
fn ways_to_save(text: &str) -> [Vec<u8>; 5] {
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    [
        text.replace('\n', "\r").into_bytes(),
        windows.clone().into_bytes(),
        windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        windows.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        // Only the comment is in another encoding.
        [&windows_1252("# Büro\n"), text.as_bytes()].concat(),
    ]
}

fn windows_1252(text: &str) -> Vec<u8> {
    text.chars().map(|letter| u8::try_from(letter).expect("a Latin letter")).collect()
}

/// Starts the node of `a.toml`, and returns the names that it has.
fn names_of_node(folder: &Folder) -> String {
    let mut node = Terminal::start(folder.path(), "node a.toml");
    node.wait_for("ready");
    Terminal::start(folder.path(), "attach a names").finish("").1
}

/// What `regatta node` says about a wrong file.
fn refusal(file: impl AsRef<[u8]>) -> String {
    let folder = Folder::new();
    folder.write("a.toml", file);
    folder.write("acl.toml", "format = 2\nroles = []");

    let ended = folder.regatta(["node", "a.toml"]);
    assert_eq!(ended.code, Some(65), "{}", ended.text);
    ended.text
}

#[test]
fn a_node_file_has_the_same_meaning_however_it_was_saved() {
    for file in ways_to_save(NODE) {
        let folder = Folder::new();
        folder.write("a.toml", &file);
        assert!(names_of_node(&folder).contains("büro"), "{file:?}");
    }
}

#[test]
fn an_acl_has_the_same_meaning_however_it_was_saved() {
    let folder = Folder::new();
    folder.regatta(["ca", "init", "web"]);
    for file in ways_to_save(ACL) {
        let path = folder.write("acl.toml", &file);
        assert_eq!(folder.regatta(ASK_ACL).code, Some(0), "{file:?}");
        assert!(regatta::cluster::read_acl(path).is_ok(), "{file:?}");
    }
}

#[test]
fn a_name_in_another_encoding_is_refused_and_not_misread() {
    insta::assert_snapshot!(refusal(windows_1252(NODE)), @r#"
    error: this character is not UTF-8
     --> a.toml:5:12
      |
    5 | global = "b�ro"
      |            ^
      |
      = help: save the file in UTF-8, the encoding of TOML
    "#);

    let folder = Folder::new();
    folder.regatta(["ca", "init", "web"]);
    let path = folder.write("acl.toml", windows_1252(ACL));
    let ended = folder.regatta(ASK_ACL);
    assert!(
        ended.code == Some(65) && ended.text.contains("character is not UTF-8\n --> acl.toml:5:12"),
        "{ended:?}"
    );

    let error = regatta::cluster::read_acl(path).expect_err("a node refuses it too");
    assert!(error.to_string().contains("line 5: this character is not UTF-8"), "{error}");
}

#[test]
fn utf_16_without_a_byte_order_mark_is_refused_by_name() {
    let text = refusal(Vec::from_iter(NODE.encode_utf16().flat_map(u16::to_le_bytes)));
    assert!(text.contains("UTF-16 without a byte order mark; save it in UTF-8"), "{text}");
}

#[test]
fn a_script_may_have_a_byte_order_mark_but_no_other_encoding() {
    let folder = Folder::new();
    folder.write("a.toml", NODE);
    let mut node = Terminal::start(folder.path(), "node a.toml");
    node.wait_for("ready");

    let (code, text) = Terminal::start(folder.path(), "attach a").finish("\u{feff}names\r\n");
    assert!(code == 0 && text.contains("büro"), "{text}");

    let misread = String::from_utf8_lossy(&windows_1252("kill büro")).into_owned();
    assert!(regatta_console::Command::parse(&misread).expect_err("it is refused").contains("not UTF-8"));
}

#[test]
fn a_global_name_twice_is_a_mistake_of_the_file() {
    let process = "[[process]]\nbehaviour = 'echo'\nglobal = 'x'\n";
    insta::assert_snapshot!(refusal(format!("name = 'a'\n{process}{process}")), @r"
    error: two processes have the global name `x`
     --> a.toml:7:10
      |
    7 | global = 'x'
      |          ^^^ already in line 4
      |
      = help: a global name cannot be taken twice; processes can share a `group`
    ");
}

#[test]
fn a_global_name_may_look_like_the_id_of_an_unnamed_process() {
    let folder = Folder::new();
    folder.write(
        "a.toml",
        "name = 'a'\nprocess = [{ behaviour = 'echo', global = 'echo-2' }, { behaviour = 'echo' }]",
    );
    assert!(names_of_node(&folder).contains("echo-2"));
}

#[test]
fn a_mistake_in_a_node_file_is_pointed_at() {
    for (line, expected) in [
        ("adress = '127.0.0.1:1'", "unknown field `adress`"),
        ("address = 'localhost'", "invalid socket address"),
        ("process = [{ behaviour = 'relay' }]", "a relay needs `to`"),
        ("seeds = [", "not valid TOML"),
    ] {
        let text = refusal(format!("name = 'a'\n{line}"));
        assert!(text.contains(expected) && text.contains("--> a.toml:2:") && text.contains('^'), "{text}");
    }
}

#[test]
fn a_file_of_a_later_format_is_refused_by_name() {
    assert!(refusal("format = 2\nrole = 'x'").contains("this node file has format 2"));
    assert!(refusal("format = 1\nname = 'a'\nacl = 'acl.toml'").contains("this ACL has format 2"));
}

#[test]
fn a_tilde_is_the_home_folder_in_a_file_and_in_an_option() {
    let folder = Folder::new();
    assert_eq!(folder.regatta(["ca", "--dir=~/certs", "init", "web", "--valid-for", "1h30m"]).code, Some(0));
    assert!(folder.path().join("certs/nodes/web").is_dir());
    folder.write("acl.toml", "format = 2");
    folder.write("etc/a.toml", "name = 'web'\nacl = '~/acl.toml'");

    // The ACL is found: only its content is refused.
    let ended = folder.regatta(["node", "etc/a.toml"]);
    assert!(ended.text.contains("this ACL has format 2"), "{ended:?}");
}
