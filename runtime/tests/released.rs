//! The journal in `tests/released`. The tests of certificates and audit logs are beside their code, which can set the time.

#![cfg(feature = "disk")]

use std::fs;

use regatta::disk::{DataFolder, Journal};

#[tokio::test]
async fn the_journal_of_a_release_has_every_record_and_takes_more() {
    let path = tempfile::tempdir().expect("a folder");
    fs::write(path.path().join("orders"), include_bytes!("released/6acead8b/orders.journal"))
        .expect("it is copied");
    let folder = DataFolder::open(&path).expect("it opens");

    let every_byte: Vec<u8> = (0..=u8::MAX).collect();
    let written: [&[u8]; 9] =
        [b"kept 1", b"kept 2", b"alone", b"", b"first of three", &every_byte, b"third", &[0; 16], b"last"];
    let (mut journal, records) = Journal::open(&folder, "orders").await.expect("it opens");
    assert_eq!(records, written);

    journal.append(["new 1", "new 2"]).await.expect("it is written");
    drop(journal);
    let (_, records) = Journal::open(&folder, "orders").await.expect("it opens again");
    assert_eq!(records[..written.len()], written);
    assert_eq!(records[written.len()..], ["new 1", "new 2"]);
}
