//! How a function of glibc is defined again, so that it either answers a call or passes it on.

use std::ffi::c_int;

use rustix::io::Errno;

/// The result of a call, or `None` if the C library is to make it.
pub(super) type Answer = Option<Result<isize, Errno>>;

/// Defines functions of the C library again. Each body gives an [`Answer`]. The symbols are weak, so a program that defines one
/// of these functions itself still links.
macro_rules! redefine {
    ($(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty $body:block)*) => {$(
        #[cfg(target_arch = "x86_64")]
        redefine!(@weak $name, "jmp {}");
        #[cfg(target_arch = "aarch64")]
        redefine!(@weak $name, "b {}");

        #[expect(clippy::allow_attributes, reason = "most bodies ignore an argument or two")]
        #[allow(unused_variables, reason = "the original gets them all")]
        unsafe extern "C" fn $name($($argument: $type),*) -> $result {
            use std::ffi::c_void;
            use std::sync::atomic::AtomicPtr;

            use $crate::linked::symbols::posix::look_up;
            use $crate::linked::symbols::redefine::{Answer, fail};

            static ORIGINAL: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());
            const NAME: &std::ffi::CStr = match std::ffi::CStr::from_bytes_with_nul(concat!(stringify!($name), "\0").as_bytes()) {
                Ok(name) => name,
                Err(_) => panic!("an identifier has no zero"),
            };
            type Original = unsafe extern "C" fn($($type),*) -> $result;

            // SAFETY: the caller answers for the arguments, as the manual of the function demands, and the type is the function's.
            unsafe {
                let answer: Answer = $body;
                match answer {
                    Some(Ok(result)) => result as $result,
                    Some(Err(error)) => fail(error) as $result,
                    None => std::mem::transmute::<*mut c_void, Original>(look_up(NAME, &ORIGINAL))($($argument),*),
                }
            }
        }
    )*};
    (@weak $name:ident, $jump:literal) => {
        std::arch::global_asm!(
            ".balign 4",
            concat!(".weak ", stringify!($name)),
            concat!(".type ", stringify!($name), ", %function"),
            concat!(stringify!($name), ":"),
            $jump,
            sym $name,
        );
    };
}
pub(super) use redefine;

/// The result of a function of the C library that returns -1 for an error.
pub(super) fn checked(result: c_int) -> Result<c_int, Errno> {
    if result >= 0 {
        return Ok(result);
    }
    Err(Errno::from_io_error(&std::io::Error::last_os_error()).unwrap_or(Errno::IO))
}

/// Sets `errno`, and returns what a function of the C library returns then.
pub(super) fn fail(error: Errno) -> c_int {
    // SAFETY: each thread has this variable.
    unsafe { *libc::__errno_location() = error.raw_os_error() };
    -1
}
