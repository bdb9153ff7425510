//! The descriptors of programs, and the calls that wait for them.
//!
//! The kernel gives out all numbers. The tracer has a table for each process, with the descriptors that can block or that a
//! model answers for. A number without an entry is a plain file, or is not open, and its calls are left to the kernel.
//!
//! | File | Its one job |
//! |---|---|
//! | `tables` | which number of which process stands for which description |
//! | `description` | what a number stands for |
//! | `control` | `close`, `dup`, `fcntl` and `ioctl` |
//! | `transfer` | reads and writes |
//! | `blocking` | lets a call wait for one description |
//! | `copies` | `sendfile`, `splice` and `tee` |
//! | `readiness` | what a description is ready for |
//! | `epoll`, `poll` | wait for several descriptors |
//! | `channels` | the descriptions whose bytes stay in the kernel |
//! | `pipes` | opens pipes, FIFOs, and the standard output |
//! | `eventfd`, `timerfd`, `signalfd`, `inotify` | as in their manual pages |

mod blocking;
mod channels;
mod control;
mod copies;
mod description;
mod epoll;
mod eventfd;
mod inotify;
mod pipes;
mod poll;
mod readiness;
mod signalfd;
mod tables;
mod timerfd;
mod transfer;

use std::ffi::c_long;

pub(super) use self::blocking::{ANY_PEER, Direction, Ongoing};
pub(super) use self::channels::{Channel, Class};
pub(super) use self::description::{Description, Kind};
pub(crate) use self::tables::Descriptors;
pub(super) use self::transfer::{Message, receive, send};
use crate::traced::{Only, Rule, rules};

/// A `pidfd` gets its entry when a program first waits for it.
pub(super) const PASSED: &[c_long] =
    &[libc::SYS_pidfd_open, libc::SYS_inotify_add_watch, libc::SYS_inotify_rm_watch];

pub(super) const RULES: &[Rule] = rules![
    SYS_read(Int, Hex, Size) => transfer::read,
    SYS_readv(Int, Hex, Int) => transfer::read,
    SYS_preadv2(Int, Hex, Int, Size, Unused, Flags) => transfer::read,
    SYS_write(Int, Hex, Size) => transfer::write,
    SYS_writev(Int, Hex, Int) => transfer::write,
    SYS_pwritev2(Int, Hex, Int, Size, Unused, Flags) => transfer::write,
    SYS_vmsplice(Int, Hex, Size, Flags) => transfer::splice_memory,
    SYS_sendfile(Int, Int, Hex, Size) => copies::send_file,
    SYS_splice(Int, Hex, Int, Hex, Size, Flags) => copies::splice,
    SYS_tee(Int, Int, Size, Flags) => copies::tee,

    SYS_close(Int) => control::close,
    SYS_close_range(Int, Int, Flags) => control::close_range,
    SYS_dup(Int) => control::duplicate,
    SYS_dup2(Int, Int) => control::duplicate,
    SYS_dup3(Int, Int, Flags) => control::duplicate,
    SYS_fcntl(Int, Int) if Only::OneOf(1, control::COMMANDS) => control::fcntl,
    SYS_ioctl(Int, Flags) => control::ioctl,

    SYS_epoll_create(Int) => epoll::create,
    SYS_epoll_create1(Flags) => epoll::create,
    SYS_epoll_ctl(Int, Int, Int) => epoll::control,
    SYS_epoll_wait(Int, Hex, Int, Int) => epoll::wait,
    SYS_epoll_pwait(Int, Hex, Int, Int, Hex) => epoll::wait,
    SYS_epoll_pwait2(Int, Hex, Int, Hex, Hex) => epoll::wait,
    SYS_poll(Hex, Int, Int) => poll::poll,
    SYS_ppoll(Hex, Int, Hex, Hex) => poll::poll,
    SYS_select(Int, Hex, Hex, Hex, Hex) => poll::select,
    SYS_pselect6(Int, Hex, Hex, Hex, Hex, Hex) => poll::select,

    SYS_pipe(Hex) => |call, parts| pipes::create(call, parts, 0),
    SYS_pipe2(Hex, Flags) => |call, parts| pipes::create(call, parts, call.int(1)),
    SYS_inotify_init() => |call, parts| channels::create_inotify(call, parts, 0),
    SYS_inotify_init1(Flags) => |call, parts| channels::create_inotify(call, parts, call.int(0)),
    SYS_eventfd(Int) => |call, parts| eventfd::create(call, parts, 0),
    SYS_eventfd2(Int, Flags) => |call, parts| eventfd::create(call, parts, call.int(1)),
    SYS_signalfd(Int, Hex, Size) => |call, parts| signalfd::create(call, parts, 0),
    SYS_signalfd4(Int, Hex, Size, Flags) => |call, parts| signalfd::create(call, parts, call.int(3)),
    SYS_timerfd_create(Int, Flags) => timerfd::create,
    SYS_timerfd_settime(Int, Flags, Hex, Hex) => timerfd::set,
    SYS_timerfd_gettime(Int, Hex) => timerfd::get,
];
