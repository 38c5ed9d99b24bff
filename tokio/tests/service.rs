//! Tests the example `service`: two services find each other, and share a setting.

#[path = "../examples/service.rs"]
#[expect(dead_code, reason = "the example starts a single service, and runs until it is interrupted")]
mod example;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bruit::Profile;
use bruit::net::Builder;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// The time limit for each condition.
const PATIENCE: Duration = Duration::from_secs(120);

/// Starts a service on loopback. Returns the addresses of its node and of its web server.
async fn start(name: &str, seeds: &[SocketAddr]) -> (SocketAddr, SocketAddr) {
    let loopback: SocketAddr = ([127, 0, 0, 1], 0).into();
    let key = bruit::seal::Key::from_bytes(&core::array::from_fn(|n| n as u8));
    let builder = Builder::new(name).expect("a name").key(key).bind(loopback).seeds(seeds.iter().copied());
    let node = bruit_tokio::start(builder.cluster("service").profile(Profile::Local)).await.expect("a free port");
    let listener = TcpListener::bind(loopback).await.expect("a free port");
    let at = (node.handle().addr(), listener.local_addr().expect("it is bound"));
    let service = example::service(node);
    tokio::spawn(async move { axum::serve(listener, service).await });
    at
}

/// Sends a request, and returns the whole answer.
async fn ask(at: SocketAddr, method: &str, path: &str, body: &str) -> String {
    let mut stream = TcpStream::connect(at).await.expect("it listens");
    let request = format!("{method} {path} HTTP/1.0\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    stream.write_all(request.as_bytes()).await.expect("it reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.expect("it answers");
    answer
}

/// Repeats a request until the answer contains a text.
async fn until_shows(at: SocketAddr, path: &str, text: &str) {
    let began = Instant::now();
    loop {
        let answer = ask(at, "GET", path, "").await;
        if answer.contains(text) {
            return;
        }
        assert!(began.elapsed() < PATIENCE, "{path} shows no {text}, but {answer}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn services_list_peers_and_share_a_setting() {
    let (seed, first) = start("web-1", &[]).await;
    let (_, second) = start("web-2", &[seed]).await;
    until_shows(first, "/peers", "web-2 at 127.0.0.1").await;
    until_shows(second, "/peers", "web-1 at 127.0.0.1").await;
    assert!(ask(second, "GET", "/color", "").await.starts_with("HTTP/1.0 404"), "nobody has set it");
    assert!(ask(first, "PUT", "/color", "red").await.starts_with("HTTP/1.0 200"));
    until_shows(second, "/color", "red\n").await;
}
