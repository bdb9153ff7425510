//! A program with the libraries that it needs, as an archive that is the same for the same files.
//!
//! All of it is below [`ROOT`], and the program is started through its own loader. So it runs in any image, and leaves the
//! libraries of that image to the other programs there.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::process::Command;

use regatta_node::fault::capture::hex;
use ring::digest::{Context, SHA256};

use super::error::DockerError;

const ROOT: &str = "regatta";
/// The folder of a container that holds the data folders of nodes.
pub(super) const DATA: &str = "/regatta/data";
const PROGRAM: &str = "/regatta/node";
const LIBRARIES: &str = "/regatta/lib";
/// The unit of a tar archive, in bytes.
const BLOCK: usize = 512;

/// A program with its libraries.
pub(super) struct Bundle {
    /// Each file of this machine, after its path in the container.
    files: Vec<(String, PathBuf)>,
    /// The command that starts the program in the container.
    pub(super) entry: Vec<String>,
    /// The hash of the archive.
    hash: Context,
}

impl Bundle {
    pub(super) fn of(program: &Path) -> Result<Self, DockerError> {
        // `ldd` is another process, and needs the real path for libraries that are relative to the program.
        let real = fs::canonicalize(program).unwrap_or_else(|_| {
            let own = program
                .strip_prefix("/proc/self")
                .map(|rest| format!("/proc/{}/{}", std::process::id(), rest.display()));
            own.map_or_else(|_| program.to_owned(), PathBuf::from)
        });
        let listed = Command::new("ldd").arg(&real).env("LC_ALL", "C").output().map_err(|error| {
            DockerError::Unsupported(format!(
                "`ldd`, which finds the libraries of the suite, cannot be run: {error}"
            ))
        })?;

        let mut bundle = Self::with_libraries(program, &String::from_utf8_lossy(&listed.stdout))?;
        let mut hash = Hashing(Context::new(&SHA256));
        bundle.write(&mut hash).map_err(DockerError::io(format!("`{}` cannot be read", real.display())))?;
        bundle.hash = hash.0;
        Ok(bundle)
    }

    /// `listed` is the output of `ldd`. For a static program it names no file.
    fn with_libraries(program: &Path, listed: &str) -> Result<Self, DockerError> {
        let mut files = vec![(PROGRAM.to_owned(), program.to_owned())];
        let mut entry = Vec::new();
        for line in listed.lines().map(str::trim) {
            let line = line.rsplit_once(" (0x").map_or(line, |(before, _address)| before);
            let (name, path) = line.split_once(" => ").unwrap_or((line, line));
            if path == "not found" {
                return Err(DockerError::Unsupported(format!(
                    "`{}` needs `{name}`, which is not found",
                    program.display()
                )));
            }
            if !path.contains('/') {
                continue;
            }

            let inside = format!("{LIBRARIES}/{}", name.rsplit('/').next().unwrap_or(name));
            if inside.starts_with(&format!("{LIBRARIES}/ld-")) {
                entry = vec![inside.clone(), "--library-path".to_owned(), LIBRARIES.to_owned()];
            }
            files.push((inside, path.into()));
        }

        entry.push(PROGRAM.to_owned());
        Ok(Self { files, entry, hash: Context::new(&SHA256) })
    }

    /// The tag of an image with these files, on the base image with this id.
    pub(super) fn tag(&self, base: &str) -> String {
        let mut hash = self.hash.clone();
        hash.update(base.as_bytes());
        hex(&hash.finish().as_ref()[..8])
    }

    /// Writes the archive.
    pub(super) fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        // A volume takes the mode of its folder, and a base image may have another user than root.
        for (folder, mode) in [(ROOT, 0o755), (LIBRARIES, 0o755), (DATA, 0o777)] {
            out.write_all(&header(folder, mode, None)?)?;
        }
        for (inside, path) in &self.files {
            let file = File::open(path)?;
            let bytes = file.metadata()?.len();
            out.write_all(&header(inside, 0o755, Some(bytes))?)?;
            io::copy(&mut io::BufReader::with_capacity(1 << 20, file.take(bytes)), out)?;
            out.write_all(&[0; BLOCK][..(bytes.next_multiple_of(BLOCK as u64) - bytes) as usize])?;
        }
        out.write_all(&[0; 2 * BLOCK])
    }
}

/// The header of a file of this size, or of a folder, in the format ustar of POSIX. Owner and time are zero.
fn header(path: &str, mode: u32, bytes: Option<u64>) -> io::Result<[u8; BLOCK]> {
    let name = path.trim_start_matches('/');
    if name.len() >= 100 || bytes >= Some(1 << 33) {
        return Err(io::Error::other(format!("`{path}` is too large for an archive, or its name too long")));
    }

    let mut header = [0; BLOCK];
    let mut put = |at: usize, text: &str| header[at..at + text.len()].copy_from_slice(text.as_bytes());
    put(0, name);
    put(100, &format!("{mode:07o}\0{0:07o}\0{0:07o}\0{1:011o}\0{0:011o}\0", 0, bytes.unwrap_or(0)));
    // The checksum counts its own field as spaces.
    put(148, "        ");
    put(156, if bytes.is_some() { "0" } else { "5" });
    put(257, "ustar\x0000");

    let sum: u32 = header.iter().copied().map(u32::from).sum();
    header[148..155].copy_from_slice(format!("{sum:06o}\0").as_bytes());
    Ok(header)
}

struct Hashing(Context);

impl Write for Hashing {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unpacked_program_runs_with_the_libraries_of_its_archive() {
        let bundle = Bundle::of(Path::new("/bin/sh")).expect("a shell");
        let folder = tempfile::tempdir().expect("a folder");
        let archive = folder.path().join("sh.tar");
        bundle.write(&mut File::create(&archive).expect("created")).expect("written");
        assert!(
            Command::new("tar").arg("-xf").arg(archive).current_dir(&folder).status().expect("tar").success()
        );

        let root = folder.path().display();
        let entry: Vec<String> =
            bundle.entry.iter().map(|word| word.replace("/regatta", &format!("{root}/regatta"))).collect();
        let maps = "while read -r line; do echo \"$line\"; done </proc/$$/maps";
        let output = Command::new(&entry[0]).args(&entry[1..]).args(["-c", maps]).output().expect("it runs");
        let maps = String::from_utf8_lossy(&output.stdout);
        assert!(maps.contains(&format!("{root}/regatta/lib/libc.so")), "{maps}");
    }

    #[test]
    fn the_tag_changes_with_the_program_and_the_base_only() {
        let tag = |program: &str, base| Bundle::of(Path::new(program)).expect("a program").tag(base);
        assert_eq!(tag("/bin/sh", ""), tag("/bin/sh", ""));
        assert_ne!(tag("/bin/sh", ""), tag("/bin/cat", ""));
        assert_ne!(tag("/bin/sh", ""), tag("/bin/sh", "sha256:1"));
    }

    #[test]
    fn a_static_program_needs_no_loader_and_a_missing_library_is_named() {
        let bundle = |listed| Bundle::with_libraries(Path::new("suite"), listed);
        assert_eq!(bundle("\tstatically linked\n").expect("nothing is missing").entry, [PROGRAM]);
        let missing = bundle("\tlibpq.so.5 => not found\n").err().expect("it cannot run");
        assert_eq!(missing.to_string(), "`suite` needs `libpq.so.5`, which is not found");
    }
}
