//! Finds and verifies the path from a certificate of another issuer, over intermediate CAs, to a trusted CA.
//!
//! `webpki` verifies signatures, name constraints, and the periods of validity below the trusted CA. It reads neither
//! key usages nor the trusted CA's path length, so those are checked here.

use std::cell::Cell;
use std::time::Duration;

use rustls::pki_types::{CertificateDer, UnixTime};
use webpki::{ALL_VERIFICATION_ALGS, EndEntityCert, Error, KeyUsage, VerifiedPath, anchor_from_trusted_cert};

use super::calendar::system_time;
use super::certificate::{CertificateError, SERVER_AUTH, authority_name};
use super::x509::{Usage, X509};

/// The certificates that are read after the first one of a chain.
pub(super) const INTERMEDIATES_MAX: usize = 6;

/// Calls `judge` with each valid path from the first certificate of `chain` to one of `roots`, until it accepts one.
/// A path includes both ends.
///
/// A certificate whose own validity has not begun at `now` is verified for its first second.
pub(super) fn find<T>(
    chain: &[CertificateDer<'_>],
    roots: &[CertificateDer<'_>],
    now: i64,
    judge: impl Fn(&[X509<'_>]) -> Result<T, CertificateError>,
) -> Result<T, CertificateError> {
    let (leaf, shown) = chain.split_first().ok_or(CertificateError::Missing)?;
    let x509 = X509::parse(leaf)?;
    let time = UnixTime::since_unix_epoch(Duration::from_secs(now.max(x509.not_before).unsigned_abs()));
    let intermediates = one_of_each_name(shown);
    let anchors: Result<Vec<_>, _> = roots.iter().map(anchor_from_trusted_cert).collect();
    let anchors = anchors.expect("checked when the roots were read");

    let judge_path = |path: &VerifiedPath<'_>| {
        let root = anchors.iter().position(|anchor| std::ptr::eq(anchor, path.anchor()));
        let root = &roots[root.expect("a path ends at one of the anchors")];
        let between: Vec<_> = path.intermediate_certificates().map(webpki::Cert::der).collect();
        let mut certificates = vec![x509.clone()];
        for authority in between.iter().map(|der| &**der).chain([&**root]) {
            certificates.push(X509::parse(authority)?);
        }
        check_authorities(&certificates)?;
        judge(&certificates)
    };
    let verdict = Cell::new(None);
    let consider = |path: &VerifiedPath<'_>| {
        let judged = judge_path(path);
        let goes_on = judged.is_err();
        verdict.set(Some(judged));
        if goes_on { Err(Error::UnknownIssuer) } else { Ok(()) }
    };

    // Nodes and operators both dial.
    let usage = KeyUsage::client_auth();
    let verified = EndEntityCert::try_from(leaf).and_then(|leaf| {
        let all = ALL_VERIFICATION_ALGS;
        leaf.verify_for_usage(all, &anchors, &intermediates, time, usage, None, Some(&consider)).map(drop)
    });
    verdict.take().unwrap_or_else(|| {
        Err(explain(verified.expect_err("a path is judged before it is returned"), &x509, roots, now))
    })
}

/// The intermediate CAs to try. With several of one name, a stranger could make the search try all their orders.
fn one_of_each_name<'a>(shown: &'a [CertificateDer<'_>]) -> Vec<CertificateDer<'a>> {
    let mut names = Vec::new();
    let mut kept = Vec::new();
    for certificate in shown.iter().take(INTERMEDIATES_MAX) {
        if let Ok(x509) = X509::parse(certificate)
            && !names.contains(&x509.subject)
        {
            names.push(x509.subject);
            kept.push(CertificateDer::from(&**certificate));
        }
    }
    kept
}

/// Checks that each CA of a path may sign what is below it.
fn check_authorities(path: &[X509<'_>]) -> Result<(), CertificateError> {
    let is_server = path[0].purposes.contains(&SERVER_AUTH);
    for (below, authority) in path[1..].iter().enumerate() {
        let problem = if !authority.allows(Usage::SignCertificates) {
            "its key usage lacks keyCertSign"
        } else if authority.path_length.is_some_and(|max| below > usize::from(max)) {
            "its path length allows fewer CAs below it"
        } else if is_server && !authority.purposes.is_empty() && !authority.purposes.contains(&SERVER_AUTH) {
            "its extended key usage lacks serverAuth"
        } else {
            continue;
        };
        let name = authority_name(authority.subject);
        return Err(CertificateError::NotVerified(format!("the CA {name} may not issue it: {problem}")));
    }
    Ok(())
}

/// Why there is no path.
fn explain(error: Error, leaf: &X509<'_>, roots: &[CertificateDer<'_>], now: i64) -> CertificateError {
    let time = |time: UnixTime| system_time(time.as_secs().cast_signed());
    let now = system_time(now);
    let reason = match error {
        // A CA ends before the certificate begins.
        Error::CertExpired { not_after, .. } if time(not_after) >= now => {
            return CertificateError::NotYetValid { not_before: system_time(leaf.not_before), now };
        }
        Error::CertExpired { not_after, .. } => {
            return CertificateError::Expired { not_after: time(not_after), now };
        }
        Error::CertNotValidYet { not_before, .. } => {
            return CertificateError::NotYetValid { not_before: time(not_before), now };
        }
        Error::UnknownIssuer => {
            let roots = roots.iter().filter_map(|root| X509::parse(root).ok());
            let trusted = roots.map(|root| authority_name(root.subject)).collect();
            return CertificateError::NoPath { issuer: authority_name(leaf.issuer), trusted };
        }
        Error::InvalidSignatureForPublicKey => {
            "a signature is wrong: it is of another CA with the same name, or of an RSA key below 2,048 bits"
        }
        Error::UnsupportedSignatureAlgorithmContext(_)
        | Error::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => {
            "a signature has an unsupported algorithm, such as SHA-1"
        }
        Error::NameConstraintViolation => {
            "the name constraints of a CA exclude it; no constraint on URI names is supported"
        }
        Error::RequiredEkuNotFoundContext(_) => "an extended key usage in its chain lacks clientAuth",
        Error::EndEntityUsedAsCa => "its issuer is not a CA",
        Error::PathLenConstraintViolated => "the path length of a CA allows fewer CAs below it",
        Error::UnsupportedCriticalExtension => "a certificate of its chain has an unknown critical extension",
        other => return CertificateError::NotVerified(other.to_string()),
    };
    CertificateError::NotVerified(reason.to_owned())
}
