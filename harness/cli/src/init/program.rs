//! `init` for a program: writes one scenario that starts a command or a crate's binary. It needs no suite.

use std::fmt::Write as _;
use std::num::NonZeroU16;
use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args};
use regatta_harness::internal::Terminal;
use regatta_scenario::Vocabulary;
use regatta_scenario::secrets::{names_credential, passwords_in};
use regatta_text::{exit, files, name_text};

use super::changes::{self, Change};
use super::package::{Package, relative};
use crate::source::toml_string;

#[derive(Debug, Args)]
#[command(next_help_heading = "A program, without a suite")]
#[command(group = ArgGroup::new("program").requires("port").conflicts_with_all(["split_main", "git", "path"]))]
pub(super) struct ProgramArgs {
    /// Test this binary of the crate, with its real `main` [default: its only one].
    #[arg(long, value_name = "NAME", group = "program", num_args = 0..=1, default_missing_value = "")]
    bin: Option<String>,
    /// The TCP port at which the program listens.
    #[arg(long, value_name = "N", requires = "program")]
    port: Option<NonZeroU16>,
    /// Send it HTTP requests for this path, such as `/health`.
    #[arg(long, value_name = "PATH", requires = "port")]
    http: Option<String>,
    /// Test this command, in any language.
    #[arg(last = true, value_name = "COMMAND", group = "program")]
    command: Vec<String>,
}

/// What the scenario starts.
#[derive(Default)]
struct Program {
    /// It names the scenario's folder.
    name: String,
    /// The folder that gets `scenarios`.
    folder: PathBuf,
    build: Vec<String>,
    command: Vec<String>,
    env: Vec<(&'static str, String)>,
    warnings: Vec<String>,
    /// The variables that stand for the credentials of the command line, in their order.
    secrets: Vec<String>,
}

impl ProgramArgs {
    /// Returns the exit code, or `None` if the command line asks for a suite instead.
    pub(super) fn run(&self, terminal: &mut Terminal<'_>) -> Option<u8> {
        let port = self.port?;
        let (program, change) = match self.plan(port) {
            Ok(planned) => planned,
            Err(error) => {
                writeln!(terminal.err, "error: {error}\nNothing was changed.");
                return Some(exit::USAGE);
            }
        };
        if let Err(error) = changes::apply(&program.folder, std::slice::from_ref(&change)) {
            writeln!(terminal.err, "error: {error}");
            return Some(exit::BAD_FILE);
        }

        writeln!(terminal.out, "    {change}");
        for warning in &program.warnings {
            writeln!(terminal.err, "warning: {warning}");
        }
        let place = super::place_of(&program.folder);
        let mut steps = vec![format!(
            "Check `command` in that file. It starts in an empty folder, and must listen at 0.0.0.0:{port}."
        )];
        if !program.secrets.is_empty() {
            let names = program.secrets.join(" and ");
            steps.push(format!("The file holds no credential. Set {names} in the environment instead."));
        }
        steps.push(format!("Run `regatta run`{place}, and then `regatta explore`, which adds faults."));
        super::list_steps(&steps, terminal);
        Some(exit::PASS)
    }

    fn plan(&self, port: NonZeroU16) -> Result<(Program, Change), String> {
        let mut program = match &self.bin {
            Some(name) => Program::of_crate(Some(name.as_str()).filter(|name| !name.is_empty()))?,
            None => Program::of_command(&self.command)?,
        };
        // Hosting platforms set this variable, so many services read it.
        program.env.push(("PORT", port.to_string()));

        let file = Path::new("scenarios").join(&program.name).join("recovers.toml");
        if program.folder.join(&file).symlink_metadata().is_ok() {
            return Err(format!("{} exists already; edit it, or move it away", name_text(&file)));
        }
        program.hide_credentials();
        let http = self.http.as_deref().map(|path| program.without_passwords(path));
        let text = program.scenario(port, http.as_deref());
        regatta_scenario::load_str(&file, &text, &Vocabulary::default()).map_err(|mistakes| {
            format!("these arguments give no valid scenario\n\n{}\n", mistakes.render(false))
        })?;
        Ok((program, Change::create(file, text)))
    }
}

impl Program {
    fn of_crate(name: Option<&str>) -> Result<Self, String> {
        let package = Package::around_here()?;
        let (name, features) = package.binary(name)?;

        // The file is checked in, so it must not depend on where one machine's Cargo builds.
        let mut build =
            vec!["cargo", "build", "--package", &package.name, "--bin", name, "--target-dir", "target"];
        build.extend(features.iter().flat_map(|feature| ["--features", feature.as_str()]));
        Ok(Self {
            name: name.to_owned(),
            // `{{project}}` is the folder of the lock file.
            folder: package.workspace.clone(),
            build: build.into_iter().map(str::to_owned).collect(),
            command: vec![format!("{PROJECT}/target/debug/{name}")],
            ..Self::default()
        })
    }

