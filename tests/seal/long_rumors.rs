//! Tests rumors that just fit into a sealed datagram, or just do not.

use bruit::wire::MIN_MAX_DATAGRAM;
use bruit::{Class, Config, Input, Instant, Limits, Params, Publication, Topic};

use super::sealing;
use crate::common::bare::Driver;
use crate::common::pair::joined_pair;

/// Right after a join, datagrams have the longest header, and may be at most [`MIN_MAX_DATAGRAM`] bytes long.
#[test]
fn a_rumor_leaves_at_once_exactly_if_it_fits() {
    let config = Config { max_datagram: 1_400, ..Config::default() };
    let limits = Limits { rumor_payload: 1_200, ..Limits::for_members(16) };
    let params = Params::new(&config, &limits).and_then(|params| params.with_sealing(sealing(&[0]))).expect("it fits");
    let first_datagram = |len: usize| {
        let mut pair = joined_pair(&params, 1, Instant::ZERO, |_| ());
        let (mut buf, mut first) = ([0; 1_400], None);
        // The first rumor makes the node select its peers.
        for payload in [vec![1], vec![2; len]] {
            pair.exchange(|_, _| ());
            let publication = Publication { topic: Topic::new("long"), class: Class::Urgent, payload: &payload };
            let node = &mut pair.nodes[0];
            node.handle_input(pair.now, Input::Publish(publication)).expect("a member may publish");
            let pushed = node.counters().rumors_pushed;
            first = node.poll_transmit(pair.now, &mut buf).filter(|_| node.counters().rumors_pushed > pushed);
        }
        first.map(|transmit| transmit.len)
    };
    // Header, salt and tag take 68 bytes, and the headers of the section and the rumor 38.
    assert_eq!(first_datagram(1_094), Some(MIN_MAX_DATAGRAM));
    for len in 1_080..1_110 {
        assert_eq!(first_datagram(len).is_some(), len <= 1_094, "{len} bytes");
    }
}
