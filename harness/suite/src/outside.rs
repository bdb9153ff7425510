//! Path dependencies that lead out of a repository, such as `path = "../regatta/harness"`: in a second working tree of the
//! repository, they are made absolute.

use std::fs;
use std::path::{Component, Path};

use toml::{Table, Value};

use crate::error::Error;

/// Makes the paths in a manifest absolute that lead out of the repository `root`. `tree` is another working tree of it, and
/// `manifest` a file there, relative to it.
pub(crate) fn resolve(root: &Path, tree: &Path, manifest: &Path) -> Result<(), Error> {
    let file = tree.join(manifest);
    // Cargo itself reports a file that is no TOML.
    let Ok(mut table) = fs::read_to_string(&file)?.parse::<Table>() else { return Ok(()) };
    if in_table(&mut table, root, manifest.parent().unwrap_or(Path::new(""))) {
        // It may be a link to a file of the user.
        fs::remove_file(&file)?;
        fs::write(&file, table.to_string())?;
    }
    Ok(())
}

/// Whether a path in `table` or below was changed. `folder` is that of the manifest, relative to the repository.
fn in_table(table: &mut Table, root: &Path, folder: &Path) -> bool {
    let mut changed = false;
    for (key, value) in table.iter_mut() {
        changed |= match value {
            Value::String(path) if key == "path" && leads_out(&folder.join(&*path)) => {
                *path = root.join(folder).join(&*path).to_string_lossy().into_owned();
                true
            }
            Value::Table(table) => in_table(table, root, folder),
            Value::Array(values) => {
                let tables = values.iter_mut().filter_map(Value::as_table_mut);
                tables.fold(false, |changed, table| in_table(table, root, folder) | changed)
            }
            _ => false,
        };
    }
    changed
}

/// Whether a relative path passes through the parent of the folder that it starts in.
fn leads_out(path: &Path) -> bool {
    let mut depth = 0;
    path.is_relative()
        && path.components().any(|component| {
            match component {
                Component::ParentDir => depth -= 1,
                Component::Normal(_) => depth += 1,
                _ => {}
            }
            depth < 0
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_a_manifest_links_to_is_not_changed() {
        let folder = tempfile::tempdir().expect("a folder");
        let theirs = folder.path().join("theirs.toml");
        let manifest = "dependencies.x.path = \"../x\"\n";
        fs::write(&theirs, manifest).expect("written");
        std::os::unix::fs::symlink(&theirs, folder.path().join("Cargo.toml")).expect("a link");

        resolve(Path::new("/w/repo"), folder.path(), Path::new("Cargo.toml")).expect("resolved");
        assert_eq!(fs::read_to_string(theirs).expect("there"), manifest);
        assert!(
            fs::read_to_string(folder.path().join("Cargo.toml")).expect("there").contains("/w/repo/../x")
        );
    }

    #[test]
    fn only_paths_that_leave_the_repository_become_absolute() {
        let tree = tempfile::tempdir().expect("a folder");
        fs::create_dir(tree.path().join("a")).expect("a folder");
        let manifest = "[dependencies]\ninside = { path = \"../b\" }\noutside = { path = \"../../x/y\" }\n\
                        [target.'cfg(unix)'.dev-dependencies.z]\npath = \"../../z\"\n[[test]]\npath = \"t.rs\"\n";
        fs::write(tree.path().join("a/Cargo.toml"), manifest).expect("written");
        resolve(Path::new("/w/repo"), tree.path(), Path::new("a/Cargo.toml")).expect("resolved");
        let table: Table =
            fs::read_to_string(tree.path().join("a/Cargo.toml")).expect("there").parse().expect("TOML");
        let dependencies = &table["dependencies"];
        assert_eq!(dependencies["inside"]["path"].as_str(), Some("../b"));
        assert_eq!(dependencies["outside"]["path"].as_str(), Some("/w/repo/a/../../x/y"));
        let z = &table["target"]["cfg(unix)"]["dev-dependencies"]["z"];
        assert_eq!(z["path"].as_str(), Some("/w/repo/a/../../z"));
        assert_eq!(table["test"][0]["path"].as_str(), Some("t.rs"));
    }
}
