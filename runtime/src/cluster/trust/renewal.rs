//! Proves the key of a new certificate on an established connection.
//!
//! As in RFC 9261, the sender signs a secret that TLS derives for the session. The secret also depends on the
//! sender's side and certificate, so a proof is useless on another connection or in the other direction.

use quinn_proto::Side;
use quinn_proto::crypto::Session;
use regatta_proto::wire::control::Renewal;
use ring::signature::{ED25519, Ed25519KeyPair, UnparsedPublicKey};
use rustls::pki_types::CertificateDer;

use super::certificate::{self, CertificateError};
use super::identity::Identity;
use super::x509::X509;

const LABEL: &[u8] = b"EXPORTER-regatta-renewal";

/// The renewal that the holder of `identity` sends from `side`.
pub(super) fn prove(identity: &Identity, session: &dyn Session, side: Side) -> Renewal {
    let certificate = identity.chain()[0].to_vec();
    let key = Ed25519KeyPair::from_pkcs8_maybe_unchecked(identity.key().secret_der());
    let signature =
        key.expect("the profile requires an Ed25519 key").sign(&message(session, side, &certificate));
    Renewal { certificate, signature: signature.as_ref().to_vec() }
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
    let Renewal { certificate, signature } = renewal;
    let first = certificate::read(&X509::parse(first)?)?;
    identity.judge(&certificate[..].into())?.renews(&first)?;
    let key = X509::parse(certificate)?.ed25519_key().ok_or(CertificateError::KeyAlgorithm)?;
    let verified =
        UnparsedPublicKey::new(&ED25519, key).verify(&message(session, side, certificate), signature);
    verified
        .map_err(|_| CertificateError::NotVerified("the peer has not proved that it has the key".to_owned()))
}

/// What is signed. The label separates it from what the same key signs in handshakes.
fn message(session: &dyn Session, side: Side, certificate: &[u8]) -> Vec<u8> {
    let mut secret = [0; 32];
    let context = [&[u8::from(side.is_server())], certificate].concat();
    session.export_keying_material(&mut secret, LABEL, &context).expect("the handshake is complete");
    [LABEL, &secret].concat()
}
