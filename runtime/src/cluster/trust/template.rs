//! What is filled into the certificates that are issued. The profile is described in `certificate`.

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, Error, ExtendedKeyUsagePurpose, IsCa,
    KeyUsagePurpose, SanType, SerialNumber,
};
use regatta_proto::id::{ClusterName, NodeName};
use time::OffsetDateTime;

use super::certificate::{NODE, OPERATOR, SHARED, TRUST_DOMAIN, hex, member_name, node_name};

/// The fields that differ between two certificates of one node.
pub(super) struct Stamp {
    pub(super) not_before: OffsetDateTime,
    pub(super) not_after: OffsetDateTime,
    pub(super) serial: [u8; SERIAL_BYTES],
}

/// Length of all serial numbers. Because it is fixed, so are the length of a node's certificate and of its
/// handshake.
pub(super) const SERIAL_BYTES: usize = 16;

/// The certificate of one node.
pub(super) fn node(
    cluster: &ClusterName,
    name: &NodeName,
    stamp: &Stamp,
) -> Result<CertificateParams, Error> {
    let uri = format!("spiffe://{TRUST_DOMAIN}/{cluster}/{NODE}/{name}");
    let mut params = leaf(uri, vec![node_name(cluster, name), member_name(cluster)], stamp)?;
    params.distinguished_name = subject(name.as_str(), cluster);
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

/// The certificate of an operator.
pub(super) fn operator(
    cluster: &ClusterName,
    name: &NodeName,
    stamp: &Stamp,
) -> Result<CertificateParams, Error> {
    let uri = format!("spiffe://{TRUST_DOMAIN}/{cluster}/{OPERATOR}/{name}");
    let mut params = node(cluster, name, stamp)?;
    params.subject_alt_names = vec![SanType::URI(uri.try_into()?)];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    Ok(params)
}

/// The certificate that all nodes of a cluster share.
pub(super) fn shared(cluster: &ClusterName, stamp: &Stamp) -> Result<CertificateParams, Error> {
    let uri = format!("spiffe://{TRUST_DOMAIN}/{cluster}/{SHARED}");
    let mut params = leaf(uri, vec![member_name(cluster)], stamp)?;
    params.distinguished_name = subject(SHARED, cluster);
    Ok(params)
}

/// The certificate of a cluster's CA, which signs nodes and no other CAs. Each CA has a subject of its own,
/// so that verifiers that trust two of them during a rotation can tell them apart.
pub(super) fn authority(cluster: &ClusterName, stamp: &Stamp) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = subject(&format!("regatta-ca-{}", hex(&stamp.serial)), cluster);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    put_stamp(&mut params, stamp);
    params
}

fn leaf(uri: String, dns: Vec<String>, stamp: &Stamp) -> Result<CertificateParams, Error> {
    let mut params = CertificateParams::new(dns)?;
    params.subject_alt_names.push(SanType::URI(uri.try_into()?));
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    put_stamp(&mut params, stamp);
    Ok(params)
}

fn put_stamp(params: &mut CertificateParams, stamp: &Stamp) {
    params.not_before = stamp.not_before;
    params.not_after = stamp.not_after;
    params.serial_number = Some(SerialNumber::from_slice(&stamp.serial));
}

/// The subject of a CA holds its cluster. That of a node is for people only.
pub(super) fn subject(common_name: &str, cluster: &ClusterName) -> DistinguishedName {
    let mut subject = DistinguishedName::new();
    subject.push(DnType::OrganizationName, cluster.as_str());
    subject.push(DnType::CommonName, common_name);
    subject
}
