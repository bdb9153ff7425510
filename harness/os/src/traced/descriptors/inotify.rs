//! Reads the events of inotify(7). The *cookie* that pairs the two events of a rename counts all renames of the host.

use std::collections::BTreeMap;
use std::mem::offset_of;

use libc::inotify_event;
use rustix::io::Errno;

use super::channels::Channel;
use super::transfer::Message;
use crate::sockets::BUFFER_BYTES;
use crate::traced::Call;

/// The cookies that programs see, by those of the host.
#[derive(Default)]
pub(super) struct Cookies {
    shown: BTreeMap<u32, u32>,
    last: u32,
}

impl Cookies {
    pub(super) fn read(
        &mut self,
        call: &Call<'_>,
        channel: &Channel,
        message: &Message,
    ) -> Result<usize, Errno> {
        let mut bytes = vec![0; message.length().min(BUFFER_BYTES)];
        let count = rustix::io::read(&channel.duplicate, &mut bytes[..])?;

        let mut rest = &mut bytes[..count];
        while let Some((event, after)) = rest.split_at_mut_checked(size_of::<inotify_event>()) {
            let fields = event.as_chunks_mut::<FIELD_BYTES>().0;
            let cookie = &mut fields[offset_of!(inotify_event, cookie) / FIELD_BYTES];
            *cookie = self.show(u32::from_ne_bytes(*cookie)).to_ne_bytes();
            let name_bytes = u32::from_ne_bytes(fields[offset_of!(inotify_event, len) / FIELD_BYTES]);
            rest = &mut after[name_bytes as usize..];
        }
        call.memory.scatter(&message.buffers, 0, &bytes[..count])
    }

    fn show(&mut self, real: u32) -> u32 {
        if real == 0 {
            return 0;
        }
        if self.shown.len() > COOKIES_MAX {
            self.shown.pop_first();
        }
        *self.shown.entry(real).or_insert_with(|| {
            self.last += 1;
            self.last
        })
    }
}

const FIELD_BYTES: usize = size_of::<u32>();
/// By default, the queue of an instance holds so many events.
const COOKIES_MAX: usize = 16_384;
