//! Removes the values of a file's `{{env.NAME}}` from the result of a run.
//!
//! Every report and stored file is made from that result, and the verdict has been reached before. So no writer has to know about
//! secrets, and none changes a verdict. Texts are searched. Raw bytes may hold a value in any form, so they are left out.

use std::collections::BTreeMap;
use std::mem::take;

use regatta_scenario::Secrets;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::verdict::{Artifacts, RunReport};

const LEFT_OUT: &str = "the file reads the environment, so the run's folder has no bytes of packets or system calls, \
                        no disks, and no values of entities";

/// Does nothing for a file that reads no variable, or for a result that has been through this.
pub(super) fn remove(report: &mut RunReport) {
    if report.scenario.variables().is_empty() {
        return;
    }
    let secrets = Secrets::of(&report.scenario);

    hide_each(&secrets, &mut report.findings);
    hide_each(&secrets, &mut report.exits);
    hide_each(&secrets, &mut report.waits);
    hide_each(&secrets, &mut report.figures);
    hide_each(&secrets, &mut report.evidence);
    hide_each(&secrets, [&mut report.timeline]);
    hide_each(&secrets, [&mut report.warnings, &mut report.notes, &mut report.escapes]);

    if let Some(artifacts) = &mut report.artifacts {
        hide_in_texts(&secrets, artifacts);
        leave_out_bytes(artifacts);
        if report.notes.iter().all(|note| note != LEFT_OUT) {
            report.notes.push(LEFT_OUT.to_owned());
        }
    }
}

fn hide_in_texts(secrets: &Secrets, artifacts: &mut Artifacts) {
    let Artifacts { events, logs, files, threads, registries, dependencies, written, disks, .. } = artifacts;
    hide_each(secrets, events);
    hide_each(secrets, registries);
    for text in logs.values_mut().chain(files.values_mut()).chain(&mut disks.losses).chain([threads]) {
        secrets.hide(text);
    }

    let mut named = Vec::from_iter(take(dependencies));
    hide_each(secrets, &mut named);
    *dependencies = BTreeMap::from_iter(named);
    // `explore` would aim at such a file, and write its name into a scenario.
    written.retain(|name| !secrets.hide(&mut name.clone()));
}

/// The system calls come without their bytes: see [`programs`](super::programs).
fn leave_out_bytes(artifacts: &mut Artifacts) {
    // Their times, sizes and headers still show what the network did.
    artifacts.captured.iter_mut().for_each(|packet| packet.data.fill(0));
    artifacts.keys.clear();
    artifacts.disks.forget_files();
    take(&mut artifacts.entities);
}

/// Searches all texts of each value, so that a new field needs no line here.
fn hide_each<'a, T: Serialize + DeserializeOwned + 'a>(
    secrets: &Secrets,
    values: impl IntoIterator<Item = &'a mut T>,
) {
    for value in values {
        let mut json = serde_json::to_value(&*value).expect("a result passes between processes as JSON");
        // It cannot be read back only if the secret is the name of a variant, such as `fail`. Such a word hides nothing.
        if secrets.hide_in_json(&mut json)
            && let Ok(hidden) = serde_json::from_value(json)
        {
            *value = hidden;
        }
    }
}
