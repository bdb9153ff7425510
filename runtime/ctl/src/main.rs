//! The command `regatta-ctl`.

use std::io;
use std::process::ExitCode;

use clap::Parser;
use regatta_console::arguments;
use regatta_console::output::Output;
use regatta_console::verb::{AttachArgs, TopArgs};
use regatta_ctl::{AclArgs, CaArgs, SecretArgs};
use regatta_text::exit;

/// Look into running clusters, and manage their secrets, certificates and access rights.
#[derive(Debug, Parser)]
#[command(name = "regatta-ctl", version)]
enum Verb {
    Attach(AttachArgs),
    Top(TopArgs),
    Secret(SecretArgs),
    Ca(CaArgs),
    Acl(AclArgs),
}

fn main() -> ExitCode {
    let verb = match arguments::parse(std::env::args_os()) {
        Ok(verb) => verb,
        Err(code) => return code.into(),
    };

    let mut out = Output::standard(io::stdout());
    let mut err = Output::standard(io::stderr());
    let code = match verb {
        Verb::Attach(attach) => attach.run(),
        Verb::Top(top) => top.run(),
        Verb::Secret(secret) => secret.run(&mut out, &mut err),
        Verb::Ca(ca) => ca.run(&mut out, &mut err),
        Verb::Acl(acl) => acl.run(&mut out, &mut err),
    };

    if let Err(error) = out.finish() {
        writeln!(err, "error: the output cannot be written: {error}");
        return exit::INTERNAL.into();
    }
    code.into()
}
