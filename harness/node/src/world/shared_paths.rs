//! Decides what the nodes see of the machine's `/tmp` and `/run`: what the run needs, and what its file names.
//!
//! A path that a file spells out is often the place of a server's socket, which has to be the node's own. So such a path is
//! shared only if nothing points to that use. A path from a placeholder or from `shared_paths` is always meant as the machine's.
//! The choice depends on what the machine happens to have, so the report tells it.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};

use regatta_os::NodeIndex;
use regatta_os::mounts::{RUN, TMP, Visible, real};
use regatta_scenario::Scenario;
use regatta_scenario::model::{CommandLine, Piece, Template};
use regatta_text::{files, name_text};

/// The variables that list folders which programs use without naming them.
const VARIABLES: [&str; 4] = ["PATH", "LD_LIBRARY_PATH", "HOME", "TMPDIR"];
/// On many systems, these are links into `/run`.
const SYSTEM_FILES: [&str; 2] = ["/etc/hosts", "/etc/resolv.conf"];
/// A program in a folder with such a name has its libraries beside that folder, as in a virtual environment of Python.
const PROGRAM_FOLDERS: [&str; 3] = ["bin", "sbin", ".bin"];
/// A file with such an extension keeps a second server off its machine.
const LOCK_EXTENSIONS: [&str; 3] = ["lock", "lck", "pid"];
/// A note names so many paths, and counts the rest.
const NOTED_MAX: usize = 5;
/// What ends a path in an argument, a script or a configuration, beside white space.
const SEPARATORS: &str = "\"'`=:;,&|<>()[]{}@";

/// Paths of the machine. No link lies on the way to any of them.
#[derive(Clone, Default)]
pub(super) struct SharedPaths {
    pub(crate) visible: Visible,
    /// Those that are shared only because the file spells them out.
    guessed: BTreeSet<PathBuf>,
    /// Those that the file spells out and no node sees, each with the reason.
    hidden: BTreeMap<PathBuf, &'static str>,
}

impl SharedPaths {
    pub(super) fn of(scenario: &Scenario, run_folder: &Path) -> Self {
        let mut paths = Self::default();
        let needed = [run_folder.to_owned(), project()].into_iter().chain(SYSTEM_FILES.map(PathBuf::from));
        for path in needed.chain(listed(scenario)) {
            let found = paths.resolve(&path);
            paths.visible.shared.extend(found);
        }
        VARIABLES.into_iter().flat_map(listed_in).for_each(|folder| paths.add(&folder));
        for program in scenario.commands().filter_map(|command| command.arguments.first().map(filled)) {
            // An entry of `PATH` may hold only a link to the program.
            let found =
                listed_in("PATH").into_iter().map(|folder| folder.join(&program)).find(|it| it.is_file());
            found.inspect(|program| paths.add(program));
        }

        let starts =
            scenario.programs().flat_map(|(_, program)| program.setup.iter().chain([&program.command]));
        let created: BTreeSet<PathBuf> = starts.flat_map(created_by).collect();
        for template in scenario.templates() {
            paths.add_template(template, &created);
        }
        for arguments in scenario.started().filter_map(|(_, arguments)| arguments) {
            paths_in(&arguments.to_string()).for_each(|path| paths.add_spelt_out(path, &created));
        }

        let is_within = |path: &Path, all: &BTreeSet<PathBuf>| path.ancestors().any(|it| all.contains(it));
        paths.guessed.retain(|path| !is_within(path, &paths.visible.shared));
        paths.visible.shared.extend(paths.guessed.iter().cloned());
        paths.hidden.retain(|path, _| !is_within(path, &paths.visible.shared));
        paths
    }

