//! The labels of containers, networks and volumes, and their removal by those labels.

use std::collections::BTreeSet;
use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::path::PathBuf;

use regatta::attach::state_dir;

use super::engine::{Engine, each, patiently};
use super::error::DockerError;
use super::owner::Owner;

const RUN: &str = "regatta.run";
const OWNER: &str = "regatta.owner";
/// The label of the containers of a run with `--keep`.
pub(super) const KEEP: &str = "regatta.keep";

/// What every object of a run is labelled with.
pub(super) struct Labels {
    /// A random id.
    pub(super) run: String,
    owner: Owner,
}

impl Labels {
    pub(super) fn new() -> Self {
        Self { run: format!("{:010x}", RandomState::new().hash_one(()) >> 24), owner: Owner::this() }
    }

    /// The name of the run's network and volumes, with which those of its containers begin.
    pub(super) fn name(&self) -> String {
        format!("regatta-{}", self.run)
    }

    /// Both labels, each as `key=value`.
    pub(super) fn pairs(&self) -> [String; 2] {
        [format!("{RUN}={}", self.run), format!("{OWNER}={}", self.owner)]
    }

    /// The option that keeps them out of an image. Its containers would inherit them, and be taken for leftovers.
    pub(super) fn cleared() -> String {
        format!("--change=LABEL {RUN}=\"\" {OWNER}=\"\"")
    }

    /// Both labels as options of a command that creates something.
    pub(super) fn options(&self) -> [String; 2] {
        self.pairs().map(|pair| format!("--label={pair}"))
    }
}

/// A kind of object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Container,
    Network,
    Volume,
}

/// An object that a run has made.
struct Object {
    name: String,
    run: String,
    /// Absent if another version of the harness has written it in another way.
    owner: Option<Owner>,
    is_kept: bool,
}

impl Kind {
    /// The objects that have this label, `key` or `key=value`.
    fn list(self, engine: &Engine, label: &str) -> Result<Vec<Object>, DockerError> {
        let (list, name) = match self {
            Self::Container => (["ps", "--all"], "Names"),
            Self::Network => (["network", "ls"], "Name"),
            Self::Volume => (["volume", "ls"], "Name"),
        };
        let labels = [RUN, OWNER, KEEP].map(|key| format!(" {{{{.Label \"{key}\"}}}}")).concat();
        let format = format!("--format={{{{.{name}}}}}{labels}");
        let listed = engine.run(&[list[0], list[1], &format!("--filter=label={label}"), &format])?;

        let object = |line: &str| {
            let mut words = line.split(' ');
            Some(Object {
                name: words.next()?.to_owned(),
                run: words.next()?.to_owned(),
                owner: words.next().and_then(Owner::parse),
                is_kept: words.next() == Some("true"),
            })
        };
        Ok(listed.lines().filter_map(object).collect())
    }

    fn remove(self, engine: &Engine, names: &[&str]) -> Result<(), DockerError> {
        let remove: &[&str] = match self {
            Self::Container => &["rm", "--force", "--volumes"],
            Self::Network => &["network", "rm"],
            Self::Volume => &["volume", "rm"],
        };
        if !names.is_empty() {
            engine.run(&[remove, names].concat())?;
        }
        Ok(())
    }

    /// Removes the objects of a run, except those with these names.
    pub(super) fn remove_of(
        self,
        engine: &Engine,
        labels: &Labels,
        except: &[String],
    ) -> Result<(), DockerError> {
        patiently(|| {
            let all = self.list(engine, &labels.pairs()[0])?;
            let names = all.iter().filter(|object| !except.contains(&object.name));
            self.remove(engine, &names.map(|object| object.name.as_str()).collect::<Vec<_>>())
        })
    }
}

/// Removes what runs have left whose owner is dead, unless they still have kept containers. What cannot be removed now, perhaps
/// because another run does the same, is left to the next run.
pub(super) fn sweep(engines: &[&Engine], labels: &Labels) {
    let kinds = [Kind::Container, Kind::Network, Kind::Volume];
    let places = kinds.into_iter().flat_map(|kind| engines.iter().map(move |engine| (kind, *engine)));
    let found = each(places, |(kind, engine)| (kind, engine, kind.list(engine, OWNER).unwrap_or_default()));

    let objects = found.iter().flat_map(|(.., objects)| objects);
    let kept: BTreeSet<&str> =
        objects.filter(|object| object.is_kept).map(|object| object.run.as_str()).collect();
    let is_left = |object: &&Object| {
        !kept.contains(object.run.as_str())
            && object.owner.as_ref().is_some_and(|it| labels.owner.knows_dead(it))
    };

    for (kind, engine, objects) in &found {
        let left: Vec<&Object> = objects.iter().filter(is_left).collect();
        let removed =
            kind.remove(engine, &left.iter().map(|object| object.name.as_str()).collect::<Vec<_>>());
        if removed.is_ok() && *kind == Kind::Network {
            for folder in left.iter().filter_map(|object| operators_folder(&object.run).ok()) {
                let _not_kept = fs::remove_dir_all(folder);
            }
        }
    }
}

/// The folder for the identities that attach to the kept nodes of a run.
pub(super) fn operators_folder(run: &str) -> io::Result<PathBuf> {
    // Anyone who can use the engine can write a label.
    if run.is_empty() || !run.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    Ok(state_dir()?.join("kept").join(run))
}
