//! Decides what the nodes see of the machine's `/tmp`, `/run` and `/dev/shm`: what the run needs, and `shared_paths`.
//!
//! The run needs the project, its programs, and each path that comes from a placeholder. A path that the file spells out is the
//! node's own, so a leftover on the machine changes no run. Of all these, a node may change only `shared_paths`.

use std::collections::BTreeSet;
use std::env;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use regatta_os::NodeIndex;
use regatta_os::mounts::{RUN, SHARED_MEMORY, TMP, Visible, real};
use regatta_scenario::Scenario;
use regatta_scenario::model::{Piece, Template};
use regatta_text::{files, name_text};

/// The variables that list folders which programs use without naming them.
const VARIABLES: [&str; 3] = ["PATH", "LD_LIBRARY_PATH", "HOME"];
/// On many systems, these are links into `/run`.
const SYSTEM_FILES: [&str; 2] = ["/etc/hosts", "/etc/resolv.conf"];
/// A program in a folder with such a name has its libraries beside that folder, as in a virtual environment of Python.
const PROGRAM_FOLDERS: [&str; 3] = ["bin", "sbin", ".bin"];
/// What ends a path in an argument, a script or a configuration, beside white space.
const SEPARATORS: &str = "\"'`=:;,&|<>()[]{}@";

/// Paths of the machine. No link lies on the way to any of them.
#[derive(Clone, Default)]
pub(super) struct SharedPaths {
    pub(crate) visible: Visible,
    /// Those that the file spells out.
    spelt_out: BTreeSet<PathBuf>,
}

impl SharedPaths {
    pub(super) fn of(scenario: &Scenario, data: &Path) -> Self {
        let mut paths = Self::default();
        let needed = [data.to_owned(), project()].into_iter().chain(SYSTEM_FILES.map(PathBuf::from));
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

        scenario.templates().for_each(|template| paths.add_template(template));
        for arguments in scenario.started().filter_map(|(_, arguments)| arguments) {
            paths.spelt_out.extend(paths_in(&arguments.to_string()).map(Path::to_owned));
        }
        paths
    }

    /// Shares the folder that a path leads into.
    pub(super) fn add(&mut self, path: &Path) {
        let place = self.place_of(path);
        self.visible.shared.extend(place);
    }

    fn add_template(&mut self, template: &Template) {
        let mut spelt_out = BTreeSet::new();
        let mut values = Vec::new();
        for piece in &template.0 {
            match piece {
                Piece::Text(text) => spelt_out.extend(paths_in(text)),
                Piece::List(list) => self.add_template(&list.each),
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
                self.spelt_out.insert(path.to_owned());
            } else {
                self.add(path);
            }
        }
    }

    /// The nearest folder at or above a path that exists, if a node's own folder hides it. A file directly in `/tmp` or its like
    /// stands for itself.
    fn place_of(&mut self, path: &Path) -> Option<PathBuf> {
        let found = path.ancestors().find_map(|above| self.resolve(above))?;

        let mut upwards = found.ancestors().take_while(|it| is_hidden(it));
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
    let nodes = scenario.nodes.iter().enumerate().map(|(index, node)| {
        let names = Vec::from_iter(std::iter::once(&node.name).chain(&node.aliases).map(String::as_str));
        format!("{} {}\n", address_of(index), names.join(" "))
    });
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
#[cfg(target_os = "linux")]
pub(super) fn note() -> Option<String> {
    let root = [TMP, RUN].into_iter().find(|root| real(root) == project())?;
    Some(format!(
        "the nodes have the machine's `{root}`, read-only, because it is the project; give the project a folder of its own"
    ))
}

/// A path that the file spells out and the machine has, but that no node sees.
pub fn unseen_path(scenario: &Scenario) -> Option<PathBuf> {
    let SharedPaths { visible, spelt_out } = SharedPaths::of(scenario, &project());
    let is_unseen =
        |path: PathBuf| is_hidden(&path) && !path.ancestors().any(|it| visible.shared.contains(it));
    spelt_out.into_iter().find(|path| path.canonicalize().is_ok_and(is_unseen))
}

/// Whether a path without links lies below a folder of which each node has its own.
fn is_hidden(path: &Path) -> bool {
    [TMP, RUN, SHARED_MEMORY].map(real).iter().any(|root| path.starts_with(root) && path != root)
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