    /// Notes for the report on the paths that the file spells out and the machine has.
    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        let name = |path: &PathBuf| format!("`{}`", name_text(path));
        let shared = listing(self.guessed.iter().map(name).collect()).map(|paths| {
            format!(
                "all nodes share the machine's {paths}, which the file names; \
                 list such a path in `shared_paths` if you mean that, or remove it from the machine if it is a leftover"
            )
        });
        let hidden = self.hidden.iter().map(|(path, why)| format!("{} ({why})", name(path)));
        let hidden = listing(hidden.collect()).map(|paths| {
            format!(
                "the nodes do not see the machine's {paths}; to share such a path, list it in `shared_paths`"
            )
        });
        shared.into_iter().chain(hidden)
    }

    /// Shares the folder that a path leads into.
    pub(super) fn add(&mut self, path: &Path) {
        let place = self.place_of(path);
        self.visible.shared.extend(place);
    }

    fn add_template(&mut self, template: &Template, created: &BTreeSet<PathBuf>) {
        let mut spelt_out = BTreeSet::new();
        let mut values = Vec::new();
        for piece in &template.0 {
            match piece {
                Piece::Text(text) => spelt_out.extend(paths_in(text)),
                Piece::List(list) => self.add_template(&list.each, created),
                Piece::Variable(name) => values.extend(listed_in(name)),
                Piece::Project => values.push(project()),
                _ => {}
            }
        }

        values.iter().for_each(|path| self.add(path));
        // Within a longer text, a space in such a value looks like the end of a path.
        let is_cut = |path: &Path| {
            let start = format!("{} ", path.display());
            !path.exists() && values.iter().any(|value| value.to_string_lossy().starts_with(&start))
        };
        for path in paths_in(&filled(template)).filter(|path| !is_cut(path)) {
            if spelt_out.contains(path) {
                self.add_spelt_out(path, created);
            } else {
                self.add(path);
            }
        }
    }

    fn add_spelt_out(&mut self, path: &Path, created: &BTreeSet<PathBuf>) {
        let Some(place) = self.place_of(path) else { return };
        let why_hidden = if place.parent() == Some(Path::new(RUN)) {
            // Packages install the folders for their servers' sockets there.
            "directly in `/run`"
        } else if created.contains(&place) {
            "a program makes it with `mkdir`"
        } else if path.extension().is_some_and(|it| LOCK_EXTENSIONS.iter().any(|lock| it == *lock)) {
            "the place of a lock or pid file"
        } else if has_socket(&place) {
            "the place of a Unix socket"
        } else {
            self.guessed.insert(place);
            return;
        };
        if place.is_dir() {
            self.visible.empty.insert(place.clone());
        }
        self.hidden.insert(place, why_hidden);
    }

    /// The nearest folder at or above a path that exists, if that lies below `/tmp` or `/run`. A file directly in those two
    /// stands for itself.
    fn place_of(&mut self, path: &Path) -> Option<PathBuf> {
        let is_hidden =
            |path: &&Path| [TMP, RUN].map(real).iter().any(|root| path.starts_with(root) && path != root);
        let found = path.ancestors().find_map(|above| self.resolve(above))?;

        let mut upwards = found.ancestors().take_while(is_hidden);
        let mut place = upwards.next()?;
        if place.is_file() {
            place = upwards.next().unwrap_or(place);
        }
        if PROGRAM_FOLDERS.iter().any(|name| place.ends_with(name)) {
            place = upwards.next().unwrap_or(place);
        }
        Some(place.to_owned())
    }

    /// The path without links, if it exists. Notes those links, so that the path works in a node as it is written.
    fn resolve(&mut self, path: &Path) -> Option<PathBuf> {
        let found = path.canonicalize().ok()?;
        // A slash at its end would make the kernel follow the last link.
        for link in path.components().as_path().ancestors() {
            if let (Ok(target), Some(folder), Some(name)) =
                (fs::read_link(link), link.parent(), link.file_name())
                && self.visible.links.insert(real(folder).join(name), target.clone()).is_none()
            {
                self.resolve(&folder.join(target));
            }
        }
        Some(found)
    }
}

/// The entries of `shared_paths`.
pub(super) fn listed(scenario: &Scenario) -> impl Iterator<Item = PathBuf> {
    scenario.shared_paths.iter().map(|path| filled(path).into())
}

