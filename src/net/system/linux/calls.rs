//! The system calls that the standard library does not have, and nothing else. Safe code in other files interprets
//! their results.
#![allow(unsafe_code)] // on Linux, the one file of the library that has any

use core::mem;
use core::time::Duration;
use std::ffi::CString;
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use libc::{c_int, c_long, c_uint, c_void};

use mio::net::UdpSocket;

use super::super::one_by_one;
use super::control::{self, Control, ErrorControl, SegmentLength};
use super::name::RawName;
use super::{Arrived, Calls, Departing};

/// The maximum number of datagrams that are sent as one message. Newer kernels accept more than this, older ones do
/// not.
const SEGMENTS_MAX: usize = 64;
/// The largest payload of a message, over IPv4.
const MESSAGE_MAX: usize = 65_507;
/// The longest datagram that is sent as a segment of a message with several datagrams, in bytes. It fits into one
/// Ethernet frame, also over IPv6. A longer datagram has to be fragmented, and the kernel does not fragment segments.
const SEGMENT_MAX: usize = 1_452;

/// The headers that the kernel reads, one for each message of a batch. They are allocated once.
pub(crate) struct Messages {
    headers: Box<[libc::mmsghdr]>,
    slices: Box<[libc::iovec]>,
    names: Box<[RawName]>,
    /// The buffers for the ancillary data of received messages.
    controls: Box<[Control]>,
    /// For each message to send, the length of the datagrams into which the kernel divides it.
    lengths: Box<[SegmentLength]>,
}

// SAFETY: only the pointers inside keep the type from being `Send`. They are written anew before every system call,
// from borrows that outlast the call, and are followed at no other time. So no thread follows a pointer that another
// thread has written.
unsafe impl Send for Messages {}

impl Messages {
    pub(crate) fn new(batch: usize) -> Self {
        // SAFETY: both are plain C structs of integers and pointers, for which all zero bytes are a valid value.
        let (header, slice) = unsafe { (mem::zeroed::<libc::mmsghdr>(), mem::zeroed::<libc::iovec>()) };
        Self {
            headers: vec![header; batch].into_boxed_slice(),
            slices: vec![slice; batch].into_boxed_slice(),
            names: vec![RawName::BLANK; batch].into_boxed_slice(),
            controls: vec![[0; 8]; batch].into_boxed_slice(),
            lengths: vec![SegmentLength::of(0); batch].into_boxed_slice(),
        }
    }

    pub(crate) const fn memory_bytes(batch: usize) -> usize {
        batch
            * (size_of::<libc::mmsghdr>()
                + size_of::<libc::iovec>()
                + size_of::<RawName>()
                + size_of::<Control>()
                + size_of::<SegmentLength>())
    }

    /// Receives the messages that wait, at most one for each entry of `arrived`. `bytes` has one buffer of `stride`
    /// bytes for each. Returns the number of messages received. Never blocks.
    pub(crate) fn receive(
        &mut self,
        socket: &UdpSocket,
        calls: Calls,
        arrived: &mut [Arrived],
        bytes: &mut [u8],
        stride: usize,
    ) -> io::Result<usize> {
        let asked = arrived.len();
        let (headers, slices) = (&mut self.headers[..asked], &mut self.slices[..asked]);
        let (names, controls) = (&mut self.names[..asked], &mut self.controls[..asked]);
        let buffers = bytes.chunks_exact_mut(stride);
        let parts = headers.iter_mut().zip(slices.iter_mut()).zip(names.iter_mut()).zip(controls.iter_mut());
        let mut n = 0;
        for ((((header, slice), name), control), buffer) in parts.zip(buffers) {
            slice.iov_base = buffer.as_mut_ptr().cast();
            slice.iov_len = buffer.len();
            let header = &mut header.msg_hdr;
            header.msg_name = (name as *mut RawName).cast();
            header.msg_namelen = size_of::<RawName>() as _;
            header.msg_iov = slice;
            header.msg_iovlen = 1;
            header.msg_control = control.as_mut_ptr().cast();
            header.msg_controllen = size_of::<Control>() as _;
            header.msg_flags = 0;
            n += 1;
        }
        debug_assert_eq!(n, asked, "each message has a buffer");
        let received = match calls {
            Calls::Segments | Calls::Many => {
                // SAFETY: the first `n` headers were filled above with pointers into `self` and `bytes`, each with the
                // length of what it points at; all are borrowed mutably until this function returns.
                let got = unsafe { recvmmsg(socket.as_fd(), headers.as_mut_ptr(), n) };
                usize::try_from(got).map_err(|_| io::Error::last_os_error())?
            }
            Calls::One => receive_one_by_one(socket.as_fd(), headers)?,
            Calls::Portable => return one_by_one::receive(socket, arrived, bytes, stride),
        };
        #[allow(clippy::unnecessary_cast)] // the lengths are of another type in other C libraries
        for (((arrived, header), name), control) in
            arrived.iter_mut().zip(headers).zip(names).zip(controls).take(received)
        {
            let control_len = header.msg_hdr.msg_controllen as usize;
            *arrived = Arrived {
                from: name.get(header.msg_hdr.msg_namelen as usize),
                len: header.msg_len as usize,
                segment: control::segment_length(control, control_len),
                drops: control::drops(control, control_len),
            };
        }
        Ok(received)
    }

