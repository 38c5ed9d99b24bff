//! Feeds a node with a fence arbitrary seatings and votes, while its voters come and go. The node must not panic, and
//! must stop sending after each input.

use std::time::Duration;

use arbitrary::{Result, Unstructured};
use bruit::wire::MIN_MAX_DATAGRAM;
use bruit::{Config, Input, Instant, Limits, Params, Profile, Span, Voters};

use super::{DRAIN_MAX, STEPS_MAX, new_node};
use crate::common::cast::CAST;
use crate::common::generate::extensions::{profile, votes};

const TTL: Duration = Duration::from_secs(1);

/// Runs the script in `u`.
pub fn script(u: &mut Unstructured<'_>) -> Result<()> {
    let voters = |u: &mut Unstructured<'_>| Ok(Voters::new(u.int_in_range(1..=5)?).expect("not 0"));
    let params = Params::new(&Config::new(Profile::Local), &Limits::for_members(5)).expect("good limits").unsealed();
    let params = params.with_fence(voters(u)?, TTL).expect("longer than a probe interval");
    let mut now = Instant::ZERO;
    let mut node = new_node(params, CAST[0].boot, now);
    node.handle_input(now, Input::Join(&[])).expect("a fresh node may join");
    let mut buf = [0; MIN_MAX_DATAGRAM];
    for counter in 1..STEPS_MAX as u64 {
        if u.is_empty() {
            break;
        }
        match u.int_in_range(0..=7)? {
            0 => node.set_voters(now, &voters(u)?).expect("the same tag, and room for all"),
            1 => {
                // Only dead members can be removed, and only lost seats forced, so a refusal is no failure.
                let _ = u.ratio(1, 4)?.then(|| node.force_voters_gone(now));
                let _ = node.handle_input(now, Input::Remove(u.choose(&CAST)?.id()));
            }
            2 | 3 => now += Span::millis(u.int_in_range(0..=1_500)?),
            _ => {
                let from = *u.choose(&CAST[1..])?;
                let (profile, mut written) = (profile(u, from)?, Ok(false));
                let bytes = from.envelope(counter).write(MIN_MAX_DATAGRAM, |writer| {
                    assert!(profile.write(writer), "there is room");
                    written = votes(u, &CAST, from, now, writer);
                });
                assert!(written?, "there is room");
                node.receive(now, from.addr, &bytes);
            }
        }
        node.handle_input(now, Input::Tick).expect("no command");
        assert!((0..DRAIN_MAX).any(|_| node.poll_transmit(now, &mut buf).is_none()), "the node never stops sending");
        assert!(node.fence_deadline() <= now + TTL.into(), "no vote counts for longer");
    }
    Ok(())
}
