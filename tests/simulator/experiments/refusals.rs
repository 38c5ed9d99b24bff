//! Tests that experiments refuse setups that they cannot play.

use std::time::Duration;

use bruit::{Profile, Span};
use bruit_sim::experiment::{Progress, SetupError, detect, lifeguard, loss, steady};

#[test]
fn too_short_watches_are_refused() {
    let none = [Span::ZERO, Span::nanos(1), Span::micros(999)];
    let said = "watch in s is 0; it may be 0.001 to 2678400";
    let clock = || Duration::ZERO;
    for (nth, watch) in none.into_iter().enumerate() {
        let quiet: Progress<'_> = &|_, _| ();
        let refused = [
            steady::run(&steady::Setup { watch, ..steady::Setup::new(Profile::Lan) }, quiet, &clock).err(),
            loss::run(&loss::Setup { watch, ..loss::Setup::new(Profile::Lan) }, quiet).err(),
            lifeguard::run(&lifeguard::Setup { watch, ..lifeguard::Setup::new(Profile::Lan) }, quiet).err(),
        ];
        for (experiment, error) in refused.into_iter().enumerate() {
            let error = error.unwrap_or_else(|| panic!("{experiment} played {watch:?}")).to_string();
            assert!(nth > 0 && error.starts_with("watch in s is 0.000") || error == said, "{experiment}: {error}");
        }
    }
}

#[test]
fn clusters_beyond_memory_are_refused() {
    let mut setup = detect::Setup::new(Profile::Lan);
    let memory = setup.base.memory(&setup.base.params(0).expect("the profile agrees with itself"));
    let nobody_plays = |_, _| panic!("it is played");
    setup.base.room = Some(memory.all_bytes - 1);
    let refused = detect::run(&setup, &nobody_plays).expect_err("there is no room");
    assert_eq!(refused, SetupError::TooLarge { nodes: 100, need: memory.all_bytes, room: memory.all_bytes - 1 });
    let said = SetupError::TooLarge { nodes: 100_000, need: 1_600_000_000_000, room: 1_500_000_000 }.to_string();
    assert!(said.starts_with("100000 nodes need 1600.00 GB of memory, but only 1.50 GB may be used; "), "{said}");
    setup.base.room = Some(memory.all_bytes);
    setup.runs.count = 1;
    assert!(detect::run(&setup, &|_, _| ()).is_ok());
}