    /// Sends the datagrams in order. `bytes` has one buffer of `stride` bytes for each, which begins with its payload.
    /// Returns how many datagrams were sent. Returns an error only if the first one was not sent. Never blocks.
    pub(crate) fn send(
        &mut self,
        socket: &UdpSocket,
        calls: Calls,
        datagrams: &[Departing],
        bytes: &[u8],
        stride: usize,
    ) -> io::Result<usize> {
        if calls == Calls::Portable {
            return one_by_one::send(socket, datagrams, bytes);
        }
        let mut n = 0;
        let (mut left, mut slices) = (datagrams, &mut self.slices[..]);
        let mut buffers = bytes.chunks_exact(stride);
        for ((header, name), length) in self.headers.iter_mut().zip(&mut self.names).zip(&mut self.lengths) {
            let Some(first) = left.first() else { break };
            let (segments, others) = left.split_at(if calls == Calls::Segments { segments_of_one(left) } else { 1 });
            let (own, rest) = mem::take(&mut slices).split_at_mut(segments.len());
            (left, slices) = (others, rest);
            for ((slice, datagram), buffer) in own.iter_mut().zip(segments).zip(&mut buffers) {
                let payload = &buffer[..datagram.len];
                slice.iov_base = payload.as_ptr().cast_mut().cast();
                slice.iov_len = payload.len();
            }
            let name_len;
            (*name, name_len) = RawName::new(first.to);
            let header = &mut header.msg_hdr;
            header.msg_name = (name as *mut RawName).cast();
            header.msg_namelen = name_len as _;
            header.msg_iov = own.as_mut_ptr();
            header.msg_iovlen = own.len() as _;
            if own.len() > 1 {
                *length = SegmentLength::of(first.len);
                header.msg_control = (length as *mut SegmentLength).cast();
                header.msg_controllen = size_of::<SegmentLength>() as _;
            } else {
                header.msg_control = core::ptr::null_mut();
                header.msg_controllen = 0;
            }
            header.msg_flags = 0;
            n += 1;
        }
        debug_assert!(left.is_empty(), "each datagram has a buffer");
        if calls == Calls::One {
            let Some(first) = self.headers[..n].first() else { return Ok(0) };
            // SAFETY: the first header was filled above with pointers to buffers that outlive the call, and with their
            // lengths.
            let sent = unsafe { libc::sendmsg(socket.as_raw_fd(), &raw const first.msg_hdr, libc::MSG_DONTWAIT) };
            return if sent < 0 { Err(io::Error::last_os_error()) } else { Ok(1) };
        }
        // SAFETY: the first `n` headers were filled above with pointers into `self` and `bytes`, each with the length
        // of what it points at; all outlive the call, and sending only reads through them.
        let sent = unsafe { sendmmsg(socket.as_fd(), self.headers.as_mut_ptr(), n) };
        let sent = usize::try_from(sent).map_err(|_| io::Error::last_os_error())?;
        #[allow(clippy::unnecessary_cast)] // the number is of another type in other C libraries
        let datagrams = self.headers[..sent].iter().map(|header| header.msg_hdr.msg_iovlen as usize).sum();
        Ok(datagrams)
    }

