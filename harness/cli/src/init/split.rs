//! `--split-main`: makes `src/main.rs` the crate's library, because a test cannot call into a program.
//!
//! The file stays the root of a crate in the same folder, so its modules, `crate::` paths and inner attributes still work.

use std::path::Path;

use super::changes::Change;
use super::package::Package;

/// The new library, and the program that calls it.
pub(super) fn main(package: &Package) -> Result<[Change; 2], String> {
    let code = super::read(package, Path::new(MAIN))?.unwrap_or_default();
    let mut lines: Vec<&str> = code.split_inclusive('\n').collect();
    let found = lines.windows(2).enumerate().find_map(|(at, pair)| {
        let attribute = pair[0].trim_end();
        let signature = pair[1].trim_start_matches("pub ").strip_prefix("async fn main()")?;
        (attribute.starts_with("#[tokio::main") && attribute.ends_with(']'))
            .then_some((at, attribute, signature))
    });
    let (at, attribute, signature) = found.ok_or_else(|| {
        format!(
            "{MAIN} has no line `#[tokio::main]` directly above `async fn main()`; move the service into a \
             `pub async fn run()` in src/lib.rs yourself, and leave out --split-main"
        )
    })?;

    let run = format!("pub async fn run(){signature}");
    lines.splice(at..at + 2, [run.as_str()]);

    // The type that `main` names may need imports, which are in the library now.
    let (output, end) = if signature.trim_start().starts_with('{') {
        ("", ";")
    } else {
        (" -> impl std::process::Termination", "")
    };
    let library = package.default_library();
    let program = format!("{attribute}\nasync fn main(){output} {{\n    {library}::run().await{end}\n}}\n");

    // The library comes first, so that the user's code is in some file at every moment.
    Ok([Change::create("src/lib.rs", lines.concat()), Change::replace(MAIN, code, program)])
}

const MAIN: &str = "src/main.rs";
