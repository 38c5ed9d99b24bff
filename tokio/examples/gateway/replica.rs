//! One replica of the gateway: it serves requests, and publishes its reports as attributes of its node.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use bruit::net::{Builder, View, Worker};

use super::backends::{Backends, InFlight};
use super::limit::{Limit, WEIGHT};
use super::{Outcome, client};

/// How long a back end may take to answer a request.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);

/// The shared counter of admitted requests. The part of a replica ends when it has had none for a minute.
const REQUESTS: &str = "requests";

/// One replica of the gateway.
pub struct Replica {
    /// The node, whose views have the reports of all replicas.
    pub node: bruit_tokio::Node,
    /// This replica's part of the rate limit.
    pub limit: Limit,
    /// The back ends.
    pub backends: Backends,
    /// One for each thread of the runtime, so one is always free.
    workers: Vec<Mutex<Worker>>,
}

impl Replica {
    /// Joins the other replicas. All must have the same limit and the same back ends.
    pub async fn start(builder: Builder, per_second: u32, backends: &[SocketAddr]) -> Outcome<Self> {
        let node = bruit_tokio::start(builder).await?;
        // Without the weights of the others, this replica would take the whole limit.
        node.joined().await.then_some(()).ok_or("the node has ended")?;
        let mut workers = Vec::new();
        for _ in 0..tokio::runtime::Handle::current().metrics().num_workers() {
            workers.push(Mutex::new(node.worker().await?));
        }
        Ok(Self { node, limit: Limit::new(per_second), backends: Backends::new(backends), workers })
    }

    /// Counts a request, and chooses its back end. Never waits for the node.
    fn route(&self) -> Option<InFlight<'_>> {
        let mut worker = self.workers.iter().cycle().find_map(|worker| worker.try_lock().ok())?;
        // Only a node that is ending refuses this.
        _ = worker.add_with_ttl(REQUESTS, 1, Duration::from_secs(60));
        self.backends.choose(worker.view())
    }

    /// Takes the share of the limit for the next second, and publishes the demand and the load of this replica.
    pub async fn begin_second(&self, view: &View) -> Outcome<()> {
        let weight = (WEIGHT.to_owned(), Some(self.limit.begin_second(view).to_string()));
        Ok(self.node.set_attributes(self.backends.load_reports().chain([weight])).await?)
    }

    /// Checks this replica's part of the back ends, and publishes the results.
    pub async fn check_backends(&self) -> Outcome<()> {
        let reports = self.backends.health_reports(&self.node.view()).await;
        Ok(self.node.set_attributes(reports).await?)
    }

    /// Returns the web service, which forwards `GET` requests for all paths.
    pub fn routes(self: Arc<Self>) -> Router {
        Router::new().fallback(get(forward)).with_state(self)
    }
}

async fn forward(State(replica): State<Arc<Replica>>, uri: Uri) -> Response {
    if !replica.limit.admit() {
        let why = "the rate limit is reached; try again in a second\n";
        return (StatusCode::TOO_MANY_REQUESTS, [(header::RETRY_AFTER, "1")], why).into_response();
    }
    let Some(backend) = replica.route() else {
        return (StatusCode::SERVICE_UNAVAILABLE, "no back end is healthy\n").into_response();
    };
    let path = uri.path_and_query().map_or("/", |path| path.as_str());
    match client::get(backend.addr(), path, ANSWER_WITHIN).await {
        Ok(answer) => answer.into_response(),
        Err(error) => (StatusCode::BAD_GATEWAY, format!("the back end has failed: {error}\n")).into_response(),
    }
}
