//! A program with a node of its own, on which the command `bruit` works as on an agent.
//!
//! ```text
//! cargo run -p bruit-agent --example attach -- NAME [SEED]
//! bruit members
//! ```

use bruit::net::Builder;
use bruit_agent::Attach;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut args = std::env::args().skip(1);
    let name = args.next().ok_or("usage: attach NAME [SEED]")?;
    let seed = args.next().map(|seed| seed.parse()).transpose()?;
    let node = Builder::new(&name)?.bind("127.0.0.1:0".parse()?).seeds(seed).start()?;

    let attached = Attach::new().http("127.0.0.1:0".parse()?).to(&node)?;
    println!("{name} is at {}, with {attached:?}", node.addr());

    // The program still receives everything.
    for incoming in node.incoming() {
        println!("{incoming}");
    }
    Ok(())
}
