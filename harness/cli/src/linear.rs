//! `regatta linear`: checks a history in Jepsen's format against a built-in model.

use std::path::{Path, PathBuf};

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use regatta_console::arguments::path;
use regatta_harness::internal::Terminal;
use regatta_harness::linear::jepsen::{Log, ModelName, Options, Value};
use regatta_harness::linear::{Isolation, STEPS_MAX, Verdict};
use regatta_text::diagnostic::Diagnostics;
use regatta_text::{Source, exit, files, name_text, plural};

/// The size of the largest history.
const BYTES_MAX: u64 = 1 << 30;

/// Check a history in Jepsen's format: linearizability, isolation, lost writes.
#[derive(Debug, Args)]
#[command(
    after_help = "Exit codes: 0 correct, 1 violated, 2 unknown, 64 wrong command line, 65 unusable file."
)]
#[command(args = regatta_console::verb::without_suite_options())]
pub(super) struct LinearArgs {
    /// The history: EDN maps, JSON objects, or the lines of Jepsen's log.
    #[arg(value_parser = path())]
    file: PathBuf,
    /// The model [default: the one that fits the options and the operations].
    #[arg(long, value_parser = named(ModelName::ALL, ModelName::name))]
    model: Option<ModelName>,
    /// The isolation that transactions must have [default: strict-serializable].
    #[arg(long, value_name = "LEVEL", value_parser = named(Isolation::ALL, Isolation::name))]
    isolation: Option<Isolation>,
    /// Transactions may read from a replica that lags. The default isolation is then serializable.
    #[arg(long)]
    stale_reads: bool,
    /// The sum of a bank's balances [default: that of the first read].
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    total: Option<i64>,
    /// A bank's balances may be negative.
    #[arg(long)]
    overdraft: bool,
    /// What a register or a counter holds at first.
    #[arg(long, value_name = "EDN", default_value = "nil", allow_negative_numbers = true)]
    initial: Value,
    /// Each value is `[key value]`, and each key is checked by itself.
    #[arg(long)]
    independent: bool,
    /// A `:cas` that fails without an error has seen another value than it expected.
    #[arg(long)]
    strict_cas: bool,
    /// Give up on a key after this many steps of the search.
    #[arg(long, value_name = "N", default_value_t = STEPS_MAX)]
    steps: u64,
    /// Draw a violation in SVG: a timeline, or a cycle of transactions.
    #[arg(long, value_name = "FILE", value_parser = path(), help_heading = "Reports")]
    timeline: Option<PathBuf>,
    /// Write the history as EDN, one operation a line.
    #[arg(long, value_name = "FILE", value_parser = path(), help_heading = "Reports")]
    edn: Option<PathBuf>,
}

/// Why there is no verdict.
enum Error {
    Mistake(Diagnostics),
    Other { code: u8, message: String },
}

impl LinearArgs {
    pub(super) fn run(&self, terminal: &mut Terminal<'_>) -> u8 {
        match self.check(terminal) {
            Ok(code) => code,
            Err(Error::Mistake(mistake)) => {
                terminal.mistakes(&mistake);
                exit::BAD_FILE
            }
            Err(Error::Other { code, message }) => {
                writeln!(terminal.err, "error: {message}");
                code
            }
        }
    }

    fn check(&self, terminal: &mut Terminal<'_>) -> Result<u8, Error> {
        for path in self.timeline.iter().chain(&self.edn) {
            if path.as_os_str() == "-" {
                let message = "cannot write a report to `-`; name a file".to_owned();
                return Err(Error::Other { code: exit::USAGE, message });
            }
            files::check_writable(path).map_err(|error| Error::io(exit::USAGE, "write", path, &error))?;
            if path.canonicalize().is_ok_and(|path| self.file.canonicalize().is_ok_and(|file| file == path)) {
                let message = format!("`{}` is the history itself; choose another file", name_text(path));
                return Err(Error::Other { code: exit::USAGE, message });
            }
        }
        if self.file.metadata().is_ok_and(|file| file.len() > BYTES_MAX) {
            let message = format!(
                "`{}` has more than the limit of {} GiB; check a shorter history",
                name_text(&self.file),
                BYTES_MAX >> 30
            );
            return Err(Error::Other { code: exit::BAD_FILE, message });
        }
        let source = Source::read(&self.file, BYTES_MAX).map_err(|error| {
            let code = if self.file.exists() { exit::BAD_FILE } else { exit::USAGE };
            Error::io(code, "read", &self.file, &error)
        })?;

        let mistake = |problem| Error::Mistake(vec![source.diagnostic(&self.file, problem)].into());
        let log = Log::read(source.text()).map_err(mistake)?;
        if let Some(path) = &self.edn {
            write(path, &log.to_string())?;
        }
        let verdict = log.check(&self.options()).map_err(mistake)?;
        let property = match log.model(&self.options()).map_err(mistake)? {
            ModelName::ListAppend => self.options().level().name().to_owned(),
            model @ (ModelName::Set | ModelName::Counter | ModelName::Bank) => {
                format!("a correct {}", model.name())
            }
            _ => "linearizable".to_owned(),
        };

        let subject = format!("{}, {}", name_text(&self.file), plural(log.operations(), "operation"));
        match verdict {
            Verdict::Linearizable => {
                writeln!(terminal.out, "{property}: {subject}");
                Ok(exit::PASS)
            }
            Verdict::Violation(violation) => {
                writeln!(terminal.out, "not {property}: {subject}");
                terminal.out.write_lines(&format!("{violation:#}"));
                if let Some(path) = &self.timeline {
                    write(path, &violation.timeline())?;
                }
                Ok(exit::EXPECTATION_FAILED)
            }
            Verdict::Unknown(why) => {
                writeln!(terminal.out, "unknown: {subject}");
                terminal.out.write_lines(&why.to_string());
                Ok(exit::INVALID)
            }
        }
    }

    fn options(&self) -> Options {
        let mut options = Options::default();
        options.model = self.model;
        options.initial = self.initial.clone();
        options.independent = self.independent;
        options.strict_cas = self.strict_cas;
        options.steps_max = self.steps;
        options.isolation = self.isolation;
        options.stale_reads = self.stale_reads;
        options.total = self.total;
        options.overdraft = self.overdraft;
        options
    }
}

impl Error {
    fn io(code: u8, verb: &str, path: &Path, error: &std::io::Error) -> Self {
        Self::Other { code, message: format!("cannot {verb} `{}`: {error}", name_text(path)) }
    }
}

fn write(path: &Path, content: &str) -> Result<(), Error> {
    files::write(path, content).map_err(|error| Error::io(exit::INTERNAL, "write", path, &error))
}

/// Reads one of `all` by its name.
fn named<T: Copy + Send + Sync>(
    all: &'static [T],
    name: fn(T) -> &'static str,
) -> impl TypedValueParser<Value = T> {
    let names = PossibleValuesParser::new(all.iter().copied().map(name));
    names.try_map(move |given| all.iter().copied().find(|it| name(*it) == given).ok_or("no such name"))
}
