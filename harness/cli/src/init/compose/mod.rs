//! `init` for a Compose project: writes one scenario with a node for each service. Compose itself reads the files.
//!
//! The scenario is checked in, so it gets only what the Compose files spell out. A value from the environment, from `.env` or from
//! an `env_file` may be a secret, and becomes `{{env.NAME}}`.

// | File | Job |
// |---|---|
// | `project` | asks Compose about the project |
// | `texts` | turns the variables of Compose into placeholders |
// | `service` | writes the node and the process of one service |
// | `storage` | its volumes, mounts, secrets and configs |
// | `health` | its `ready` |

mod health;
mod project;
mod service;
mod storage;
mod texts;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use regatta_harness::internal::{Images, Terminal};
use regatta_scenario::Vocabulary;
use regatta_text::{exit, name_text};

use self::project::Project;
use self::service::Translation;
use self::storage::in_project;
use self::texts::Texts;
use super::changes::{self, Change};

/// The files that Compose looks for.
const FILES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"];

/// What the user has to know about the scenario.
#[derive(Default)]
struct Remarks {
    warnings: Vec<String>,
    /// Why the project cannot run.
    refusals: Vec<String>,
    missing_images: BTreeSet<String>,
}

/// Whether the current folder has a Compose file.
pub(super) fn is_here() -> bool {
    FILES.iter().any(|file| Path::new(file).exists())
}

/// Returns the exit code.
pub(super) fn run(terminal: &mut Terminal<'_>) -> u8 {
    let (change, warnings, steps) = match plan() {
        Ok(planned) => planned,
        Err(error) => {
            writeln!(terminal.err, "error: {error}\nNothing was changed.");
            return exit::USAGE;
        }
    };
    if let Err(error) = changes::apply(Path::new("."), std::slice::from_ref(&change)) {
        writeln!(terminal.err, "error: {error}");
        return exit::BAD_FILE;
    }

    writeln!(terminal.out, "    {change}");
    for warning in &warnings {
        writeln!(terminal.err, "warning: {warning}");
    }
    super::list_steps(&steps, terminal);
    exit::PASS
}

/// Also returns the warnings, and the next steps.
fn plan() -> Result<(Change, Vec<String>, Vec<String>), String> {
    let project = Project::ask()?;
    let file = PathBuf::from_iter(["scenarios", &project.name, "recovers.toml"]);
    if file.symlink_metadata().is_ok() {
        return Err(format!("{} exists already; edit it, or move it away", name_text(&file)));
    }

    let images = Images::default();
    let mut texts =
        Texts::new(&project.environment, project.variable_files().into_iter().map(in_project).collect());
    let mut remarks = Remarks::default();
    let mut tables = String::new();
    let mut entrance = None;
    for (name, service) in project.in_order() {
        let translation = Translation::new(&project, name, service, &images, &mut texts, &mut remarks);
        entrance = translation.entrance().or(entrance);
        tables += &translation.tables();
    }
    if !remarks.refusals.is_empty() {
        let remedy = "Compose leaves out a service that has `profiles`, such as `profiles: [extra]`.";
        return Err(format!(
            "the project cannot run in Regatta\n  {}\n{remedy}",
            remarks.refusals.join("\n  ")
        ));
    }

    let (node, port) = entrance.unwrap_or_else(|| ("web".to_owned(), 8080));
    let tail = TAIL.replace("NODE", &node).replace("PORT", &port.to_string());
    let text = [HEAD, &texts.env_from().unwrap_or_default(), &tables, &tail].concat();
    regatta_scenario::load_str(&file, &text, &Vocabulary::default())
        .map_err(|mistakes| format!("the project gives no valid scenario\n\n{}\n", mistakes.render(false)))?;

    let mut steps = Vec::new();
    if !remarks.missing_images.is_empty() {
        steps.push(format!(
            "Build or pull {}, as with `docker compose build` and `docker compose pull --ignore-buildable`.\n\
             Then remove the file and run `regatta init` again, which also reads the images' health checks, ports and volumes.",
            listed(&remarks.missing_images)
        ));
    }
    steps.extend(texts.step());
    steps.push("Add a load and an audit at the end of that file.".to_owned());
    steps.push("Run `regatta run`, and then `regatta explore`, which adds faults.".to_owned());
    Ok((Change::create(file, text), remarks.warnings, steps))
}

/// Each name in backticks, with commas between them.
fn listed(names: impl IntoIterator<Item: AsRef<str>>) -> String {
    Vec::from_iter(names.into_iter().map(|name| format!("`{}`", name_text(name.as_ref())))).join(", ")
}

const HEAD: &str = r#"# `regatta run` runs this file as it is. `regatta explore` adds crashes, power cuts, deployments and network faults.
about    = "The services keep running, and recover from faults."
# `sim` replays a failure exactly, and needs Linux on x86-64. `namespace` runs in real time.
worlds   = ["sim", "namespace"]
timeout  = "5m"
# After the steps, the services have this time to recover, and must then stay up for 10 s.
calm     = "1m"
"#;

const TAIL: &str = r#"
[[step]]
sleep = "1s"

# Nothing uses the services yet. A load sends requests, and an audit checks what they have left:
#
# [[node]]
# name = "client"
# [[load]]
# id       = "visits"
# from     = "client"
# model    = "open"
# rate     = 5
# duration = "3s"
# http     = { to = "NODE", port = PORT, path = "/" }
# [[step]]
# load = "visits"
# [[expect]]
# id  = "nothing-is-lost"
# run = { on = "NODE", command = ["my-audit"], retry = true }
"#;