/// The text that the nodes see in place of the machine's `/etc/hosts`.
pub(super) fn hosts(scenario: &Scenario, address_of: impl Fn(NodeIndex) -> Ipv4Addr) -> String {
    let nodes = scenario
        .nodes
        .iter()
        .enumerate()
        .map(|(index, node)| format!("{} {}\n", address_of(index), node.name));
    nodes.fold("127.0.0.1 localhost\n::1 localhost\n".to_owned(), |text, line| text + &line)
}

/// Says which entry of `shared_paths` this machine does not have, if there is one.
pub(super) fn missing(scenario: &Scenario) -> Option<String> {
    scenario.shared_paths.iter().find_map(|template| {
        for piece in &template.0 {
            if let Piece::Variable(name) = piece
                && env::var_os(name).is_none()
            {
                return Some(format!("`shared_paths` needs the environment variable `{name}`; set it"));
            }
        }
        let path = filled(template);
        let error = fs::metadata(&path).err()?;
        Some(format!(
            "`{}` of `shared_paths` cannot be shared: {error}; create it before the run",
            name_text(&path)
        ))
    })
}

/// A note for the report, if the project keeps the nodes from having a folder of their own.
pub(super) fn note() -> Option<String> {
    let root = [TMP, RUN].into_iter().find(|root| real(root) == project())?;
    Some(format!(
        "the nodes share the machine's `{root}`, which is the project; give the project a folder of its own"
    ))
}

fn listing(mut items: Vec<String>) -> Option<String> {
    if items.len() > NOTED_MAX {
        let more = items.split_off(NOTED_MAX).len();
        items.push(format!("and {more} more"));
    }
    (!items.is_empty()).then(|| items.join(", "))
}

pub(super) fn project() -> PathBuf {
    real(Path::new(".").join(files::project()))
}

fn listed_in(variable: &str) -> Vec<PathBuf> {
    env::split_paths(&env::var_os(variable).unwrap_or_default()).filter(|path| path.is_absolute()).collect()
}

/// The text with the placeholders that are known before the run. Each other one ends a path.
fn filled(template: &Template) -> String {
    let text = |piece: &Piece| match piece {
        Piece::Text(text) => text.clone(),
        Piece::Project => project().to_string_lossy().into_owned(),
        Piece::Variable(name) => env::var(name).unwrap_or_default(),
        // The letter keeps what follows from looking like an absolute path.
        _ => " x".to_owned(),
    };
    template.0.iter().map(text).collect()
}

/// The absolute paths in a text, also directly behind an option as in `-I/tmp/include`.
fn paths_in(text: &str) -> impl Iterator<Item = &Path> {
    let words = text.split(|letter: char| letter.is_whitespace() || SEPARATORS.contains(letter));
    let words = words
        .map(|word| word.strip_prefix('-').map_or(word, |rest| rest.trim_start_matches(char::is_alphabetic)));
    // A whole argument may be a path with spaces.
    words.chain([text]).map(Path::new).filter(|path| path.is_absolute())
}

/// The folders that a command makes with `mkdir`. The file does not expect those to come from the machine.
fn created_by(command: &CommandLine) -> Vec<PathBuf> {
    let script = command.arguments.iter().map(filled).collect::<Vec<_>>().join(" ");
    let arguments = script.split([';', '&', '|', '\n']).filter_map(|part| Some(part.split_once("mkdir ")?.1));
    // What is left of `/tmp/out/{{name}}` is only the folder above the new one.
    let whole: Vec<String> = arguments.map(|text| text.replace("/ x", "/x")).collect();
    whole.iter().flat_map(|text| paths_in(text)).map(real).collect()
}

/// Whether this is a Unix socket, or a folder with one.
fn has_socket(path: &Path) -> bool {
    let entries = fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.file_type());
    entries.chain([fs::metadata(path).map(|it| it.file_type())]).flatten().any(|kind| kind.is_socket())
}
