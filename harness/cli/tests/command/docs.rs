//! What the pages say about the repository is true: links resolve, the files that they name exist, their code is that of
//! the examples, and their tables list every variant.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The root of the repository, wherever below it this crate is.
fn root() -> &'static Path {
    let mut above = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    above.find(|folder| folder.join("docs/ARCHITECTURE.md").exists()).expect("a repository")
}

/// All files below a folder with this extension, build results and hidden folders left out.
fn files(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).expect("a readable folder") {
        let path = entry.expect("a readable entry").path();
        let name = path.file_name().expect("a name").to_string_lossy();
        if path.is_dir() && name != "target" && !name.starts_with('.') {
            found.extend(files(&path, extension));
        } else if path.extension().is_some_and(|of| of == extension) {
            found.push(path);
        }
    }
    found
}

/// The lines of a page that are not in a fenced block.
fn prose(page: &str) -> impl Iterator<Item = &str> + Clone {
    let mut fenced = false;
    page.lines().filter(move |line| {
        let fence = line.trim_start().starts_with("```");
        fenced ^= fence;
        !fenced && !fence
    })
}

/// The anchors of a page, as GitHub makes them from headings.
fn anchors(page: &str) -> BTreeSet<String> {
    let headings = prose(page).filter(|line| line.starts_with('#'));
    headings
        .map(|heading| {
            let text = heading.trim_start_matches('#').trim().to_lowercase();
            let kept = text.chars().filter(|one| one.is_alphanumeric() || matches!(one, ' ' | '-' | '_'));
            kept.map(|one| if one == ' ' { '-' } else { one }).collect()
        })
        .collect()
}

#[test]
fn every_link_between_pages_resolves() {
    let mut broken = Vec::new();
    for path in files(root(), "md") {
        let page = fs::read_to_string(&path).expect("a readable page");
        let links =
            prose(&page).flat_map(|line| line.split("](").skip(1).filter_map(|rest| rest.split(')').next()));
        for link in links.filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { path.clone() } else { path.with_file_name("").join(file) };
            let found = target.exists()
                && (anchor.is_empty()
                    || fs::read_to_string(&target).is_ok_and(|page| anchors(&page).contains(anchor)));
            if !found {
                broken.push(format!("{}: {link}", path.display()));
            }
        }
    }
    assert!(broken.is_empty(), "links that lead nowhere:\n{}", broken.join("\n"));
}

#[test]
fn the_paths_that_the_pages_for_contributors_name_exist() {
    let pages =
        ["ARCHITECTURE", "contributing/TESTING", "contributing/MODEL", "contributing/RELEASING", "SECURITY"];
    let text = pages.map(|page| read(&format!("docs/{page}.md"))).join("\n");

    let code = prose(&text).flat_map(|line| line.split('`').skip(1).step_by(2));
    // A command begins with its path.
    let words = code.filter_map(|code| code.split(' ').next());
    let folders = ["runtime/", "harness/", "scenarios/", "benches/", "scripts/", ".ci/"];
    let paths: Vec<_> = words.filter(|word| folders.iter().any(|folder| word.starts_with(folder))).collect();
    assert!(!paths.is_empty(), "the pages name no path");

    let exists = |path: &str| root().join(path.trim_end_matches('*')).exists();
    let missing: BTreeSet<_> = paths.into_iter().filter(|path| !exists(path)).collect();
    assert!(missing.is_empty(), "the pages name what does not exist: {missing:#?}");
}

#[test]
fn the_guides_to_a_first_finding_build_the_suite_only_in_the_profile_of_explore() {
    for page in ["TOKIO", "THREADS", "POWER-CUTS"] {
        for line in read(&format!("docs/{page}.md")).lines() {
            let builds = line.starts_with("$ cargo test") || line.starts_with("$ regatta run");
            assert!(!builds || line.contains("--profile explore"), "{page}: {line}");
        }
    }
}

