//! The figures of the README and of `docs/PERFORMANCE.md` are those of the stored run. `UPDATE_MANUAL=1` writes them.
//!
//! A page has a generated part between `<!-- figures: NAME -->` and `<!-- end -->`.

mod chart;
mod run;
mod shop;
mod tables;

use std::fs;
use std::path::PathBuf;

use crate::run::{ETHERNET, Run};
use crate::shop::Shops;

fn path(in_project: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("..").join(in_project)
}

fn read(in_project: &str) -> String {
    fs::read_to_string(path(in_project)).unwrap_or_else(|error| panic!("{in_project}: {error}"))
}

fn assert_current(file: &str, expected: &str) {
    if std::env::var_os("UPDATE_MANUAL").is_some() {
        fs::write(path(file), expected).expect("the file is writable");
    }
    assert!(
        read(file) == expected,
        "{file} differs from the stored runs. Run this test with UPDATE_MANUAL=1"
    );
}

#[test]
fn the_pages_show_the_stored_run() {
    let run = Run::stored();
    let shops = Shops::stored();
    assert!(
        shops.rounds >= 5,
        "the stored run of the shops has {} rounds. Run scripts/compare-shop",
        shops.rounds
    );

    for file in ["README.md", "docs/PERFORMANCE.md"] {
        let page = read(file);
        let mut parts = page.split("<!-- figures: ");
        let mut expected = parts.next().expect("a split has a first part").to_owned();
        assert_ne!(expected, page, "{file} has no figures");

        for part in parts {
            let (name, _) = part.split_once(" -->").expect("the comment ends");
            let (_, rest) = part.split_once("<!-- end -->").expect("the figures end");
            let figures = match name {
                "headline" => tables::headline(&run) + &shops.headline(),
                _ => shops.named(name).unwrap_or_else(|| tables::named(name, &run)),
            };
            expected += &format!("<!-- figures: {name} -->\n{figures}<!-- end -->{rest}");
        }
        assert_current(file, &expected);
    }
}

#[test]
fn the_chart_shows_the_stored_run() {
    assert_current("docs/performance.svg", &chart::draw(&Run::stored()));
}

#[test]
fn the_stored_run_has_ten_complete_rounds_of_both_paths() {
    for run in [Run::stored(), Run::over_tcp()] {
        assert!(run.rounds >= 10 && run.failures.is_empty(), "run scripts/compare headline");
        for (peer, _) in tables::PEERS {
            for (measure, _) in tables::FLOOD_RATES {
                assert!(run.compare(ETHERNET, peer, measure).is_some(), "{peer} has no {measure}");
            }
        }
        for (measure, _) in tables::HEADLINE {
            assert!(run.compare(ETHERNET, "zenoh-tls", measure).is_some(), "there is no {measure}");
        }
    }
}

#[test]
fn no_other_run_of_the_peers_is_kept() {
    let files = fs::read_dir(path("results/peers")).expect("the folder is there");
    let names: Vec<_> = files.map(|file| file.expect("it is listed").file_name()).collect();
    assert_eq!(names, ["headline.json"]);
}
