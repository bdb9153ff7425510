//! Makes and verifies the signatures that TLS does not: those of renewals and of revocation lists.

use rustls::SignatureScheme;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::{PrivateKeyDer, SignatureVerificationAlgorithm};
use webpki::ALL_VERIFICATION_ALGS;
use webpki::ring::{ECDSA_P256_SHA256, ECDSA_P384_SHA384, ED25519, RSA_PSS_2048_8192_SHA256_LEGACY_KEY};

use super::x509::X509;

/// Whether signatures of a certificate's key can be verified.
pub(super) fn supports_key(certificate: &X509<'_>) -> bool {
    let Ok((kind, _)) = certificate.key() else { return false };
    SCHEMES.iter().any(|(_, algorithm)| *algorithm.public_key_alg_id() == *kind)
}

/// Signs with the one scheme that the kind of key has.
pub(super) fn sign(key: &PrivateKeyDer<'_>, message: &[u8]) -> Vec<u8> {
    let key = any_supported_type(key).expect("checked when the identity was created");
    let signer =
        key.choose_scheme(&SCHEMES.map(|(scheme, _)| scheme)).expect("each kind of key has a scheme");
    signer.sign(message).expect("the system provides randomness")
}

/// Verifies a signature that the holder of a certificate has made with [`sign`].
pub(super) fn is_of_holder(holder: &X509<'_>, message: &[u8], signature: &[u8]) -> bool {
    SCHEMES.iter().any(|(_, algorithm)| verifies(*algorithm, holder, message, signature))
}

/// Verifies a signature of a CA. `named` is the encoded identifier of its algorithm.
pub(super) fn is_of_authority(authority: &X509<'_>, named: &[u8], message: &[u8], signature: &[u8]) -> bool {
    let mut algorithms =
        ALL_VERIFICATION_ALGS.iter().filter(|algorithm| *algorithm.signature_alg_id() == *named);
    algorithms.any(|algorithm| verifies(*algorithm, authority, message, signature))
}

fn verifies(
    algorithm: &dyn SignatureVerificationAlgorithm,
    signer: &X509<'_>,
    message: &[u8],
    signature: &[u8],
) -> bool {
    signer.key().is_ok_and(|(kind, key)| {
        *algorithm.public_key_alg_id() == *kind && algorithm.verify_signature(key, message, signature).is_ok()
    })
}

/// The scheme of each kind of key, as TLS 1.3 defines it (RFC 8446, section 4.2.3).
static SCHEMES: [(SignatureScheme, &dyn SignatureVerificationAlgorithm); 4] = [
    (SignatureScheme::ED25519, ED25519),
    (SignatureScheme::ECDSA_NISTP256_SHA256, ECDSA_P256_SHA256),
    (SignatureScheme::ECDSA_NISTP384_SHA384, ECDSA_P384_SHA384),
    (SignatureScheme::RSA_PSS_SHA256, RSA_PSS_2048_8192_SHA256_LEGACY_KEY),
];