#[test]
fn the_code_in_the_guides_is_that_of_their_examples() {
    quotes_its_example("docs/EXPLORE.md", "examples/own-cluster");
    quotes_its_example("docs/TOKIO.md", "examples/libraries/raft-store");
    quotes_its_example("docs/POWER-CUTS.md", "examples/libraries/embedded");
    quotes_its_example("docs/THREADS.md", "examples/threads");
    quotes_its_example("docs/PROGRAMS.md", "examples/programs");
    quotes_its_example("docs/COMPOSE.md", "examples/compose");
    quotes_its_example("docs/API.md", "examples/programs");
    quotes_its_example("docs/VERSIONS.md", "examples/two-builds");
}

fn quotes_its_example(page: &str, example: &str) {
    let unindented = |text: &str| text.lines().map(str::trim).collect::<Vec<_>>().join("\n");
    let page = read(page);

    // Such a block begins with a comment that names its file.
    let blocks = page.split("```").skip(1).step_by(2);
    let quotes = blocks.filter_map(|block| {
        block.strip_prefix("rust,ignore\n// ").or(block.strip_prefix("toml\n# "))?.split_once('\n')
    });
    let quotes: Vec<_> = quotes.collect();
    assert!(!quotes.is_empty(), "no block names its file");

    for (file, code) in quotes {
        // A quote from another example has its whole path.
        let folder = if file.starts_with("examples/") { "." } else { example };
        let source = read(&format!("{folder}/{file}"));
        assert!(unindented(&source).contains(&unindented(code)), "{file} does not contain:\n{code}");
    }
}

fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).expect("a readable file")
}

/// The variants of the one public enum of this name in the runtime, or else in its protocol engine.
fn variants(name: &str) -> BTreeSet<String> {
    let start = format!("\npub enum {name} {{\n");
    let sources =
        ["runtime/src", "runtime/proto/src"].into_iter().flat_map(|folder| files(&root().join(folder), "rs"));
    let mut sources = sources.map(|file| fs::read_to_string(file).expect("readable code"));
    let source =
        sources.find(|source| source.contains(&start)).unwrap_or_else(|| panic!("there is no enum {name}"));

    let (_, body) = source.split_once(&start).expect("it was found by this");
    let lines = body.lines().take_while(|line| *line != "}").filter_map(|line| line.strip_prefix("    "));
    lines.filter(|line| line.starts_with(char::is_uppercase)).map(identifier).collect()
}

/// `Panic` of `Panic(text)`.
fn identifier(text: &str) -> String {
    text.chars().take_while(char::is_ascii_alphanumeric).collect()
}

/// The cells of each row of the table whose first heading is `heading`.
fn table<'a>(page: &'a str, heading: &str) -> Vec<Vec<&'a str>> {
    let start = format!("| {heading} |");
    let lines = prose(page).skip_while(|line| !line.starts_with(&start)).skip(2);
    lines.map_while(|line| Some(line.strip_prefix('|')?.split('|').map(str::trim).collect())).collect()
}

/// The identifiers that a cell has in code style.
fn identifiers(cell: &str) -> impl Iterator<Item = String> {
    cell.split('`').skip(1).step_by(2).map(identifier)
}

#[test]
fn the_tables_of_the_pages_list_every_variant() {
    let page = ["docs/MESSAGES.md", "docs/CLUSTER.md", "docs/contributing/WIRE.md"].map(read).concat();
    let mut listed: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();

    for (heading, name) in [
        ("Exit reason", "ExitReason"),
        ("`OverflowPolicy`", "OverflowPolicy"),
        ("Strategy", "Strategy"),
        ("`Restart`", "Restart"),
        ("Event", "NodeChange"),
        ("Feature", "Feature"),
    ] {
        listed.insert(
            name.to_owned(),
            table(&page, heading).iter().flat_map(|row| identifiers(row[0])).collect(),
        );
    }

    for (name, listed) in listed {
        assert_eq!(listed, variants(&name), "{name} in the pages and in the code");
    }
}
