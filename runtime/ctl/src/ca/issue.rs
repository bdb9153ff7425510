//! `regatta ca init` and `regatta ca issue`.

use std::path::Path;
use std::time::Duration;

use clap::Args;
use regatta::NodeName;
use regatta::cluster::{CaDirectory, DEFAULT_CLUSTER, IdentityError, IssuedCertificate, Role};
use regatta_console::output::Output;
use regatta_console::program;

use super::error::Error;
use super::text;

/// Create a CA, and certificates for its first nodes.
#[derive(Debug, Args)]
pub(super) struct Init {
    /// The names of the nodes.
    nodes: Vec<NodeName>,
    /// The name of the cluster.
    #[arg(long, value_name = "NAME", default_value = DEFAULT_CLUSTER, value_parser = text::cluster)]
    cluster: String,
    #[command(flatten)]
    lifetime: Lifetime,
}

/// Issue certificates to nodes or operators.
#[derive(Debug, Args)]
pub(super) struct Issue {
    /// Their names.
    #[arg(required = true)]
    names: Vec<NodeName>,
    /// For people and tools: they can connect as clients, but cannot be members.
    #[arg(long)]
    operator: bool,
    #[command(flatten)]
    lifetime: Lifetime,
}

#[derive(Debug, Args)]
struct Lifetime {
    /// How long these certificates and their renewals are valid.
    #[arg(long, value_name = "TIME", default_value = "24h", value_parser = text::duration)]
    valid_for: Duration,
}

impl Init {
    pub(super) fn run(&self, dir: &Path, out: &mut Output<'_>) -> Result<(), Error> {
        let ca = CaDirectory::create(dir, self.cluster.parse().map_err(IdentityError::Name)?)?;
        let (cluster, until) = (&self.cluster, text::when(ca.ca().not_after()));
        writeln!(out, "Created the CA of cluster \"{cluster}\", valid until {until}.");
        writeln!(out, "Its key is in {}. Keep it away from the nodes.\n", dir.join("ca").display());
        issue(ca, Role::Node, &self.nodes, &self.lifetime, out)
    }
}

impl Issue {
    pub(super) fn run(&self, dir: &Path, out: &mut Output<'_>) -> Result<(), Error> {
        let role = if self.operator { Role::Operator } else { Role::Node };
        issue(CaDirectory::open(dir)?, role, &self.names, &self.lifetime, out)
    }
}

fn issue(
    mut ca: CaDirectory,
    role: Role,
    names: &[NodeName],
    lifetime: &Lifetime,
    out: &mut Output<'_>,
) -> Result<(), Error> {
    let issued = ca.issue(role, names, lifetime.valid_for)?;
    if issued.is_empty() {
        writeln!(out, "Next:\n  `{} ca issue NAME...` issues certificates to nodes.", program::name());
        return Ok(());
    }
    report("Issued", &ca, &issued, out);
    let setting = match role {
        Role::Node => "the setting `identity`",
        Role::Operator => "the option `--identity`",
    };
    writeln!(out, "\nNext:\n  Give each {role} its folder, and name the folder in {setting}.");
    let renewal = match role {
        Role::Node => {
            "Keep `regatta ca renew --watch --copy COMMAND` running: an expired node is disconnected."
        }
        Role::Operator => "`regatta ca renew` keeps the folder valid, but does not copy it.",
    };
    writeln!(out, "  {}", program::with_own_name(renewal));
    Ok(())
}

/// Lists new certificates.
pub(super) fn report(heading: &str, ca: &CaDirectory, holders: &[IssuedCertificate], out: &mut Output<'_>) {
    let row = |holder: &IssuedCertificate| {
        let until = text::when(ca.ca().not_after().min(holder.issued_at + holder.valid_for));
        [holder.name.to_string(), ca.folder(holder).display().to_string(), format!("valid until {until}")]
    };
    writeln!(out, "{heading}:");
    text::table(&holders.iter().map(row).collect::<Vec<_>>(), out);
}
