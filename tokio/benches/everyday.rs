//! Times the everyday calls of a `Node`, as `benches/everyday.rs` of the library does for a `Handle`.

use std::error::Error;
use std::hint::black_box;
use std::time::{Duration, Instant};

use bruit::net::Builder;
use bruit::seal::Key;
use bruit::{Class, Topic};
use bruit_tokio::Node;

const KEY: &str = "8c1f6b0e2d94a7355fe0c3b17a48d9026e5b91f4c87d3a60b2e9145fd7083cab";
/// The time for which a call is repeated.
const SERIES: Duration = Duration::from_millis(500);

async fn start(name: &str, seed: Option<&Node>) -> Result<Node, Box<dyn Error>> {
    let builder = Builder::new(name)?.key(KEY.parse::<Key>()?).bind(([127, 0, 0, 1], 0).into());
    let node = bruit_tokio::start(builder.seeds(seed.map(|seed| seed.handle().addr()))).await?;
    assert!(node.joined().await);
    Ok(node)
}

/// Repeats a call, and prints its mean time. The call gets another value each time.
async fn time(name: &str, keys: usize, call: impl AsyncFn([u8; 4])) {
    let (began, mut calls) = (Instant::now(), 0_u32);
    while !calls.is_multiple_of(100) || began.elapsed() < SERIES {
        call(calls.to_le_bytes()).await;
        calls += 1;
    }
    println!("{name}: {keys} keys, {} ns", (began.elapsed() / calls).as_nanos());
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let (node, topic) = (start("a", None).await?, Topic::new("t"));
    let _other = start("b", Some(&node)).await?;
    for keys in [100, 2_000] {
        for nth in 0..keys {
            node.set(format!("key{nth}"), "some value").await?;
        }
        time("get", keys, async |_| drop(black_box(node.get("key7")))).await;
        time("set", keys, async |value| node.set("color", value).await.expect("there is room")).await;
        time("add", keys, async |_| node.add("hits", 1).await.expect("there is room")).await;
        time("set_attribute", keys, async |value| node.set_attribute("load", value).await.expect("room")).await;
        time("publish", keys, async |_| _ = node.publish(topic, Class::Urgent, [0; 100]).await.expect("joined")).await;
    }
    Ok(())
}
