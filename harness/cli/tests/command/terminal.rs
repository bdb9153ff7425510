//! Commands that keep running, as in several terminals of one user.

use std::io::{BufRead, BufReader, PipeReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// A running command. It is killed when this is dropped.
pub(crate) struct Terminal {
    pub(crate) child: Child,
    output: BufReader<PipeReader>,
    /// Its standard output and error so far.
    pub(crate) text: String,
}

impl Terminal {
    /// `home` is its current folder, and holds the state folder.
    pub(crate) fn start(home: &Path, arguments: &str) -> Self {
        let (output, input) = std::io::pipe().expect("a pipe");
        let mut command = Command::new(env!("CARGO_BIN_EXE_regatta"));
        command.args(arguments.split(' ')).current_dir(home).env("XDG_STATE_HOME", home);
        command.stdin(Stdio::piped()).stdout(input.try_clone().expect("a pipe")).stderr(input);
        Self {
            child: command.spawn().expect("it starts"),
            output: BufReader::new(output),
            text: String::new(),
        }
    }

    /// Reads until a line contains this, and returns the rest of that line.
    #[track_caller]
    pub(crate) fn wait_for(&mut self, wanted: &str) -> String {
        loop {
            if let Some((_, rest)) = self.text.lines().find_map(|line| line.split_once(wanted)) {
                return rest.to_owned();
            }
            assert_ne!(
                self.output.read_line(&mut self.text).expect("a text"),
                0,
                "no {wanted:?} in\n{}",
                self.text
            );
        }
    }

    /// Types the last input. Returns the exit code and all output.
    pub(crate) fn finish(mut self, input: &str) -> (i32, String) {
        // It may have ended already.
        let _ = self.child.stdin.take().expect("a pipe").write_all(input.as_bytes());
        while self.output.read_line(&mut self.text).expect("a text") > 0 {}
        (self.child.wait().expect("it ends").code().unwrap_or(-1), std::mem::take(&mut self.text))
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}
