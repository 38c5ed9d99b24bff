//! Keeps the heap of the agent from growing with the number of its threads, and from keeping the queues of former subscribers.

/// Makes all threads share one arena of glibc's allocator, unless the environment sets their number. Call this before
/// the first thread is started.
///
/// By default, glibc gives each thread an arena, up to eight for each core, and never frees one. Each grows to its own
/// peak, and each control connection has a thread. The event loops allocate nothing, so they never wait for the arena.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[allow(unsafe_code)]
pub fn use_one_arena() {
    use std::ffi::c_int;

    const M_ARENA_MAX: c_int = -8;
    // SAFETY: this is the signature in `malloc.h`. The function takes no pointer, and refuses values that are not valid.
    unsafe extern "C" {
        safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
    }
    let is_tuned = std::env::var("GLIBC_TUNABLES").is_ok_and(|tunables| tunables.contains("arena_max"));
    if !is_tuned && std::env::var_os("MALLOC_ARENA_MAX").is_none() {
        mallopt(M_ARENA_MAX, 1);
    }
}

/// Does nothing, since only glibc has such arenas.
#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
pub const fn use_one_arena() {}

/// Returns the free pages of the heap to the system. By itself, glibc does that only with those at its end.
#[allow(unsafe_code)]
pub fn give_back() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    {
        // SAFETY: this is the signature in `malloc.h`. The function takes no pointer, and locks the heap itself.
        unsafe extern "C" {
            safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
        }
        malloc_trim(0);
    }
}
