//! Joins the images with a scenario: what each node mounts, and what its commands start with.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use regatta_os::container::{Attached, Container, Owner, Source, resolve};
use regatta_scenario::Scenario;
use regatta_scenario::Words as _;
use regatta_scenario::model::{self, Program, StopSignal, Template};
use regatta_text::{files, name_text};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::{Image, ImageError, Images, users};
use crate::signals::signal_of;

/// What Docker gives to an image that sets no `PATH`.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const NOBODY: Owner = Owner { user: 65_534, group: 65_534 };

/// The nodes of a scenario that run an image.
#[derive(Debug, Clone, Default)]
pub struct NodeImages(BTreeMap<String, NodeImage>);

#[derive(Debug, Clone)]
pub(crate) struct NodeImage {
    name: String,
    image: Arc<Image>,
    pub(crate) container: Arc<Container>,
    pub(crate) defaults: Defaults,
}

/// What the commands of a node get from its image.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Defaults {
    pub(crate) entrypoint: Vec<String>,
    pub(crate) command: Vec<String>,
    /// Of two with one name, the later one counts.
    pub(crate) env: Vec<(String, String)>,
    pub(crate) workdir: PathBuf,
    /// Its number.
    pub(crate) stop_signal: i32,
}

/// Why a node cannot run its image. No node has started then.
#[derive(Debug, Error)]
#[error("the image `{}` of `{node}` {problem}", name_text(.name))]
pub struct Unusable {
    node: String,
    name: String,
    problem: Problem,
}

