//! Journals in real files, after crashes, damage and rollbacks.

use std::fs;
use std::ops::Range;
use std::path::PathBuf;

use tempfile::TempDir;

use super::*;

/// A folder with the journal `it`.
struct Disk {
    dir: TempDir,
    folder: DataFolder,
}

impl Disk {
    fn new() -> Self {
        let dir = tempfile::tempdir().expect("a folder");
        Self { folder: DataFolder::open(&dir).expect("it opens"), dir }
    }

    /// A journal with 100 records of 18 bytes each, with their frames.
    async fn with_100_records() -> Self {
        let disk = Self::new();
        let (mut journal, _) = disk.open().await;
        for number in 0..100 {
            journal.append([format!("record {number:03}")]).await.expect("it is written");
        }
        disk
    }

    async fn open(&self) -> (Journal, Vec<Bytes>) {
        Journal::open(&self.folder, "it").await.expect("it opens")
    }

    fn path(&self) -> PathBuf {
        self.dir.path().join("it")
    }

    fn mark_path(&self) -> PathBuf {
        self.dir.path().join(".it.mark")
    }

    /// The bytes of the journal and of its mark.
    fn files(&self) -> [Vec<u8>; 2] {
        [self.path(), self.mark_path()].map(|path| fs::read(path).unwrap_or_default())
    }

    fn put(&self, journal: &[u8], mark: &[u8]) {
        fs::write(self.path(), journal).and_then(|()| fs::write(self.mark_path(), mark)).expect("written");
    }

    /// Why these files do not open. They must stay as they are.
    async fn refusal(&self, journal: &[u8], mark: &[u8], case: &str) -> String {
        self.put(journal, mark);
        let error = Journal::open(&self.folder, "it").await.map(|(_, all)| all.len()).expect_err(case);
        assert_eq!(error.kind(), io::ErrorKind::InvalidData, "{case}");
        assert!(self.files() == [journal, mark], "{case}: the files have changed");
        error.to_string()
    }
}

fn flipped(bytes: &[u8], at: usize, bit: usize) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    bytes[at] ^= 1 << bit;
    bytes
}

fn zeroed(bytes: &[u8], range: Range<usize>) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    bytes.iter_mut().take(range.end).skip(range.start).for_each(|byte| *byte = 0);
    bytes
}

/// One to five records. Some are empty, some span sectors, and some are zeros.
fn random_append(random: &mut fastrand::Rng) -> Vec<Vec<u8>> {
    let record = |random: &mut fastrand::Rng| {
        let length = [0, random.usize(..40), random.usize(..1_500)][random.usize(..3)];
        let byte_max = if random.u8(..5) == 0 { 0 } else { u8::MAX };
        (0..length).map(|_| random.u8(..=byte_max)).collect()
    };
    (0..random.usize(1..=5)).map(|_| record(random)).collect()
}

/// Makes up to five appends, and returns their records.
async fn random_appends(journal: &mut Journal, random: &mut fastrand::Rng) -> Vec<Vec<u8>> {
    let mut all = Vec::new();
    for _ in 0..random.usize(1..=5) {
        let records = random_append(random);
        journal.append(&records).await.expect("it is written");
        all.extend(records);
    }
    all
}

#[test]
fn format_1_stays_as_it_is() {
    let journal = encode(HEADER, [""]).expect("it fits");
    assert_eq!(journal, b"regatta journal 1\n\0\0\0\0\x1c\xdf\x44\x21");

    let mark = Mark::of(HEADER).after(&journal[HEADER.len()..]);
    let fields = b"\x1a\0\0\0\0\0\0\0\x1c\xdf\x44\x21";
    assert_eq!(mark.encode(), encode(b"regatta journal mark 1\n", [fields]).expect("it fits"));
    assert_eq!(Mark::decode(&mark.encode()), Some(mark));
}

#[tokio::test]
async fn a_flipped_bit_is_reported_with_its_place_and_the_remedy_works() {
    let disk = Disk::with_100_records().await;
    let [journal, mark] = disk.files();

    let error = disk.refusal(&flipped(&journal, 44, 0), &mark, "the second record").await;
    for part in [
        "`it` is damaged or cut short in record 2, which begins at byte 36 of 1818",
        "`truncate -s 36 it` and `rm -f .it.mark`",
    ] {
        assert!(error.contains(part), "{error}");
    }

    disk.put(&journal[..36], &[]);
    assert_eq!(disk.open().await.1, ["record 000"]);
}

