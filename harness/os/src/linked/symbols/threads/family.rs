//! Passes a thread's [family](crate::linked::family) on to new threads, and tells the family of their calls.

use std::ffi::{c_int, c_void};
use std::os::fd::BorrowedFd;
use std::sync::Arc;

use libc::{pthread_attr_t, pthread_t};
use rustix::net::AddressFamily;
use rustix::net::sockopt::socket_domain;

use super::Answer;
use super::life::Body;
use crate::linked::family::{FAMILY, Family, join};

struct Launch {
    family: Arc<dyn Family>,
    body: Body,
    argument: *mut c_void,
}

/// # Safety
/// The arguments are right for `pthread_create`.
pub(super) unsafe fn create(
    handle: *mut pthread_t,
    attributes: *const pthread_attr_t,
    body: Body,
    argument: *mut c_void,
) -> Answer {
    // The call below comes here again, and is passed on because it finds no family.
    let family = FAMILY.with(|slot| slot.replace(None))?;
    let launch = Box::into_raw(Box::new(Launch { family: family.clone(), body, argument }));

    // SAFETY: the two ABIs differ only in unwinding, which glibc supports. The thread owns `launch` if it starts.
    let error = unsafe {
        let begin = std::mem::transmute::<Body, extern "C" fn(*mut c_void) -> *mut c_void>(begin);
        let error = libc::pthread_create(handle, attributes, begin, launch.cast());
        if error != 0 {
            drop(Box::from_raw(launch));
        }
        error
    };
    FAMILY.with(|slot| slot.replace(Some(family)));
    Some(Ok(error as isize))
}

pub(in crate::linked::symbols) fn binds(number: c_int) {
    FAMILY.with(|slot| slot.with(|family| is_of_network(number).then(|| family.binds())));
}

#[inline]
pub(in crate::linked::symbols) fn writes(number: c_int) {
    FAMILY.with(|slot| {
        slot.with(|family| (family.watches_sends() && is_of_network(number)).then(|| family.sends()))
    });
}

/// It has no value with a destructor when it calls the body, so `pthread_exit` may unwind through it.
unsafe extern "C-unwind" fn begin(launch: *mut c_void) -> *mut c_void {
    // SAFETY: `create` has given the box up. The caller of `pthread_create` answers for the body.
    unsafe {
        let (body, argument) = enter(*Box::from_raw(launch.cast()));
        body(argument)
    }
}

fn enter(launch: Launch) -> (Body, *mut c_void) {
    join(launch.family);
    (launch.body, launch.argument)
}

/// A simulated socket has a real socket of its kind as a placeholder.
fn is_of_network(number: c_int) -> bool {
    // SAFETY: it is not closed here. If it is not open, each use of it fails.
    let domain = (number >= 0).then(|| socket_domain(unsafe { BorrowedFd::borrow_raw(number) }));
    matches!(domain, Some(Ok(AddressFamily::INET | AddressFamily::INET6)))
}
