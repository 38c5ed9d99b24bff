//! The program `bruit`.
#![deny(unsafe_code)]

use std::process::ExitCode;

fn main() -> ExitCode {
    // contrib/container/image.sh sets this feature only for this crate.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    if cfg!(target_feature = "crt-static") {
        pin_name_lookup();
    }
    bruit_cli::main()
}

/// Makes glibc look names up in /etc/hosts and DNS, which it has built in, whatever /etc/nsswitch.conf lists.
///
/// It would load each other source as a library of the host. That brings a second glibc into a static program, and can
/// crash it.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[allow(unsafe_code)]
fn pin_name_lookup() {
    use std::ffi::{c_char, c_int};

    unsafe extern "C" {
        fn __nss_configure_lookup(database: *const c_char, sources: *const c_char) -> c_int;
    }
    // SAFETY: the signature is that in `nss.h`. Both strings end with a zero and are never freed. No other thread runs yet.
    let status = unsafe { __nss_configure_lookup(c"hosts".as_ptr(), c"files dns".as_ptr()) };
    assert_eq!(status, 0, "glibc knows this database and these sources");
}
