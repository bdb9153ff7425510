//! The memory that all programs share with the tracer: the code that replaces the vDSO, its clock, and room for arguments.
//!
//! One thread runs at a time, so one clock serves all machines, and reading it needs no stop. A program can write to this memory,
//! so the tracer takes no pointer and no length from it.

use std::ffi::CStr;
use std::io;
use std::mem::offset_of;
use std::os::fd::{AsRawFd as _, OwnedFd, RawFd};
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};

use rustix::fs::{MemfdFlags, SealFlags, fcntl_add_seals, ftruncate, memfd_create};

use super::{Plain, raw_call};

pub(crate) struct SharedPage {
    file: OwnedFd,
    /// Where the tracer has mapped the [`Contents`].
    contents: *mut Contents,
}

#[repr(C)]
struct Contents {
    /// A whole page, because a processor is slow to run code near which it writes.
    code: [u8; PAGE_BYTES],
    clock: Clock,
    scratch: [u8; SCRATCH_BYTES],
}

#[repr(C)]
struct Clock {
    /// Since the start of the run.
    now_ns: AtomicU64,
    /// Below zero, a reading first yields.
    readings_left: AtomicI64,
    /// What each clock adds to `now_ns`. With zero, its reading is a system call.
    offsets_ns: [AtomicU64; CLOCKS],
}

impl SharedPage {
    pub(crate) fn new() -> io::Result<Self> {
        let file = memfd_create("clock", MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING)?;
        ftruncate(&file, SHARED_BYTES)?;
        // The tracer would get `SIGBUS` if a program shortened the file.
        fcntl_add_seals(&file, SealFlags::SHRINK | SealFlags::SEAL)?;

        let access = (libc::PROT_READ | libc::PROT_WRITE) as u64;
        let arguments = [0, SHARED_BYTES, access, libc::MAP_SHARED as u64, file.as_raw_fd() as u64];
        // SAFETY: Linux chooses a free address, and the mapping has the size of `Contents`.
        let contents = unsafe {
            let contents = raw_call(libc::SYS_mmap, &arguments)? as *mut Contents;
            (*contents).code = regatta_vdso;
            contents
        };
        Ok(Self { file, contents })
    }

    pub(super) fn descriptor(&self) -> RawFd {
        self.file.as_raw_fd()
    }

    pub(crate) fn now_ns(&self) -> u64 {
        self.clock().now_ns.load(Relaxed)
    }

    /// The clock never goes back, although readings may have moved it past this time.
    pub(crate) fn advance_to(&self, now_ns: u64) {
        self.clock().now_ns.fetch_max(now_ns, Relaxed);
    }

    /// Reads the clock for a program, as the code below does.
    pub(crate) fn take_reading(&self) -> u64 {
        self.clock().readings_left.fetch_sub(1, Relaxed);
        self.clock().now_ns.fetch_add(READING_NS, Relaxed) + READING_NS
    }

    pub(crate) fn has_readings_left(&self) -> bool {
        self.clock().readings_left.load(Relaxed) > 0
    }

    pub(crate) fn renew_readings(&self) {
        self.clock().readings_left.store(READINGS_MAX, Relaxed);
    }

    pub(crate) fn set_offset(&self, clock: usize, offset_ns: Option<u64>) {
        self.clock().offsets_ns[clock].store(offset_ns.unwrap_or(0), Relaxed);
    }

    /// Returns the address at which programs see these bytes.
    pub(crate) fn write_scratch(&mut self, offset: usize, bytes: &[u8]) -> u64 {
        // SAFETY: the mapping lives as long as `self`, and no program runs beside the tracer.
        let scratch = unsafe { &mut (*self.contents).scratch };
        scratch[offset..][..bytes.len()].copy_from_slice(bytes);
        SCRATCH_ADDRESS + offset as u64
    }

    pub(crate) fn read_scratch<T: Plain>(&self, address: u64) -> T {
        // SAFETY: as above.
        let scratch = unsafe { &(*self.contents).scratch };
        let bytes = &scratch[(address - SCRATCH_ADDRESS) as usize..][..size_of::<T>()];
        // SAFETY: there are enough bytes, and any are valid.
        unsafe { bytes.as_ptr().cast::<T>().read_unaligned() }
    }

    fn clock(&self) -> &Clock {
        // SAFETY: the mapping lives as long as `self`, and any bits are a valid clock.
        unsafe { &(*self.contents).clock }
    }
}

// SAFETY: it owns the mapping, which belongs to no thread.
unsafe impl Send for SharedPage {}

impl Drop for SharedPage {
    fn drop(&mut self) {
        // SAFETY: no reference to the mapping outlives `self`.
        let _never = unsafe { raw_call(libc::SYS_munmap, &[self.contents as u64, SHARED_BYTES]) };
    }
}

