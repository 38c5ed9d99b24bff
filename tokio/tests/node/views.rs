//! Tests views and the short calls for keys in async code.

use std::collections::BTreeMap;
use std::sync::Arc;

use bruit::Order;
use bruit::net::Json;
use bruit::testing::Network;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::PATIENCE;

#[tokio::test]
async fn tasks_wait_for_views_and_changes() {
    let network = Network::new();
    let a = bruit_tokio::start(network.builder("a")).await.expect("it starts");
    let mut readers = JoinSet::new();
    for _ in 0..50 {
        let (mut views, mut watch) = (a.views(), a.follow("po"));
        readers.spawn(async move {
            let change = watch.next().await.expect("a change");
            assert_eq!(change.value.expect("set").json::<Vec<u16>>().expect("a list"), [80, 443]);
            while !views.next().await.expect("a view").member("b").is_some_and(|b| b.is_leaving()) {}
        });
    }
    let ports = Json::new(&[80, 443]).expect("numbers");
    let b = bruit_tokio::start(network.builder("b").attribute("ports", ports)).await.expect("it starts");
    b.announce_departure().await.expect("room");
    timeout(PATIENCE, readers.join_all()).await.expect("all are woken");
    assert_eq!(a.attribute("b", "ports").expect("set"), "[80,443]");
    let mut views = a.views();
    let reader = tokio::spawn(async move { while views.next().await.is_some() {} });
    a.shutdown(PATIENCE).await;
    timeout(PATIENCE, reader).await.expect("it ends with the node").expect("no panic");
}

#[tokio::test]
async fn simultaneous_calls_wait_for_room() {
    let network = Network::new();
    let node = Arc::new(bruit_tokio::start(network.builder("a")).await.expect("it starts"));
    assert!(node.joined().await);
    let mut tasks = JoinSet::new();
    for n in 0..256 {
        let node = Arc::clone(&node);
        tasks.spawn(async move {
            node.call(|node| node.shared(b"hits")).await?;
            node.subscribe(None, Order::Arrival).await?;
            node.set_attributes([(format!("a{n}"), Some("1")), (format!("b{n}"), Some("2"))]).await?;
            node.add("hits", 1).await
        });
    }
    assert_eq!(tasks.join_all().await, [Ok(()); 256]);
    assert_eq!(node.view().me().attributes().count(), 512);
    assert_eq!(node.get("hits").expect("added"), "256");

    let limits = BTreeMap::from([("rate".to_owned(), 5_u32)]);
    node.set("limits", Json::new(&limits).expect("a map")).await.expect("room");
    let read = node.get("limits").expect("set");
    assert!(read.json::<BTreeMap<String, u32>>().is_ok_and(|read| read == limits) && read.json::<u32>().is_err());
}
