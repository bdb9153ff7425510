//! `regatta new`: writes the crate in `template` or `template-minimal` under another name.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::Command;

use clap::Args;
use regatta_harness::internal::Terminal;
use regatta_text::{exit, name_text};

use crate::source::{Source, SourceArgs};

/// Write a crate with a sharded, durable service, its tests and its deployment.
#[derive(Debug, Args)]
#[command(args = regatta_console::verb::without_suite_options())]
#[command(after_help = "By default, the crate depends on the source that this command was built from.")]
pub(super) struct NewArgs {
    /// The name of the crate, of its new folder and of its nodes.
    #[arg(value_parser = name)]
    name: String,
    /// Write one entity with one route and one scenario, instead of a shop.
    #[arg(long)]
    minimal: bool,
    #[command(flatten)]
    source: SourceArgs,
}

/// The files of a crate. Files that Cargo or git would act on have other names in the template's folder.
struct Template {
    /// Its first block has the commands to try.
    readme: &'static str,
    /// The path and the text of each other file.
    files: &'static [(&'static str, &'static str)],
}

impl NewArgs {
    pub(super) fn run(&self, terminal: &mut Terminal<'_>) -> u8 {
        let name = &self.name;
        let source = match self.create() {
            Ok(source) => source,
            Err((code, error)) => {
                writeln!(terminal.err, "error: {error}");
                return code;
            }
        };

        writeln!(terminal.out, "Created the service `{name}`. Its first build takes some minutes.\n");
        writeln!(terminal.out, "    cd {name}");
        let commands =
            self.template().readme.split("```").nth(1).and_then(|block| block.strip_prefix("sh\n"));
        commands.unwrap_or_default().lines().for_each(|line| writeln!(terminal.out, "    {line}"));
        if let Source::Clone(root) = source {
            let root = name_text(&root);
            writeln!(
                terminal.out,
                "\nIt depends on Regatta in {root}. For CI and other machines, create it with --git URL."
            );
        }
        exit::PASS
    }

    const fn template(&self) -> &'static Template {
        if self.minimal { &MINIMAL } else { &SHOP }
    }

    fn create(&self) -> Result<Source, (u8, String)> {
        let source = self.source.source().map_err(|error| (exit::USAGE, error))?;

        let name = &self.name;
        let folder = Path::new(name);
        fs::create_dir(folder).map_err(|error| match error.kind() {
            io::ErrorKind::AlreadyExists => {
                (exit::USAGE, format!("`{name}` exists, and was left as it is; choose another name"))
            }
            _ => (exit::BAD_FILE, format!("the folder `{name}` cannot be created: {error}")),
        })?;
        if let Err(error) = write_crate(folder, name, self.template(), &source) {
            let _may_stay = fs::remove_dir_all(folder);
            return Err((exit::BAD_FILE, format!("`{name}` cannot be written: {error}")));
        }

        // As `cargo new` does. Only `gate --base` and `--previous` need it.
        let git = |arguments: &[&str]| Command::new("git").args(arguments).current_dir(folder).output();
        if git(&["rev-parse", "--git-dir"]).is_ok_and(|output| !output.status.success()) {
            let _optional = git(&["init"]);
        }
        Ok(source)
    }
}

fn write_crate(folder: &Path, name: &str, template: &Template, source: &Source) -> io::Result<()> {
    for (path, text) in template.files.iter().chain([&("README.md", template.readme)]) {
        let name = if path.ends_with(".rs") { name.replace('-', "_") } else { name.to_owned() };
        // The name first, because the source may contain that of the template.
        let text = text.replace(TEMPLATE_NAME, &name);
        // The placeholders of a scenario are for the harness.
        let text = if path.starts_with("scenarios/") { text } else { source.fill(&text) };

        let path = folder.join(path);
        fs::create_dir_all(path.parent().unwrap_or(folder))?;
        let mode = if text.starts_with("#!") { 0o777 } else { 0o666 };
        OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?.write_all(text.as_bytes())?;
    }

    // The crate starts with the versions that Regatta is tested with. Cargo drops those that it does not need.
    match source.lock_file() {
        Some(locked) => fs::write(folder.join("Cargo.lock"), locked),
        None => Ok(()),
    }
}

fn name(text: &str) -> Result<String, String> {
    let is_allowed = |character: char| matches!(character, 'a'..='z' | '0'..='9' | '-');
    let starts_with_letter = text.starts_with(|first: char| first.is_ascii_lowercase());
    if !starts_with_letter
        || !text.chars().all(is_allowed)
        || text.ends_with('-')
        || text.contains("--")
        || text.len() > 40
    {
        return Err(
            "use up to 40 lower-case letters and digits, a letter first, and single `-` between them"
                .to_owned(),
        );
    }
    if text.starts_with("regatta") || TAKEN.split_whitespace().any(|taken| taken == text) {
        return Err("Rust, Cargo, the crate or its deployment uses this name; choose another".to_owned());
    }
    Ok(text.to_owned())
}

