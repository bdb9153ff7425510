//! Finds the image of a name. Building, pulling and logins are left to Docker and Podman.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::sync::Arc;
use std::{env, io};

use parking_lot::Mutex;
use regatta_text::{files, name_text, plural};

use super::archive::Archive;
use super::layers::{BYTES_MAX, BYTES_MAX_TEXT};
use super::store::Store;
use super::{Image, ImageError};

/// Lists archives, which are searched before the engines are asked.
const ARCHIVES_VARIABLE: &str = "REGATTA_IMAGES";
const ENGINES: [&str; 2] = ["docker", "podman"];
/// A name with such an ending is a path.
const ARCHIVE_ENDINGS: [&str; 3] = [".tar", ".tar.gz", ".tgz"];

/// The images of one command. A name stands for the same image in all its runs, even if a build replaces that image.
#[derive(Debug, Clone, Default)]
pub struct Images(Arc<Mutex<BTreeMap<String, Found>>>);

type Found = Result<Arc<Image>, ImageError>;

impl Images {
    /// The image with this name. The first call unpacks it, unless the cache has it.
    ///
    /// # Errors
    /// It cannot be found or unpacked.
    pub fn get(&self, name: &str) -> Result<Arc<Image>, ImageError> {
        self.0
            .lock()
            .entry(name.to_owned())
            .or_insert_with(|| find(&Store::open()?, name).map(Arc::new))
            .clone()
    }

    /// The folder of each image that has been found, for [another process](Self::in_folders).
    pub fn folders(&self) -> Vec<(String, OsString)> {
        let all = self.0.lock();
        all.iter()
            .filter_map(|(name, image)| Some((name.clone(), image.as_ref().ok()?.folder.clone().into())))
            .collect()
    }

    /// The images that another process has found, and still holds.
    ///
    /// # Errors
    /// A folder cannot be read.
    pub fn in_folders(folders: Vec<(String, OsString)>) -> io::Result<Self> {
        let all =
            folders.into_iter().map(|(name, folder)| Ok((name, Ok(Image::open(folder.into())?.into()))));
        Ok(Self(Arc::new(Mutex::new(all.collect::<io::Result<_>>()?))))
    }
}

fn find(store: &Store, name: &str) -> Result<Image, ImageError> {
    if ARCHIVE_ENDINGS.iter().any(|ending| name.ends_with(ending)) {
        let image = in_archive(store, &files::project().join(name), None)?;
        return Ok(image.expect("without a tag, any image is taken"));
    }

    let tag = whole_tag(name);
    let mut answers = Vec::new();
    let listed = env::var_os(ARCHIVES_VARIABLE).unwrap_or_default();
    for path in env::split_paths(&listed).filter(|path| path != Path::new("")) {
        match in_archive(store, &path, Some(&tag))? {
            Some(image) => return Ok(store.remember(&tag, &image).map(|()| image)?),
            None => answers.push(format!("`{}` lacks it", name_text(&path))),
        }
    }

    let mut has_engine = false;
    for engine in ENGINES {
        let asked = ask(Command::new(engine).args(["image", "inspect", "--format={{.Id}} {{.Size}}", name]));
        match asked {
            Ok(about) => {
                let image = in_engine(store, engine, &about)?;
                return Ok(store.remember(&tag, &image).map(|()| image)?);
            }
            Err(answer) => answers.push(format!("{engine}: {answer}")),
        }
        has_engine |= ask(Command::new(engine).arg("version")).is_ok();
    }

    // An engine that answers has the last word, because the image may have been removed on purpose.
    let remembered = store.recall(&tag).filter(|_| !has_engine);
    let mut image = remembered.ok_or_else(|| ImageError::Missing(answers.join("; ")))?;
    image.is_remembered = true;
    Ok(image)
}

/// The image with this tag, or else the only image of the archive.
pub(super) fn in_archive(store: &Store, path: &Path, tag: Option<&str>) -> Result<Option<Image>, ImageError> {
    let opened = File::open(path).and_then(|file| Ok((file.metadata()?, file)));
    let (about, file) =
        opened.map_err(|error| ImageError::Missing(format!("`{}`: {error}", name_text(path))))?;
    // A compressed archive would have to be expanded to tell its digests.
    let key =
        format!("{tag:?} {:?}", (about.dev(), about.ino(), about.len(), about.ctime(), about.ctime_nsec()));
    if let Some(image) = store.recall(&key) {
        return Ok(Some(image));
    }

    let archive = Archive::open(file, &store.folder)?;
    let all = archive.images()?;
    let listed = match (tag, &all[..]) {
        (Some(tag), all) => all.iter().find(|it| it.repo_tags.iter().any(|it| whole_tag(it) == tag)),
        (None, [only]) => Some(only),
        (None, all) => {
            return Err(ImageError::Foreign(format!(
                "the archive has {}; name one by its tag, and set {ARCHIVES_VARIABLE} to the archive",
                plural(all.len(), "image")
            )));
        }
    };
    let Some(listed) = listed else { return Ok(None) };
    let image = store.add(&archive, listed)?;
    store.remember(&key, &image)?;
    Ok(Some(image))
}

/// `about` has the engine's id for the image, which need not be its digest, and its size.
fn in_engine(store: &Store, engine: &str, about: &str) -> Result<Image, ImageError> {
    let (id, bytes) = about.split_once(' ').unwrap_or((about, ""));
    if let Some(image) = store.recall(id) {
        return Ok(image);
    }
    if bytes.parse().is_ok_and(|bytes: u64| bytes > BYTES_MAX) {
        return Err(ImageError::TooLarge(BYTES_MAX_TEXT));
    }

    let file = tempfile::tempfile_in(&store.folder)?;
    let saved = ask(Command::new(engine).args(["save", id]).stdout(file.try_clone()?));
    saved.map_err(|answer| ImageError::Missing(format!("{engine} cannot save it: {answer}")))?;
    let archive = Archive::open(file, &store.folder)?;
    let listed = archive.images()?.into_iter().next();
    let image = store
        .add(&archive, &listed.ok_or_else(|| ImageError::Missing(format!("{engine} has saved nothing")))?)?;
    store.remember(id, &image)?;
    Ok(image)
}

/// Returns the output of a command, or else the first line of its error.
fn ask(command: &mut Command) -> Result<String, String> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    match command.stdin(Stdio::null()).output() {
        Ok(Output { status, stdout, .. }) if status.success() => Ok(text(&stdout)),
        Ok(Output { stderr, .. }) => Err(name_text(text(&stderr).lines().next().unwrap_or_default())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Err("not installed".to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

/// A name without the registry that an engine assumes, and with the tag that it assumes.
fn whole_tag(name: &str) -> String {
    let name =
        ["docker.io/", "library/", "localhost/"].iter().fold(name, |name, it| name.trim_start_matches(it));
    let has_tag = name.rsplit('/').next().is_some_and(|last| last.contains(':'));
    if has_tag { name.to_owned() } else { format!("{name}:latest") }
}
