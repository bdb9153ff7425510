//! `regatta linear`, with the file and the transcript of `docs/CHECKS.md`, and the histories of runs.

use std::fs;
use std::path::PathBuf;

use crate::folder::Folder;

fn block(language: &str) -> &'static str {
    let page = include_str!("../../../../docs/CHECKS.md");
    let (_, below) = page.split_once("# Jepsen's histories\n").expect("the page has this heading");
    let mut blocks = below.split("```");
    blocks.find_map(|block| block.strip_prefix(language)).expect("the page has such a block").trim_start()
}

#[test]
fn a_violation_is_explained_as_the_page_shows_and_drawn() {
    let folder = Folder::new();
    folder.write("history.edn", block("clojure"));
    let session = block("console").strip_prefix("$ regatta ").expect("a command");
    let (line, shown) = session.split_once('\n').expect("a command and its output");

    let ended = folder.regatta(line.split(' '));
    assert_eq!((ended.code, ended.text.as_str()), (Some(1), shown));
    assert!(fs::read_to_string(folder.path().join("timeline.svg")).expect("it is drawn").starts_with("<svg"));
}

#[test]
fn each_verdict_and_each_mistake_has_its_exit_code() {
    let folder = Folder::new();
    folder.write("zero.txt", "0 :invoke :read nil\n0 :ok :read 0\n");
    folder.write("open.txt", "0 :invoke :write 1\n");
    folder.write("cut.edn", "{:process 0, :type :invoke, :f :read}\n{:process 0");
    let writes = (1..=12).map(|process| format!("{process} :invoke :write {process}\n"));
    let done = (1..=12).map(|process| format!("{process} :ok :write {process}\n"));
    folder.write(
        "hard.txt",
        writes.chain(done).collect::<String>()
            + "0 :invoke :read nil\n0 :ok :read 1\n0 :invoke :read nil\n0 :ok :read 2",
    );

    for (line, code, text) in [
        ("zero.txt", 1, "not linearizable: zero.txt, 1 operation"),
        ("zero.txt --initial 0 --edn zero.edn", 0, "linearizable: zero.txt"),
        ("zero.edn --initial 0", 0, "linearizable: zero.edn"),
        ("open.txt", 2, "nothing to judge"),
        ("hard.txt --steps 1000", 2, "the search reached its bound"),
        ("absent.edn", 64, "cannot read `absent.edn`"),
        ("zero.txt --edn -", 64, "name a file"),
        ("zero.txt --model stack", 64, "cas-register, kv, queue"),
        ("zero.txt --edn ./zero.txt", 64, "is the history itself"),
        ("zero.txt --timeline zero.txt/x.svg", 64, "cannot write"),
        ("zero.txt --model kv", 65, "`kv` has :get, :put, :append"),
        ("zero.txt --independent", 65, "a value is `[key value]`"),
        ("cut.edn", 65, "--> cut.edn:2:1"),
        (".", 65, "cannot read `.`"),
    ] {
        let ended = folder.regatta(format!("linear {line}").split(' '));
        assert!(ended.code == Some(code) && ended.text.contains(text), "{line}: {ended:?}");
    }
}

#[test]
fn the_history_of_a_run_is_exported_and_has_the_same_verdict() {
    let folder = Folder::new();
    let two = include_str!("../data/two-registers.toml");
    folder.write("a/two.toml", two);
    folder.write("a/one.toml", two.replace("to = \"right\"", "to = \"left\""));

    for (name, code) in [("two", 1), ("one", 0)] {
        let ended = folder.regatta(["run", &format!("a/{name}.toml"), "--explain", "--report", "runs"]);
        assert_eq!(ended.code, Some(code), "{ended:?}");

        let run = folder.path().join(format!("runs/a-{name}@sim-1"));
        let ended = folder.regatta([PathBuf::from("linear"), run.join("history-linearizable.edn")]);
        assert_eq!(ended.code, Some(code), "{ended:?}");
        assert_eq!(run.join("timeline-linearizable.svg").exists(), code == 1);
    }
}

/// The folder has a `verdicts.tsv` with the columns file, model and verdict.
#[test]
#[ignore = "needs Porcupine's test data in the folder that REGATTA_HISTORIES names"]
fn published_histories_get_their_published_verdicts() {
    let histories = PathBuf::from(std::env::var_os("REGATTA_HISTORIES").expect("REGATTA_HISTORIES is set"));
    let verdicts = fs::read_to_string(histories.join("verdicts.tsv")).expect("the folder has verdicts");
    assert!(!verdicts.is_empty());

    for line in verdicts.lines() {
        let [file, model, verdict] = line.split('\t').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let ended =
            Folder::new().regatta(["linear".into(), histories.join(file), "--model".into(), model.into()]);
        assert_eq!(ended.code, Some(i32::from(verdict != "linearizable")), "{file}: {ended:?}");
    }
}

#[test]
fn a_history_in_which_everything_overlaps_stays_within_the_memory_of_its_bound() {
    let entries =
        |kind| (1..=30_000).map(move |n| format!("{{:process {n}, :type :{kind}, :f :write, :value {n}}}\n"));
    let folder = Folder::new();
    folder.write("wide.edn", entries("invoke").chain(entries("ok")).collect::<String>());

    // Its operations allow 15 million steps, or 240 MB.
    let mut limited = std::process::Command::new("sh");
    limited.args([
        "-c",
        r#"ulimit -v 800000; exec "$0" linear wide.edn --steps 0"#,
        env!("CARGO_BIN_EXE_regatta"),
    ]);
    let output = limited.current_dir(folder.path()).output().expect("it runs");
    assert_eq!(output.status.code(), Some(2), "{output:?}");
}

#[test]
fn copied_characters_change_no_verdict_and_messages_show_a_line_break() {
    let folder = Folder::new();
    folder.write("zero.txt", "0 :invoke :read nil\n0 :ok :read 0\u{200b}\n");
    folder.write("named\u{a0}", "0 :invoke :read nil\n0 :ok :read nil\n");

    for (line, code, text) in [
        ("linear zero.txt --initial 0", 0, "linearizable"),
        ("linear\u{200b} \u{202a}zero.txt --initial 0\u{200b} --steps=\u{a0}9\r", 0, "linearizable"),
        ("linear named\u{a0}", 0, "linearizable"),
        ("linear zero.txt --model k\n\u{202e}v", 64, r"'k\n\u{202e}v'"),
        ("new shop --path a\nb", 64, r"a\nb: "),
    ] {
        let ended = folder.regatta(line.split(' '));
        assert!(ended.code == Some(code) && ended.text.contains(text), "{line:?}: {}", ended.text);
    }
}
