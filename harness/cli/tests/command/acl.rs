//! `regatta acl`, with the file and the transcript of `docs/ACCESS.md`.

use std::fs;
use std::process::Command;

use regatta::cluster::AuditLog;

use crate::folder::Folder;

/// A line of an audit log, and what a crash has left of the next one.
const CUT_LOG: &str = concat!(
    r#"{"prev":"0000000000000000000000000000000000000000000000000000000000000000","left_out":7}"#,
    "\n",
    r#"{"prev":"5c"#
);

fn block(language: &str) -> &'static str {
    let mut blocks = include_str!("../../../../docs/ACCESS.md").split("```");
    blocks.find_map(|block| block.strip_prefix(language)).expect("the page has such a block").trim_start()
}

#[test]
fn checks_answer_as_the_guide_shows_and_bad_files_are_named() {
    let folder = tempfile::tempdir().expect("a folder");
    let regatta = |line: &str| {
        let output = Command::new(env!("CARGO_BIN_EXE_regatta"))
            .args(line.split(' '))
            .current_dir(&folder)
            .output()
            .expect("it starts");
        (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).expect("text"))
    };
    regatta("ca init web-1");
    for (file, text) in [
        ("acl.toml", block("toml")),
        ("bad.toml", "\n[[grant]]\npeers = '*'"),
        ("empty.log", ""),
        ("cut.log", CUT_LOG),
    ] {
        fs::write(folder.path().join(file), text).expect("it is writable");
    }
    let sessions: Vec<_> = block("console").split("$ regatta ").skip(1).collect();
    assert_eq!(sessions.len(), 2, "the guide shows one check that is allowed, and one that is denied");
    for (session, code) in sessions.into_iter().zip([0, 1]) {
        let (line, shown) = session.split_once('\n').expect("a command and its output");
        assert_eq!(regatta(line), (Some(code), shown.to_owned()));
    }
    for (line, code, text) in [
        (
            "check certs/nodes/web-1/node.pem attach:trace a",
            1,
            "no ACL can grant `attach:trace` to node/web-1",
        ),
        ("check certs/nodes/web-1 attach:forget a", 1, "no ACL can grant `attach:forget` to node/web-1"),
        ("check certs/nodes/web-1 sned a", 64, "a similar value exists: 'send'"),
        ("check certs/nodes/web-2 send a", 65, "certs/nodes/web-2"),
        ("check certs/nodes/web-1 send a --acl bad.toml", 65, "unknown key \"peers\"\n --> bad.toml:3:1"),
        ("check certs/nodes/web-1 send a --acl empty.log", 65, "the ACL is empty"),
        ("check certs/nodes/web-1 send a --acl empty.log", 65, "help: to deny everything"),
        ("verify empty.log", 2, "has no line to verify"),
        ("verify cut.log", 0, "has kept 7 lines out of it.\nIt ends with part of a line"),
        ("verify acl.toml", 1, "acl.toml, line 1: the hash chain is broken"),
        ("verify absent.log", 65, "absent.log"),
    ] {
        let (found, shown) = regatta(&format!("acl {line}"));
        assert!(found == Some(code) && shown.contains(text), "{line}: {found:?} {shown}");
    }
}

#[test]
fn a_log_that_lacks_its_first_a_middle_or_its_last_file_is_noticed() {
    let folder = Folder::new();
    let lines: Vec<_> = include_str!("../data/released/c8fd2e4f/audit.log").split_inclusive('\n').collect();
    for (file, lines) in
        [("first", &lines[..2]), ("middle", &lines[2..3]), ("last", &lines[3..]), ("empty", &[])]
    {
        folder.write(file, lines.concat());
    }
    let hashes = |file: &str| AuditLog::verify(folder.path().join(file)).expect("it is intact");
    let start = hashes("first").base;
    let end = hashes("last").head;
    // The log has grown since this was its head.
    folder.write("then", lines[0]);
    let earlier_end = hashes("then").head;

    for (line, code, text) in [
        (format!("empty last first middle --contains {start} --contains {end}"), 0, "intact: last"),
        (format!("first --contains {earlier_end}"), 0, "intact: first"),
        ("middle last".to_owned(), 0, "The log has earlier lines"),
        (format!("middle last --contains {start}"), 1, "does not contain"),
        ("first last".to_owned(), 1, "first and last are not in one chain"),
        ("first empty last".to_owned(), 1, "first and last are not in one chain"),
        (format!("first middle --contains {end}"), 1, "does not contain"),
        (format!("empty --contains {end}"), 1, "does not contain"),
        ("first --contains 00".to_owned(), 64, "64 hexadecimal digits"),
    ] {
        let ended = folder.regatta(format!("acl verify {line}").split(' '));
        assert!(ended.code == Some(code) && ended.text.contains(text), "{line}: {ended:?}");
        assert!(code == 0 || !ended.text.contains("intact"), "{line}: {ended:?}");
    }
}
