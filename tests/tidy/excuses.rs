//! Checks that the manual states each limit that a checker of the simulator excuses.

use std::collections::BTreeSet;
use std::path::Path;

use bruit_histories::check::Excuse;

use super::markdown::leads_somewhere;

#[test]
fn each_excuse_names_a_section_of_the_manual() {
    let index = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/README.md");
    let is_missing = |excuse: &&Excuse| !excuse.page.contains('#') || !leads_somewhere(&index, excuse.page);
    let missing: Vec<&Excuse> = Excuse::ALL.iter().filter(is_missing).collect();
    assert!(
        missing.is_empty(),
        "name the present section in tools/lab/histories/src/check/excuses.rs, or drop these: {missing:#?}"
    );
}

#[test]
fn excuses_have_different_names() {
    assert_eq!(Excuse::ALL.iter().map(|excuse| excuse.name).collect::<BTreeSet<_>>().len(), Excuse::ALL.len());
}
