//! A cache that spreads its keys over all its instances. Any instance takes a request, and asks the owner of the key.
//!
//! ```sh
//! cargo run --example cache -- cache-1 127.0.0.1:4101 127.0.0.1:8001 localhost:4101
//! cargo run --example cache -- cache-2 127.0.0.1:4102 127.0.0.1:8002 localhost:4101   # in another terminal
//! curl -X PUT -d 300 127.0.0.1:8001/ttl          # a setting of all instances: entries last for 300 s
//! curl -X PUT -d Ada 127.0.0.1:8001/keys/user:42
//! curl 127.0.0.1:8002/keys/user:42
//! ```
//!
//! An instance that is interrupted passes its entries on. One that crashes takes them along, and a request for them is a
//! miss. If a key goes to another owner and back, it can show a former value until that expires.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, put};
use bruit::{Question, net::Builder};
use serde_json::{from_slice, to_vec};
use tokio::net::TcpListener;

/// The result of a step that can fail.
pub type Outcome<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;
/// The entries of one instance: each key with its value and its expiry.
type Entries = Mutex<HashMap<String, (String, Instant)>>;
/// A request to the owner of a key: the key and, for a write, the value with its time to live in seconds.
type Request = (String, Option<(String, u32)>);

/// One instance of the cache.
pub struct Cache {
    node: bruit_tokio::Node,
    entries: Arc<Entries>,
}

impl Cache {
    /// Joins the other instances, and takes over a share of the keys.
    pub async fn start(builder: Builder) -> Outcome<Self> {
        let node = bruit_tokio::start(builder).await?;
        let entries = Arc::new(Entries::default());
        let served = Arc::clone(&entries);
        let mut requests = node.answer("cache").await?;
        tokio::spawn(async move {
            while let Some(request) = requests.next().await {
                let answer = serve(&served, request.payload()).unwrap_or_default();
                request.reply(answer).ok();
            }
        });
        node.joined().await.then_some(()).ok_or("the node has ended")?;
        node.set_attribute("ready", "true").await?;
        Ok(Self { node, entries })
    }

    /// Returns the name of the instance that owns a key.
    pub fn owner(&self, key: &str) -> Option<String> {
        let view = self.node.view();
        Some(view.select().with_attribute("ready", "true").owners(key, 1).first()?.name().to_owned())
    }

    /// Returns for how many seconds new entries last.
    pub fn ttl(&self) -> u32 {
        self.node.get("cache/ttl").and_then(|ttl| ttl.parse()).unwrap_or(60)
    }

    /// Sets for how many seconds new entries last, at all instances.
    pub async fn set_ttl(&self, seconds: u32) -> Outcome<()> {
        Ok(self.node.set("cache/ttl", seconds.to_string()).await?)
    }

    /// Returns the value of a key.
    pub async fn get(&self, key: String) -> Outcome<Option<String>> {
        self.ask_owner(&(key, None)).await
    }

    /// Sets the value of a key.
    pub async fn put(&self, key: String, value: String) -> Outcome<()> {
        self.ask_owner(&(key, Some((value, self.ttl())))).await.map(drop)
    }

    /// Gives up all keys, passes the entries to their new owners, and leaves.
    pub async fn drain(&self) -> Outcome<()> {
        self.node.announce_departure().await?;
        let entries = self.entries.lock().expect("no holder panics").clone();
        for (key, (value, expiry)) in entries {
            let ttl = expiry.saturating_duration_since(Instant::now()).as_secs() as u32;
            // An entry that finds no owner is only a miss later.
            self.ask_owner(&(key, Some((value, ttl)))).await.ok();
        }
        self.node.shutdown(Duration::from_secs(5)).await.into_result()?;
        Ok(())
    }

    async fn ask_owner(&self, request: &Request) -> Outcome<Option<String>> {
        let (owner, payload) = (self.owner(&request.0).ok_or("no instance is ready")?, to_vec(request)?);
        let answer = self.node.ask(Question::new("cache", &payload).to(&owner)).await?.next().await;
        Ok(from_slice(&answer.ok_or("the node has ended")?.result?)?)
    }
}

/// Carries out a request at the owner of its key. Returns the value of the key, as JSON.
fn serve(entries: &Entries, request: &[u8]) -> Outcome<Vec<u8>> {
    let ((key, write), now): (Request, _) = (from_slice(request)?, Instant::now());
    let mut entries = entries.lock().expect("no holder panics");
    if let Some((value, ttl)) = write {
        if entries.len() == entries.capacity() {
            entries.retain(|_, (_, expiry)| now < *expiry);
        }
        entries.insert(key.clone(), (value, now + Duration::from_secs(ttl.into())));
    }
    Ok(to_vec(&entries.get(&key).filter(|(_, expiry)| now < *expiry).map(|(value, _)| value))?)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Outcome<()> {
    let [name, bind, http, seed]: [String; 4] =
        Vec::from_iter(std::env::args().skip(1)).try_into().map_err(|_| "usage: cache NAME BIND HTTP SEED")?;
    let cache = Arc::new(Cache::start(Builder::new(&name)?.bind(bind.parse()?).seed_name(&seed)).await?);
    let routes = Router::new().route("/keys/{key}", get(read).put(write)).route("/ttl", put(set_ttl));
    let interrupted = async { tokio::signal::ctrl_c().await.expect("the signal can be watched") };
    let server = axum::serve(TcpListener::bind(http).await?, routes.with_state(Arc::clone(&cache)));
    server.with_graceful_shutdown(interrupted).await?;
    cache.drain().await
}

type Failure = (StatusCode, String);

async fn read(State(cache): State<Arc<Cache>>, Path(key): Path<String>) -> Result<String, Failure> {
    cache.get(key).await.map_err(unavailable)?.ok_or((StatusCode::NOT_FOUND, "a miss\n".to_owned()))
}

async fn write(State(cache): State<Arc<Cache>>, Path(key): Path<String>, value: String) -> Result<(), Failure> {
    cache.put(key, value).await.map_err(unavailable)
}

async fn set_ttl(State(cache): State<Arc<Cache>>, seconds: String) -> Result<(), Failure> {
    let seconds = seconds.trim().parse().map_err(|_| (StatusCode::BAD_REQUEST, "give whole seconds\n".to_owned()))?;
    cache.set_ttl(seconds).await.map_err(unavailable)
}

fn unavailable(error: impl std::fmt::Display) -> Failure {
    (StatusCode::SERVICE_UNAVAILABLE, format!("{error}\n"))
}
