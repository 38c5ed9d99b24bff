//! Checks that the manual states each limit that a checker of the simulator excuses.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use bruit::sim::check::Excuse;

#[test]
fn each_excuse_quotes_the_manual() {
    let is_missing = |excuse: &&Excuse| {
        let page = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("docs").join(excuse.page));
        !page.expect("the page exists").split_whitespace().collect::<Vec<_>>().join(" ").contains(excuse.passage)
    };
    let missing: Vec<&Excuse> = Excuse::ALL.iter().filter(is_missing).collect();
    assert!(missing.is_empty(), "quote the present passage in src/sim/check/excuses.rs, or drop these: {missing:#?}");
}

#[test]
fn excuses_have_different_names() {
    assert_eq!(Excuse::ALL.iter().map(|excuse| excuse.name).collect::<BTreeSet<_>>().len(), Excuse::ALL.len());
}
