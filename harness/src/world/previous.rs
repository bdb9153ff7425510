//! The previous build of a suite: a second program that can be a node.
//!
//! It needs the behaviours of the processes that run on it, but no checkers, which run in the current build. It must
//! speak the same version of the protocol between harness and node. Otherwise `regatta run` names both versions and
//! exits with code 64. `regatta replay` uses the previous build of the stored run, and rebuilds it if necessary.

use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc::channel;
use std::time::Duration;
use std::{fmt, thread};

use regatta_node::world::{ASK_VERSION, NODE_VARIABLE, VERSION, Version};
use regatta_os::platform;
use regatta_text::name_text;
use thiserror::Error;

/// The program of an earlier build, for nodes with `build = "previous"`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PreviousBuild {
    /// An absolute path.
    program: PathBuf,
    commit: Option<String>,
}

/// Why a program cannot be the previous build. No node was started.
#[derive(Debug, Error)]
pub(crate) enum PreviousBuildError {
    /// The operating system does not start it.
    #[error("it cannot be started: {0}")]
    Start(#[from] io::Error),
    /// It does not tell a version of the control protocol.
    #[error(
        "it names no version of the protocol between harness and node, so it is no suite, or its Regatta is older than \
         that protocol; choose a later build"
    )]
    NoVersion,
    /// It speaks this version, and the harness another one.
    #[error(
        "it speaks version {0} of the protocol between harness and node, and this build version {VERSION}; \
         build both with the same version of `regatta-harness`"
    )]
    OtherVersion(u32),
}

impl PreviousBuild {
    /// Takes the program of a suite, or the command `regatta`. Starts it once, to ask for its version of the protocol
    /// between harness and node, and waits up to 20 s for the answer.
    ///
    /// # Errors
    /// This harness cannot control it.
    pub(crate) fn open(program: impl AsRef<Path>) -> Result<Self, PreviousBuildError> {
        let program = std::path::absolute(program)?;
        match ask_version(&program)? {
            Some(VERSION) => Ok(Self { program, commit: None }),
            Some(other) => Err(PreviousBuildError::OtherVersion(other)),
            None => Err(PreviousBuildError::NoVersion),
        }
    }

    /// Notes the commit that it was built from. Reports then name that, and not the program.
    #[must_use]
    pub(crate) fn of_commit(self, commit: impl Into<String>) -> Self {
        Self { commit: Some(commit.into()), ..self }
    }

    /// The absolute path of its program.
    #[must_use]
    pub(crate) fn program(&self) -> &Path {
        &self.program
    }

    /// The commit that it was built from, if that is known.
    #[must_use]
    pub(crate) fn commit(&self) -> Option<&str> {
        self.commit.as_deref()
    }

    /// A name for it that can be part of the name of a folder.
    pub(crate) fn short_name(&self) -> String {
        let file = self.program.file_name().unwrap_or_default().to_string_lossy();
        let name = self.commit().unwrap_or(&file).chars();
        name.map(|char| if char.is_ascii_alphanumeric() { char } else { '-' }).take(SHORT_NAME_MAX).collect()
    }
}

impl fmt::Display for PreviousBuild {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.commit().map_or_else(|| name_text(&self.program), name_text))
    }
}

/// The version that a program tells, if it does. It can be any program, so its time and its output are bounded.
fn ask_version(program: &Path) -> io::Result<Option<u32>> {
    let mut command = Command::new(program);
    command.env(NODE_VARIABLE, ASK_VERSION).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut process = platform::spawning(|| command.spawn())?;
    let stdout = process.stdout.take().expect("it is piped");

    let (answer, answered) = channel();
    let read = move || {
        // Its `main` may print something first.
        let mut lines = BufReader::new(stdout.take(ANSWER_BYTES_MAX)).lines().map_while(Result::ok);
        let _late = answer.send(lines.find_map(|line| serde_json::from_str::<Version>(&line).ok()));
    };
    let reader = thread::Builder::new().name("version".to_owned()).spawn(read);
    let version = answered.recv_timeout(ANSWER_WITHIN).ok().flatten();

    process.kill()?;
    process.wait()?;
    reader.map(|_| version.map(|version| version.regatta_control))
}

/// How long a program may take to tell its version.
const ANSWER_WITHIN: Duration = Duration::from_secs(20);
/// How much of its output is searched for that.
const ANSWER_BYTES_MAX: u64 = 64 << 10;
/// The most characters of [`PreviousBuild::short_name`].
const SHORT_NAME_MAX: usize = 32;