    /// Whether the kernel permits `sendmmsg` and `recvmmsg`, which take many datagrams in one call. It may be too old
    /// (ENOSYS), or a sandbox may forbid them (EPERM). This test sends no datagram, because a firewall that forbids the
    /// destination would also cause EPERM.
    pub(crate) fn many_permitted(&mut self, socket: &UdpSocket) -> bool {
        // SAFETY: the kernel reads no header, because their number is 0.
        let sent = unsafe { sendmmsg(socket.as_fd(), self.headers.as_mut_ptr(), 0) };
        let sending = permitted(sent);
        // SAFETY: the kernel reads no header, because their number is 0.
        let received = unsafe { recvmmsg(socket.as_fd(), self.headers.as_mut_ptr(), 0) };
        sending && permitted(received)
    }
}

/// Returns how many of the datagrams, from the first one on, can be the segments of one message. They have the same
/// destination and the same length; only the last one may be shorter.
fn segments_of_one(datagrams: &[Departing]) -> usize {
    let Some(first) = datagrams.first() else { return 0 };
    if first.len == 0 || first.len > SEGMENT_MAX {
        return 1;
    }
    let most = SEGMENTS_MAX.min(MESSAGE_MAX / first.len);
    let mut count = 1;
    for next in datagrams[1..].iter().take(most - 1) {
        if next.len == 0 || next.len > first.len || (next.to, next.event_loop) != (first.to, first.event_loop) {
            break;
        }
        count += 1;
        if next.len < first.len {
            break;
        }
    }
    count
}

/// Whether the kernel permitted the last system call, which has returned `returned`. A call that failed for another
/// reason was permitted too.
fn permitted(returned: c_long) -> bool {
    returned >= 0 || !matches!(io::Error::last_os_error().raw_os_error(), Some(libc::ENOSYS | libc::EPERM))
}

// `recvmmsg` and `sendmmsg` are called by their system call numbers, because not every C library has functions for
// them.

/// Calls `recvmmsg` without blocking. The first `n` headers at `messages` must point at memory that may be written.
unsafe fn recvmmsg(socket: BorrowedFd<'_>, messages: *mut libc::mmsghdr, n: usize) -> c_long {
    let wait_for_ever = core::ptr::null_mut::<libc::timespec>();
    let flags = c_long::from(libc::MSG_DONTWAIT);
    // SAFETY: the caller guarantees that the headers point at valid memory.
    unsafe {
        libc::syscall(libc::SYS_recvmmsg, c_long::from(socket.as_raw_fd()), messages, n as c_long, flags, wait_for_ever)
    }
}

/// Calls `sendmmsg` without blocking. The first `n` headers at `messages` must point at memory that may be read.
unsafe fn sendmmsg(socket: BorrowedFd<'_>, messages: *mut libc::mmsghdr, n: usize) -> c_long {
    let flags = c_long::from(libc::MSG_DONTWAIT);
    // SAFETY: the caller guarantees that the headers point at valid memory.
    unsafe { libc::syscall(libc::SYS_sendmmsg, c_long::from(socket.as_raw_fd()), messages, n as c_long, flags) }
}

/// Receives messages one by one into headers that [`Messages::receive`] has filled. Returns an error only if no
/// datagram was received before the error.
fn receive_one_by_one(socket: BorrowedFd<'_>, messages: &mut [libc::mmsghdr]) -> io::Result<usize> {
    for (i, message) in messages.iter_mut().enumerate() {
        // SAFETY: the only caller has just filled the header with pointers into buffers that it borrows mutably.
        let got = unsafe { libc::recvmsg(socket.as_raw_fd(), &raw mut message.msg_hdr, libc::MSG_DONTWAIT) };
        match c_uint::try_from(got) {
            Ok(len) => message.msg_len = len,
            Err(_) if i > 0 => return Ok(i),
            Err(_) => return Err(io::Error::last_os_error()),
        }
    }
    Ok(messages.len())
}

