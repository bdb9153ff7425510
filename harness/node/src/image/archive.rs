//! Reads what `docker save` and `podman save` write: a tar file with `manifest.json`, and the configurations and layers that it names.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek as _, SeekFrom};
use std::path::{Component, Path, PathBuf};

use flate2::bufread::MultiGzDecoder;
use regatta_text::name_text;
use ring::digest::{SHA256, digest};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::layers::{BYTES_MAX, BYTES_MAX_TEXT, Unpacked, Unpacker};
use super::settings::or_default;
use super::{ImageError, Settings};
use crate::fault::capture::hex;

const MANIFEST: &str = "manifest.json";
/// Far more than the manifest or the configuration of any image has.
const JSON_BYTES_MAX: u64 = 16 << 20;
/// An image has at most 127 layers, with a few files each.
const MEMBERS_MAX: usize = 100_000;
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
const BUFFER_BYTES: usize = 256 << 10;

/// An archive with one or more images.
pub(super) struct Archive {
    file: File,
    members: BTreeMap<PathBuf, Member>,
}

enum Member {
    File {
        offset: u64,
        bytes: u64,
    },
    /// Docker writes a layer that occurs twice only once.
    Link(PathBuf),
}

/// An image in the manifest.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Listed {
    config: PathBuf,
    #[serde(default, deserialize_with = "or_default")]
    pub(super) repo_tags: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    layers: Vec<PathBuf>,
}

#[derive(Deserialize)]
pub(super) struct Configuration {
    architecture: String,
    os: String,
    #[serde(default, deserialize_with = "or_default")]
    pub(super) config: Settings,
    rootfs: Layers,
}

#[derive(Deserialize)]
struct Layers {
    #[serde(default, deserialize_with = "or_default")]
    diff_ids: Vec<String>,
}

impl Archive {
    /// A compressed archive is first expanded into a file without a name in the folder `scratch`.
    pub(super) fn open(mut file: File, scratch: &Path) -> Result<Self, ImageError> {
        file.rewind()?;
        if BufReader::new(&file).fill_buf()?.starts_with(&GZIP_MAGIC) {
            file.rewind()?;
            file = expand(MultiGzDecoder::new(BufReader::new(file)), scratch)?;
        }

        file.rewind()?;
        let length = file.metadata()?.len();
        let mut members = BTreeMap::new();
        for entry in tar::Archive::new(&file).entries_with_seek()?.raw(true) {
            let entry =
                entry.map_err(|error| if members.is_empty() { no_archive() } else { error.into() })?;
            let path = plain(&entry.path()?);
            let offset = entry.raw_file_position();
            let bytes = entry.size();
            if bytes > BYTES_MAX {
                return Err(ImageError::TooLarge(BYTES_MAX_TEXT));
            }
            if offset + bytes > length {
                return Err(ImageError::Damaged(format!("its archive ends within `{}`", name_text(&path))));
            }

            let link = entry.link_name()?.map(|target| plain(&path.with_file_name(&*target)));
            members.insert(path, link.map_or(Member::File { offset, bytes }, Member::Link));
            if members.len() > MEMBERS_MAX {
                return Err(no_archive());
            }
        }
        Ok(Self { file, members })
    }

    pub(super) fn images(&self) -> Result<Vec<Listed>, ImageError> {
        if !self.members.contains_key(Path::new(MANIFEST)) {
            return Err(no_archive());
        }
        self.json(MANIFEST.as_ref()).map(|(images, _)| images)
    }

    /// Also returns the image's digest.
    pub(super) fn configuration(&self, image: &Listed) -> Result<(Configuration, String), ImageError> {
        let (configuration, digest): (Configuration, String) = self.json(&image.config)?;
        // Docker names that file after its checksum.
        let named = image.config.file_stem().unwrap_or_default().to_string_lossy();
        if named.len() == digest.len() && named != digest {
            return Err(ImageError::Damaged("its configuration does not match its checksum".to_owned()));
        }

        let here = match std::env::consts::ARCH {
            "x86_64" => "amd64",
            "aarch64" => "arm64",
            other => other,
        };
        if configuration.os != "linux" || configuration.architecture != here {
            let platform = name_text(format!("{}/{}", configuration.os, configuration.architecture));
            return Err(ImageError::Foreign(format!(
                "it is built for {platform}; build or pull it with `--platform linux/{here}`"
            )));
        }
        Ok((configuration, digest))
    }

