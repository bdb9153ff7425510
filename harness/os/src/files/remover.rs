//! Removes a folder of a run however this process ends. A database leaves hundreds of megabytes there.

use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// Waits for a line or the end of its input. Some programs protect their folders, and a program that is just being killed may
/// still make a file.
const SCRIPT: &str = r#"read -r line
[ ! -e "$1" ] || rm -rf "$1" || { chmod -R u+rwx "$1"; rm -rf "$1"; } || { sleep 1; rm -rf "$1"; }"#;

/// A shell that removes the folder when this is dropped, or when the kernel closes the pipe to it.
#[derive(Debug)]
pub struct Remover(Child);

impl Remover {
    /// The folder need not exist yet.
    pub fn start(folder: &Path) -> io::Result<Self> {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", SCRIPT, "regatta-remover"]).arg(folder);
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        // A signal to the group of the harness must spare it.
        command.process_group(0).spawn().map(Self)
    }
}

impl Drop for Remover {
    fn drop(&mut self) {
        // A fork of a linked service may hold the pipe open.
        let _has_ended = self.0.stdin.as_mut().map(|input| input.write_all(b"\n"));
        let _has_ended = self.0.wait();
    }
}
