//! `regatta secret`: makes the secret of a cluster, and issues certificates from it to operators.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use regatta::NodeName;
use regatta::cluster::{ClusterSecret, IssueOptions, Role};
use regatta_console::OwnCluster;
use regatta_console::output::Output;
use regatta_text::{exit, name_text, units};

use crate::acl::Answer;

/// Make the secret of a cluster, or issue an operator's certificate from it.
#[derive(Debug, Args)]
#[command(after_help = "Exit codes: 0 done, 64 wrong command line, 65 no usable secret or folder.")]
#[command(args = regatta_console::verb::without_suite_options())]
pub struct SecretArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Print a new secret. Give it to each node as REGATTA_SECRET.
    New,
    Issue(Issue),
}

/// Issue a certificate to an operator who should not have the secret. It is read from REGATTA_SECRET or REGATTA_SECRET_FILE.
#[derive(Debug, Args)]
struct Issue {
    /// The operator's name, as ACLs and audit logs have it.
    operator: NodeName,
    /// The new folder, for `attach --identity`.
    #[arg(value_parser = regatta_console::arguments::path())]
    folder: PathBuf,
    /// How long the certificate is valid. Only a new secret ends it sooner.
    #[arg(long, value_name = "TIME", default_value = "24h", value_parser = units::duration)]
    valid_for: Duration,
}

impl SecretArgs {
    /// Carries out the verb, and returns the exit code.
    pub fn run(&self, out: &mut Output<'_>, err: &mut Output<'_>) -> u8 {
        let answer = match &self.command {
            Command::New => new(out),
            Command::Issue(issue) => issue.run(out),
        };
        answer.unwrap_or_else(|error| {
            writeln!(err, "error: {error}");
            exit::BAD_FILE
        })
    }
}

fn new(out: &mut Output<'_>) -> Answer {
    writeln!(out, "{}", ClusterSecret::generate()?);
    Ok(exit::PASS)
}

impl Issue {
    fn run(&self, out: &mut Output<'_>) -> Answer {
        let own = OwnCluster::of_variables()
            .ok_or("set REGATTA_SECRET to the cluster's secret, or REGATTA_SECRET_FILE to its file")??;
        let options = IssueOptions { valid_for: self.valid_for, ..IssueOptions::default() };
        own.secret.issue_as(Role::Operator, self.operator.as_str(), &options)?.save(&self.folder)?;

        writeln!(out, "issued a certificate to {} in {}", self.operator, name_text(&self.folder));
        Ok(exit::PASS)
    }
}
