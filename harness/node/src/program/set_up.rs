//! What precedes the first start of a program: its `files`, and its commands `setup`.
//!
//! Neither is repeated after a crash, so both are durable, as they are on a machine that was installed long ago.

use std::fs;
use std::os::unix::ffi::OsStrExt as _;

use regatta_scenario::model::Program;

use super::child::{Child, Role};
use super::output::LastLines;
use super::template::fill;
use crate::behaviour::Setup;
use crate::behaviour::machine::Stdout;

/// # Errors
/// A file cannot be written, or a command has failed.
pub(crate) async fn set_up(program: &Program, setup: &Setup) -> Result<(), String> {
    let restored = setup.machine().restore_set_up(setup);
    if let Some(duration) = restored.map_err(|error| format!("its set-up cannot be copied: {error}"))? {
        // A time that it has stored, as in a certificate, must not lie in the future.
        tokio::time::sleep(duration).await;
        return Ok(());
    }

    for (name, content) in &program.files {
        let path = setup.data_path().join(name.trim_start_matches('/'));
        let content = fill(content, setup)?;
        let written = setup.machine().change_durably(&mut || {
            path.parent().map_or(Ok(()), fs::create_dir_all)?;
            fs::write(&path, content.as_bytes())
        });
        written.map_err(|error| format!("the file `{name}` cannot be written: {error}"))?;
    }
    if program.setup.is_empty() {
        return Ok(());
    }

    for line in &program.setup {
        let last = LastLines::default();
        let child =
            Child::start(Role::Tool, line, Stdout::Lines(last.logging(setup)), last.logging(setup), setup)?;
        let name = child.name.clone();
        let status = child.finish().await?;
        if !status.success() {
            return Err(last.below(format!("its set-up `{name}` has ended with {status}")));
        }
    }
    let synced = setup.machine().change_durably(&mut || Ok(()));
    synced.map_err(|error| format!("the files of its set-up cannot be synced: {error}"))
}
