//! The end of a program's output, and the line in it that says why the program has ended.
//!
//! A program that gives up reports the cause first. The errors that follow, such as `Aborting`, are the same for every cause.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use super::frames::{LEFT_OUT, own_frame};
use super::logs::line_time;

/// How many of the last lines a finding shows.
const SHOWN: usize = 5;
/// How many lines are searched. That leaves room below the cause for a crash report, which has 70 lines in MariaDB.
const KEPT: usize = 100;
/// So long a silence ends a burst of output. The program has probably survived the errors before it.
const PAUSE: Duration = Duration::from_millis(250);
/// The words that mark an error, the gravest first.
const KEYWORDS: [&str; 4] = ["panic", "assertion", "fatal", "error"];
/// A line of such a level only mentions an error.
const MILD_LEVELS: [&str; 8] = ["trace", "debug", "info", "log", "note", "notice", "warn", "warning"];

/// The last lines of an output, with their times.
#[derive(Debug, Default)]
pub struct Tail(VecDeque<(Duration, String)>);

impl Tail {
    /// Adds a line, unless it is blank.
    pub fn push(&mut self, at: Duration, line: &str) {
        let line = line.trim_end();
        if !line.is_empty() {
            self.0.push_back((at, line.to_owned()));
        }
        if self.0.len() > KEPT {
            self.0.pop_front();
        }
    }

    /// The last lines, with the first error of the last burst and its frame. [`Tail::reason`] and [`Tail::frame`] find those
    /// in them again.
    #[must_use]
    pub fn excerpt(&self) -> Vec<&str> {
        let lines: Vec<&str> = self.0.iter().map(|(_, line)| line.as_str()).collect();
        let last = lines.len().saturating_sub(SHOWN);
        let follows_pause = |index: &usize| self.0[*index].0.saturating_sub(self.0[index - 1].0) >= PAUSE;
        let burst = (1..lines.len()).rfind(follows_pause).unwrap_or(0);
        let Some(cause) = first_error(&lines[burst..]).map(|index| burst + index) else {
            return lines[last..].to_vec();
        };

        // The message may go on in the next line.
        let after_cause = cause + 2;
        let mut shown: BTreeSet<usize> = if after_cause < last {
            (cause..after_cause).chain(last..lines.len()).collect()
        } else {
            let survived = (last..burst).rfind(|index| gravity(lines[*index]).is_some());
            (survived.map_or_else(|| last.min(cause), |index| index + 1)..lines.len()).collect()
        };
        shown.extend(own_frame(&lines, cause).into_iter().flatten());

        let mut excerpt = Vec::new();
        for index in &shown {
            if !excerpt.is_empty() && !shown.contains(&(index - 1)) {
                excerpt.push(LEFT_OUT);
            }
            excerpt.push(lines[*index]);
        }
        excerpt
    }

    /// The lines of an [excerpt](Self::excerpt) that say where the service has met its error.
    #[must_use]
    pub fn frame<'a>(excerpt: &'a [&'a str]) -> Option<&'a [&'a str]> {
        let reason = Self::reason(excerpt)?;
        let error = excerpt.iter().position(|line| !line.starts_with(' ') && line.ends_with(&reason))?;
        Some(&excerpt[own_frame(excerpt, error)?])
    }

    /// The error in an [excerpt](Self::excerpt), without the time and the process id that usually precede it.
    #[must_use]
    pub fn reason(excerpt: &[&str]) -> Option<String> {
        let last_mention = || excerpt.iter().rposition(|line| keyword(line).is_some());
        let index = first_error(excerpt).or_else(last_mention)?;
        let line = excerpt[index];
        let before =
            line[..keyword(line)?.0].trim_end_matches(char::is_alphabetic).trim_end_matches(['[', '(', '<']);
        let error = &line[before.len()..];

        // Rust prints the message of a panic below its place.
        let next = excerpt.get(index + 1).filter(|_| line.ends_with(':'));
        Some(next.map_or_else(|| error.to_owned(), |next| format!("{error} {next}")))
    }
}

impl<'a> FromIterator<(Duration, &'a str)> for Tail {
    fn from_iter<I: IntoIterator<Item = (Duration, &'a str)>>(lines: I) -> Self {
        let mut tail = Self::default();
        for (at, line) in lines {
            tail.push(at, line);
        }
        tail
    }
}

/// The index of the first of the gravest errors.
fn first_error(lines: &[&str]) -> Option<usize> {
    let errors = lines.iter().enumerate().filter_map(|(index, line)| Some((gravity(line)?, index)));
    errors.min().map(|(_, index)| index)
}

/// The rank in [`KEYWORDS`] of a line that reports an error.
fn gravity(line: &str) -> Option<usize> {
    let line = line_time(line).map_or(line, |(_, text)| text);
    let (from, rank) = keyword(line)?;
    let is_stack_frame =
        line.starts_with("  ") || line.starts_with('\t') || line.contains("+0x") || is_frame_of_go(line);
    let mut words = line[..from].split(|char: char| !char.is_alphabetic());
    let is_mild = words.any(|word| MILD_LEVELS.iter().any(|level| word.eq_ignore_ascii_case(level)));
    let is_mild = is_mild || matches!(level_letter(line), Some(b'I' | b'W'));
    (!is_stack_frame && !is_mild).then_some(rank)
}

/// glog and klog begin a line with the first letter of its level, and the month and the day.
fn level_letter(line: &str) -> Option<u8> {
    let [letter, date @ .., b' '] = line.as_bytes().first_chunk::<6>()? else { return None };
    date.iter().all(u8::is_ascii_digit).then_some(*letter)
}

/// Go prints a function without indentation, and with its arguments in hexadecimal.
fn is_frame_of_go(line: &str) -> bool {
    line.strip_suffix(')').and_then(|call| call.rsplit_once('(')).is_some_and(|(function, arguments)| {
        !function.contains([' ', ':'])
            && arguments.chars().all(|it| it.is_ascii_hexdigit() || "x, {}.?_".contains(it))
    })
}

/// The byte offset and the rank of the first keyword in a line.
fn keyword(line: &str) -> Option<(usize, usize)> {
    let lowercase = match level_letter(line) {
        Some(b'F') => "fatal".to_owned(),
        Some(b'E') => "error".to_owned(),
        _ => line.to_ascii_lowercase(),
    };
    KEYWORDS.iter().enumerate().filter_map(|(rank, word)| Some((lowercase.find(word)?, rank))).min()
}