/// Takes one entry off the error queue. Writes the destination of the datagram that failed into `name`, and the
/// description of the error into `control`. Returns how many bytes of each are in use. Never blocks.
pub(super) fn receive_error(
    socket: BorrowedFd<'_>,
    name: &mut RawName,
    control: &mut ErrorControl,
) -> io::Result<(usize, usize)> {
    // SAFETY: a plain C struct of integers and pointers, for which all zero bytes are a valid value.
    let mut header: libc::msghdr = unsafe { mem::zeroed() };
    header.msg_name = (name as *mut RawName).cast();
    header.msg_namelen = size_of::<RawName>() as _;
    header.msg_control = control.as_mut_ptr().cast();
    header.msg_controllen = size_of::<ErrorControl>() as _;
    // The header has no buffer for the payload of the datagram that failed, because nobody needs it.
    // SAFETY: the header points at the two buffers, with their lengths; both are borrowed until this function returns.
    let got = unsafe { libc::recvmsg(socket.as_raw_fd(), &raw mut header, libc::MSG_ERRQUEUE | libc::MSG_DONTWAIT) };
    if got < 0 {
        return Err(io::Error::last_os_error());
    }
    Ok((header.msg_namelen as usize, header.msg_controllen as usize))
}

/// Returns the time since the machine was started, including the time for which it was suspended (`CLOCK_BOOTTIME`).
/// The clock of the standard library stands still during a suspension.
pub(crate) fn since_boot() -> Duration {
    read_clock(libc::CLOCK_BOOTTIME)
}

/// Returns the processor time that this thread has used. Miri has no such clock.
pub(crate) fn processor_time() -> Duration {
    if cfg!(miri) { Duration::ZERO } else { read_clock(libc::CLOCK_THREAD_CPUTIME_ID) }
}

fn read_clock(clock: libc::clockid_t) -> Duration {
    // SAFETY: a plain C struct of two integers, for which all zero bytes are a valid value.
    let mut time: libc::timespec = unsafe { mem::zeroed() };
    // SAFETY: the pointer is to `time`, which lives until the call returns.
    let done = unsafe { libc::clock_gettime(clock, &raw mut time) };
    assert_eq!(done, 0, "every Linux since 2.6.39 has these clocks: {}", io::Error::last_os_error());
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// Returns the time since 1970 at which a file was created, or `None` if the kernel or the file system does not tell it.
///
/// This is the bare system call. The standard library has that time only with glibc, and all builds must agree on it.
pub(crate) fn created_at(path: &Path) -> io::Result<Option<Duration>> {
    const STATX_BTIME: u32 = 0x800;
    /// `struct statx`, which is the same on all processors.
    #[derive(Default)]
    #[repr(C)]
    struct Statx {
        mask: u32,
        before: [u32; 19],
        created_secs: i64,
        created_nanos: u32,
        reserved: u32,
        after: [u64; 20],
    }
    const { assert!(size_of::<Statx>() == 256 && mem::offset_of!(Statx, created_secs) == 80) };

    let path = CString::new(path.as_os_str().as_bytes())?;
    let mut found = Statx::default();
    let (folder, flags): (c_long, c_long) = (libc::AT_FDCWD.into(), 0);
    // SAFETY: the path ends with a zero, and `found` has the size that the kernel writes. Both outlive the call.
    let done =
        unsafe { libc::syscall(libc::SYS_statx, folder, path.as_ptr(), flags, STATX_BTIME as c_long, &raw mut found) };
    if done != 0 {
        // Old kernels and sandboxes lack the call.
        let error = io::Error::last_os_error();
        return if matches!(error.raw_os_error(), Some(libc::ENOSYS | libc::EPERM)) { Ok(None) } else { Err(error) };
    }
    let secs = u64::try_from(found.created_secs).ok().filter(|_| found.mask & STATX_BTIME != 0);
    Ok(secs.map(|secs| Duration::new(secs, found.created_nanos)))
}

/// Sets an option whose value is a C `int`.
pub(super) fn set_option(socket: BorrowedFd<'_>, level: c_int, option: c_int, value: c_int) -> io::Result<()> {
    // SAFETY: the pointer and length describe `value`, which lives until the call returns.
    let done = unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            level,
            option,
            (&raw const value).cast::<c_void>(),
            size_of::<c_int>() as libc::socklen_t,
        )
    };
    if done == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Makes the kernel choose among the sockets that share the port of `socket`: the byte at offset `at` of a datagram is