#[derive(Debug, Error)]
enum Problem {
    #[error(transparent)]
    Image(#[from] ImageError),
    #[error("has no user or group `{}`; set `user`", name_text(.0))]
    User(String),
    #[error("has no command; set `command`")]
    NoCommand,
    #[error("has the stop signal `{}`, which is not supported; set `stop_signal`", name_text(.0))]
    Signal(String),
    #[error("cannot get `{path}` of `mounts`: {1}", path = name_text(.0))]
    Mount(PathBuf, io::Error),
    #[error("has a loop of links: {0}")]
    Links(#[from] io::Error),
}

impl NodeImages {
    /// Finds the images, and checks the file against them.
    ///
    /// # Errors
    /// The first node that cannot run its image.
    pub fn of(scenario: &Scenario, images: &Images) -> Result<Self, Unusable> {
        let sees_project = scenario.templates().any(Template::uses_project);
        let nodes = scenario.images().map(|(node, program, named)| {
            let made = images.get(&named.name).map_err(Problem::from);
            let made = made.and_then(|image| NodeImage::new(node, program, named, image, sees_project));
            let unusable = |problem| Unusable { node: node.to_owned(), name: named.name.clone(), problem };
            Ok((node.to_owned(), made.map_err(unusable)?))
        });
        nodes.collect::<Result<_, _>>().map(Self)
    }

    /// The digest of each image, by its name in a message.
    pub fn digests(&self) -> impl Iterator<Item = (String, String)> {
        self.0.values().map(|it| (Self::in_message(&it.name), it.image.digest()))
    }

    /// How [`digests`](Self::digests) names an image.
    pub fn in_message(name: &str) -> String {
        format!("the image `{}`", name_text(name))
    }

    /// Says which images may be older than the user believes.
    pub fn notes(&self) -> Vec<String> {
        let remembered = self.0.values().filter(|it| it.image.is_remembered);
        let names = BTreeMap::from_iter(remembered.map(|it| (&it.name, it.image.digest())));
        let note = |(name, digest): (&String, String)| {
            format!("no engine has answered, so {} is the one in the cache, {digest}", Self::in_message(name))
        };
        names.into_iter().map(note).collect()
    }

    /// Names the nodes that `namespace` runs as another user than root, which their images ask for.
    pub fn note_on_users(&self) -> Option<String> {
        let changed = self.0.iter().filter(|(_, it)| it.container.user.owner.user == 0);
        let changed =
            Vec::from_iter(changed.map(|(node, it)| format!("`{node}` as {}", it.only_user().user)));
        (!changed.is_empty()).then(|| {
            format!(
                "`namespace` has one user for each node, and runs {} in place of root; \
                 a program that changes to a second user needs `--world sim`",
                changed.join(", ")
            )
        })
    }

    pub(crate) fn get(&self, node: &str) -> Option<&NodeImage> {
        self.0.get(node)
    }

    /// The files of the host that are copied into a container.
    pub(crate) fn copied_files(&self) -> impl Iterator<Item = &Path> {
        let attached = self.0.values().flat_map(|it| &it.container.attached);
        attached.filter_map(|it| if let Source::File(path) = &it.source { Some(&**path) } else { None })
    }
}

impl NodeImage {
    fn new(
        node: &str,
        program: &Program,
        named: &model::Image,
        image: Arc<Image>,
        sees_project: bool,
    ) -> Result<Self, Problem> {
        let root = image.root();
        let settings = &image.settings;
        let (user, home) = users::find(&root, named.user.as_ref().unwrap_or(&settings.user))
            .map_err(|name| Problem::User(name.to_owned()))?;
        let workdir = resolve(&root, named.workdir.as_deref().unwrap_or(settings.working_dir.as_ref()))?;

        let has_own_start = settings.entrypoint.len() + settings.cmd.len() > 0;
        let has_start = named.entrypoint.as_ref().map_or(has_own_start, |it| !it.arguments.is_empty());
        if !has_start && program.command.arguments.is_empty() {
            return Err(Problem::NoCommand);
        }

        let of_docker = [("PATH", PATH), ("HOME", &home), ("HOSTNAME", node)];
        let env = of_docker.into_iter().chain(settings.env.iter().filter_map(|it| it.split_once('=')));
        let defaults = Defaults {
            entrypoint: settings.entrypoint.clone(),
            command: settings.cmd.clone(),
            env: env.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            workdir: workdir.clone(),
            stop_signal: stop_signal(program, &settings.stop_signal)?,
        };
        let attached = attached(program, named, &image)?;
        let container =
            Container { image: root, owners: image.owners.clone(), user, workdir, attached, sees_project };
        Ok(Self { name: named.name.clone(), image, container: container.into(), defaults })
    }

    /// The user of the node where it can have only one, who is not root. An entry point that starts as root would become the owner
    /// of the volume, and skips that change if it already is.
    pub(crate) fn only_user(&self) -> Owner {
        let Container { user, attached, owners, .. } = &*self.container;
        let of_volumes =
            attached.iter().filter(|it| it.source == Source::Volume).map(|it| owners.of(&it.place));
        std::iter::once(user.owner).chain(of_volumes).find(|owner| owner.user != 0).unwrap_or(NOBODY)
    }
}

/// What the file puts at a place replaces a volume of the image there.
fn attached(program: &Program, named: &model::Image, image: &Image) -> Result<Vec<Attached>, Problem> {
    let of_image = image.settings.volumes().map(|path| Ok((Path::new(path), Source::Volume)));
    let volumes = named
        .volumes
        .iter()
        .map(|it| Ok((&*it.path, it.name.clone().map_or(Source::Volume, Source::SharedVolume))));
    let mounts = named.mounts.iter().map(|mount| {
        let source = files::project().join(&mount.source).canonicalize();
        let source = source.map_err(|error| Problem::Mount(mount.source.clone(), error))?;
        Ok((&*mount.path, if source.is_dir() { Source::Folder(source) } else { Source::File(source) }))
    });
    let files = program.files.iter().map(|(name, _)| Path::new(name)).filter(|path| path.is_absolute());
    let files = files.map(|path| Ok((path, Source::DataFile(path.to_owned()))));

    let mut by_place = BTreeMap::new();
    for found in of_image.chain(volumes).chain(mounts).chain(files) {
        let (path, source) = found.map_err(|problem: Problem| problem)?;
        by_place.insert(resolve(&image.root(), path)?, source);
    }
    // An image may declare any path as a volume.
    by_place.retain(|place, _| model::is_place(place));
    Ok(by_place.into_iter().map(|(place, source)| Attached { place, source }).collect())
}

/// An image names its signal as in `SIGINT`, or by its number.
fn stop_signal(program: &Program, of_image: &str) -> Result<i32, Problem> {
    let name = if of_image.is_empty() { "TERM" } else { of_image.trim_start_matches("SIG") };
    let named = program.stop_signal.or_else(|| StopSignal::from_name(name)).map(|it| signal_of(it).as_raw());
    named.or_else(|| name.parse().ok()).ok_or_else(|| Problem::Signal(of_image.to_owned()))
}
