//! The keys of a `[[process]]` with an `image`.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde_json::json;

use super::fields::{Fields, Given};
use super::program::Commands;
use super::schema;
use crate::model::{Image, Mount, Scenario, Volume, is_place};
use crate::tree::Entry;

/// These change the settings of an image.
const KEYS: [&str; 5] = ["entrypoint", "user", "workdir", "volumes", "mounts"];

pub(super) fn image(f: &Fields<'_>, commands: &Commands<'_>) -> Option<Image> {
    let name = f.text("image", "postgres:17").about(
        "The name of a container image, or the path in the project of an archive that ends in `.tar`, \
         `.tar.gz` or `.tgz`. A node has one image, in which all its commands run.",
    );
    let name = name.not_empty().optional();
    if name.as_ref().is_some_and(|name| name.starts_with('-')) {
        f.report("image", "the name of an image does not begin with `-`", None);
    }

    let workdir = f.value("workdir", "/app", &schema::text, |given| Some(PathBuf::from(&given.text()?.text)));
    let volumes = f.list("volumes", "/var/lib/data", &schema::text, volume);
    let image = Image {
        name: String::new(),
        entrypoint: commands
            .entrypoint(f)
            .about("Replaces the entry point of the image, and drops its command.")
            .optional(),
        user: f
            .text("user", "1000:1000")
            .about("Replaces the user of the image, as in `\"app\"` or `\"1000:1000\"`.")
            .optional(),
        workdir: workdir.about("Replaces the working folder of the image.").optional(),
        volumes: volumes
            .about(
                "The folders that outlive a restart, beside those that the image declares. With \
                 `\"name:/path\"`, nodes share the volume of that name.",
            )
            .or_default(),
        mounts: mounts(f),
    };

    for key in KEYS.into_iter().filter(|key| f.has(key) && !f.has("image")) {
        f.report(key, format!("`{key}` is a setting of an image"), "add `image`, or remove this key");
    }
    Some(Image { name: name?, ..image })
}

/// Reports a node with two images. It has only one root.
pub(super) fn check(f: &Fields<'_>, scenario: &Scenario) {
    let mut nodes = BTreeSet::new();
    if let Some((node, ..)) = scenario.images().find(|(node, ..)| !nodes.insert(*node)) {
        let help = "give each image its own node; a process without `image` runs in the image of its node";
        f.report("process", format!("two processes on `{node}` name an image"), help);
    }
}

fn volume(given: Given<'_>) -> Option<Volume> {
    let text = &given.text()?.text;
    let (name, path) = match text.split_once(':').filter(|_| !text.starts_with('/')) {
        Some((name, path)) => (Some(name), path),
        None => (None, &**text),
    };
    let is_name = |name: &str| {
        name.starts_with(|first: char| first.is_ascii_alphanumeric())
            && name.chars().all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it))
    };
    if !name.is_none_or(is_name) {
        given.report("this is no name of a volume", "a folder of the project belongs in `mounts`");
    }
    Some(Volume { path: place(given, path)?, name: name.map(str::to_owned) })
}

fn mounts(f: &Fields<'_>) -> Vec<Mount> {
    let schema = &|| json!({ "type": "object", "additionalProperties": schema::text() });
    let mounts = f.value("mounts", r#"{ "/etc/app.conf" = "app.conf" }"#, schema, |given| {
        let table = given.node.as_table().or_else(|| given.wrong_type("a table of paths"))?;
        let mount = |Entry { key, node, .. }: &Entry| {
            let given = Given { key, example: "app.conf", node, ..given };
            Some(Mount { path: place(given, key)?, source: given.text()?.text.clone().into() })
        };
        Some(table.entries.iter().filter_map(mount).collect())
    });
    mounts
        .about(
            "Files and folders of the project, by their paths in the image. Writes do not reach the project.",
        )
        .or_default()
}

fn place(given: Given<'_>, path: &str) -> Option<PathBuf> {
    if !is_place(path.as_ref()) {
        let help = "use an absolute path without `..`, and outside of /dev, /proc, /regatta and /sys";
        given.report(format!("nothing can be put at `{path}` in an image"), help);
        return None;
    }
    Some(path.into())
}