// The harness only copies this code. Each function begins at a multiple of `FUNCTION_BYTES`, in the order of `FUNCTIONS`.
std::arch::global_asm!(
    r"
    .pushsection .rodata.regatta_vdso
    .globl regatta_vdso
    .hidden regatta_vdso
    .balign {function_bytes}
regatta_vdso:
    syscall
    ud2

    .balign {function_bytes}    // clock_gettime
    cmp edi, {clocks}
    jae 2f
    mov r9d, edi
    cmp qword ptr [{offsets} + r9 * 8], 0
    je 2f
    call 4f
    mov [rsi], rax
    mov [rsi + 8], rdx
    xor eax, eax
    ret
2:  mov eax, {clock_gettime}
    syscall
    ret

    .balign {function_bytes}    // gettimeofday
    test rsi, rsi
    jz 2f
    mov qword ptr [rsi], 0
2:  test rdi, rdi
    jz 2f
    call 3f
    mov [rdi], rax
    mov eax, edx
    xor edx, edx
    mov ecx, 1000
    div ecx
    mov [rdi + 8], rax
2:  xor eax, eax
    ret

    .balign {function_bytes}    // time
    call 3f
    test rdi, rdi
    jz 2f
    mov [rdi], rax
2:  ret

    .balign {function_bytes}    // getcpu: always the first core
    xor eax, eax
    test rdi, rdi
    jz 2f
    mov [rdi], eax
2:  test rsi, rsi
    jz 2f
    mov [rsi], eax
2:  ret

    .balign {function_bytes}    // getrandom: its callers then make the system call
    mov rax, -{enosys}
    ret

3:  xor r9d, r9d                // Reads the wall clock.
4:  dec qword ptr [{readings}]  // Reads the clock r9: seconds in rax, nanoseconds in rdx.
    jns 2f
    mov eax, {sched_yield}
    syscall
2:  add qword ptr [{now}], {reading_ns}
    mov rax, [{now}]
    add rax, [{offsets} + r9 * 8]
    xor edx, edx
    mov ecx, 1000000000
    div rcx
    ret

    .org regatta_vdso + {page_bytes}
    .popsection
    ",
    function_bytes = const FUNCTION_BYTES,
    page_bytes = const PAGE_BYTES,
    clocks = const CLOCKS,
    now = const SYSCALL_ADDRESS + offset_of!(Contents, clock.now_ns) as u64,
    readings = const SYSCALL_ADDRESS + offset_of!(Contents, clock.readings_left) as u64,
    offsets = const SYSCALL_ADDRESS + offset_of!(Contents, clock.offsets_ns) as u64,
    reading_ns = const READING_NS,
    clock_gettime = const libc::SYS_clock_gettime,
    sched_yield = const libc::SYS_sched_yield,
    enosys = const libc::ENOSYS,
);

unsafe extern "C" {
    static regatta_vdso: [u8; PAGE_BYTES];
}

/// Each function of the vDSO that is replaced, with the address of its replacement.
pub(super) fn replacements() -> impl Iterator<Item = (&'static CStr, u32)> {
    FUNCTIONS.into_iter().zip((SYSCALL_ADDRESS as u32..).step_by(FUNCTION_BYTES).skip(1))
}

/// Where programs map this memory. It begins with the instruction `syscall`. Linkers place no program so low.
pub(crate) const SYSCALL_ADDRESS: u64 = 0x10_0000;
/// The ids of clocks are below this number.
pub(crate) const CLOCKS: usize = libc::CLOCK_TAI as usize + 1;
pub(crate) const PAGE_BYTES: usize = 4096;
pub(super) const SHARED_BYTES: u64 = size_of::<Contents>() as u64;
/// The descriptor at which each `init` holds the file.
pub(super) const PAGE_DESCRIPTOR: RawFd = 3;

const FUNCTIONS: [&CStr; 5] =
    [c"__vdso_clock_gettime", c"__vdso_gettimeofday", c"__vdso_time", c"__vdso_getcpu", c"__vdso_getrandom"];
const FUNCTION_BYTES: usize = 128;
/// Far more than the paths and lists of one call.
const SCRATCH_BYTES: usize = 64 << 10;
const SCRATCH_ADDRESS: u64 = SYSCALL_ADDRESS + offset_of!(Contents, scratch) as u64;
/// About what a real reading takes. Programs divide by the difference of two readings, or use readings as unique ids.
const READING_NS: u64 = 20;
/// A thread that reads the clock so often without a call may be waiting for time to pass.
const READINGS_MAX: i64 = 200;
