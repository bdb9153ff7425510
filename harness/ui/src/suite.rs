//! Starts this program again. In a project with its own suite, it builds that suite and hands over to it.

use std::io;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use regatta_scenario::Vocabulary;
use regatta_scenario::document::SuiteInfo;
use regatta_suite::Choice;

pub(crate) struct Launcher {
    program: PathBuf,
    options: Vec<String>,
}

impl Launcher {
    pub(crate) fn new(choice: &Choice) -> io::Result<Self> {
        let suite = choice.suite.iter().map(|suite| format!("--suite={suite}"));
        let options =
            suite.chain(choice.profile.iter().map(|profile| format!("--profile={profile}"))).collect();
        Ok(Self { program: std::env::current_exe()?, options })
    }

    pub(crate) fn command(&self, verb: &str) -> Command {
        let mut command = Command::new(&self.program);
        command.args(&self.options).arg(verb);
        command
    }

    /// The project's own behaviours and checkers.
    pub(crate) fn vocabulary(&self) -> io::Result<Vocabulary> {
        let output = self.command("describe").stderr(Stdio::inherit()).output()?;
        let info = serde_json::from_slice::<SuiteInfo>(&output.stdout);
        Ok(info.map_err(|_| io::Error::other("the project's suite cannot be started"))?.vocabulary)
    }
}
