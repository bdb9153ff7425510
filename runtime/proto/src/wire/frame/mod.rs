//! Lane frames: one signal each.
//!
//! ```text
//! length  u32      bytes that follow
//! kind    u8       bit 7: may be skipped if unknown; bit 6: the target is a name; bit 5: the name is a group;
//!                  bits 0 to 4: the kind
//! from    varint   serial of the sending process; 0 for the node itself
//! target  varint   serial of the receiver; or its name, preceded by the length (u8)
//! rest             depends on the kind
//! ```
//!
//! A frame does not name the nodes. They follow from the connection, so a peer cannot send for another node.

mod content;
mod decode;
mod encode;
mod kind;
mod queued;
#[cfg(test)]
mod tests;

pub use self::content::{BulkKind, Frame, FrameBody, FrameError};
pub use self::decode::read;
pub(crate) use self::decode::{
    TypedHead, is_bulk, is_fence, is_message, read_from, read_message, read_typed,
};
pub use self::encode::put_message;
pub(crate) use self::encode::{
    put_ack, put_ack_request, put_bulk, put_fence, put_leaving, put_refusal, put_reply, put_request,
    put_signal, put_spawn, put_spawn_reply,
};
pub(crate) use self::queued::{
    batch_stub, begins_with_ack, begins_with_stub, detach_body, first_sender, is_batch_stub, number_of,
    with_number,
};
