//! Encodes small requests and replies without an allocation for each.
//!
//! Such a body lives only until it is copied into the queue of a connection. So the bodies of a thread share a block, which is
//! used again once they are gone.

use std::cell::Cell;

use bytes::{Bytes, BytesMut};
use serde::Serialize;

use super::CodecError;
use super::cbor;

/// The size of a block, and of the largest body in one.
const BLOCK_BYTES: usize = 1_024;

#[derive(Default)]
struct Scratch {
    output: Vec<u8>,
    block: BytesMut,
}

thread_local! {
    static SCRATCH: Cell<Option<Box<Scratch>>> = const { Cell::new(None) };
}

/// The message as CBOR.
pub(super) fn encode_cbor<T: Serialize>(message: &T) -> Result<Bytes, CodecError> {
    // Taken out, because `serialize` may send. It may also run while the thread's locals are destroyed.
    let mut scratch = SCRATCH.try_with(Cell::take).ok().flatten().unwrap_or_default();
    let encoded = cbor::encode_into(std::mem::take(&mut scratch.output), message).map_err(CodecError::new)?;
    let body = scratch.share(encoded);
    let _destroyed = SCRATCH.try_with(|place| place.set(Some(scratch)));
    Ok(body)
}

impl Scratch {
    fn share(&mut self, mut encoded: Vec<u8>) -> Bytes {
        if encoded.capacity() > BLOCK_BYTES {
            return encoded.into();
        }
        if !self.block.try_reclaim(encoded.len()) {
            self.block = BytesMut::with_capacity(BLOCK_BYTES);
        }

        self.block.extend_from_slice(&encoded);
        encoded.clear();
        self.output = encoded;
        self.block.split().freeze()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bodies_stay_intact_while_later_ones_are_encoded() {
        let texts: Vec<String> =
            (0..300).map(|number| number.to_string().repeat(number % 7 * number / 2)).collect();
        let bodies: Vec<Bytes> = texts.iter().map(|text| encode_cbor(text).unwrap()).collect();
        for (text, body) in texts.iter().zip(bodies) {
            assert_eq!(body, cbor::encode(text).unwrap());
        }
    }
}
