//! A frame for the blocks of the documents that attach an agent to a node. `.ci/documented` fills it.

#![allow(unused, reason = "the blocks are only compiled")]

use bruit_agent::Attach;
use bruit_agent::prometheus_client::registry::Registry;

fn embedding(registry: &mut Registry, mut body: String) -> Result<(), Box<dyn std::error::Error>> {
    // Block 1 of docs/embedding.md at 55553646
    // Block 2 of docs/embedding.md at 55553646
    Ok(())
}

fn readme(node: bruit::net::Handle) -> Result<(), Box<dyn std::error::Error>> {
    // Block 1 of tools/agent/README.md
    Ok(())
}

fn main() {}