macro_rules! template {
    ($file:literal) => {
        include_str!(concat!("../template/", $file))
    };
}

/// The name of the crate in both templates.
const TEMPLATE_NAME: &str = "shop";

const MINIMAL: Template = Template {
    readme: include_str!("../template-minimal/README.md"),
    files: &[
        ("Cargo.toml", include_str!("../template-minimal/manifest.toml")),
        (".gitignore", include_str!("../template-minimal/gitignore")),
        ("src/lib.rs", include_str!("../template-minimal/src/lib.rs")),
        ("src/main.rs", include_str!("../template-minimal/src/main.rs")),
        ("tests/scenarios.rs", include_str!("../template-minimal/tests/scenarios.rs")),
        ("scenarios/counters/crash.toml", include_str!("../template-minimal/scenarios/counters/crash.toml")),
    ],
};

const SHOP: Template = Template { readme: template!("README.md"), files: SHOP_FILES };

const SHOP_FILES: &[(&str, &str)] = &[
    ("Cargo.toml", template!("manifest.toml")),
    ("local", template!("local")),
    (".gitignore", template!("gitignore")),
    (".config/nextest.toml", template!("nextest.toml")),
    (".github/workflows/ci.yml", template!("workflow.yml")),
    ("src/cart.rs", template!("src/cart.rs")),
    ("src/lib.rs", template!("src/lib.rs")),
    ("src/main.rs", template!("src/main.rs")),
    ("src/name.rs", template!("src/name.rs")),
    ("src/order.rs", template!("src/order.rs")),
    ("src/order_list.rs", template!("src/order_list.rs")),
    ("src/page.html", template!("src/page.html")),
    ("src/stock.rs", template!("src/stock.rs")),
    ("src/telemetry.rs", template!("src/telemetry.rs")),
    ("src/wallet.rs", template!("src/wallet.rs")),
    ("src/web.rs", template!("src/web.rs")),
    ("tests/scenarios/audits.rs", template!("tests/scenarios/audits.rs")),
    ("tests/scenarios/browser.rs", template!("tests/scenarios/browser.rs")),
    ("tests/scenarios/customer.rs", template!("tests/scenarios/customer.rs")),
    ("tests/scenarios/load.rs", template!("tests/scenarios/load.rs")),
    ("tests/scenarios/main.rs", template!("tests/scenarios/main.rs")),
    ("tests/scenarios/node.rs", template!("tests/scenarios/node.rs")),
    ("tests/scenarios/page.rs", template!("tests/scenarios/page.rs")),
    ("tests/scenarios/patient.rs", template!("tests/scenarios/patient.rs")),
    ("tests/scenarios/shown.rs", template!("tests/scenarios/shown.rs")),
    ("scenarios/carts/crash.toml", template!("scenarios/carts/crash.toml")),
    ("scenarios/carts/partition.toml", template!("scenarios/carts/partition.toml")),
    ("scenarios/carts/upgrade.toml", template!("scenarios/carts/upgrade.toml")),
    ("scenarios/load/carts.toml", template!("scenarios/load/carts.toml")),
    ("scenarios/load/counts.toml", template!("scenarios/load/counts.toml")),
    ("scenarios/load/crash.toml", template!("scenarios/load/crash.toml")),
    ("scenarios/web/restarts.toml", template!("scenarios/web/restarts.toml")),
    ("scenarios/web/results.toml", template!("scenarios/web/results.toml")),
    ("scenarios/web/slow-database.toml", template!("scenarios/web/slow-database.toml")),
    ("deploy/.dockerignore", template!("deploy/dockerignore")),
    ("deploy/Dockerfile", template!("deploy/Dockerfile")),
    ("deploy/compose.yaml", template!("deploy/compose.yaml")),
    ("deploy/kubernetes.yaml", template!("deploy/kubernetes.yaml")),
];

/// Keywords, built-in crates, folders of Cargo, names in the template and its containers, and what YAML reads as no text.
const TAKEN: &str = "
    abstract as async await become box break const continue crate do dyn else enum extern false final fn for gen if impl in let
    loop macro match mod move mut override priv pub ref return self static struct super trait true try type typeof unsafe unsized
    use virtual where while yield alloc core proc-macro std test build deps examples incremental
    anyhow axum database env http linear scenarios serde serde-json thiserror tokio tracing tracing-subscriber
    audits behaviour browser cart customer item node order-list page serve service shown telemetry web
    bash kubernetes localhost sleep n no null off on y yes";
