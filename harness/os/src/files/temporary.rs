//! The temporary folders of a run, whose names must not change its digest.

/// A new folder that is removed when it is dropped. In a simulation, the random part of its name follows from the seed.
pub fn temporary_folder() -> std::io::Result<tempfile::TempDir> {
    // Linux has ids of up to seven digits. The length of a path can change what a service allocates.
    let prefix = format!("{TEMPORARY_PREFIX}{:07}-", std::process::id());
    tempfile::Builder::new().prefix(&prefix).rand_bytes(RANDOM_CHARS).tempdir()
}

/// A text without the paths of such folders, which differ between hosts, and between two runs of one seed.
pub fn without_temporary_names(text: &str) -> String {
    fn after_name(part: &str) -> Option<&str> {
        let (process, rest) = part.split_once('-')?;
        process.parse::<u32>().ok().and(rest.get(RANDOM_CHARS..))
    }

    if !text.contains(TEMPORARY_PREFIX) {
        return text.to_owned();
    }
    let text =
        text.replace(&*std::env::temp_dir().join(TEMPORARY_PREFIX).to_string_lossy(), TEMPORARY_PREFIX);
    let mut parts = text.split(TEMPORARY_PREFIX);
    let first = parts.next();
    first.into_iter().chain(parts.map(|part| after_name(part).unwrap_or(part))).collect()
}

const TEMPORARY_PREFIX: &str = "regatta-";
const RANDOM_CHARS: usize = 6;
