//! Tests which thread frees a call, and results that exceed their first room.

use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::SeqCst;

use super::Loop;
use crate::config::{Config, Identity, Limits, Params, Profile};
use crate::net::channels::copies::ROOM;
use crate::net::error::CommandError;
use crate::net::handle::Handle;
use crate::net::options::Options;
use crate::types::{BootId, Name};

fn unstarted() -> (Loop, Handle) {
    let (name, bind) = (Name::new("a").expect("short"), ([127, 0, 0, 1], 0).into());
    let identity = Identity { name, cluster: "calls", addr: bind, boot: BootId::from_u64(1), zone: "", tags: &[] };
    let params = Params::new(&Config::new(Profile::Local), &Limits::for_members(4)).expect("consistent").unsealed();
    Loop::new(params, &identity, &[], &Options { bind, ..Options::default() }).expect("a free port")
}

#[test]
fn an_abandoned_call_runs_and_a_later_caller_frees_it() {
    let (mut event_loop, handle) = unstarted();
    let runs = Arc::new(AtomicU32::new(0));
    let captured = Arc::clone(&runs);
    assert_eq!(handle.0.state.call(move |_| captured.fetch_add(1, SeqCst)), Err(CommandError::NoAnswer));
    let now = event_loop.begin();
    event_loop.step(now).expect("the selector works");
    assert_eq!((runs.load(SeqCst), Arc::strong_count(&runs)), (1, 2), "the loop has run the call, and not freed it");
    drop(event_loop);
    assert_eq!(handle.0.state.call(|_| ()), Err(CommandError::Stopped));
    assert_eq!(Arc::strong_count(&runs), 1);
}

#[test]
fn a_long_result_is_read_again_with_more_room() {
    let (event_loop, handle) = unstarted();
    let running = std::thread::spawn(move || event_loop.run());
    let ((), numbers) = handle.0.state.copy(|_, numbers| numbers.extend(0..ROOM)).expect("the loop runs");
    assert!(numbers.into_vec().into_iter().eq(0..ROOM));
    handle.stop();
    running.join().expect("no panic").expect("the selector works");
}
