//! The switch between mutants. Only the throwaway copy of the engine has this module.
//!
//! `MUTANT` is the number of the mutant that is on. `MUTANT_FOLDER` has three files:
//! - `marks`, a byte for each mutant, which `explore` shares with the processes of its simulations;
//! - `journal`, which gets the marks of each run while no mutant is on;
//! - `runs`, the runs to make while one is.

use std::cell::Cell;
use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write;
use std::os::fd::AsRawFd;
use std::path::PathBuf;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

const REACHED: u8 = 1;
/// Reached, and the mutant may have changed the run.
const AFFECTED: u8 = 2;

static ON: LazyLock<Option<usize>> = LazyLock::new(|| std::env::var("MUTANT").ok()?.parse().ok());
static MARKS: LazyLock<&[AtomicU8]> = LazyLock::new(map_marks);
static RUNS: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
    std::fs::read_to_string(path("runs")).expect("the script writes it").lines().map(str::to_owned).collect()
});

thread_local! {
    static LAST_ORDER: Cell<Option<Ordering>> = const { Cell::new(None) };
}

/// Whether this mutant is on.
#[inline]
pub fn is_on(number: usize) -> bool {
    mark(number, AFFECTED)
}

/// The result of `<` or `>`.
pub fn compare<L: PartialOrd<R> + ?Sized, R: ?Sized>(
    left: &L,
    right: &R,
    holds: fn(Ordering) -> bool,
) -> bool {
    LAST_ORDER.set(left.partial_cmp(right));
    LAST_ORDER.get().is_some_and(holds)
}

/// The result of the last `compare`, with the operator of this mutant if it is on.
#[inline]
pub fn choose(number: usize, original: bool, holds: fn(Ordering) -> bool) -> bool {
    let changed = LAST_ORDER.get().is_some_and(holds);
    let level = if changed == original { REACHED } else { AFFECTED };
    if mark(number, level) { changed } else { original }
}

/// Makes one run of `explore`, unless the mutant cannot change it.
pub fn run<T>(source: usize, seed: u64, run: impl FnOnce() -> T) -> Option<T> {
    if ON.is_some() {
        return RUNS.contains(&format!("{source} {seed}")).then(run);
    }

    let result = run();
    let marks: String = MARKS.iter().map(|mark| char::from(b'0' + mark.swap(0, Relaxed))).collect();
    let journal = File::options().append(true).open(path("journal"));
    journal.and_then(|mut file| writeln!(file, "{source} {seed} {marks}")).expect("the script creates it");
    Some(result)
}

/// One type for both bodies of a function that returns `impl Iterator`.
#[derive(Clone)]
pub enum Either<A, B> {
    Original(A),
    Changed(B),
}

impl<A: Iterator, B: Iterator<Item = A::Item>> Iterator for Either<A, B> {
    type Item = A::Item;

    fn next(&mut self) -> Option<A::Item> {
        match self {
            Self::Original(items) => items.next(),
            Self::Changed(items) => items.next(),
        }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        match self {
            Self::Original(items) => items.size_hint(),
            Self::Changed(items) => items.size_hint(),
        }
    }
}

#[inline]
fn mark(number: usize, level: u8) -> bool {
    if let Some(on) = *ON {
        return on == number;
    }
    MARKS[number].fetch_max(level, Relaxed);
    false
}

fn path(name: &str) -> PathBuf {
    PathBuf::from(std::env::var_os("MUTANT_FOLDER").expect("only the script runs this build")).join(name)
}

fn map_marks() -> &'static [AtomicU8] {
    const READ_WRITE: i32 = 3;
    const SHARED: i32 = 1;
    unsafe extern "C" {
        fn mmap(at: usize, bytes: usize, access: i32, flags: i32, file: i32, offset: i64) -> *const AtomicU8;
    }

    let file = File::options().read(true).write(true).open(path("marks")).expect("the script writes it");
    let bytes = file.metadata().expect("it is open").len() as usize;
    // SAFETY: the mapping is new, has this length and is never removed.
    unsafe {
        let start = mmap(0, bytes, READ_WRITE, SHARED, file.as_raw_fd(), 0);
        assert_ne!(start as isize, -1, "the marks cannot be mapped");
        std::slice::from_raw_parts(start, bytes)
    }
}
