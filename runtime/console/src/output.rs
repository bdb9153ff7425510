//! Where people read: a terminal, a file, or a pipe.

use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;

use owo_colors::{OwoColorize, Style};
use regatta_text::{indented, printable};

/// An output for people. `write!` and `writeln!` return nothing: after an error, text is discarded. They show control
/// characters as signs, so that no service's text can control a terminal.
///
/// Each call writes one entry. A line break within it starts an [indented] line, so that no service's text can pass for
/// another entry. Text with a layout of its own goes through [`write_lines`](Self::write_lines).
///
/// The reader of a pipe may go away, as `head` does. The command goes on then, and its exit code stays true.
pub struct Output<'a> {
    stream: Box<dyn Write + 'a>,
    /// Whether it shows colours.
    pub colour: bool,
    /// Whether a line can be overwritten.
    pub live: bool,
    /// The width of a terminal, in characters.
    pub columns: Option<usize>,
    /// Stands for the escape character in painted text. It is random, so that no other text has it.
    escape: String,
    /// Why nothing can be written any more.
    error: Option<io::Error>,
}

impl<'a> Output<'a> {
    /// An output without colours, such as a file.
    pub fn plain(stream: impl Write + 'a) -> Self {
        let escape = format!("\u{fdd0}{:016x}", RandomState::new().hash_one(()));
        Self { stream: Box::new(stream), colour: false, live: false, columns: None, escape, error: None }
    }

    /// The standard output or the standard error.
    pub fn standard(stream: impl Write + IsTerminal + AsFd + 'a) -> Self {
        let is_dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        let no_colour = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        let live = stream.is_terminal() && !is_dumb;
        let size = rustix::termios::tcgetwinsize(&stream).ok();
        let columns = size.map(|size| usize::from(size.ws_col)).filter(|columns| *columns > 0);
        Self { live, colour: live && !no_colour, columns, ..Self::plain(stream) }
    }

    /// Writes text, for `write!` and `writeln!`.
    pub fn write_fmt(&mut self, text: fmt::Arguments<'_>) {
        let text = text.to_string();
        // Empty lines before an entry set it apart.
        let (gap, entry) = text.split_at(text.len() - text.trim_start_matches('\n').len());
        let text = format!("{gap}{}", indented(entry));
        if self.colour { self.write_raw(&text.replace(&self.escape, "\x1b")) } else { self.write_raw(&text) }
    }

    /// Writes each line as an entry. What the text quotes must have no line breaks.
    pub fn write_lines(&mut self, text: &str) {
        text.lines().for_each(|line| writeln!(self, "{line}"));
    }

    /// Writes text as it is: a document, or text that has its colours.
    pub fn write_raw(&mut self, text: &str) {
        if self.error.is_none() {
            self.error = self.stream.write_all(text.as_bytes()).err();
        }
    }

    /// Replaces the current line of a live output.
    pub fn overwrite(&mut self, line: &str) {
        // Without line wrap, since a wrapped line cannot be overwritten.
        self.write_raw("\r\x1b[2K\x1b[?7l");
        write!(self, "{}", line.replace('\n', "\\n"));
        self.write_raw("\x1b[?7h");
        self.flush();
    }

    fn flush(&mut self) {
        if self.error.is_none() {
            self.error = self.stream.flush().err();
        }
    }

    /// The text in this style, if the output shows colours. For `write!` and `writeln!` of this output.
    #[doc(hidden)]
    pub fn paint(&self, text: &str, style: Style) -> String {
        if self.colour {
            printable(text).style(style).to_string().replace('\x1b', &self.escape)
        } else {
            text.to_owned()
        }
    }

    /// Whether nothing can be written any more.
    pub const fn is_closed(&self) -> bool {
        self.error.is_some()
    }

    /// Writes what is left.
    ///
    /// # Errors
    /// The first error, unless the reader has gone away.
    pub fn finish(&mut self) -> io::Result<()> {
        self.flush();
        self.error.take().filter(|error| error.kind() != io::ErrorKind::BrokenPipe).map_or(Ok(()), Err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes some bytes, and fails then.
    struct Head(usize, io::ErrorKind);

    impl Write for Head {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            if self.0 == 0 {
                return Err(self.1.into());
            }
            let taken = bytes.len().min(self.0);
            self.0 -= taken;
            Ok(taken)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn only_painted_text_reaches_the_terminal_with_escape_sequences() {
        for (colour, painted) in [(true, "\x1b[32m␛[2Jok\x1b[0m"), (false, "␛[2Jok")] {
            let mut written = Vec::new();
            let mut output = Output { colour, ..Output::plain(&mut written) };
            let ok = output.paint("\x1b[2Jok", Style::new().green());
            writeln!(output, "{ok} \x1b]0;title\x07\u{9b}31m");
            drop(output);
            assert_eq!(String::from_utf8(written).unwrap(), format!("{painted} ␛]0;title␇\u{fffd}31m\n"));
        }
    }

    #[test]
    fn a_line_break_in_a_text_starts_no_entry() {
        let text = "a\n1 passed";
        let mut written = Vec::new();
        let mut output = Output::plain(&mut written);
        writeln!(output, "\n  note {text}\n");
        output.overwrite(text);
        drop(output);

        let written = String::from_utf8(written).unwrap();
        assert_eq!(written, "\n  note a\n      1 passed\n\n\r\x1b[2K\x1b[?7la\\n1 passed\x1b[?7h");
    }

    #[test]
    fn no_character_of_a_text_becomes_an_escape() {
        let mut written = Vec::new();
        writeln!(Output { colour: true, ..Output::plain(&mut written) }, "\u{fdd0}[2J");
        assert!(!written.contains(&0x1b), "{written:?}");
    }

    #[test]
    fn a_reader_that_goes_away_is_noticed_and_is_no_error_and_a_full_disk_is_one() {
        for (kind, is_error) in [(io::ErrorKind::BrokenPipe, false), (io::ErrorKind::StorageFull, true)] {
            let mut output = Output::plain(Head(4, kind));
            writeln!(output, "one");
            assert!(!output.is_closed());
            writeln!(output, "two");
            assert!(output.is_closed());
            assert_eq!(output.finish().is_err(), is_error);
        }
    }
}
