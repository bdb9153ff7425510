//! `regatta ca status`.

use std::path::Path;
use std::time::{Duration, SystemTime};

use clap::Args;
use regatta::Identity;
use regatta::cluster::{
    CaDirectory, CertificateError, IdentityError, IssuedCertificate, PeerCertificate, Role,
};
use regatta_console::output::Output;
use regatta_console::program;

use super::error::Error;
use super::running::{self, Running};
use super::{rotate, text};

/// How long before its end a CA needs attention.
const CA_EXPIRES_SOON: Duration = Duration::from_secs(90 * 24 * 60 * 60);

/// List all certificates and when they expire.
#[derive(Debug, Args)]
#[command(after_help = "The exit code is 1 if the CA or a certificate needs attention.")]
pub(super) struct Status {
    /// Show the certificates that the cluster of this running node uses, and whether they are up to date.
    #[arg(long, value_name = "HOST:PORT")]
    connect: Vec<String>,
}

const OUT_OF_DATE: &str = "its folder is out of date: run `regatta ca renew`";
const DAMAGED: &str = "its folder is damaged: run `regatta ca renew`";
const UNRECORDED: &str = "is missing from issued.txt: restore that file, or run `regatta ca issue`";
const EXPIRED: &str = "expired: run `regatta ca renew`";

/// The state of a holder: `Err` if it needs attention.
type State = Result<&'static str, &'static str>;

impl Status {
    pub(super) fn run(&self, dir: &Path, out: &mut Output<'_>) -> Result<(), Error> {
        let mut running = None;
        if !self.connect.is_empty() {
            let operator = CaDirectory::open(dir)?.temporary_operator()?;
            running = Some(running::ask(&self.connect, &operator)?);
        }
        let ca = CaDirectory::open(dir)?;
        writeln!(
            out,
            "The CA of cluster \"{}\" is valid until {}.",
            ca.ca().cluster(),
            text::when(ca.ca().not_after())
        );
        check_revocations(&ca, out)?;

        let mut attention = Vec::from_iter(warn_of_expiry(&ca, out).then(|| "the CA".to_owned()));
        if let Some(step) = ca.rotation() {
            writeln!(out, "A rotation is in progress; `{} ca rotate` continues it.", program::name());
            writeln!(out, "{}", rotate::describe(step));
        }
        let mut all = Vec::new();
        for holder in ca.holders() {
            let found = inspect(&ca, &holder, running.as_mut().filter(|_| holder.role == Role::Node));
            all.push((holder.role, holder.name, found));
        }
        for certificate in ca.unrecorded() {
            let Some(name) = certificate.name.clone() else { continue };
            // It was issued here, so it is not listed again below.
            if let Some(running) = &mut running {
                running.remove(&name);
            }
            all.push((certificate.role, name, (Some(certificate), Err(UNRECORDED))));
        }
        for (name, member) in running.into_iter().flatten() {
            all.push((
                Role::Node,
                name,
                (Some(member.certificate), Err("is a member, but was not issued here")),
            ));
        }
        all.sort_by_key(|(role, ..)| *role);
        let mut rows = vec![["NAME", "ROLE", "SERIAL", "VALID UNTIL", "STATE"].map(str::to_owned)];
        for (role, name, (certificate, state)) in all {
            attention.extend(state.is_err().then(|| name.to_string()));
            let shown =
                certificate.map(|found| (format!("{:.8}", found.serial), text::when(found.not_after)));
            let ((serial, until), Ok(state) | Err(state)) = (shown.unwrap_or_default(), state);
            rows.push([name.to_string(), role.to_string(), serial, until, program::with_own_name(state)]);
        }
        writeln!(out);
        text::table(&rows, out);
        // A node shows only a digest of its revocations, which does not tell whose are later.
        if !self.connect.is_empty() && !attention.is_empty() {
            writeln!(out);
            writeln!(
                out,
                "If this directory was restored from a backup, it may lack revocations that the nodes have."
            );
            writeln!(out, "Revoke those names again before you renew or copy anything.");
        }
        if attention.is_empty() { Ok(()) } else { Err(Error::Attention(attention)) }
    }
}

