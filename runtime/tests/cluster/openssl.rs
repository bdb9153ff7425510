//! Helpers: CAs, certificates and revocation lists that the command `openssl` makes.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use regatta::cluster::IdentityError;
use regatta::{Identity, Issuer};
use tempfile::TempDir;

/// Commands that print a key, in each format that issuers write.
pub(crate) const P256: &str = "genpkey -algorithm ec -pkeyopt ec_paramgen_curve:P-256";
pub(crate) const P256_SEC1: &str = "ecparam -genkey -name prime256v1";
pub(crate) const P384: &str = "genpkey -algorithm ec -pkeyopt ec_paramgen_curve:P-384";
pub(crate) const RSA: &str = "genpkey -algorithm rsa";
pub(crate) const RSA_PKCS1: &str = "genrsa -traditional 2048";
pub(crate) const ED25519: &str = "genpkey -algorithm ed25519";

pub(crate) const CA: &str = "basicConstraints = critical, CA:true\nkeyUsage = critical, keyCertSign, cRLSign";
/// The usages that Vault gives to nodes and operators alike.
pub(crate) const USAGES: &str =
    "keyUsage = digitalSignature, keyAgreement, keyEncipherment\nextendedKeyUsage = serverAuth, clientAuth";

/// A folder for each CA and each holder. All have `tls.crt` with their chain, `tls.key`, and `ca.crt` with their root.
pub(crate) struct Pki(TempDir);

impl Pki {
    /// The CAs `root` and, below it, `issuing`.
    pub(crate) fn new(key: &str) -> Self {
        let pki = Self(tempfile::tempdir().expect("a folder"));
        pki.certify("root", "root", key, CA, "");
        pki.certify("issuing", "root", key, CA, "");
        pki
    }

    pub(crate) fn path(&self, path: &str) -> PathBuf {
        self.0.path().join(path)
    }

    pub(crate) fn read(&self, path: &str) -> String {
        fs::read_to_string(self.path(path)).expect("a file")
    }

    /// Runs a shell script in the folder, and returns its output.
    #[track_caller]
    pub(crate) fn sh(&self, script: &str) -> String {
        let output = Command::new("sh").args(["-ec", script]).current_dir(&self.0).output().expect("a shell");
        assert!(output.status.success(), "{script}\n{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("text")
    }

    /// Gives the folder `name` a new key, and a certificate that `issuer` has signed. `options` are for `openssl ca`.
    #[track_caller]
    pub(crate) fn certify(&self, name: &str, issuer: &str, key: &str, extensions: &str, options: &str) {
        let config = format!(
            "[ca]\ndefault_ca = own\n[own]\ncertificate = {name}/tls.crt\nprivate_key = {name}/tls.key\n\
             database = {name}/index\nnew_certs_dir = {name}\nrand_serial = yes\nunique_subject = no\n\
             default_md = default\ndefault_days = 30\ndefault_crl_days = 7\npolicy = names\n\
             [names]\ncommonName = supplied\n"
        );
        fs::create_dir_all(self.path(name)).expect("a folder");
        fs::write(self.path(name).join("config"), config).expect("written");
        fs::write(self.path("extensions"), extensions).expect("written");

        let sign = format!(
            "openssl ca -config {issuer}/config -batch -notext -in request -extfile extensions {options}"
        );
        let files = if name == issuer {
            format!("{sign} -selfsign >{name}/ca.crt; cp {name}/ca.crt {name}/tls.crt; : >{name}/chain")
        } else {
            format!(
                "{sign} >new; cat new {issuer}/chain >{name}/chain; cp {name}/chain {name}/tls.crt
                 cp {issuer}/ca.crt {name}"
            )
        };
        self.sh(&format!(
            "umask 077; touch {name}/index; openssl {key} >{name}/tls.key
             openssl req -new -key {name}/tls.key -subj /CN={name} >request; {files}"
        ));
    }

    /// Issues an identity to a holder such as `node/a`, in the folder `a`.
    #[track_caller]
    pub(crate) fn issue(&self, holder: &str, issuer: &str, key: &str) -> Identity {
        let (_, name) = holder.split_once('/').expect("a role and a name");
        self.certify(name, issuer, key, &format!("{USAGES}\n{}", names(holder)), "");
        self.load(name).expect("an identity")
    }

    pub(crate) fn load(&self, name: &str) -> Result<Identity, IdentityError> {
        Identity::load_with(self.path(name), Issuer::Other)
    }

    pub(crate) fn revoke(&self, name: &str, issuer: &str) {
        self.sh(&format!(
            "openssl ca -config {issuer}/config -revoke {name}/tls.crt -crl_reason keyCompromise"
        ));
    }

    /// The revocation list of a CA, with these extensions.
    pub(crate) fn list(&self, issuer: &str, extensions: &str) -> String {
        let config = format!("{}[list]\n{extensions}\n", self.read(&format!("{issuer}/config")));
        fs::write(self.path("config"), config).expect("written");
        self.sh("openssl ca -config config -gencrl -crlexts list")
    }
}

/// The SPIFFE ID of a holder, among names that mean nothing to a cluster.
pub(crate) fn names(holder: &str) -> String {
    format!("subjectAltName = DNS:shop.example, IP:192.0.2.7, URI:spiffe://regatta.internal/main/{holder}")
}
