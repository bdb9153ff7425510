//! The distribution of Erlang over mutual TLS 1.3, with a certificate authority for the trial.

use std::fs;
use std::path::Path;

use crate::pem;
use crate::workload::Failure;

/// The arguments that make `erl` use mutual TLS. Writes the files that they name into `folder`.
pub(super) fn arguments(folder: &Path, node: &str) -> Result<[String; 4], Failure> {
    let options = folder.join("tls.conf");
    if !options.exists() {
        pem::issue(folder)?;
        let both = "{certfile, \"node.pem\"}, {keyfile, \"node.key\"}, {cacertfile, \"ca.pem\"}, \
                    {verify, verify_peer}, {versions, ['tlsv1.3']}";
        fs::write(
            &options,
            format!("[{{server, [{both}, {{fail_if_no_peer_cert, true}}]}}, {{client, [{both}]}}].\n"),
        )?;
    }
    let path = options.to_str().ok_or_else(|| Failure::system("set up TLS of a node", node))?;
    Ok(["-proto_dist", "inet_tls", "-ssl_dist_optfile", path].map(str::to_owned))
}
