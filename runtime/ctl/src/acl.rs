//! `regatta acl`: checks access rights and audit logs, without a running node.

use std::error::Error;
use std::path::PathBuf;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use regatta::Name;
use regatta::cluster::{DenialReason, PeerCertificate, Right};
use regatta_console::load_acl;
use regatta_console::output::Output;
use regatta_text::diagnostic::Diagnostics;
use regatta_text::{exit, name_text};

use crate::audit::Verify;

/// Check access rights and audit logs.
#[derive(Debug, Args)]
#[command(
    after_help = "Exit codes: 0 allowed or intact, 1 denied or broken, 2 an empty log, 64 wrong command line, 65 unusable file."
)]
#[command(args = regatta_console::verb::without_suite_options())]
pub struct AclArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Check(Check),
    Verify(Verify),
}

/// Tell whether an ACL allows the holder of a certificate to do something.
#[derive(Debug, Args)]
#[command(after_help = "The command `ca show` tells whether the certificate is valid.")]
struct Check {
    /// The certificate: a PEM file, or a folder with node.pem or tls.crt.
    cert: PathBuf,
    /// What its holder wants to do.
    #[arg(value_parser = PossibleValuesParser::new(Right::all().map(Right::name)).try_map(|verb| verb.parse::<Right>()))]
    verb: Right,
    /// The name of a process, group or factory; for attach verbs, of a node.
    target: Name,
    /// The file of the ACL.
    #[arg(long, value_name = "FILE", default_value = "acl.toml", value_parser = regatta_console::arguments::path())]
    acl: PathBuf,
}

/// The exit code, or why a file cannot be used.
pub(super) type Answer = Result<u8, Box<dyn Error>>;

impl AclArgs {
    /// Carries out the verb, and returns the exit code.
    pub fn run(&self, out: &mut Output<'_>, err: &mut Output<'_>) -> u8 {
        let answer = match &self.command {
            Command::Check(check) => check.run(out),
            Command::Verify(verify) => verify.run(out),
        };
        match answer {
            Ok(code) => code,
            Err(error) => {
                match error.downcast_ref::<Diagnostics>() {
                    Some(mistakes) => err.write_lines(&mistakes.to_string()),
                    None => writeln!(err, "error: {error}"),
                }
                exit::BAD_FILE
            }
        }
    }
}

impl Check {
    fn run(&self, out: &mut Output<'_>) -> Answer {
        let (verb, target, file) = (self.verb, self.target.as_str(), name_text(&self.acl));
        let peer = PeerCertificate::load(&self.cert)?.principal();
        let decision = load_acl(&self.acl)?.check_right(&peer, verb, target);
        match decision {
            Ok(line) => {
                writeln!(out, "allowed: {peer} has `{verb}` on {target:?} by the grant at {file}:{line}");
            }
            Err(DenialReason::NoGrant) => {
                writeln!(out, "denied: no grant in {file} matches. This one would:\n");
                out.write_lines(&format!(
                    "[[grant]]\npeer   = \"{peer}\"\nverb   = \"{verb}\"\ntarget = {target:?}"
                ));
            }
            Err(_) => {
                let possible: Vec<_> =
                    Right::all().filter(|right| right.fits(&peer)).map(Right::name).collect();
                writeln!(out, "denied: no ACL can grant `{verb}` to {peer}, only {}", possible.join(", "));
            }
        }
        Ok(if decision.is_ok() { exit::PASS } else { exit::EXPECTATION_FAILED })
    }
}
