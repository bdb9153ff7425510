//! Where the figures of a report come from.

use super::{Note, Status};
use crate::results::{Origin, utc};

impl Origin {
    /// Why figures from here are not trusted.
    pub(super) fn warnings(&self, disturbances: &[String]) -> Vec<Note> {
        let mut warnings = Vec::new();
        if !self.machine.optimised {
            let text = "this build is not optimised; its figures mean nothing (build it with `--release`)";
            warnings.push(Note::new(Status::Bad, text));
        }
        if self.machine.kernel.starts_with("macos") {
            let text =
                "only Linux tells whether the machine was quiet; close other programs while you measure";
            warnings.push(Note::new(Status::Warning, text));
        }
        let disturbances = disturbances.iter().map(|why| format!("the machine was not quiet: {why}"));
        warnings.extend(disturbances.map(|why| Note::new(Status::Warning, why)));
        warnings
    }

    /// Command, machine and time, with `more` after the command.
    pub(super) fn details(
        &self,
        more: impl IntoIterator<Item = (&'static str, String)>,
    ) -> Vec<(&'static str, String)> {
        let machine = &self.machine;
        let processor = format!(
            "{}, {} logical, {}, governor {}",
            machine.cpu, machine.cpus, machine.virtualisation, machine.governor
        );
        let time = utc(self.unix_s);
        let time = format!("{}, {:02}:{:02} UTC", time.date(), time.hour(), time.minute());
        let machine = [
            ("Time", time),
            ("Program", self.program.clone()),
            ("Processor", processor),
            ("Kernel", machine.kernel.clone()),
            ("Compiler", machine.rustc.clone()),
            ("Lock file", machine.lock.clone()),
            ("Machine id", machine.id.clone()),
        ];
        std::iter::once(("Command", self.command.clone())).chain(more).chain(machine).collect()
    }
}