    /// Fills an empty folder with the files of an image.
    pub(super) fn unpack(
        &self,
        image: &Listed,
        of: &Configuration,
        root: &Path,
    ) -> Result<Unpacked, ImageError> {
        if image.layers.len() != of.rootfs.diff_ids.len() {
            return Err(ImageError::Damaged(
                "its manifest and its configuration list other layers".to_owned(),
            ));
        }
        let sizes = image.layers.iter().map(|layer| Ok(self.member(layer)?.limit()));
        if sizes.sum::<Result<u64, ImageError>>()? > BYTES_MAX {
            return Err(ImageError::TooLarge(BYTES_MAX_TEXT));
        }

        let mut unpacker = Unpacker::new(root);
        for (layer, checksum) in image.layers.iter().zip(&of.rootfs.diff_ids) {
            // The manifest does not say whether a layer is compressed.
            let mut bytes = BufReader::with_capacity(BUFFER_BYTES, self.member(layer)?);
            let start = bytes.fill_buf()?;
            if start.starts_with(&ZSTD_MAGIC) {
                let why = "a layer is compressed with zstd; build the image with gzip, which is the default";
                return Err(ImageError::Foreign(why.to_owned()));
            }
            if start.starts_with(&GZIP_MAGIC) {
                unpacker.add(&mut MultiGzDecoder::new(bytes), checksum)?;
            } else {
                unpacker.add(&mut bytes, checksum)?;
            }
        }
        unpacker.finish()
    }

    /// Also returns the checksum of the text.
    fn json<T: DeserializeOwned>(&self, path: &Path) -> Result<(T, String), ImageError> {
        let mut text = Vec::new();
        self.member(path)?.take(JSON_BYTES_MAX).read_to_end(&mut text)?;
        let value = serde_json::from_slice(&text).map_err(|error| {
            ImageError::Damaged(name_text(format!("`{}` is not valid: {error}", path.display())))
        })?;
        Ok((value, hex(digest(&SHA256, &text).as_ref())))
    }

    /// Only one member can be read at a time.
    fn member(&self, path: &Path) -> Result<io::Take<&File>, ImageError> {
        let found = match self.members.get(&plain(path)) {
            Some(Member::Link(target)) => self.members.get(target),
            found => found,
        };
        let Some(Member::File { offset, bytes }) = found else {
            return Err(ImageError::Damaged(format!("its archive lacks `{}`", name_text(path))));
        };
        (&self.file).seek(SeekFrom::Start(*offset))?;
        Ok((&self.file).take(*bytes))
    }
}

/// Copies member by member, so that a file of another kind or an oversized member is refused at its header.
fn expand(compressed: impl Read, scratch: &Path) -> Result<File, ImageError> {
    let mut copy = tar::Builder::new(tempfile::tempfile_in(scratch).map_err(ImageError::of_system)?);
    let mut left = BYTES_MAX;
    for (index, entry) in tar::Archive::new(compressed).entries()?.raw(true).enumerate() {
        let entry = entry.map_err(|error| if index == 0 { no_archive() } else { error.into() })?;
        left = left.checked_sub(entry.size()).ok_or(ImageError::TooLarge(BYTES_MAX_TEXT))?;
        if index >= MEMBERS_MAX {
            return Err(no_archive());
        }
        let header = entry.header().clone();
        copy.append(&header, entry)?;
    }
    Ok(copy.into_inner()?)
}

/// The path without `.` and `..`. It is only a key, and never reaches the file system.
fn plain(path: &Path) -> PathBuf {
    path.components().fold(PathBuf::new(), |mut plain, part| {
        match part {
            Component::Normal(name) => plain.push(name),
            Component::ParentDir => _ = plain.pop(),
            _ => {}
        }
        plain
    })
}

fn no_archive() -> ImageError {
    ImageError::Foreign(
        "the file is no archive of images; make one with `docker save` or `podman save`".to_owned(),
    )
}
