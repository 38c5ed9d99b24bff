//! Tests of the experiment of the SWIM paper on groups that lose many datagrams.

use bruit::Profile;
use bruit_sim::experiment::loss::{Setup, run};

#[test]
fn bruit_keeps_all_members_despite_loss() {
    let mut setup = Setup::new(Profile::Lan);
    setup.runs.count = 5;
    let report = run(&setup, &|_, _| ()).expect("a good setup");
    let sizes: Vec<f64> = report.rows.iter().map(|row| row.stable.mean).collect();
    assert!(sizes.is_sorted(), "seeds 1 to 5: {sizes:?}");
    assert!(sizes[2] > 2.0 * sizes[1] && sizes[3] == 17.0, "seeds 1 to 5: {sizes:?}");
}
