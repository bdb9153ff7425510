//! Exports a kind of entities from a store, and imports it into another. Changes a store between majorities and a roster.

#![expect(clippy::print_stderr, reason = "it is a command")]

use std::error::Error;
use std::fs::File;
use std::io::{BufReader, BufWriter};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::SystemTime;

use clap::error::{ContextKind, ContextValue};
use clap::{Parser, ValueEnum};
use regatta_entities::store::{Postgres, Sqlite, Store, use_majorities, use_roster};
use regatta_entities::transfer;
use regatta_text::{copied, indented, name_text};

/// Export a kind of entities to JSON lines, import it, or change which nodes a store serves. Stop the nodes first.
///
/// A STORE is the file of SQLite, or the URL of PostgreSQL, which the PG* variables complete.
#[derive(Parser)]
#[command(name = "regatta-store", version)]
enum Command {
    /// Write all entities of a kind to a new file.
    Export { store: String, kind: String, file: PathBuf },
    /// Read a file into a store that has no other entities of its kind.
    Import {
        file: PathBuf,
        store: String,
        /// The number of shards [default: that of the export].
        #[arg(long)]
        shards: Option<u32>,
    },
    /// Let a store serve only nodes with a roster, or only nodes that use majorities.
    Use { mode: Mode, store: String },
}

#[derive(Clone, Copy, ValueEnum)]
enum Mode {
    /// Earlier releases refuse the store from then on.
    Roster,
    /// This deletes the roster, once no node uses it.
    Majorities,
}

type Outcome = Result<String, Box<dyn Error>>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let command = Command::try_parse().unwrap_or_else(|error| with_tip(error).exit());
    let outcome = command.run().await;
    match &outcome {
        Ok(done) => eprintln!("{done}"),
        Err(error) => eprintln!("error: {}", indented(&error.to_string())),
    }
    ExitCode::from(u8::from(outcome.is_err()))
}

/// Adds a tip that names a character of the command line which may have come with copied text.
fn with_tip(mut error: clap::Error) -> clap::Error {
    if let Some(hint) = std::env::args_os().skip(1).find_map(|argument| copied::hint(argument.to_str()?)) {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![hint.into()]));
    }
    error
}

impl Command {
    async fn run(&self) -> Outcome {
        let (Self::Export { store, .. } | Self::Import { store, .. } | Self::Use { store, .. }) = self;
        // Settings such as `host=db user=shop` may stand on several lines.
        if store.contains(char::is_control) && !store.contains('=') {
            // It is not shown, because a URL may have a password.
            return Err("the name of the store has a line break or another control character".into());
        }

        let is_new = !Path::new(store).exists();
        if is_new && store.contains([':', '=']) {
            return self.run_on(Postgres::new(store)?).await;
        }
        if is_new && !matches!(self, Self::Import { .. }) {
            return Err(
                copied::with_hint(format!("{}: there is no such file", name_text(store)), store).into()
            );
        }

        let outcome = self.run_on(Sqlite::open(store)?).await;
        // Nodes would take an empty or partial store for the imported one.
        if is_new && outcome.is_err() {
            for suffix in ["", "-wal", "-shm"] {
                let _may_be_gone = std::fs::remove_file(format!("{store}{suffix}"));
            }
        }
        outcome
    }

    async fn run_on(&self, store: impl Store) -> Outcome {
        match self {
            Self::Export { kind, file, .. } => {
                let named = |error| in_file(file, &error);
                let lines = File::create_new(file).map_err(named)?;
                let exported = transfer::export(&store, kind.clone().leak(), BufWriter::new(&lines)).await;
                let count = exported.inspect_err(|_| drop(std::fs::remove_file(file)))?;
                lines.sync_all().and_then(|()| sync_folder_of(file)).map_err(named)?;
                Ok(format!("exported {count} of `{kind}`"))
            }
            Self::Import { file, shards, .. } => {
                let named = |error| in_file(file, &error);
                let kind = transfer::kind_of(BufReader::new(File::open(file).map_err(named)?))?.leak();
                let lines = BufReader::new(File::open(file).map_err(named)?);
                Ok(format!("imported {} of `{kind}`", transfer::import(&store, kind, *shards, lines).await?))
            }
            Self::Use { mode: Mode::Roster, .. } => {
                use_roster(&store).await?;
                Ok("the store serves nodes with a roster".to_owned())
            }
            Self::Use { mode: Mode::Majorities, .. } => {
                let done = "the store serves nodes that use majorities";
                let tokens_until = use_majorities(&store).await?;
                Ok(match tokens_until.and_then(|until| until.duration_since(SystemTime::now()).ok()) {
                    Some(ahead) => format!(
                        "{done}; if a resource remembers their fencing tokens, wait {} s before you start them",
                        ahead.as_secs() + 1
                    ),
                    None => done.to_owned(),
                })
            }
        }
    }
}

/// A new file can vanish in a power cut until its folder is synced too.
fn sync_folder_of(file: &Path) -> std::io::Result<()> {
    let file = std::path::absolute(file)?;
    file.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
}

fn in_file(file: &Path, error: &std::io::Error) -> String {
    format!("{}: {error}", name_text(file))
}
