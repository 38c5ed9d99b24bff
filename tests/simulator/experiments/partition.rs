//! Tests of the experiment on partitions.

use std::time::Duration;

use bruit::{Profile, Span};
use bruit_sim::experiment::Moment;
use bruit_sim::experiment::partition::{Setup, run};

#[test]
fn empty_side_is_refused() {
    let refused = |nodes, side_percent| {
        let mut setup = Setup { side_percent, ..Setup::new(Profile::Lan) };
        setup.base.nodes = nodes;
        run(&setup, &|_, _| ()).expect_err("a side without a node").to_string()
    };
    assert!(refused(10, 1).contains("one side of the split would have no node"));
    for side_percent in [0, 100] {
        assert_eq!(refused(10, side_percent), format!("split is {side_percent}; it may be 1 to 99"));
    }
}

#[test]
fn forgotten_halves_merge_within_seconds() {
    for (side_percent, restart) in [(50, false), (10, true)] {
        let mut setup = Setup { side_percent, restart, held: Span::secs(120), ..Setup::new(Profile::Lan) };
        (setup.base.nodes, setup.runs.count) = (12, 1);
        setup.base.config.down_retention = Duration::from_secs(30);
        let report = run(&setup, &|_, _| ()).expect("a good setup");
        assert_eq!((report.unfinished, report.apart_ms.count), (0, 1), "{report:?}");
        assert!(report.one_view_ms.max <= 10_000.0, "{report:?}");
        let ends = |timeline: &[Moment]| [timeline.first(), timeline.last()].map(|m| m.map_or(0.0, |m| m.mean));
        let [parting, joining] = [&report.parting[1], &report.joining[1]].map(|timeline| ends(timeline));
        assert!(parting[0] == 12.0 && parting[1] < 12.0, "{parting:?}");
        assert!(joining[0] < 12.0 && joining[1] == 12.0, "{joining:?}");
    }
}
