//! The generated tables of `docs/reference`. The tests of `regatta-entities` include this file too.
//!
//! A table stands between `<!-- generated: NAME -->` and `<!-- end -->`. One test owns all tables of a page, so no two tests
//! write the same file.

use std::fs;
use std::path::Path;

/// Asserts that the page has these tables, given by name. `UPDATE_MANUAL=1` writes them instead.
pub(super) fn assert_generated(page: &Path, tables: &[(&str, String)]) {
    let found = fs::read_to_string(page).expect("the page exists");
    let mut expected = found.clone();
    for (name, table) in tables {
        let marker = format!("<!-- generated: {name} -->");
        let start = expected.find(&marker).expect(&marker) + marker.len();
        let end = start + expected[start..].find("<!-- end -->").expect("the table has an end");
        expected.replace_range(start..end, &format!("\n\n{table}\n"));
    }

    if found != expected {
        let may_write = std::env::var_os("UPDATE_MANUAL").is_some();
        assert!(may_write, "{} differs from the code. Run this test with UPDATE_MANUAL=1", page.display());
        fs::write(page, expected).expect("the page is writable");
    }
}

/// A table in Markdown.
pub(super) fn table<const N: usize>(head: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let head = format!("| {} |\n|{}\n", head.join(" | "), "---|".repeat(N));
    rows.fold(head, |table, row| format!("{table}| {} |\n", row.join(" | ")))
}
