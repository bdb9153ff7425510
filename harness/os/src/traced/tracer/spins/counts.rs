//! Learns what a round of a loop changes, and moves a thread to another round.
//!
//! If each word of a thread's registers and memory grows by a constant in each round, the state of any round can be computed. That
//! is checked over two rounds, and again some milliseconds later. The flags at each branch count as words, and must not change at
//! all. A comparison with a count would change the parity flag within any three rounds, so such a loop has no end of its own.

use super::stepping::{Cut, Loop, PROGRAM_FLAGS, Stepper, VECTOR_VALUES};
use crate::traced::bytes_of;
use crate::traced::host::{PAGE_BYTES, Registers, written_pages};

/// A loop that seems only to count.
pub(super) struct Counts {
    pub(super) of: Loop,
    first: Snapshot,
    /// What one round changes.
    growth: Changes,
    /// The index of a word that grows by one.
    counter: usize,
}

/// One round of a thread.
pub(super) struct Snapshot {
    pages: Vec<u64>,
    /// Those pages at the head of the round, then the registers at each step, and then the vector registers.
    words: Vec<u64>,
}

/// The index of each word that differs, and what has been added to it.
type Changes = Vec<(usize, u64)>;

impl Counts {
    pub(super) fn learn(stepper: &Stepper, of: Loop) -> Result<Option<Self>, Cut> {
        // The registers give most computations away, and cost far less than the memory.
        if Self::learn_with(stepper, of, Vec::new())?.is_none() {
            return Ok(None);
        }
        let Some(pages) = written_pages(stepper.tracee) else { return Ok(None) };
        let Some((first, growth)) = Self::learn_with(stepper, of, pages)? else { return Ok(None) };
        let counter = growth.iter().find(|(_, more)| *more == 1).map(|(index, _)| *index);
        Ok(counter.map(|counter| Self { of, first, growth, counter }))
    }

    fn learn_with(stepper: &Stepper, of: Loop, pages: Vec<u64>) -> Result<Option<(Snapshot, Changes)>, Cut> {
        let first = Snapshot::of_pages(stepper, of, pages)?;
        let growth = first.changes_now(stepper, of)?;
        let is_steady = first.changes_now(stepper, of)? == times(&growth, 2);
        Ok(is_steady.then_some((first, growth)))
    }

    /// Moves the thread to the round in which its counter reaches the next multiple of [`FIXED_ROUND`]. `false` if the loop does
    /// more than count after all.
    pub(super) fn move_to_fixed_round(&self, stepper: &Stepper) -> Result<bool, Cut> {
        let changes = self.first.changes_now(stepper, self.of)?;
        let passed =
            changes.iter().find(|(index, _)| *index == self.counter).map_or(0, |(_, rounds)| *rounds);
        let moves = times(&self.growth, FIXED_ROUND - self.first.words[self.counter] % FIXED_ROUND);
        // A word may hold two numbers of 32 bits, and the lower one would not carry into the other.
        let carries = |&(index, more): &(usize, u64)| {
            let word = self.first.words[index];
            (word ^ word.wrapping_add(more)) >> u32::BITS != 0 && more as u32 != 0
        };
        if passed == 0 || changes != times(&self.growth, passed) || moves.iter().any(carries) {
            return Ok(false);
        }

        let tracee = stepper.tracee;
        let mut registers = tracee.registers();
        for (index, more) in moves {
            let word = self.first.words[index].wrapping_add(more);
            match index.checked_sub(self.first.pages.len() * PAGE_WORDS) {
                None => {
                    let address =
                        self.first.pages[index / PAGE_WORDS] + (index % PAGE_WORDS * WORD_BYTES) as u64;
                    let _killed = tracee.memory().write(address, &word);
                }
                Some(register) => registers = with_word(registers, register, word),
            }
        }
        tracee.set_registers(&registers);

        // The flags are still those of the old round.
        (0..self.of.steps).try_for_each(|_| stepper.step().map(drop))?;
        Ok(true)
    }
}

impl Snapshot {
    pub(super) fn take(stepper: &Stepper, of: Loop) -> Result<Self, Cut> {
        Self::of_pages(stepper, of, written_pages(stepper.tracee).ok_or(Cut::Left)?)
    }

    /// Whether only a few words have changed since then, and by no more than a count could. A hash or a sum changes by far more.
    pub(super) fn has_only_counted(&self, stepper: &Stepper, of: Loop) -> Result<bool, Cut> {
        let changes = self.changes_now(stepper, of)?;
        let in_memory = changes.iter().filter(|(index, _)| *index < self.pages.len() * PAGE_WORDS).count();
        let is_small =
            |(_, more): &(usize, u64)| more.cast_signed().unsigned_abs() < COUNT_MAX || *more as u32 == 0;
        Ok(in_memory <= COUNTERS_MAX && changes.iter().all(is_small))
    }

    /// Leaves the thread at the head of the next round.
    fn of_pages(stepper: &Stepper, of: Loop, pages: Vec<u64>) -> Result<Self, Cut> {
        stepper.go_to_head(of)?;
        let mut words = vec![0; pages.len() * PAGE_WORDS];
        for (address, page) in pages.iter().zip(words.chunks_mut(PAGE_WORDS)) {
            stepper.tracee.memory().read_into(*address, page).map_err(|_| Cut::Left)?;
        }

        for _ in 0..of.steps {
            let step = stepper.step()?;
            let eflags = if step.is_conditional { step.registers.eflags & PROGRAM_FLAGS } else { 0 };
            words.extend(words_of(bytes_of(&Registers { eflags, ..step.registers })));
        }
        words.extend(words_of(&stepper.tracee.vector_registers()[VECTOR_VALUES]));
        Ok(Self { pages, words })
    }

    /// Steps another round, and compares it with this one.
    fn changes_now(&self, stepper: &Stepper, of: Loop) -> Result<Changes, Cut> {
        let now = Self::of_pages(stepper, of, self.pages.clone())?;
        let vectors = self.words.len() - VECTOR_VALUES.len() / WORD_BYTES;
        // No count is moved in those.
        if now.words[vectors..] != self.words[vectors..] {
            return Err(Cut::Left);
        }
        let added = now.words.iter().zip(&self.words).map(|(now, then)| now.wrapping_sub(*then));
        Ok(added.enumerate().filter(|(_, more)| *more != 0).collect())
    }
}

fn times(growth: &[(usize, u64)], rounds: u64) -> Changes {
    growth.iter().map(|(index, more)| (*index, more.wrapping_mul(rounds))).collect()
}

fn words_of(bytes: &[u8]) -> impl Iterator<Item = u64> {
    bytes.as_chunks().0.iter().map(|word| u64::from_ne_bytes(*word))
}

/// An index beyond the registers is that of a later step, which follows from the head.
fn with_word(registers: Registers, index: usize, word: u64) -> Registers {
    type Words = [u64; size_of::<Registers>() / WORD_BYTES];

    // SAFETY: all fields of the registers are `u64`.
    let mut words = unsafe { std::mem::transmute::<Registers, Words>(registers) };
    words.get_mut(index).into_iter().for_each(|old| *old = word);
    // SAFETY: as above.
    unsafe { std::mem::transmute::<Words, Registers>(words) }
}

/// No loop makes so many rounds before the first look. Three times as many still fit into an `int`.
const FIXED_ROUND: u64 = 1 << 29;
/// More rounds than the fastest loop makes between two looks.
const COUNT_MAX: u64 = 1 << 35;
const COUNTERS_MAX: usize = 64;
const WORD_BYTES: usize = size_of::<u64>();
const PAGE_WORDS: usize = PAGE_BYTES / WORD_BYTES;
