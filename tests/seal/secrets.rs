//! The secrets of a node: its keys, and its boot id as the nonce.

use std::sync::Arc;

use bruit::{BootId, Instant, Node, Notice, Params, Span};

use super::{key, params, plain_params, sealing};
use crate::common::bare::{BareNetwork, Driver, addr};
use crate::common::params::identity;

fn node(params: impl Into<Arc<Params>>, nth: usize, boot: BootId) -> Node {
    let identity = identity(["anna", "berta"][nth], "pair", addr(nth), boot);
    Node::new(params, &identity, 1, Instant::ZERO).expect("an identity")
}

#[test]
fn a_node_keeps_no_key_of_its_start() {
    let shared = Arc::new(params(sealing(&[0])));
    let mut node = node(Arc::clone(&shared), 0, BootId::random());
    assert_eq!(Arc::strong_count(&shared), 1, "the node does not keep the shared parameters alive");
    assert!(node.set_sealing(Instant::ZERO, sealing(&[1])));
    let ids: Vec<_> = node.params().sealing().expect("it has keys").keys().ids().collect();
    assert_eq!(ids, [key(1).id()]);
}

/// Runs `work` on a new thread, and returns the part of the stack that it has used.
#[cfg(target_os = "linux")]
fn stack_after(work: impl FnOnce() + Send) -> Vec<u8> {
    use std::hint::black_box;
    use std::os::unix::fs::FileExt;

    /// Runs `work` so deep in the stack that the later calls of the caller overwrite none of its frames. Returns an
    /// address above them.
    #[inline(never)]
    fn far_below(work: impl FnOnce()) -> u64 {
        let gap = [0_u8; 16 << 10];
        let above = black_box(&gap).as_ptr() as u64 + gap.len() as u64;
        black_box(Box::new(work) as Box<dyn FnOnce()>)();
        black_box(&gap);
        above
    }

    let read = || {
        let (memory, mut stack) = (std::fs::File::open("/proc/self/mem").expect("Linux has it"), vec![0; 256 << 10]);
        let from = far_below(work) - stack.len() as u64;
        memory.read_exact_at(&mut stack, from).expect("the stack is larger");
        stack
    };
    std::thread::scope(|scope| scope.spawn(read).join().expect("no panic"))
}

/// A later value with unused bytes could carry a copy from the stack into the heap, where it would outlast the key.
#[test]
#[cfg(target_os = "linux")]
fn making_a_key_leaves_no_copy_on_the_stack() {
    use bruit::seal::{Cipher, Key};

    // Each case has other bytes, because a thread may get the stack of an earlier one.
    let random = || -> Box<[u8; 32]> {
        let bytes: Vec<u8> = (0..4).flat_map(|_| BootId::random().as_u64().to_le_bytes()).collect();
        bytes.try_into().expect("32 bytes")
    };
    let halves_in = |stack: Vec<u8>, bytes: &[u8; 32]| {
        stack.windows(16).filter(|found| bytes.chunks(16).any(|half| half == *found)).count()
    };
    for cipher in [Cipher::Aegis128L, Cipher::Aes256Gcm] {
        let (bytes, mut key) = (random(), None);
        let stack = stack_after(|| key = Key::for_cipher(cipher, &bytes).ok());
        assert_eq!((key.map(|key| key.cipher()), halves_in(stack, &bytes)), (Some(cipher), 0));
    }
    let bytes = random();
    let stack = stack_after(|| _ = std::hint::black_box(&[*bytes; 64]));
    assert!(halves_in(stack, &bytes) > 0, "this test finds a copy if there is one");
}

#[test]
fn boot_ids_that_are_not_random_are_reported() {
    let cases = [
        (0x5eed, true, "a constant"),
        (1_790_000_000, true, "a time in seconds"),
        (0xabab_abab_abab_abab, true, "a pattern"),
        (0x003c_9f17_e2d4_5b68, false, "random, with zeros by chance"),
    ];
    for (bits, is_reported, why) in cases {
        let boot = BootId::from_u64(bits);
        let expected = is_reported.then_some(Notice::UnsafeBootId { boot, reused: false });
        assert_eq!(node(params(sealing(&[0])), 0, boot).poll_notice(), expected, "{why}");
        assert_eq!(node(plain_params(), 0, boot).poll_notice(), None, "without keys it is no nonce");
    }
    assert_ne!(BootId::random(), BootId::random());
}

#[test]
fn a_boot_id_that_a_member_remembers_is_reported() {
    let (params, boot) = (params(sealing(&[0])), BootId::from_u64(0x713c_9f17_e2d4_5b68));
    let mut pair = BareNetwork::new(Instant::ZERO + Span::secs(1));
    pair.nodes.insert(0, node(params.clone(), 0, BootId::from_u64(0x8d02_44c1_7be9_a356)));
    pair.nodes[0].join(pair.now, &[]).expect("a first join");
    for is_reused in [false, true] {
        pair.nodes.insert(1, node(params.clone(), 1, boot));
        pair.nodes[1].join(pair.now, &[addr(0)]).expect("a first join");
        let end = pair.now + Span::secs(60);
        while pair.nodes[1].phase() != bruit::Phase::Joined && pair.now < end {
            pair.step(|_, _| ());
        }
        let mut notices = core::iter::from_fn(|| pair.nodes[1].poll_notice());
        assert_eq!(notices.any(|notice| notice == Notice::UnsafeBootId { boot, reused: true }), is_reused);
    }
}
