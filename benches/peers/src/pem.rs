//! Certificates as files, for the systems that read them: one authority and one key for both nodes of a trial.

use std::fs;
use std::path::Path;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, PKCS_ED25519};

use crate::network::SHAPED_FAR;
use crate::workload::Failure;

/// The host name of the far node in the certificate.
pub(crate) const FAR_HOST: &str = "far-host";

/// Writes `ca.pem`, `node.pem` and `node.key` into `folder`.
pub(crate) fn issue(folder: &Path) -> Result<(), Failure> {
    let failed = |error| Failure::system("issue a certificate", error);
    let mut params = CertificateParams::new(Vec::new()).map_err(failed)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    // If both had the same name, Erlang would consider the certificate of the node self-signed.
    params.distinguished_name.push(DnType::CommonName, "authority");
    let authority =
        CertifiedIssuer::self_signed(params, KeyPair::generate_for(&PKCS_ED25519).map_err(failed)?);
    let authority = authority.map_err(failed)?;
    let key = KeyPair::generate_for(&PKCS_ED25519).map_err(failed)?;
    // Erlang checks the name, zenoh the address.
    let hosts = [FAR_HOST.into(), "127.0.0.1".into(), SHAPED_FAR.to_string()];
    let mut params = CertificateParams::new(hosts).map_err(failed)?;
    params.distinguished_name.push(DnType::CommonName, "node");
    let leaf = params.signed_by(&key, &authority).map_err(failed)?;
    fs::write(folder.join("ca.pem"), authority.pem())?;
    fs::write(folder.join("node.pem"), leaf.pem())?;
    fs::write(folder.join("node.key"), key.serialize_pem())?;
    Ok(())
}
