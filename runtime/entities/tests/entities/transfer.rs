//! Exports and imports.

use std::io::Cursor;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use regatta_entities::store::{Postgres, Simulated, Sqlite, Store};
use regatta_entities::transfer::{export, import};

use super::postgres::Server;
use super::world::{Do, LONG, Tally, Then, alone, alone_with_clock, host, run, until};
use crate::kind::Hosting;

const KEYS: [&str; 3] = ["\0", "a\"b\n", "🛒"];

/// Gives each key a count of one, and a timer in an hour.
async fn fill(store: impl Store) {
    let node = alone();
    let tallies = host(Hosting::<Tally>::on(store).shards(2), &node).await;
    for key in (0..300).map(|key| key.to_string()).chain(KEYS.map(str::to_owned)) {
        tallies.call(&key, Do::Add).await.expect("a reply");
        tallies.call(&key, Do::AddIn(Then::Publish, Duration::from_secs(3_600))).await.expect("a reply");
    }
    node.leave(LONG).await;
}

async fn has_state_and_timers(store: impl Store) {
    let (node, clock) = alone_with_clock();
    let tallies = host(Hosting::<Tally>::on(store).shards(7), &node).await;
    assert_eq!(tallies.call("299", Do::Read).await, Ok(1));
    clock.skip(Duration::from_secs(3_600));
    for key in KEYS {
        until(async || tallies.call(key, Do::Read).await == Ok(2)).await;
    }
}

#[test]
fn an_import_has_all_of_an_export_and_takes_nothing_from_a_file_that_does_not_fit() {
    run(async {
        let old = Arc::<Simulated>::default();
        let new = Arc::<Simulated>::default();
        fill(old.clone()).await;
        let mut lines = Vec::new();
        assert_eq!(export(&old, "tally", &mut lines).await.expect("it is exported"), 303);
        let lines = String::from_utf8(lines).expect("JSON");

        for (damaged, reason) in [
            (lines[..lines.rfind("{\"count\":303").expect("the end")].to_owned(), "lacks its last line"),
            (lines.replacen("\"count\":1", "\"count\":9", 1), "line 2 has a `state` that differs"),
            (lines.replace("entities/2", "entities/3"), "this release reads regatta.entities/1 and /2"),
            (lines.repeat(2), "more follows"),
            (String::new(), "no export"),
        ] {
            let error = import(&new, "tally", None, Cursor::new(damaged)).await.expect_err(reason);
            assert!(error.to_string().contains(reason), "{error}");
            assert_eq!(new.kinds().await, Ok(Vec::new()));
        }

        // The second stands for one after an interruption, of a file that was saved on Windows.
        for lines in [lines.clone(), format!("\u{feff}{}", lines.replace('\n', "\r\n"))] {
            assert_eq!(
                import(&new, "tally", Some(7), Cursor::new(lines)).await.expect("it is imported"),
                303
            );
        }
        has_state_and_timers(new.clone()).await;
        let error = import(&new, "tally", Some(7), Cursor::new(lines)).await.expect_err("they have changed");
        assert!(error.to_string().contains("differ from the file"), "{error}");
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_command_moves_a_kind_from_sqlite_to_postgres() {
    let server = Server::start();
    let folder = tempfile::tempdir().expect("a folder");
    run(fill(Sqlite::open(folder.path().join("shop.db")).expect("it opens")));

    let url = server.url();
    for (arguments, expected) in [
        (
            &["export", "shop.db", "cart", "lines"][..],
            "error: the store has no `cart`, only [tally]; no entity was changed\n",
        ),
        (&["export", "shop.db", "tally", "lines"], "exported 303 of `tally`\n"),
        (&["export", "shop.db", "tally", "lines"], "error: lines: File exists (os error 17)\n"),
        (&["import", "lines", &url, "--shards", "7"], "imported 303 of `tally`\n"),
    ] {
        let output = Command::new(env!("CARGO_BIN_EXE_regatta-store"))
            .args(arguments)
            .current_dir(&folder)
            .output()
            .expect("it runs");
        assert_eq!(String::from_utf8_lossy(&output.stderr), expected);
        assert_eq!(output.status.success(), !expected.starts_with("error"));
    }
    run(has_state_and_timers(Postgres::new(&url).expect("settings")));
}

#[test]
fn the_command_opens_a_file_with_a_time_in_its_name_and_points_out_unseen_characters() {
    let folder = tempfile::tempdir().expect("a folder");
    drop(Sqlite::open(folder.path().join("12:30.db")).expect("it opens"));

    for (line, wanted) in [
        ("export 12:30.db cart\u{200b} lines", r"the store has no `cart\u{200b}`"),
        ("export shop.db\u{a0} cart lines", "a no-break space (U+00A0)"),
        ("import lines shop.db --shards\u{a0}4", "a no-break space (U+00A0)"),
        ("import a\nb shop.db", r"a\nb: "),
        ("import lines shop.db\r", "has a line break"),
        ("export host=/nowhere\nuser=shop cart lines", "the store has failed"),
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_regatta-store"));
        let output = command.args(line.split(' ')).current_dir(&folder).output().expect("it runs");
        assert!(String::from_utf8_lossy(&output.stderr).contains(wanted), "{output:?}");
    }
}

#[test]
fn a_refused_import_leaves_no_new_store_and_removes_no_old_one() {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("lines"), "no export").expect("it is written");
    drop(Sqlite::open(folder.path().join("old.db")).expect("it opens"));

    for (store, stays) in [("new.db", false), ("old.db", true)] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_regatta-store"));
        let output = command.args(["import", "lines", store]).current_dir(&folder).output().expect("it runs");
        assert!(!output.status.success());
        assert_eq!(folder.path().join(store).exists(), stays);
    }
}
