//! Makes an image of the host's programs, as `docker save` would write it.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use ring::digest::{SHA256, digest};
use serde_json::{Value, json};
use tar::{Builder, EntryType, Header};

/// The user `app` of [`SavedImage::with_shell`].
const APP: u64 = 999;
const TOOLS: [&str; 10] = ["cat", "chown", "id", "ls", "mkdir", "setpriv", "sh", "sleep", "stat", "sync"];

/// An image with one layer.
pub(crate) struct SavedImage(Builder<Vec<u8>>);

impl SavedImage {
    pub(crate) fn empty() -> Self {
        Self(Builder::new(Vec::new()))
    }

    /// With a shell and a few tools. The user `app` owns `/data`, which has the file `seed`.
    pub(crate) fn with_shell() -> Self {
        let tools = TOOLS.map(|tool| format!("/bin/{tool}"));
        let listed = Command::new("ldd").args(&tools).output().expect("ldd runs").stdout;
        let listed = String::from_utf8_lossy(&listed);
        let files =
            listed.split_whitespace().map(|word| word.trim_end_matches(':')).filter(|it| it.starts_with('/'));

        let mut image = Self::empty();
        for file in BTreeSet::from_iter(files) {
            image = image.file(file, fs::read(file).expect("a file of the host"));
        }
        image.add("data", EntryType::Directory, APP, b"");
        image.add("data/seed", EntryType::Regular, APP, b"seed\n");
        image
            .file("/etc/passwd", "root:x:0:0::/root:/bin/sh\napp:x:999:999::/data:/bin/sh\n")
            .file("/etc/group", "root:x:0:\napp:x:999:\nstaff:x:50:app\n")
    }

    /// Adds an executable file of root.
    pub(crate) fn file(mut self, path: &str, content: impl AsRef<[u8]>) -> Self {
        self.add(path.trim_start_matches('/'), EntryType::Regular, 0, content.as_ref());
        self
    }

    /// Writes the archive, in which the image has the tag `app:latest` and these settings.
    pub(crate) fn save(self, settings: &Value, path: &Path) {
        let layer = self.0.into_inner().expect("memory can be written");
        let checksum =
            digest(&SHA256, &layer).as_ref().iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>();
        let layers = json!({ "diff_ids": [format!("sha256:{}", checksum.concat())] });
        let configuration =
            json!({ "architecture": "amd64", "os": "linux", "config": settings, "rootfs": layers });
        let manifest =
            json!([{ "Config": "config.json", "RepoTags": ["app:latest"], "Layers": ["layer.tar"] }]);

        let archive = Self::empty().file("layer.tar", layer).file("config.json", configuration.to_string());
        let archive = archive.file("manifest.json", manifest.to_string()).0.into_inner();
        fs::write(path, archive.expect("memory can be written")).expect("the archive is written");
    }

    fn add(&mut self, path: &str, kind: EntryType, owner: u64, content: &[u8]) {
        let mut header = Header::new_gnu();
        header.set_entry_type(kind);
        header.set_mode(0o755);
        header.set_uid(owner);
        header.set_gid(owner);
        header.set_mtime(1_700_000_000);
        header.set_size(content.len() as u64);
        self.0.append_data(&mut header, path, content).expect("memory can be written");
    }
}
