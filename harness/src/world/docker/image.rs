//! The images of a suite. They are imported, never pulled or built, and their tag is the hash of their content.

use std::fs::{self, File};
use std::path::Path;

use regatta::attach::state_dir;
use regatta_text::files;

use super::bundle::Bundle;
use super::engine::Engine;
use super::error::DockerError;
use super::leftovers::Labels;

/// The label of an image that a run has made.
const LABEL: &str = "regatta.suite";

/// The images of one suite, while a run uses them.
pub(super) struct Images {
    /// The name of all of them, without the tag.
    repository: String,
    /// Each run on this machine that uses them has a shared lock.
    in_use: File,
}

impl Images {
    /// The images of the suite that has this program.
    pub(super) fn open(program: &Path) -> Result<Self, DockerError> {
        let project = fs::canonicalize(files::project().join(".")).ok();
        let project = project.filter(|folder| folder.join("Cargo.lock").is_file());
        let suite =
            suite_name(project.as_deref(), &fs::read_link(program).unwrap_or_else(|_| program.to_owned()));

        let in_use = lock_file(&format!("images-{suite}"))?;
        in_use.lock_shared().map_err(DockerError::io("the images cannot be locked"))?;
        Ok(Self { repository: format!("regatta/{suite}"), in_use })
    }

    /// The name of the image with this program, which the engine has then.
    pub(super) fn ensure(
        &self,
        engine: &Engine,
        bundle: &Bundle,
        base: Option<&str>,
        labels: &Labels,
    ) -> Result<String, DockerError> {
        let base = base.map(|base| base_id(engine, base)).transpose()?;
        let image = format!("{}:{}", self.repository, bundle.tag(base.as_deref().unwrap_or_default()));
        let exists = || engine.run(&["images", "--quiet", &image]).map(|id| !id.is_empty());
        if exists()? {
            return Ok(image);
        }

        // A second import would take the name, and leave the first image without one.
        let importing = lock_file("import")?;
        importing.lock().map_err(DockerError::io("the import cannot be locked"))?;
        if exists()? {
            return Ok(image);
        }

        let label = format!("--change=LABEL {LABEL}={}", self.repository);
        let Some(base) = base else {
            engine.send(&["import", &label, "-", &image], &|out| bundle.write(out))?;
            return Ok(image);
        };
        // This container never runs.
        let [run, owner] = labels.options();
        let container = engine.run(&["create", "--pull=never", &run, &owner, &base, &bundle.entry[0]])?;
        let committed = engine
            .send(&["cp", "-", &format!("{container}:/")], &|out| bundle.write(out))
            .and_then(|_| engine.run(&["commit", &label, &Labels::cleared(), &container, &image]));
        engine.run(&["rm", "--volumes", &container])?;
        committed.map(|_| image)
    }

    /// Ends the use. Returns whether it was the last one: then no run starts until this value is dropped.
    pub(super) fn release(&self) -> bool {
        self.in_use.unlock().is_ok() && self.in_use.try_lock().is_ok()
    }

    /// Removes the suite's images except `latest`. The engine refuses for one that a kept container has.
    pub(super) fn retire(&self, engine: &Engine, latest: &str) {
        let filter = format!("--filter=label={LABEL}");
        let all = engine.run(&["images", &filter, "--format={{.Repository}}:{{.Tag}}", &self.repository]);
        for image in all.unwrap_or_default().lines().filter(|image| *image != latest) {
            let _in_use = engine.run(&["rmi", "--no-prune", image]);
        }
    }
}

fn base_id(engine: &Engine, base: &str) -> Result<String, DockerError> {
    engine.run(&["image", "inspect", "--format={{.Id}}", "--", base]).map_err(|error| {
        let pull = engine.text(&["pull", base]);
        DockerError::Unsupported(format!(
            "the image `{base}` is missing, and a run pulls nothing; run `{pull}`\n{error}"
        ))
    })
}

fn lock_file(name: &str) -> Result<File, DockerError> {
    let folder = state_dir().map_err(DockerError::io("there is no folder for locks"))?;
    let path = folder.join(format!("{name}.lock"));
    File::create(&path).map_err(DockerError::io(format!("`{}` cannot be created", path.display())))
}

/// The folder of the project and the name of the program, as a part of an image's name. It is the same for all builds.
fn suite_name(project: Option<&Path>, program: &Path) -> String {
    let name = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
    let text =
        format!("{} {}", project.map(name).unwrap_or_default(), name(program).trim_end_matches(" (deleted)"));

    let is_hash_of_cargo = |word: &str| word.len() == 16 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric());
    let mut words: Vec<&str> = words.filter(|word| !word.is_empty() && !is_hash_of_cargo(word)).collect();
    words.dedup();
    if words.is_empty() { "suite".to_owned() } else { words.join("-") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_builds_of_a_suite_have_one_name_that_docker_accepts() {
        let name = |project: Option<&str>, program| suite_name(project.map(Path::new), Path::new(program));
        assert_eq!(name(Some("/src/My_Shop"), "deps/scenarios-0123456789abcdef"), "my-shop-scenarios");
        assert_eq!(
            name(Some("/src/My_Shop"), "/tmp/scenarios-fedcba9876543210 (deleted)"),
            "my-shop-scenarios"
        );
        assert_eq!(name(Some("/src/regatta"), "regatta"), "regatta");
        assert_eq!(name(None, "試験"), "suite");
    }
}
