//! Remembers the Ed25519 signatures that this thread has made or verified, and does not verify them again.
//!
//! Verifying is the largest cost of a handshake, and a simulation verifies little else than the same few certificates and
//! what the other end has just signed. Any other key, message or signature is verified as in production.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use rustls::crypto::{CryptoProvider, KeyProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, PrivateKeyDer, SignatureVerificationAlgorithm,
    SubjectPublicKeyInfoDer, alg_id,
};
use rustls::sign::{Signer, SigningKey};
use rustls::{Error, SignatureAlgorithm, SignatureScheme};

/// Makes a node sign and verify through this module.
pub(super) fn remember(provider: &mut CryptoProvider) {
    provider.key_provider = &Keys;
    provider.signature_verification_algorithms = *ALGORITHMS;
}

#[expect(deprecated, reason = "a seed gives the same bytes with and without the feature `aws-lc-rs`")]
fn default_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// A signature, its public key and its message.
type Signed = [Vec<u8>; 3];

thread_local! {
    static VALID: RefCell<BTreeSet<Signed>> = const { RefCell::new(BTreeSet::new()) };
}

fn note_valid(signed: Signed) {
    VALID.with_borrow_mut(|valid| {
        if valid.len() == VALID_MAX {
            valid.clear();
        }
        valid.insert(signed);
    });
}

type Algorithm = &'static dyn SignatureVerificationAlgorithm;

/// Those of production, in their order: a handshake lists them.
static ALGORITHMS: LazyLock<WebPkiSupportedAlgorithms> = LazyLock::new(|| {
    let one = |plain: &Algorithm| -> Algorithm {
        if plain.signature_alg_id() == alg_id::ED25519 {
            Box::leak(Box::new(Verifier(*plain)))
        } else {
            *plain
        }
    };
    let each = |plain: &[Algorithm]| &*Vec::leak(plain.iter().map(one).collect());

    let plain = default_provider().signature_verification_algorithms;
    let mapping = plain.mapping.iter().map(|(scheme, algorithms)| (*scheme, each(algorithms)));
    WebPkiSupportedAlgorithms { all: each(plain.all), mapping: Vec::leak(mapping.collect()) }
});

#[derive(Debug)]
struct Verifier(Algorithm);

impl SignatureVerificationAlgorithm for Verifier {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        let signed = [signature, key, message].map(<[u8]>::to_vec);
        if !VALID.with_borrow(|valid| valid.contains(&signed)) {
            self.0.verify_signature(key, message, signature)?;
            note_valid(signed);
        }
        Ok(())
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.0.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.0.signature_alg_id()
    }
}

#[derive(Debug)]
struct Keys;

impl KeyProvider for Keys {
    fn load_private_key(&self, der: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, Error> {
        let plain = default_provider().key_provider.load_private_key(der)?;
        // The key itself is the end of its encoding.
        let public = plain.public_key().and_then(|encoded| encoded.last_chunk().copied());
        Ok(match public {
            Some(public) if plain.algorithm() == SignatureAlgorithm::ED25519 => {
                Arc::new(Noting { plain, public })
            }
            _ => plain,
        })
    }
}

/// A key, or its signer, that notes what it signs.
#[derive(Debug)]
struct Noting<T> {
    plain: T,
    public: [u8; 32],
}

impl SigningKey for Noting<Arc<dyn SigningKey>> {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        Some(Box::new(Noting { plain: self.plain.choose_scheme(offered)?, public: self.public }))
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        self.plain.public_key()
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        self.plain.algorithm()
    }
}

impl Signer for Noting<Box<dyn Signer>> {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signature = self.plain.sign(message)?;
        note_valid([signature.clone(), self.public.to_vec(), message.to_vec()]);
        Ok(signature)
    }

    fn scheme(&self) -> SignatureScheme {
        self.plain.scheme()
    }
}

/// Signatures that are remembered. With one more, all are forgotten.
const VALID_MAX: usize = 4_096;

#[cfg(test)]
mod tests {
    use ring::rand::SystemRandom;
    use ring::signature::{Ed25519KeyPair, KeyPair as _};

    use super::*;

    #[test]
    fn only_the_signature_that_was_made_is_valid_whether_it_is_remembered_or_not() {
        let der = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new()).unwrap();
        let public = Ed25519KeyPair::from_pkcs8(der.as_ref()).unwrap().public_key().as_ref().to_vec();
        let key = Keys.load_private_key(PrivateKeyDer::Pkcs8(der.as_ref().to_vec().into())).unwrap();
        let signature = key.choose_scheme(&[SignatureScheme::ED25519]).unwrap().sign(b"hello").unwrap();
        let signed = [signature, public, b"hello".to_vec()];
        assert!(VALID.with_borrow(|valid| valid.contains(&signed)));

        let verifier = ALGORITHMS.all.iter().find(|it| it.signature_alg_id() == alg_id::ED25519).unwrap();
        let is_valid =
            |[signature, key, message]: &Signed| verifier.verify_signature(key, message, signature).is_ok();
        for _ in 0..2 {
            assert!(is_valid(&signed));
            for part in 0..3 {
                let mut changed = signed.clone();
                changed[part][0] ^= 1;
                assert!(!is_valid(&changed) && !is_valid(&changed), "part {part}");
            }
            VALID.with_borrow_mut(BTreeSet::clear);
        }
    }
}
