//! Where a user's crate gets Regatta from, for `new` and `init`.

use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;

#[derive(Debug, Args)]
pub(super) struct SourceArgs {
    /// Depend on Regatta in this git repository.
    #[arg(long, value_name = "URL", value_parser = url)]
    git: Option<String>,
    /// Depend on Regatta in this clone.
    #[arg(long, value_name = "FOLDER", conflicts_with = "git", value_parser = regatta_console::arguments::path())]
    path: Option<PathBuf>,
}

impl SourceArgs {
    pub(super) const fn is_given(&self) -> bool {
        self.git.is_some() || self.path.is_some()
    }

    /// The source that the options name, or else that of this command.
    pub(super) fn source(&self) -> Result<Source, String> {
        match (&self.git, &self.path) {
            (Some(url), _) => Ok(Source::Git { url: url.clone(), revision: None }),
            (None, Some(path)) => Source::clone_at(path),
            (None, None) => Source::of_this_command(),
        }
    }
}

#[derive(Debug, PartialEq)]
pub(super) enum Source {
    Git {
        url: String,
        revision: Option<String>,
    },
    /// The absolute path of a clone.
    Clone(String),
    /// crates.io or its mirror, with the version of this command.
    Registry,
}

impl Source {
    fn clone_at(path: &Path) -> Result<Self, String> {
        let shown = regatta_text::name_text(path);
        let folder = fs::canonicalize(path).map_err(|error| format!("{shown}: {error}"))?;
        if !folder.join("runtime/entities/Cargo.toml").is_file() {
            return Err(format!("{shown} is not the root of a clone of Regatta with `runtime/entities`"));
        }

        let text = folder.to_str().filter(|text| is_one_line(text));
        Ok(Self::Clone(
            text.ok_or(format!("the path of {shown} is not one line of UTF-8; use --git"))?.to_owned(),
        ))
    }

    /// The registry, if this program was built from a package. Otherwise the repository that `cargo install` has noted for it,
    /// or the folder in which it was built.
    fn of_this_command() -> Result<Self, String> {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR"));
        if is_unpacked(folder) {
            return Ok(Self::Registry);
        }

        let program = std::env::current_exe().ok();
        let list = program
            .and_then(|program| fs::read_to_string(program.parent()?.with_file_name(".crates.toml")).ok());
        let built_in = folder.join("../..");

        let source = list.as_deref().and_then(Self::installed).or_else(|| Self::clone_at(&built_in).ok());
        source.ok_or_else(|| {
            "the source that this command was built from is gone; give --git URL or --path FOLDER".to_owned()
        })
    }

    /// Reads a line such as `"regatta-cli 0.1.0 (git+URL?branch=main#COMMIT)" = ["regatta"]`.
    fn installed(list: &str) -> Option<Self> {
        let entry = list.lines().find_map(|line| line.strip_prefix("\"regatta-cli "))?;
        let (place, _) = entry.split_once(" (git+")?.1.rsplit_once(")\"")?;
        let (url, commit) = place.rsplit_once('#')?;
        let url = url.split_once('?').map_or(url, |(url, _)| url);
        Some(Self::Git { url: url.to_owned(), revision: Some(commit.to_owned()) })
    }

    /// Replaces `{{install}}` and `{{install-ctl}}` with the arguments of `cargo install` for `regatta` and `regatta-ctl`, and
    /// the folder of a crate in braces with its source.
    pub(super) fn fill(&self, template: &str) -> String {
        let mut parts = template.split("{{");
        let first = parts.next().unwrap_or_default().to_owned();
        parts.fold(first, |text, part| match part.split_once("}}") {
            Some(("install", rest)) => text + &self.install("regatta-cli", "harness/cli") + rest,
            Some(("install-ctl", rest)) => text + &self.install("regatta-ctl", "runtime/ctl") + rest,
            Some((folder, rest)) => text + &self.dependency(folder) + rest,
            None => text + "{{" + part,
        })
    }