#[tokio::test]
async fn no_flipped_bit_passes_for_a_torn_end_with_or_without_a_mark() {
    let disk = Disk::new();
    let (mut journal, _) = disk.open().await;
    let [_, first_mark] = disk.files();
    for records in [&["first"][..], &["", "third"], &["last"]] {
        journal.append(records).await.expect("it is written");
    }
    let [journal, mark] = disk.files();

    let last_record = journal.len() - FRAME_BYTES - "last".len();
    for (at, bit) in (0..journal.len()).flat_map(|at| (0..8).map(move |bit| (at, bit))) {
        let (damaged, case) = (flipped(&journal, at, bit), format!("bit {bit} of byte {at}"));
        disk.refusal(&damaged, &mark, &case).await;
        disk.refusal(&damaged, &[], &case).await;
        // A loss of power has taken the mark back.
        if at < last_record {
            disk.refusal(&damaged, &first_mark, &case).await;
        }
    }
}

#[tokio::test]
async fn any_damage_to_confirmed_bytes_is_refused() {
    for seed in 0..SEEDS {
        let (disk, random) = (Disk::new(), &mut fastrand::Rng::with_seed(seed));
        let (mut journal, _) = disk.open().await;
        random_appends(&mut journal, random).await;
        if random.bool() {
            journal.replace(random_append(random)).await.expect("it is written");
        }
        if random.bool() {
            random_appends(&mut journal, random).await;
        }
        let [whole, mark] = disk.files();

        for trial in 0..30 {
            let at = random.usize(..whole.len());
            let mut damaged = match trial % 4 {
                0 => flipped(&whole, at, random.usize(..8)),
                1 => zeroed(&whole, at / 512 * 512..at / 512 * 512 + 512),
                2 => zeroed(&whole, at..whole.len()),
                _ => {
                    let mut bytes = whole.clone();
                    bytes
                        .iter_mut()
                        .skip(at)
                        .take(random.usize(1..600))
                        .for_each(|byte| *byte = random.u8(..));
                    bytes
                }
            };
            if damaged != whole {
                // A torn append behind the damage does not hide it.
                damaged.resize(whole.len() + random.usize(..2) * random.usize(..100), 0);
                disk.refusal(&damaged, &mark, &format!("seed {seed}, trial {trial}")).await;
            }
        }
    }
}

#[tokio::test]
async fn a_torn_append_recovers_whichever_of_its_sectors_have_reached_the_disk() {
    for seed in 0..SEEDS {
        let (disk, random) = (Disk::new(), &mut fastrand::Rng::with_seed(seed));
        let (mut journal, _) = disk.open().await;
        let [_, first_mark] = disk.files();
        let mut records = random_appends(&mut journal, random).await;
        let ([before, last_mark], confirmed) = (disk.files(), records.len());
        let last = random_append(random);
        journal.append(&last).await.expect("it is written");
        records.extend(last);
        let [whole, _] = disk.files();

        for trial in 0..8 {
            let mut torn = whole.clone();
            for sector in (before.len() / 512..=whole.len() / 512).filter(|_| random.u8(..3) == 0) {
                torn = zeroed(&torn, before.len().max(512 * sector)..512 * (sector + 1));
            }
            if random.bool() {
                torn.truncate(random.usize(before.len()..whole.len()));
            }
            disk.put(&torn, if random.bool() { &last_mark } else { &first_mark });

            let case = format!("seed {seed}, trial {trial}");
            let (mut journal, found) = Journal::open(&disk.folder, "it").await.expect(&case);
            assert!(found.len() >= confirmed && found == records[..found.len()], "{case}");
            journal.append(["next"]).await.expect("it is written");
            assert_eq!(disk.open().await.1, [found, vec!["next".into()]].concat(), "{case}");
        }
    }
}

#[tokio::test]
async fn a_torn_or_zeroed_record_ends_the_journal_and_later_ones_are_kept() {
    let disk = Disk::new();
    let first = encode(HEADER, ["first"]).expect("it fits");
    let whole = encode(&first, ["second"]).expect("it fits");

    for mark in [Mark::of(&first).encode(), Vec::new()] {
        for kept in first.len()..whole.len() {
            for length in [kept, whole.len()] {
                disk.put(&zeroed(&whole[..length], kept..length), &mark);

                disk.open().await.0.append(["third"]).await.expect("it is written");
                assert_eq!(disk.open().await.1, ["first", "third"], "{kept} of {length}");
            }
        }
    }
}

