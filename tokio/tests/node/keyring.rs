//! Tests the replacement of the encryption key, on a network in memory.

use bruit::seal::{Key, Keyring, Sealing};
use bruit::testing::{self, Network};
use tokio::time::timeout;

use crate::PATIENCE;

fn key(n: u8) -> Key {
    Key::from_bytes(&core::array::from_fn(|i| n.wrapping_mul(37) ^ i as u8))
}

#[tokio::test]
async fn one_task_replaces_the_key_of_all() {
    let (network, mut members) = (Network::new(), Vec::new());
    for name in ["a", "b", "c"] {
        let sealing = Sealing::new(Keyring::new([key(1)]).expect("one key"));
        let params = testing::params().with_sealing(sealing).expect("it fits");
        let node = bruit_tokio::start(network.builder(name).params(params)).await.expect("it starts");
        let keys = node.keyring().await.expect("it has keys");
        keys.install(key(2)).await.expect("room");
        members.push((node, keys));
    }
    let (node, keys) = &members[0];
    let mut views = node.views();
    let all_up = async { while views.next().await.expect("it runs").members().len() < 3 {} };
    timeout(PATIENCE, all_up).await.expect("all join");

    let report = keys.rotate(key(2), PATIENCE).await.expect("all have the key");
    assert!(!report.members.is_empty() && report.members.iter().all(|member| member.keys == [key(2).id()]));
    let all_follow = async {
        loop {
            let report = keys.list().await.expect("it runs");
            if report.members.iter().filter(|member| member.keys == [key(2).id()]).count() == 3 {
                break;
            }
        }
    };
    timeout(PATIENCE, all_follow).await.expect("all have only the new key");
}
