//! Shares settings between three nodes: `cargo run --example settings`. All nodes run in this process, while an
//! application usually has only one.
//!
//! Two nodes write the same key before either knows of the other. That is a conflict: all nodes see both values, until
//! a node that has seen both writes a new one.

use bruit::Profile;
use bruit::net::{Builder, Handle, ViewValue};
use core::net::SocketAddr;
use core::time::Duration;

type Outcome<T> = Result<T, Box<dyn core::error::Error>>;

const KEY: &str = "db/replicas";

fn start(name: &str, seeds: &[SocketAddr]) -> Outcome<Handle> {
    let builder = Builder::new(name)?.bind("127.0.0.1:0".parse()?).seeds(seeds.iter().copied());
    let node = builder.cluster("settings").profile(Profile::Local).start()?;
    if node.wait_joined(Duration::from_secs(30)) { Ok(node) } else { Err("it does not join".into()) }
}

fn write(node: &Handle, value: &str) -> Outcome<()> {
    println!("{} writes {value}", node.name());
    Ok(node.set(KEY, value)?)
}

/// Waits until the shared key has a value that `is_wanted` accepts, and returns it.
fn hear(node: &Handle, is_wanted: impl Fn(&ViewValue) -> bool) -> Outcome<ViewValue> {
    let mut changes = node.follow(KEY);
    loop {
        let change = changes.next_within(Duration::from_secs(30)).ok_or("nothing has changed")?;
        if let Some(value) = change.value.filter(&is_wanted) {
            return Ok(value);
        }
    }
}

fn main() -> Outcome<()> {
    let [a, b] = [start("a", &[])?, start("b", &[])?];
    // At this point neither node knows of the other.
    write(&a, "2")?;
    write(&b, "3")?;
    b.join(&[a.addr()])?;
    let c = start("c", &[a.addr()])?;
    for node in [&a, &b, &c] {
        let value = hear(node, |value| value.conflict().is_some())?;
        let said: Vec<_> = value.conflict().into_iter().flatten().map(String::from_utf8_lossy).collect();
        println!("{} is told of a conflict between {}", node.name(), said.join(" and "));
    }
    // This node has seen both writes, so its own write replaces them.
    write(&c, "5")?;
    for node in [&a, &b, &c] {
        println!("{} reads {}", node.name(), hear(node, |value| value == "5")?);
    }
    Ok(())
}