/// the index of the socket that gets it (`SO_ATTACH_REUSEPORT_CBPF`). Shorter datagrams go to the first socket.
pub(crate) fn deliver_by(socket: &UdpSocket, at: u32) -> io::Result<()> {
    use libc::{BPF_ABS, BPF_B, BPF_LD, BPF_RET};
    /// Returns the accumulator, into which the instruction before has loaded the byte.
    const BPF_A: u32 = 0x10;
    let instruction = |code: u32, k: u32| libc::sock_filter { code: code as u16, jt: 0, jf: 0, k };
    let mut program = [instruction(BPF_LD | BPF_B | BPF_ABS, at), instruction(BPF_RET | BPF_A, 0)];
    let program = libc::sock_fprog { len: program.len() as u16, filter: program.as_mut_ptr() };
    // SAFETY: the pointers and lengths describe the program and its instructions. The kernel copies both during the
    // call.
    let done = unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            libc::SOL_SOCKET,
            libc::SO_ATTACH_REUSEPORT_CBPF,
            (&raw const program).cast::<c_void>(),
            size_of::<libc::sock_fprog>() as libc::socklen_t,
        )
    };
    if done == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Makes this thread run only on one of the processor cores that it may use. `nth` counts these, and begins again after
/// the last.
pub(crate) fn pin(nth: usize) -> io::Result<()> {
    // SAFETY: a set of bits, for which all zero bytes are a valid value.
    let mut cores: libc::cpu_set_t = unsafe { mem::zeroed() };
    let len = size_of::<libc::cpu_set_t>();
    // SAFETY: the pointer and length describe `cores`, which lives until the call returns.
    if unsafe { libc::sched_getaffinity(0, len, &raw mut cores) } != 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: each index is below the number of bits of the set.
    let permitted = |core: &usize| unsafe { libc::CPU_ISSET(*core, &cores) };
    let permitted = || (0..8 * len).filter(permitted);
    let Some(core) = permitted().nth(nth % permitted().count().max(1)) else { return Ok(()) };
    // SAFETY: a set of bits, for which all zero bytes are a valid value.
    let mut one: libc::cpu_set_t = unsafe { mem::zeroed() };
    // SAFETY: the core is a member of the other set, which is as long.
    unsafe { libc::CPU_SET(core, &mut one) };
    // SAFETY: the pointer and length describe `one`, which lives until the call returns.
    let done = unsafe { libc::sched_setaffinity(0, len, &raw const one) };
    if done == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Gives this thread the policy `SCHED_FIFO` with a priority.
pub(crate) fn set_realtime_priority(priority: u32) -> io::Result<()> {
    // SAFETY: a struct of integers, for which all zero bytes are a valid value.
    let mut param: libc::sched_param = unsafe { mem::zeroed() };
    param.sched_priority = c_int::try_from(priority).unwrap_or(c_int::MAX);
    // SAFETY: the thread is the calling one, and the pointer describes `param`, which lives until the call returns.
    let error = unsafe { libc::pthread_setschedparam(libc::pthread_self(), libc::SCHED_FIFO, &raw const param) };
    if error == 0 { Ok(()) } else { Err(io::Error::from_raw_os_error(error)) }
}

/// Loads and locks the pages that this process has now. Later ones stay unlocked, so that no allocation fails at the
/// limit on locked memory.
pub(crate) fn lock_memory() -> io::Result<()> {
    // SAFETY: the call takes no pointer, and changes no content of the memory.
    let done = unsafe { libc::mlockall(libc::MCL_CURRENT) };
    if done == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

#[cfg(test)]
pub(crate) mod sandbox {
    //! Restrictions for one thread of a test, so that the kernel refuses it some operations.

    use super::*;
    use libc::{BPF_ABS, BPF_JEQ, BPF_JMP, BPF_K, BPF_LD, BPF_RET, BPF_W, sock_filter};

    /// Makes this thread run as the user `nobody`, who may do nothing that needs root. A thread that is not root keeps
    /// its user.
    pub(crate) fn become_nobody() {
        const NOBODY: c_long = 65_534;
        // SAFETY: neither call takes a pointer. This is the bare system call, because the function of the C library
        // changes all threads.
        let done = unsafe { libc::geteuid() != 0 || libc::syscall(libc::SYS_setresuid, NOBODY, NOBODY, NOBODY) == 0 };
        assert!(done, "{}", io::Error::last_os_error());
    }

    /// Makes `sendmmsg` and `recvmmsg` fail with `errno` on this thread from now on. With `firewall`, calls without any
    /// datagram still work, as they do when a firewall forbids a destination.
    pub(crate) fn forbid_batches(errno: c_int, firewall: bool) {
        const NUMBER: u32 = 0;
        const THIRD_ARGUMENT: u32 = 32; // the low half of the argument, on a little-endian machine
        let load = |at| sock_filter { code: (BPF_LD | BPF_W | BPF_ABS) as u16, jt: 0, jf: 0, k: at };
        let equal = |k, jt, jf| sock_filter { code: (BPF_JMP | BPF_JEQ | BPF_K) as u16, jt, jf, k };
        let answer = |k| sock_filter { code: (BPF_RET | BPF_K) as u16, jt: 0, jf: 0, k };
        let mut filter = [
            load(NUMBER),
            equal(libc::SYS_sendmmsg as u32, 1, 0),
            equal(libc::SYS_recvmmsg as u32, 0, 2),
            load(THIRD_ARGUMENT),
            equal(0, u8::from(!firewall), 1),
            answer(libc::SECCOMP_RET_ALLOW),
            answer(libc::SECCOMP_RET_ERRNO | errno as u32),
        ];
        let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
        // SAFETY: the program points at the filter, and both outlive the calls, which copy them.
        let done = unsafe {
            libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0
                && libc::prctl(libc::PR_SET_SECCOMP, libc::SECCOMP_MODE_FILTER, &raw const program) == 0
        };
        assert!(done, "{}", io::Error::last_os_error());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The environment variable that marks the process that the test below starts.
    const INSIDE: &str = "BRUIT_TEST_SINCE_BOOT";

    /// A test cannot suspend the machine. Instead it runs in a time namespace where only the clock that includes
    /// suspended time is set forward. So the time shows which clock was read.
    #[test]
    fn the_clock_includes_suspended_time() {
        const SUSPENDED: Duration = Duration::from_secs(1_000_000_000);
        if std::env::var_os(INSIDE).is_some() {
            assert!(since_boot() > SUSPENDED, "{:?}", since_boot());
            return;
        }
        assert!(since_boot() < SUSPENDED);
        let unshare = || {
            let mut command = std::process::Command::new("unshare");
            command.args(["--time", "--boottime", &SUSPENDED.as_secs().to_string()]);
            command
        };
        if !unshare().arg("true").output().is_ok_and(|tried| tried.status.success()) {
            crate::net::not_run::not_run("no time namespaces here, or not for this user");
            return;
        }
        let this = std::env::current_exe().expect("the path of this program");
        let name = std::thread::current().name().expect("a test has a name").to_owned();
        let inside =
            unshare().arg(this).args(["--exact", &name]).env(INSIDE, "1").output().expect("it was there before");
        let said = String::from_utf8_lossy(&inside.stdout);
        assert!(inside.status.success() && said.contains("1 passed"), "{said}");
    }
}
