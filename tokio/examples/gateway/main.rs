//! A gateway whose replicas share one rate limit, and the health and load of their back ends.
//!
//! ```sh
//! python3 -m http.server -b 127.0.0.1 9001   # a back end; run each line in a terminal of its own
//! cargo run --example gateway -- gw-1 127.0.0.1:4101 127.0.0.1:8001 localhost:4101 20 127.0.0.1:9001
//! cargo run --example gateway -- gw-2 127.0.0.1:4102 127.0.0.1:8002 localhost:4101 20 127.0.0.1:9001
//! curl -s -o /dev/null -w '%{http_code}\n' '127.0.0.1:8002/?[1-30]'   # 200 for the share of gw-2, then 429
//! ```
//!
//! The replicas share attributes, and each decides from its own view, which it reads through workers. So no request waits
//! for another replica, or for the node.

pub mod backends;
pub mod client;
pub mod limit;
pub mod replica;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bruit::net::Builder;
use tokio::net::TcpListener;
use tokio::time::{MissedTickBehavior, interval};

use self::replica::Replica;

/// The result of a step that can fail.
pub type Outcome<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

const USAGE: &str = "usage: gateway NAME BIND HTTP SEED REQUESTS_PER_SECOND BACK_END...";

#[tokio::main]
async fn main() -> Outcome<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let Some(([name, bind, http, seed, limit], backends @ [_, ..])) = args.split_first_chunk() else {
        return Err(USAGE.into());
    };
    let limit =
        limit.parse().map_err(|_| format!("{limit} is no limit; give a whole number of requests per second"))?;
    let backends = backends.iter().map(|text| address(text)).collect::<Outcome<Vec<_>>>()?;
    let listener = TcpListener::bind(address(http)?).await?;
    let builder = Builder::new(name)?.bind(address(bind)?).seed_name(seed);
    let replica = Arc::new(Replica::start(builder, limit, &backends).await?);
    println!("{name} has joined, and serves http://{http}");

    let server = axum::serve(listener, Arc::clone(&replica).routes());
    let interrupted = async { tokio::signal::ctrl_c().await.expect("the signal can be watched") };
    // The checks have a loop of their own, so that a slow back end does not delay the limit.
    tokio::select! {
        served = server.with_graceful_shutdown(interrupted).into_future() => served?,
        () = every_second(async || replica.begin_second(&replica.node.view()).await) => {}
        () = every_second(async || replica.check_backends().await) => {}
    }
    // The other replicas take over the share at once, and need not detect a failure first.
    replica.node.shutdown(Duration::from_secs(5)).await.into_result()?;
    Ok(())
}

/// Repeats a job for as long as the program runs. A late second does not shorten the next one.
async fn every_second(job: impl AsyncFn() -> Outcome<()>) {
    let mut seconds = interval(Duration::from_secs(1));
    seconds.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        seconds.tick().await;
        if let Err(error) = job().await {
            eprintln!("cannot update the other replicas: {error}");
        }
    }
}

fn address(text: &str) -> Outcome<SocketAddr> {
    Ok(text.parse().map_err(|_| format!("{text} is no address; give one such as 127.0.0.1:9001"))?)
}
