//! Paths where no shell has expanded them: in a file, at a prompt, or behind `--option=`.

use std::path::{Path, PathBuf};

/// The path with the home folder in place of a leading `~`.
///
/// # Errors
/// The path begins with `~`, and the user has no home folder.
pub fn expand_home(path: impl AsRef<Path>) -> Result<PathBuf, String> {
    expand(path.as_ref(), std::env::home_dir())
}

fn expand(path: &Path, home: Option<PathBuf>) -> Result<PathBuf, String> {
    let Ok(below) = path.strip_prefix("~") else { return Ok(path.to_owned()) };

    let home =
        home.ok_or("`~` cannot be expanded without a home folder: set HOME, or write the whole path")?;
    Ok(home.join(below))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_leading_tilde_is_the_home_folder() {
        let expanded = |path| expand(Path::new(path), Some("/home/a".into())).expect("there is a home");
        assert_eq!(expanded("~/certs"), Path::new("/home/a/certs"));
        assert_eq!(expanded("~"), Path::new("/home/a"));
        for unchanged in ["./~/certs", "certs/~", "~certs", "/certs"] {
            assert_eq!(expanded(unchanged), Path::new(unchanged));
        }
    }

    #[test]
    fn without_a_home_folder_the_tilde_is_named() {
        assert!(expand(Path::new("~/certs"), None).expect_err("no home").contains("`~`"));
        assert!(expand(Path::new("certs"), None).is_ok());
    }
}
