//! A web service that lists its peers, and shares a setting with them.
//!
//! ```sh
//! cargo run --example service -- web-1 127.0.0.1:4101 127.0.0.1:8001
//! cargo run --example service -- web-2 127.0.0.1:4102 127.0.0.1:8002 127.0.0.1:4101   # in another terminal
//! curl 127.0.0.1:8002/peers
//! curl -X PUT -d red 127.0.0.1:8001/color
//! curl 127.0.0.1:8002/color
//! ```

use std::error::Error;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::get;
use bruit::net::{Builder, ViewMember};
use bruit_tokio::Node;
use tokio::net::TcpListener;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut args = std::env::args().skip(1);
    let mut next = || args.next().ok_or("usage: service NAME BIND HTTP [SEED]...");
    let builder = Builder::new(&next()?)?.bind(next()?.parse()?);
    let listener = TcpListener::bind(next()?).await?;
    let seeds = args.map(|seed| seed.parse()).collect::<Result<Vec<_>, _>>()?;
    let builder = builder.seeds(seeds).attribute("http", listener.local_addr()?.to_string());
    let node = bruit_tokio::start(builder).await?;

    let events = node.clone();
    tokio::spawn(async move {
        while let Some(incoming) = events.next().await {
            println!("{incoming}");
        }
    });
    let interrupted = async { tokio::signal::ctrl_c().await.expect("the signal can be watched") };
    axum::serve(listener, service(node.clone())).with_graceful_shutdown(interrupted).await?;
    println!("{:?}", node.shutdown(Duration::from_secs(5)).await);
    Ok(())
}

/// Returns the web service of a node.
pub fn service(node: Node) -> Router {
    Router::new().route("/peers", get(peers)).route("/color", get(color).put(set_color)).with_state(node)
}

async fn peers(State(node): State<Node>) -> String {
    let line = |member: &ViewMember| match member.attribute("http") {
        Some(http) => format!("{member} serves http://{http}\n"),
        None => format!("{member}\n"),
    };
    node.view().members().iter().map(line).collect()
}

async fn color(State(node): State<Node>) -> Result<String, Failure> {
    node.get("color").map(|color| format!("{color}\n")).ok_or((StatusCode::NOT_FOUND, "no color is set\n".to_owned()))
}

async fn set_color(State(node): State<Node>, color: String) -> Result<(), Failure> {
    node.set("color", color).await.map_err(|error| (StatusCode::SERVICE_UNAVAILABLE, format!("{error}\n")))
}

type Failure = (StatusCode, String);
