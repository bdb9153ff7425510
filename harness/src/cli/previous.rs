//! `--previous`: the build that the nodes of an upgrade come from.
//!
//! A suite builds nothing. The command `regatta` builds a revision, and adds the hidden options to the command line.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::Args;
use regatta_text::name_text;

use super::terminal::Failure;
use crate::report::manifest::Previous;
use crate::world::PreviousBuild;

/// The options that name the previous build.
#[derive(Debug, Args)]
pub(super) struct PreviousArgs {
    /// The build of nodes with `build = "previous"`: the file of a suite's program, or else a Git revision to build.
    #[arg(long, value_name = "REV|PROGRAM")]
    previous: Option<OsString>,
    /// The program that was built from the revision.
    #[arg(long, hide = true, requires = "built_commit")]
    built_program: Option<PathBuf>,
    /// The commit that the revision stands for.
    #[arg(long, hide = true, requires = "built_program")]
    built_commit: Option<String>,
}

/// Where the previous build comes from.
enum Source {
    /// It exists, and was built from this commit if that is known.
    Program(PathBuf, Option<String>),
    /// It has to be built.
    Revision(String),
}

impl PreviousArgs {
    /// Whether the command line names a previous build.
    pub(super) const fn is_given(&self) -> bool {
        self.previous.is_some()
    }

    /// The revision that has to be built first. `stored` is the previous build of a run that is repeated.
    pub(super) fn revision_to_build(&self, stored: Option<&Previous>) -> Option<String> {
        match self.source(stored)? {
            Source::Program(..) => None,
            Source::Revision(revision) => Some(revision),
        }
    }

    /// The previous build, if there is one.
    pub(super) fn open(&self, stored: Option<&Previous>) -> Result<Option<PreviousBuild>, Failure> {
        match self.source(stored) {
            None => Ok(None),
            Some(Source::Revision(revision)) => Err(Failure::usage(format!(
                "the previous build `{}` is no file; only the command `regatta` builds a revision",
                name_text(&revision)
            ))),
            Some(Source::Program(program, commit)) => {
                let build = PreviousBuild::open(&program).map_err(|error| {
                    let name = commit.as_ref().map_or_else(|| name_text(&program), name_text);
                    Failure::usage(format!("`{name}` cannot be the previous build: {error}"))
                })?;
                Ok(Some(commit.into_iter().fold(build, PreviousBuild::of_commit)))
            }
        }
    }

    fn source(&self, stored: Option<&Previous>) -> Option<Source> {
        if let Some(program) = &self.built_program {
            return Some(Source::Program(program.clone(), self.built_commit.clone()));
        }
        if let Some(given) = &self.previous {
            // No name of a revision begins like this.
            let is_path = ["/", "./", "../"].iter().any(|start| given.to_string_lossy().starts_with(start));
            return Some(if is_path || Path::new(given).is_file() {
                Source::Program(given.into(), None)
            } else {
                Source::Revision(given.to_string_lossy().into_owned())
            });
        }

        let Previous { program, commit } = stored?.clone();
        Some(match commit {
            Some(commit) if !Path::new(&program).is_file() => Source::Revision(commit),
            commit => Source::Program(program.into(), commit),
        })
    }
}
