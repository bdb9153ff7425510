//! Tells without a handshake that two nodes would not trust each other.

use ring::digest;

use super::identity::Identity;
use super::x509::X509;

/// The CAs of one node, each as a hash of its public key and the cluster's name. They are public, and prove nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::cluster) struct Fingerprints {
    /// Those that vouch for the node's certificate. Empty if they are not known.
    pub(in crate::cluster) issuers: Vec<u64>,
    /// Those that the node trusts. Empty if they are not known.
    pub(in crate::cluster) trusted: Vec<u64>,
}

impl Fingerprints {
    pub(in crate::cluster) fn of(identity: &Identity) -> Self {
        let roots = identity.roots();
        let all = |authorities: Vec<X509<'_>>| {
            let mut all: Vec<u64> =
                authorities.iter().map(|authority| fingerprint(identity, authority)).collect();
            all.sort_unstable();
            all.dedup();
            if all.len() <= FINGERPRINTS_MAX { all } else { Vec::new() }
        };
        Self {
            issuers: all(roots.issuers_of(&identity.chain()).unwrap_or_default()),
            trusted: all(roots.parsed().collect()),
        }
    }

    /// Whether a handshake between the two nodes is certain to fail. It may fail otherwise too, as for a revoked certificate.
    pub(in crate::cluster) fn exclude(&self, other: &Self) -> bool {
        self.distrust(other) || other.distrust(self)
    }

    fn distrust(&self, other: &Self) -> bool {
        let is_known = !self.trusted.is_empty() && !other.issuers.is_empty();
        is_known && !other.issuers.iter().any(|issuer| self.trusted.contains(issuer))
    }
}

/// Nodes of different releases compare these, so nothing here may change.
fn fingerprint(identity: &Identity, authority: &X509<'_>) -> u64 {
    let mut hash = digest::Context::new(&digest::SHA256);
    hash.update(authority.public_key);
    hash.update(identity.cluster().as_str().as_bytes());
    u64::from_le_bytes(*hash.finish().as_ref().first_chunk().expect("SHA-256 has 32 bytes"))
}

/// Every member of a roster reads these in each round, so a bundle of public CAs must not be listed.
const FINGERPRINTS_MAX: usize = 16;

#[cfg(all(test, feature = "generate"))]
mod tests {
    use super::*;
    use crate::cluster::ClusterSecret;

    const OLD: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";
    const NEW: &str = "202122232425262728292a2b2c2d2e2f303132333435363738393a3b3c3d3e3f";

    fn of(secrets: &[&str]) -> Fingerprints {
        let secret: ClusterSecret = secrets.join(",").parse().expect("one or two secrets");
        Fingerprints::of(&secret.issue("london").expect("an identity"))
    }

    #[test]
    fn each_step_of_a_rotation_fits_only_itself_and_its_neighbours() {
        let steps = [of(&[OLD]), of(&[OLD, NEW]), of(&[NEW, OLD]), of(&[NEW])];
        for (step, one) in steps.iter().enumerate() {
            for (other_step, other) in steps.iter().enumerate() {
                assert_eq!(one.exclude(other), step.abs_diff(other_step) > 1, "{step} and {other_step}");
            }
        }
    }

    #[test]
    fn a_shared_identity_fits_only_itself_and_a_node_without_fingerprints_fits_all() {
        let [one, other] = [(); 2].map(|()| Fingerprints::of(&Identity::generate().expect("an identity")));
        assert!(one.exclude(&other));
        assert!(!one.exclude(&one));
        assert!(!one.exclude(&Fingerprints::default()));
    }
}