    pub(super) fn lock_file(&self) -> Option<Vec<u8>> {
        let Self::Clone(root) = self else { return None };
        fs::read(Path::new(root).join("Cargo.lock")).ok()
    }

    /// The keys of a dependency on the crate in this folder of Regatta.
    pub(super) fn dependency(&self, folder: &str) -> String {
        let quoted = toml_string;
        match self {
            Self::Git { url, revision: None } => format!("git = {}", quoted(url)),
            Self::Git { url, revision: Some(revision) } => {
                format!("git = {}, rev = {}", quoted(url), quoted(revision))
            }
            Self::Clone(root) => format!("path = {}", quoted(&format!("{root}/{folder}"))),
            Self::Registry => format!("version = {}", quoted(VERSION)),
        }
    }

    fn install(&self, package: &str, folder: &str) -> String {
        let quoted = |text: &str| format!("'{}'", text.replace('\'', r"'\''"));
        match self {
            Self::Git { url, revision: None } => format!("--git {} {package}", quoted(url)),
            Self::Git { url, revision: Some(revision) } => {
                format!("--git {} --rev {} {package}", quoted(url), quoted(revision))
            }
            Self::Clone(root) => format!("--path {}", quoted(&format!("{root}/{folder}"))),
            Self::Registry => format!("{package}@{VERSION}"),
        }
    }
}

fn url(text: &str) -> Result<String, String> {
    if text.split_once("://").is_some_and(|(scheme, place)| !scheme.is_empty() && !place.is_empty())
        && is_one_line(text)
    {
        Ok(text.to_owned())
    } else {
        Err("Cargo needs a URL, such as https://HOST/PATH, ssh://git@HOST/PATH or file:///PATH".to_owned())
    }
}

/// Without control characters, a string of JSON is one of TOML.
pub(super) fn toml_string(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

fn is_one_line(text: &str) -> bool {
    !text.contains(char::is_control)
}

/// Cargo unpacks a package into a folder with its name. The folder need not exist any more.
fn is_unpacked(folder: &Path) -> bool {
    folder.file_name().is_some_and(|name| name.to_string_lossy().starts_with(env!("CARGO_PKG_NAME")))
}

const VERSION: &str = env!("CARGO_PKG_VERSION");

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_of_installed_crates_names_the_repository_and_the_commit() {
        let list = |source| {
            format!(
                "[v1]\n\"other 1.0.0 (git+file:///o#1)\" = [\"o\"]\n\"regatta-cli 0.1.0 ({source})\" = [\"regatta\"]\n"
            )
        };
        let git = Source::Git { url: "file:///r".to_owned(), revision: Some("abc".to_owned()) };
        assert_eq!(Source::installed(&list("git+file:///r#abc")).as_ref(), Some(&git));
        assert_eq!(Source::installed(&list("git+file:///r?branch=main#abc")), Some(git));
        assert_eq!(Source::installed(&list("path+file:///r/harness/cli")), None);
    }

    #[test]
    fn a_command_from_a_package_asks_for_its_own_version() {
        assert!(is_unpacked(Path::new("/cargo/registry/src/index/regatta-cli-0.1.3")));
        assert!(!is_unpacked(Path::new("/regatta-cli/harness/cli")));

        assert_eq!(Source::Registry.fill("{{runtime}}"), format!("version = \"{VERSION}\""));
        assert_eq!(Source::Registry.fill("{{install}}"), format!("regatta-cli@{VERSION}"));
    }

    #[test]
    fn a_path_stays_text_in_the_manifest_and_in_the_shell() {
        let source = Source::Clone(r#"/it's "{{x}}"\"#.to_owned());
        assert_eq!(source.fill("{ {{runtime}} }"), r#"{ path = "/it's \"{{x}}\"\\/runtime" }"#);
        assert_eq!(source.fill("{{install}}"), r#"--path '/it'\''s "{{x}}"\/harness/cli'"#);
    }
}
