//! Proves the key of a new certificate on an established connection.
//!
//! As in RFC 9261, the sender signs a secret that TLS derives for the session. The secret also depends on the
//! sender's side and certificate, so a proof is useless on another connection or in the other direction.

use quinn_proto::Side;
use quinn_proto::crypto::Session;
use regatta_proto::wire::control::Renewal;
use rustls::pki_types::CertificateDer;

use super::certificate::{self, CertificateError};
use super::identity::Identity;
use super::issuer::Issuer;
use super::path::INTERMEDIATES_MAX;
use super::signature;
use super::x509::X509;

const LABEL: &[u8] = b"EXPORTER-regatta-renewal";

/// The renewal that the holder of `identity` sends from `side`.
pub(super) fn prove(identity: &Identity, session: &dyn Session, side: Side) -> Renewal {
    let certificate = identity.chain()[0].to_vec();
    let intermediates = identity.roots().intermediates.iter().map(|authority| authority.to_vec()).collect();
    let signature = signature::sign(&identity.key(), &message(session, side, &certificate));
    Renewal { certificate, signature, intermediates }
}

/// The new certificate, and the intermediate CAs that are shown with it.
pub(super) fn chain(renewal: &Renewal) -> Vec<CertificateDer<'_>> {
    let all = [&renewal.certificate].into_iter().chain(&renewal.intermediates);
    all.take(1 + INTERMEDIATES_MAX).map(|certificate| certificate[..].into()).collect()
}

/// Checks that the peer at `side` has the key of the new certificate, and that this names the same holder as
/// `first`, the certificate of the handshake.
pub(super) fn verify(
    identity: &Identity,
    session: &dyn Session,
    side: Side,
    first: &CertificateDer<'_>,
    renewal: &Renewal,
) -> Result<(), CertificateError> {
    let Renewal { certificate, signature, .. } = renewal;
    let first = certificate::read(&X509::parse(first)?, Issuer::Other)?;
    identity.judge(&certificate[..].into())?.renews(&first)?;

    if !signature::is_of_holder(&X509::parse(certificate)?, &message(session, side, certificate), signature) {
        return Err(CertificateError::NotVerified("the peer has not proved that it has the key".to_owned()));
    }
    Ok(())
}

/// What is signed. The label separates it from what the same key signs in handshakes.
fn message(session: &dyn Session, side: Side, certificate: &[u8]) -> Vec<u8> {
    let mut secret = [0; 32];
    let context = [&[u8::from(side.is_server())], certificate].concat();
    session.export_keying_material(&mut secret, LABEL, &context).expect("the handshake is complete");
    [LABEL, &secret].concat()
}
