//! Warns before the node's own certificate or a revocation list expires, and when peers refuse the certificate.

use std::time::Instant;

use super::shared::Core;
use crate::cluster::state::concerns::Concern;
use crate::cluster::state::expiry::{Expiry, Problem};
use crate::cluster::trust::{CertificateError, utc_of_seconds};

impl Core {
    /// Logs if the node's certificate is not valid, or not for long.
    pub(crate) fn check_certificate(&self, now: Instant) {
        let unix_s = i64::try_from(self.runtime.clock().unix_us() / 1_000_000).unwrap_or(i64::MAX);
        // The lock keeps a verdict on a replaced identity from outlasting that on the new one.
        let mut expiry = self.guard.expiry.lock();
        if expiry.needs_verdict(unix_s) {
            self.verify_identity(&mut expiry, unix_s);
        }
        let problem = expiry.check(now, unix_s);
        drop(expiry);

        let (node, remedy) = (&self.id.name, "issue a new certificate and let the node reload it");
        match problem {
            None => {}
            Some(Problem::ExpiresIn(time)) => {
                tracing::warn!(%node, ?time, remedy, "this node's certificate expires soon; peers will then disconnect");
            }
            Some(Problem::Expired) => {
                tracing::error!(%node, remedy, "this node's certificate has expired: peers disconnect and refuse it");
            }
            Some(Problem::NotYetValid) => {
                let remedy = "check this node's clock";
                tracing::error!(%node, remedy, "this node's certificate is not valid yet: peers refuse new connections");
            }
        }
    }

    /// Finds what a peer with the same clock and the same files would.
    fn verify_identity(&self, expiry: &mut Expiry, unix_s: i64) {
        let identity = self.guard.credentials.lock().identity().clone();
        let refusal = identity.verify_at(unix_s).err();
        expiry.refused_at = refusal.is_some().then_some(unix_s);

        let text = |error| format!("peers refuse this node: {error}; check its clock, and renew its files");
        match &refusal {
            None => self.concerns.clear(Concern::CertificateRefused),
            Some(error @ (CertificateError::Expired { .. } | CertificateError::NotYetValid { .. })) => {
                self.concerns.note(Concern::CertificateRefused, text(error));
            }
            Some(error) => self.concerns.raise(Concern::CertificateRefused, text(error)),
        }

        match identity.unlisted_revocations() {
            0 => self.concerns.clear(Concern::OlderList),
            count => self.concerns.raise(
                Concern::OlderList,
                format!(
                    "the revocation list in use lacks {count} of the revocations that this node has seen; it still refuses \
                     those certificates, but other nodes may not; give all nodes the latest crl.pem"
                ),
            ),
        }

        match expiry.ending_list(unix_s).map(utc_of_seconds) {
            None => self.concerns.clear(Concern::RevocationList),
            Some(end) => self.concerns.raise(
                Concern::RevocationList,
                format!("a revocation list expires at {end}, and from then on new connections are refused; replace crl.pem"),
            ),
        }
    }
}
