//! The image from which a program runs.

use std::path::{Component, Path, PathBuf};

use super::{CommandLine, Program, Scenario};

/// The harness provides these folders itself.
const RESERVED: [&str; 4] = ["/dev", "/proc", "/regatta", "/sys"];

/// A container image, and what the file changes of its settings. All commands of the node run in that image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Image {
    /// Its name in Docker or Podman, or the path of an archive from the folder of the project.
    pub name: String,
    /// What precedes the program's command, in place of the image's entry point. It may be empty.
    pub entrypoint: Option<CommandLine>,
    /// A user, or a user and a group with a colon between them, in place of the image's user. Each is a name or a number.
    pub user: Option<String>,
    /// The folder in which commands start, in place of the image's.
    pub workdir: Option<PathBuf>,
    /// The volumes beside the image's own.
    pub volumes: Vec<Volume>,
    /// The files and folders of the host that appear in it.
    pub mounts: Vec<Mount>,
}

/// A folder of an image that outlives a restart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Volume {
    /// Its absolute path in the image.
    pub path: PathBuf,
    /// The name under which several nodes share it.
    pub name: Option<String>,
}

/// A file or a folder of the host that appears in an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mount {
    /// Its absolute path in the image.
    pub path: PathBuf,
    /// Its path from the folder of the project.
    pub source: PathBuf,
}

impl Scenario {
    /// Each node that runs an image, with the program that names the image.
    pub fn images(&self) -> impl Iterator<Item = (&str, &Program, &Image)> {
        self.programs()
            .filter_map(|(process, program)| Some((&*process.on, program, program.image.as_ref()?)))
    }

    /// Whether it has an image, and no command that runs on the files of the host.
    #[must_use]
    pub fn has_only_images(&self) -> bool {
        let has_image = |node: &str| self.images().any(|(of, ..)| of == node);
        self.images().next().is_some() && self.processes.iter().all(|process| has_image(&process.on))
    }
}

/// Whether a file may put something at this path of an image.
#[must_use]
pub fn is_place(path: &Path) -> bool {
    let mut parts = path.components();
    parts.next() == Some(Component::RootDir)
        && parts.all(|part| matches!(part, Component::Normal(_)))
        && path.parent().is_some()
        && !RESERVED.iter().any(|reserved| path.starts_with(reserved))
}
