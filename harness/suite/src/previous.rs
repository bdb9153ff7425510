//! The suite at another revision, as a file that outlives this process: the suite of today replaces the process, and
//! starts nodes from that file.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::dependencies::Dependencies;
use crate::error::Error;
use crate::project::no_suite;
use crate::{Base, Choice, PROFILE, Stop, Target};

/// A suite that was built from a commit.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Previous {
    /// The first twelve digits of the commit.
    pub commit: String,
    /// Its program. It stays until four others have been built.
    pub program: PathBuf,
}

/// Builds the suite of the project around the current folder as it was at `revision`, in the working tree of the gate and
/// with the profile of the current build.
///
/// # Errors
/// There is no suite or no such revision, it does not build, or the build was interrupted.
pub fn build_previous(choice: &Choice, revision: &str, stop: &Stop) -> Result<Previous, Error> {
    let (target, own_profile) = match Target::find(choice)? {
        Some(target) => (target, None),
        None => (
            Target::command()?.ok_or_else(|| no_suite("--previous"))?,
            (!cfg!(debug_assertions)).then_some(PROFILE),
        ),
    };
    let Base { checkout, program, .. } =
        target.at(revision, choice.profile.as_deref().or(own_profile), &Dependencies::default(), stop)?;
    let commit: String = checkout.commit.chars().take(12).collect();

    // Each content has its own folder, so a run keeps its program while another one builds.
    let kept = target.gate_folder.join("previous");
    let folder = kept.join(format!("{commit}-{}", program.id()));
    fs::create_dir_all(&folder)?;
    let draft = tempfile::NamedTempFile::new_in(&folder)?.into_temp_path();
    fs::copy(&program.path, &draft)?;
    let program = folder.join(&target.name);
    draft.persist(&program).map_err(io::Error::from)?;

    remove_oldest(&kept)?;
    Ok(Previous { commit, program })
}

/// Leaves the [`KEPT_MAX`] folders below `kept` that were written last.
fn remove_oldest(kept: &Path) -> io::Result<()> {
    let entries = fs::read_dir(kept)?.flatten();
    let mut folders: Vec<_> = entries
        .filter_map(|entry| Some((Reverse(entry.metadata().ok()?.modified().ok()?), entry.path())))
        .collect();
    folders.sort_unstable();
    for (_, folder) in folders.iter().skip(KEPT_MAX) {
        let _removed_by_another_run = fs::remove_dir_all(folder);
    }
    Ok(())
}

/// How many programs are kept.
const KEPT_MAX: usize = 4;

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    #[test]
    fn the_programs_that_were_built_last_stay() {
        let kept = tempfile::tempdir().expect("a folder");
        for (name, seconds) in [("a", 5), ("b", 1), ("c", 6), ("d", 3), ("e", 2), ("f", 4)] {
            let folder = kept.path().join(name);
            fs::create_dir(&folder).expect("it is created");
            let time = UNIX_EPOCH + Duration::from_secs(seconds);
            fs::File::open(folder).and_then(|folder| folder.set_modified(time)).expect("its time is set");
        }

        remove_oldest(kept.path()).expect("the folder is readable");
        let left: String =
            "abcdef".chars().filter(|name| kept.path().join(name.to_string()).exists()).collect();
        assert_eq!(left, "acdf");
    }
}
