//! Sets, counters, banks and transactions: in `regatta linear`, as `docs/CHECKS.md` shows, and in scenarios.

use std::fs;

use crate::folder::Folder;

#[test]
fn a_cycle_is_explained_and_drawn_as_the_page_shows() {
    let page = include_str!("../../../../docs/CHECKS.md");
    let (_, below) = page.split_once("# Transactions\n").expect("the page has this heading");
    let block = |language: &str| {
        let mut blocks = below.split("```");
        blocks.find_map(|block| block.strip_prefix(language)).expect("the page has such a block")
    };
    let folder = Folder::new();
    folder.write("history.jsonl", block("json\n"));
    let (line, shown) = block("console\n$ regatta ").split_once('\n').expect("a command and its output");

    let ended = folder.regatta(line.split(' '));
    assert_eq!((ended.code, ended.text.as_str()), (Some(1), shown));
    let picture = fs::read_to_string(folder.path().join("cycle.svg")).expect("it is drawn");
    assert_eq!(picture, include_str!("../../../../docs/cycle.svg"));
}

#[test]
fn options_reach_their_model_and_an_unusable_file_is_named() {
    let folder = Folder::new();
    folder.write("bank", "0 :invoke :read nil\n0 :ok :read {:a -1 :b 11}\n");
    folder.write("wrong", "\n{\"process\": 0, 'type': 1}");
    // It is sparse, and is not read.
    fs::File::create(folder.path().join("huge")).and_then(|it| it.set_len(2 << 30)).expect("a file");

    for (line, code, text) in [
        ("bank --total 10 --overdraft", 0, "a correct bank: bank, 1 operation"),
        ("bank --total 10", 1, "read -1 in the account :a"),
        ("bank --overdraft", 2, "the history proves nothing"),
        ("bank --model bank --isolation serializable", 65, "has no transactions"),
        ("bank --isolation repeatable-read", 64, "snapshot-isolation"),
        ("wrong", 65, "--> wrong:2:16"),
        ("huge", 65, "`huge` has more than the limit of 1 GiB"),
    ] {
        let ended = folder.regatta(format!("linear {line}").split(' '));
        assert!(ended.code == Some(code) && ended.text.contains(text), "{line}: {ended:?}");
    }
}

#[cfg(all(target_os = "linux", not(regatta_portable)))]
mod in_scenarios {
    use crate::namespaces::{fails, kept, one_program, passes, run, shell};

    /// A file whose client runs `script`, in which `op F VALUE` prints an operation.
    fn file(script: &str, keys: &str) -> String {
        let op = r#"op() { for t in invoke ok; do printf '{"process":0,"type":"%s","f":"%s","value":%s }\n' $t "$@"; done; }"#;
        one_program(&format!("history = 'jepsen'\ncommand = ['sh', '-fc', '''{op}; {script}; touch done''']"))
            + &shell("n", "test -e done")
            + &format!("within = '50s'\n[[expect]]\nid = 'it'\nhistory = 'jepsen'\n{keys}")
    }

    #[test]
    fn the_keys_of_an_expectation_reach_the_check() {
        let stale = r#"op txn '[["append",1,2]]'; op txn '[["r",1,[]]]'; op txn '[["r",1,[2]]]'"#;
        fails(&file(stale, ""), &["stale read", "T1 had ended when T2 began"]);
        let lost = format!(r#"{stale}; op txn '[["r",1,[]]]'"#);
        fails(&file(&lost, "isolation = 'serializable'"), &["lost elements", "`stale_reads = true`"]);
        passes(&file(&lost, "stale_reads = true"));
        passes(&file(
            "op add [1,-5]; op read [1,95]",
            "model = 'counter'\ninitial = 100\nindependent = true",
        ));
        passes(&file(r#"op read '{"a":-1,"b":4}'"#, "total = 3\noverdraft = true"));
        fails(&file("op add 1; op read 1", "model = 'set'"), &["history-jepsen.edn, line 4, from `sh`"]);
    }

    #[test]
    fn a_key_that_would_be_ignored_is_refused() {
        for (keys, message) in [
            ("model = 'set'\ntotal = 1", "this `total` does not go with this `model`"),
            ("isolation = 'serializable'\ninitial = 1", "this `initial` does not go with this `isolation`"),
            ("isolation = 'strict-serializable'\nstale_reads = true", "forbids stale reads"),
            ("[[expect]]\nid = 'b'\nhistory = 'names'\nmodel = 'set'", "`model` is only for"),
        ] {
            let (ended, _) = run(&file("true", keys));
            assert!(ended.code == Some(65) && ended.text.contains(message), "{ended:?}");
        }
    }

    #[test]
    fn a_set_lists_all_that_is_lost_and_needs_a_late_read() {
        let (ended, folder) = run(&file("for n in $(seq 30); do op add $n; done; op read []", ""));
        assert!(ended.code == Some(1) && ended.text.contains("violation-jepsen.txt lists them"), "{ended:?}");
        assert_eq!(String::from_utf8_lossy(&kept(&folder, "violation-jepsen.txt")).lines().count(), 31);

        let unread = file("op read []; op add 1", "");
        let (ended, _) = run(&unread);
        assert!(ended.code == Some(2) && ended.text.contains("read the set at the end"), "{ended:?}");
        passes(&format!("tolerate = ['missing-evidence']\n{unread}"));

        let (ended, _) = run(&file("op add 1; op read [1]; op add 2; op add 3", ""));
        assert!(ended.code == Some(2) && ended.text.contains("2 of 3 adds"), "{ended:?}");
    }

    #[test]
    #[ignore = "takes about a minute without optimisation"]
    fn a_history_beyond_the_kept_events_is_judged_and_kept() {
        let script = "op write 1; op read 2; for n in $(seq 100998); do op read 1; done";
        let (ended, folder) = run(&file(script, ""));
        assert!(ended.code == Some(1) && ended.text.contains("read → 2"), "{ended:?}");
        assert_eq!(String::from_utf8_lossy(&kept(&folder, "history-jepsen.edn")).lines().count(), 202_000);
    }
}
