//! Tests the example `gateway` on a network in memory. The test begins each second itself, so its bounds are counts.
//! With `--nocapture`, it prints by how much the limit is overshot.

#[path = "../examples/gateway/main.rs"]
#[expect(dead_code, reason = "the test takes the place of `main`")]
mod example;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::{Duration, Instant};

use axum::Router;
use axum::http::{StatusCode, Uri};
use bruit::net::{View, ViewMember};
use bruit::testing::Network;
use example::replica::Replica;
use example::{Outcome, client};
use tokio::net::TcpListener;

/// The time limit for each condition.
const PATIENCE: Duration = Duration::from_secs(120);
/// The requests per second that all replicas together may admit.
const LIMIT: usize = 1_000;
/// The requests per second at a busy replica.
const FLOOD: usize = 2 * LIMIT;
/// The seconds of a phase. A share follows the demand within two.
const SECONDS: usize = 4;

async fn start(network: &Network, name: &str, backends: &[SocketAddr]) -> Outcome<Arc<Replica>> {
    Replica::start(network.builder(name), LIMIT as u32, backends).await.map(Arc::new)
}

/// Waits until a replica sees the latest attributes of all replicas on its side, and returns that view. If the side is
/// `settled`, the view has no other member.
async fn view_of(replica: &Replica, side: &[&Replica], settled: bool) -> View {
    let began = Instant::now();
    loop {
        let view = replica.node.view();
        let is_current = |me: &ViewMember| view.member(me.name()).is_some_and(|it| it.attributes().eq(me.attributes()));
        let has_all = side.iter().all(|other| is_current(other.node.view().me()));
        if has_all && (!settled || view.members().len() == side.len()) {
            return view;
        }
        assert!(began.elapsed() < PATIENCE, "waited in vain, with {:?}", view.members());
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// The state of the views at the beginning of each second.
#[derive(Clone, Copy, PartialEq)]
enum Views {
    /// Each replica sees exactly its side.
    Settled,
    /// Each replica sees its side, and may still see others.
    Changing,
    /// The test does not wait for gossip.
    Late,
}

/// Begins a second at all replicas of a side.
async fn begin_second(side: &[&Replica], state: Views) -> Outcome<()> {
    let mut views = Vec::new();
    for replica in side {
        let awaited = if state == Views::Late { &[] } else { side };
        views.push(view_of(replica, awaited, state == Views::Settled).await);
    }
    for (replica, view) in side.iter().zip(&views) {
        replica.begin_second(view).await?;
    }
    Ok(())
}

/// Floods the replicas whose names are in `busy`. Returns the requests that were admitted in the last second.
async fn phase(title: &str, sides: &[&[&Replica]], busy: &str, state: Views) -> Outcome<usize> {
    let mut admitted = [0; SECONDS];
    for total in &mut admitted {
        for side in sides {
            begin_second(side, state).await?;
            let flooded = side.iter().filter(|replica| busy.contains(replica.node.name().as_str()));
            let counts: Vec<_> = flooded.map(|replica| (0..FLOOD).filter(|_| replica.limit.admit()).count()).collect();
            let sum: usize = counts.iter().sum();
            assert!(counts.iter().all(|count| *count <= LIMIT), "{title}: a replica exceeds the limit: {counts:?}");
            assert!(state == Views::Late || sum <= LIMIT, "{title}: a side exceeds the limit: {counts:?}");
            *total += sum;
        }
    }
    let overshoot = admitted.iter().max().map_or(0, |most| most.saturating_sub(LIMIT)) * 100 / LIMIT;
    println!("{title:<36} admitted {admitted:>4?} of {LIMIT} a second, overshoot {overshoot:>3} %");
    Ok(admitted[SECONDS - 1])
}

#[tokio::test]
async fn each_side_of_the_network_keeps_the_limit() -> Outcome<()> {
    use Views::{Changing, Late, Settled};
    let network = Network::new();
    let start = |name| start(&network, name, &[]);
    let replicas = [start("a").await?, start("b").await?, start("c").await?, start("d").await?, start("e").await?];
    let [a, b, c, d, e] = replicas.each_ref().map(|replica| &**replica);
    // Equal weights give equal shares, and the limit is a multiple of each number of replicas here.
    assert_eq!(phase("five replicas start", &[&[a, b, c, d, e]], "abcde", Settled).await?, LIMIT);
    let alone = phase("all requests go to one", &[&[a, b, c, d, e]], "a", Settled).await?;
    assert_eq!(alone, LIMIT * (FLOOD + LIMIT / 50) / (FLOOD + 5 * LIMIT / 50), "the idle ones keep their reserve");
    assert_eq!(phase("they spread again", &[&[a, b, c, d, e]], "abcde", Settled).await?, LIMIT);

    network.crash("e");
    assert!(phase("one has crashed", &[&[a, b, c, d]], "abcd", Changing).await? >= LIMIT * 4 / 5);
    assert_eq!(phase("it is declared dead", &[&[a, b, c, d]], "abcd", Settled).await?, LIMIT);

    network.partition(["a", "b"]);
    assert!(phase("the network is cut in two", &[&[a, b], &[c, d]], "abcd", Changing).await? >= LIMIT);
    assert_eq!(phase("the sides declare each other dead", &[&[a, b], &[c, d]], "abcd", Settled).await?, 2 * LIMIT);
    network.heal();
    assert_eq!(phase("the sides have met again", &[&[a, b, c, d]], "abcd", Settled).await?, LIMIT);

    let e = &*start("e").await?;
    assert_eq!(phase("the crashed one is back", &[&[a, b, c, d, e]], "abcde", Settled).await?, LIMIT);

    // The worst case: all are idle, and then all are flooded without hearing of each other.
    for _ in 0..2 {
        begin_second(&[a, b, c, d, e], Settled).await?;
    }
    for replica in [a, b, c, d, e] {
        view_of(replica, &[a, b, c, d, e], true).await;
    }
    network.loss(1.0);
    assert!(phase("a flood while all gossip is lost", &[&[a, b, c, d, e]], "abcde", Late).await? > LIMIT);
    Ok(())
}

/// A back end that answers with the path of the request, or with an error while it is broken.
#[derive(Default)]
struct Backend {
    is_broken: AtomicBool,
    requests: AtomicUsize,
}

async fn serve(routes: Router) -> Outcome<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let addr = listener.local_addr()?;
    tokio::spawn(axum::serve(listener, routes).into_future());
    Ok(addr)
}

async fn backend() -> Outcome<(SocketAddr, Arc<Backend>)> {
    let backend = Arc::new(Backend::default());
    let state = Arc::clone(&backend);
    let answer = move |uri: Uri| async move {
        state.requests.fetch_add(1, Relaxed);
        (
            if state.is_broken.load(Relaxed) { StatusCode::INTERNAL_SERVER_ERROR } else { StatusCode::OK },
            uri.to_string(),
        )
    };
    Ok((serve(Router::new().fallback(answer)).await?, backend))
}

async fn check(side: &[&Replica]) -> Outcome<()> {
    for replica in side {
        view_of(replica, side, true).await;
        replica.check_backends().await?;
    }
    Ok(())
}

/// Returns how many of ten requests, one after the other, each replica sends to a back end.
async fn sent_to(addr: SocketAddr, side: &[&Replica]) -> Vec<usize> {
    let mut counts = Vec::new();
    for replica in side {
        let view = view_of(replica, side, true).await;
        counts.push((0..10).filter(|_| replica.backends.choose(&view).is_some_and(|it| it.addr() == addr)).count());
    }
    counts
}

#[tokio::test]
async fn replicas_share_the_health_and_load_of_back_ends() -> Outcome<()> {
    let (network, (x, at_x), (y, at_y)) = (Network::new(), backend().await?, backend().await?);
    let backends = [x, y];
    let start = |name| start(&network, name, &backends);
    let replicas = [start("a").await?, start("b").await?, start("c").await?, start("d").await?];
    let mut side: Vec<&Replica> = replicas.iter().map(|replica| &**replica).collect();
    assert_eq!(sent_to(x, &side).await, [5; 4]);

    let in_flight = side[0].backends.choose(&side[0].node.view()).ok_or("a back end")?;
    begin_second(&side, Views::Settled).await?;
    assert_eq!(sent_to(in_flight.addr(), &side).await, [0; 4], "all avoid the load of one");
    drop(in_flight);
    begin_second(&side, Views::Settled).await?;

    at_x.is_broken.store(true, Relaxed);
    check(&side).await?;
    assert_eq!([&at_x, &at_y].map(|backend| backend.requests.load(Relaxed)), [2, 2], "two of four check each");
    assert_eq!(sent_to(y, &side).await, [10; 4], "all avoid the broken one");

    let key = format!("healthy/{x}");
    for checker in side.iter().filter(|replica| replica.node.view().me().attribute(&key).is_some()) {
        network.crash(checker.node.name().as_str());
    }
    side.retain(|replica| replica.node.view().me().attribute(&key).is_none());
    check(&side).await?;
    assert_eq!(at_x.requests.load(Relaxed), 4, "the other two take over");
    assert_eq!(sent_to(y, &side).await, [10; 2]);

    at_x.is_broken.store(false, Relaxed);
    check(&side).await?;
    assert_eq!(sent_to(x, &side).await, [5; 2], "it is back");
    Ok(())
}

#[tokio::test]
async fn the_front_forwards_requests_within_the_limit() -> Outcome<()> {
    let (network, (addr, backend)) = (Network::new(), backend().await?);
    let replica = Arc::new(Replica::start(network.builder("a"), 2, &[addr]).await?);
    let front = serve(Arc::clone(&replica).routes()).await?;
    let get = || client::get(front, "/users?id=42", PATIENCE);
    for _ in 0..2 {
        begin_second(&[&replica], Views::Settled).await?;
    }
    for _ in 0..2 {
        assert_eq!(get().await?, (StatusCode::OK, b"/users?id=42".to_vec()));
    }
    assert_eq!(get().await?.0, StatusCode::TOO_MANY_REQUESTS);
    assert_eq!(backend.requests.load(Relaxed), 2);

    backend.is_broken.store(true, Relaxed);
    check(&[&replica]).await?;
    begin_second(&[&replica], Views::Settled).await?;
    assert_eq!(get().await?.0, StatusCode::SERVICE_UNAVAILABLE);
    Ok(())
}
