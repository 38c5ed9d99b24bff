//! Joins a cluster, prints its members and a shared key, and leaves: `cargo run --example visit -- 127.0.0.1:4101`.

use std::time::Duration;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let seed = std::env::args().nth(1).ok_or("usage: visit SEED")?.parse()?;
    let node = bruit::net::Builder::new("visitor")?.bind("127.0.0.1:0".parse()?).seed(seed).start()?;
    if !node.wait_ready(Duration::from_secs(30)) {
        return Err("no answer for 30 s: does an agent run at this address?".into());
    }
    node.add("visits", 1)?; // a counter that all members share
    let view = node.view();
    println!("{} members are up", view.members().len());
    println!("the color is {}", view.get("color").ok_or("nobody has set a color")?);
    Ok(node.shutdown(Duration::from_secs(5)).into_result()?) // fails unless a member has the visit
}