#[tokio::test]
async fn a_journal_that_is_cut_short_or_missing_is_refused() {
    let disk = Disk::with_100_records().await;
    let [journal, mark] = disk.files();

    for (len, record) in [(1_000, 55), (journal.len() - 3, 100), (36, 2), (HEADER.len(), 1)] {
        let error = disk.refusal(&journal[..len], &mark, "confirmed records are gone").await;
        assert!(error.contains(&format!("cut short in record {record},")), "{error}");
    }

    fs::remove_file(disk.path()).expect("it is removed");
    let error = Journal::open(&disk.folder, "it").await.expect_err("it had records");
    assert!(error.to_string().contains("`it` is missing, although it had records"), "{error}");
    assert!(!disk.path().exists());
}

#[tokio::test]
async fn only_the_latest_handle_of_a_journal_writes() {
    let disk = Disk::new();
    let (mut earlier, _) = disk.open().await;
    let (mut later, _) = disk.open().await;
    later.replace(["snapshot"]).await.expect("it is written");

    let error = earlier.append(["lost"]).await.expect_err("its file is gone");
    assert!(error.to_string().contains("has been opened again"), "{error}");
    earlier.replace(["lost"]).await.expect_err("it would remove the snapshot");
    assert_eq!(disk.open().await.1, ["snapshot"]);
}

#[tokio::test]
async fn a_journal_without_a_mark_opens_whole_and_has_one_from_then_on() {
    let disk = Disk::with_100_records().await;
    let [journal, _] = disk.files();
    disk.refusal(&zeroed(&journal, 512..1_024), &[], "records follow the zeros").await;

    disk.put(&journal, &[]);
    assert_eq!(disk.open().await.1.len(), 100);
    let [unchanged, mark] = disk.files();
    assert_eq!(unchanged, journal);
    disk.refusal(&zeroed(&journal, 1_536..2_048), &mark, "only the mark tells this from a crash").await;
}

#[tokio::test]
async fn a_journal_opens_after_a_release_without_marks_has_appended_to_it_or_replaced_it() {
    let disk = Disk::with_100_records().await;
    let [journal, mark] = disk.files();
    let records = (0..100).map(|number| format!("record {number:03}"));
    assert_eq!(journal, encode(HEADER, records).expect("it fits"), "that release finds only records");

    for (start, kept) in [(&journal[..], 101), (HEADER, 1)] {
        let written = encode(start, ["old", "torn"]).expect("it fits");
        disk.put(&written[..written.len() - 1], &mark);
        assert_eq!(disk.open().await.1.len(), kept);
    }
}

#[tokio::test]
async fn a_journal_goes_on_after_its_records_were_replaced_but_not_after_a_cancelled_write() {
    let disk = Disk::new();
    let (mut journal, _) = disk.open().await;
    journal.append(["a", "b"]).await.expect("it is written");
    journal.replace(["ab"]).await.expect("it is written");
    journal.append([""]).await.expect("it is written");
    let (mut journal, records) = disk.open().await;
    assert_eq!(records, ["ab", ""]);

    // As a write leaves it that was dropped halfway.
    drop(journal.take_file());
    let error = journal.append(["c"]).await.expect_err("it is refused");
    assert!(error.to_string().contains("open the journal again"), "{error}");
}

#[tokio::test]
async fn another_file_is_refused_and_stays_whole() {
    let error = Disk::new().refusal(b"notes", &[], "it is no journal").await;
    assert!(error.contains("does not begin with `regatta journal 1`"), "{error}");
}

#[tokio::test]
async fn a_second_program_cannot_open_a_journal_that_is_in_use() {
    let disk = Disk::new();
    let (journal, _) = disk.open().await;
    let other = DataFolder::open(&disk.dir).expect("it opens");

    let error = Journal::open(&other, "it").await.expect_err("it is in use");
    assert!(error.to_string().contains("open in another program"), "{error}");

    drop(journal);
    Journal::open(&other, "it").await.expect("it is free");
}

#[tokio::test]
async fn the_mark_is_not_listed_and_is_removed_with_its_journal() {
    let disk = Disk::with_100_records().await;
    assert_eq!(disk.folder.names().await.expect("they are listed"), ["it"]);

    disk.folder.remove("it").await.expect("it is removed");
    assert_eq!(fs::read_dir(&disk.dir).expect("a folder").count(), 0);
}

const SEEDS: u64 = 60;