/// Fails if the record has lost a revocation. The holders' states would then be wrong, and their remedies refused.
fn check_revocations(ca: &CaDirectory, out: &mut Output<'_>) -> Result<(), Error> {
    let Err(lost) = ca.check_revocations() else { return Ok(()) };

    let mut removed = ca.holders();
    removed.retain(|holder| holder.revoked_at.is_none() && !ca.folder(holder).exists());
    if !removed.is_empty() {
        let names = text::list(removed.iter().map(|holder| &holder.name));
        writeln!(out, "These names have no folder, so they were probably revoked: {names}");
    }
    Err(lost.into())
}

/// The certificate that a holder uses, and its state. Takes the holder out of `running`.
fn inspect(
    ca: &CaDirectory,
    holder: &IssuedCertificate,
    running: Option<&mut Running>,
) -> (Option<PeerCertificate>, State) {
    let answer = running.map(|running| running.remove(&holder.name));
    if holder.revoked_at.is_some() {
        return match answer.flatten() {
            Some(member) => {
                (Some(member.certificate), Err("is revoked, but has a certificate that was not issued here"))
            }
            None => (None, Ok("revoked")),
        };
    }
    let identity = match Identity::load(ca.folder(holder)) {
        Ok(identity) => identity,
        Err(IdentityError::OlderRevocationList { .. }) => return (None, Err(OUT_OF_DATE)),
        Err(_) => return (None, Err(DAMAGED)),
    };
    let files = identity.summary();
    if let Err(problem) = check_folder(ca, holder, &identity) {
        return (Some(answer.flatten().unwrap_or(files).certificate), Err(problem));
    }
    if let Some(difference) = answer.as_ref().and_then(|answer| running::difference(answer.as_ref(), &files))
    {
        return (answer.flatten().map(|member| member.certificate), Err(difference));
    }
    let state = match files.certificate.not_after.duration_since(SystemTime::now()) {
        Err(_) => Err(EXPIRED),
        Ok(left) if left < holder.valid_for / 4 => Err("expires soon: run `regatta ca renew`"),
        Ok(_) if answer.is_some() => Ok("up to date"),
        Ok(_) => Ok("valid"),
    };
    (Some(files.certificate), state)
}

/// Checks that an up-to-date peer accepts the identity in a holder's folder, and that this is up to date itself.
fn check_folder(
    ca: &CaDirectory,
    holder: &IssuedCertificate,
    identity: &Identity,
) -> Result<(), &'static str> {
    let current = ca.with_current_trust(identity).map_err(|_| DAMAGED)?;
    match current.verify(SystemTime::now()) {
        Err(CertificateError::Expired { .. }) => Err(EXPIRED),
        Err(CertificateError::NotYetValid { .. }) => {
            Err("not valid yet: check this machine's clock, then run `regatta ca renew`")
        }
        Err(_) => Err("peers refuse it: run `regatta ca renew`"),
        Ok(())
            if identity.certificate().serial != holder.serial || identity.summary() != current.summary() =>
        {
            Err(OUT_OF_DATE)
        }
        Ok(()) => Ok(()),
    }
}

/// Warns if the CA has expired or will soon, and returns whether it has warned.
pub(super) fn warn_of_expiry(ca: &CaDirectory, out: &mut Output<'_>) -> bool {
    let is_soon = ca.ca().not_after() < SystemTime::now() + CA_EXPIRES_SOON;
    if is_soon {
        writeln!(
            out,
            "warning: all certificates end with the CA at {}; run `{} ca rotate`",
            text::when(ca.ca().not_after()),
            program::name()
        );
    }
    is_soon
}
