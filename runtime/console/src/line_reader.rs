//! Reads commands. On a terminal, lines can be edited, and have a history and completion.

use std::collections::{BTreeSet, VecDeque};
use std::io::{self, BufRead, IsTerminal, Write};
use std::path::PathBuf;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use regatta::attach::state_dir;
use regatta_text::Source;
use rustix::termios::{OptionalActions, tcgetattr, tcsetattr};
use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::history::FileHistory;
use rustyline::{CompletionType, Config, Editor};

use super::command::Command;
use super::table::one_line;

/// How soon [`LineReader::read_unless`] notices that it has to stop.
const STOPS_WITHIN: Duration = Duration::from_millis(50);
/// Ends the bracketed paste mode that the editor turns on, and the prompt's line.
const LEAVE_EDITOR: &str = "\x1b[?2004l\n";

/// Returns names for a prefix. Others may be among them.
type Names = Box<dyn Fn(&str) -> Vec<String> + Send>;

/// Reads commands from the standard input.
pub struct LineReader {
    /// `None` unless a person types.
    editor: Option<Editor<Completion, FileHistory>>,
    history: Option<PathBuf>,
    /// Further lines that were pasted with the last one.
    pub(crate) pasted: VecDeque<String>,
    /// Whether lines from a pipe are written out behind their prompt.
    pub(crate) echoes: bool,
    own_commands: Vec<&'static str>,
}

impl LineReader {
    /// `own_commands` are completed besides those of [`Command`].
    #[must_use]
    pub fn new(own_commands: &[&'static str]) -> Self {
        let is_by_hand = io::stdin().is_terminal() && io::stdout().is_terminal();
        let config = Config::builder().completion_type(CompletionType::List).auto_add_history(true).build();
        let mut editor = is_by_hand.then(|| Editor::with_config(config).ok()).flatten();
        let history = editor.as_ref().and_then(|_| Some(state_dir().ok()?.join("history")));
        if let (Some(editor), Some(history)) = (&mut editor, &history) {
            // The prompt works without a history too, here and below.
            let _ = editor.load_history(history);
        }
        Self { editor, history, pasted: VecDeque::new(), echoes: true, own_commands: own_commands.to_vec() }
    }

    /// Whether a person types.
    #[must_use]
    pub const fn is_by_hand(&self) -> bool {
        self.editor.is_some()
    }

    /// As [`read`](Self::read), but returns `None` as soon as `is_stopped` returns `true`, with the terminal as it was.
    ///
    /// A read cannot be cancelled: it goes on in the background, and the program is to end without reading again.
    pub fn read_unless(&mut self, node: &str, names: Names, is_stopped: impl Fn() -> bool) -> Option<String> {
        if is_stopped() {
            return None;
        }
        let modes = self.editor.as_ref().and_then(|_| tcgetattr(io::stdin()).ok());
        let idle = Self {
            editor: None,
            history: None,
            pasted: VecDeque::new(),
            echoes: false,
            own_commands: Vec::new(),
        };

        let mut reader = std::mem::replace(self, idle);
        let node = node.to_owned();
        let (done, read) = mpsc::channel();
        thread::spawn(move || {
            let line = reader.read(&node, names);
            // Fails if the caller has stopped.
            let _ = done.send((reader, line));
        });

        loop {
            match read.recv_timeout(STOPS_WITHIN) {
                Ok((reader, line)) => {
                    *self = reader;
                    return line;
                }
                Err(RecvTimeoutError::Timeout) if !is_stopped() => {}
                Err(_) => break,
            }
        }

        if let Some(modes) = modes {
            // Both fail if the terminal has closed.
            let _ = tcsetattr(io::stdin(), OptionalActions::Now, &modes);
            let _ = io::stdout().write_all(LEAVE_EDITOR.as_bytes());
        }
        None
    }

    /// The next line; `quit` for Ctrl-D, and `None` at the end of a pipe. Lines from a pipe are echoed.
    pub fn read(&mut self, node: &str, names: Names) -> Option<String> {
        let Some(editor) = &mut self.editor else {
            let mut line = Vec::new();
            io::stdin().lock().read_until(b'\n', &mut line).ok().filter(|read| *read > 0)?;
            let line = Source::decode(&line).text().trim().to_owned();
            if self.echoes {
                // The output of the command reports a write error.
                let _ = writeln!(io::stdout(), "{node}> {}", one_line(&line));
            }
            return Some(line);
        };
        if let Some(line) = self.pasted.pop_front() {
            return Some(line);
        }
        editor.set_helper(Some(Completion { own_commands: self.own_commands.clone(), names }));
        let line = editor.readline(&format!("{node}> "));
        let _ = self.history.as_ref().map(|history| editor.append_history(history));
        match line {
            Ok(text) => {
                self.pasted.extend(text.lines().map(|line| line.trim().to_owned()));
                Some(self.pasted.pop_front().unwrap_or_default())
            }
            Err(ReadlineError::Interrupted) => Some(String::new()),
            Err(_) => Some("quit".to_owned()),
        }
    }
}

struct Completion {
    own_commands: Vec<&'static str>,
    names: Names,
}

impl Completion {
    fn candidates(&self, before: &[&str], word: &str) -> Vec<String> {
        let grammar = Command::grammar();
        let Some(command) = before.first().and_then(|name| grammar.find_subcommand(name)) else {
            let all = grammar
                .get_subcommands()
                .map(clap::Command::get_name)
                .chain(self.own_commands.iter().copied());
            return all.chain(["help"]).map(str::to_owned).collect();
        };
        if word.starts_with('-') {
            return command
                .get_arguments()
                .filter_map(|arg| Some(format!("--{}", arg.get_long()?)))
                .collect();
        }
        let option = before.last().and_then(|last| last.strip_prefix("--"));
        let arguments =
            command.get_arguments().filter(|arg| arg.get_long() == option && arg.get_action().takes_values());
        let values: Vec<_> = arguments
            .flat_map(clap::Arg::get_possible_values)
            .map(|value| value.get_name().to_owned())
            .collect();
        if values.is_empty() { (self.names)(word) } else { values }
    }
}

impl Completer for Completion {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        cursor: usize,
        _: &rustyline::Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        let start = line[..cursor].rfind([' ', '@']).map_or(0, |at| at + 1);
        let (before, word): (Vec<&str>, _) =
            (line[..start].split_whitespace().collect(), &line[start..cursor]);
        let fitting =
            self.candidates(&before, word).into_iter().filter(|candidate| candidate.starts_with(word));
        let quoted = fitting
            .filter_map(|candidate| Some(format!("{} ", shlex::try_quote(&one_line(&candidate)).ok()?)));
        Ok((start, quoted.collect::<BTreeSet<_>>().into_iter().collect()))
    }
}

impl rustyline::hint::Hinter for Completion {
    type Hint = String;
}

impl rustyline::highlight::Highlighter for Completion {}

impl rustyline::validate::Validator for Completion {}

impl rustyline::Helper for Completion {}
