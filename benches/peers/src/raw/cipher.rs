//! The cipher alone: how fast one core encrypts with AES-128-GCM, as Regatta's connections do.

use std::time::{Duration, Instant};

use ring::aead::{AES_128_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};

use crate::trial::{Outcome, Trial};
use crate::workload::Failure;

/// Bytes that are encrypted at a time: a record of TLS.
const RECORD_BYTES: usize = 16 * 1024;

/// Measures MiB per second.
pub(crate) fn run(trial: &Trial) -> Result<Outcome, Failure> {
    let failed = |error| Failure::system("encrypt", error);
    let key = LessSafeKey::new(UnboundKey::new(&AES_128_GCM, &[7; 16]).map_err(failed)?);
    let mut record = vec![7; RECORD_BYTES];

    let mut mib_per_s = |time: Duration| -> Result<f64, Failure> {
        let (begin, mut bytes) = (Instant::now(), 0);
        while begin.elapsed() < time {
            // Nothing is secret here, so the nonce may repeat.
            let nonce = Nonce::assume_unique_for_key([0; NONCE_LEN]);
            let _tag = key.seal_in_place_separate_tag(nonce, Aad::empty(), &mut record).map_err(failed)?;
            bytes += RECORD_BYTES;
        }
        Ok(bytes as f64 / f64::from(1 << 20) / begin.elapsed().as_secs_f64())
    };
    mib_per_s(trial.warm_up)?;
    Ok([("bulk_mib_per_s".into(), mib_per_s(trial.window)?)].into())
}