    fn of_command(words: &[String]) -> Result<Self, String> {
        let here = std::env::current_dir().map_err(|error| format!("the current folder is gone: {error}"))?;
        let project = here.join(files::project());
        let in_project = |path: &str| {
            let whole: PathBuf =
                Path::new(PROJECT).join(relative(&here, &project)).join(path).components().collect();
            whole.to_string_lossy().into_owned()
        };
        if words[0].trim().is_empty() || words[0].contains(' ') && !Path::new(&words[0]).is_file() {
            return Err(
                "no shell reads the command, so give the program and each argument as a word of its own"
                    .to_owned(),
            );
        }

        let mut program = Self { name: folder_name(&words[0]), command: words.to_vec(), ..Self::default() };
        if words[0].contains('/') {
            program.command[0] = in_project(&words[0]);
        }
        for argument in &mut program.command[1..] {
            let value = argument.split_once('=').map_or(argument.as_str(), |(_, value)| value);
            let path = Path::new(value);
            if path.is_absolute() || !path.exists() {
                continue;
            }
            if path.extension().is_some_and(|extension| ONLY_READ.iter().any(|it| extension == *it)) {
                *argument = format!("{}{}", &argument[..argument.len() - value.len()], in_project(value));
            } else {
                program.warnings.push(format!(
                    "`{}` will mean a path in the node's own folder; if the program needs yours, write `{}`",
                    name_text(value),
                    name_text(in_project(value))
                ));
            }
        }

        // `python3 -m app` and `uvicorn app:api` look for modules in the current folder.
        let is_python = |path: PathBuf| {
            path.extension().is_some_and(|it| it == "py")
                || path.ends_with("pyproject.toml")
                || path.join("__init__.py").is_file()
        };
        if here.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()).any(is_python) {
            program.env.push(("PYTHONPATH", in_project("")));
        }
        Ok(Self { folder: here, ..program })
    }

    /// The file is checked in, and copied into the folder of each run.
    fn hide_credentials(&mut self) {
        let words = self.command.clone();
        for (index, (option, word)) in (1..).zip(words.iter().zip(&words[1..])) {
            let is_credential = option.starts_with('-')
                && !option.contains('=')
                && names_credential(option)
                && !word.starts_with('-')
                && !word.contains("{{");
            self.command[index] =
                if is_credential { self.new_secret() } else { self.without_passwords(word) };
        }
    }

    fn without_passwords(&mut self, text: &str) -> String {
        let mut hidden = String::new();
        let mut done = 0;
        for span in passwords_in(text).into_iter().filter(|span| !text[span.clone()].contains("{{")) {
            hidden.extend([&text[done..span.start], &self.new_secret()]);
            done = span.end;
        }
        hidden + &text[done..]
    }

    /// Returns the placeholder of a new variable.
    fn new_secret(&mut self) -> String {
        let name = format!("SECRET_{}", self.secrets.len() + 1);
        let placeholder = format!("{{{{env.{name}}}}}");
        self.secrets.push(name);
        placeholder
    }

    fn scenario(&self, port: NonZeroU16, http: Option<&str>) -> String {
        let list = |words: &[String]| words.iter().map(|it| toml_string(it)).collect::<Vec<_>>().join(", ");
        let env: Vec<_> =
            self.env.iter().map(|(name, value)| format!("{name} = {}", toml_string(value))).collect();
        let request = http.map(|path| format!("port = {port}, path = {}", toml_string(path)));
        let ready =
            request.as_ref().map_or_else(|| format!("port = {port}"), |it| format!("http = {{ {it} }}"));

        // Writing to a string does not fail.
        let mut text = SERVER.to_owned();
        if !self.build.is_empty() {
            let _ = writeln!(text, "build   = [{}]", list(&self.build));
        }
        let _ = writeln!(text, "command = [{}]", list(&self.command));
        let _ = writeln!(text, "env     = {{ {} }}", env.join(", "));
        let _ = writeln!(text, "ready   = {{ {ready} }}\n");
        text += &request.map_or_else(|| WITHOUT_REQUESTS.to_owned(), |it| REQUESTS.replace("REQUEST", &it));
        text + RECOVERS
    }
}

/// The name of a program's file, without what would need quotes in a shell.
fn folder_name(program: &str) -> String {
    let mut name = Path::new(program).file_stem().unwrap_or_default().to_string_lossy().into_owned();
    name.retain(|it| it.is_alphanumeric() || matches!(it, '-' | '_'));
    if name.is_empty() { "service".to_owned() } else { name }
}

const PROJECT: &str = "{{project}}";
/// The extensions of code and settings. Any other path may be the user's own data, which a test must not write to.
const ONLY_READ: [&str; 20] = [
    "cfg", "cjs", "conf", "dll", "exs", "ini", "jar", "js", "lua", "mjs", "php", "pl", "py", "rb", "ru",
    "sh", "toml", "ts", "yaml", "yml",
];

const SERVER: &str = r#"# `regatta run` runs this file as it is. `regatta explore` adds crashes, power cuts, pauses and network faults.
about  = "The service keeps running, and recovers from faults."
# `sim` replays a failure exactly, and needs Linux on x86-64. `namespace` runs in real time.
worlds = ["sim"]

[[node]]
name = "server"

# The command starts in the node's data folder, which is empty at first and survives crashes.
[[process]]
on      = "server"
label   = "service"
"#;

const REQUESTS: &str = r#"[[node]]
name    = "client"
cluster = false

# Requests that write find more bugs: `http` also takes `method` and `body`.
[[load]]
id       = "visits"
from     = "client"
model    = "open"
rate     = 10
duration = "3s"
http     = { to = "server", REQUEST }

[[step]]
load = "visits"

# Under added faults, requests may fail.
[[expect]]
id      = "visits-are-answered"
finally = "loads.visits.errors == 0"
"#;

const WITHOUT_REQUESTS: &str = r#"# Nothing uses the service yet. Add a client as another [[process]], or as a step:
# run = { on = "server", command = ["my-client", "write"] }
[[step]]
sleep = "3s"
"#;

const RECOVERS: &str = r#"
[[expect]]
id      = "recovers"
finally = "nodes[0].ready"
despite = "all"
"#;
