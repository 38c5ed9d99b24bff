//! A subscriber as a stream. On Unix, the runtime watches its pipe. Otherwise a helper thread waits with it.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::mpsc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bruit::net::{self, Closer, CommandError, Delivery, Subscription, Worker};
use futures_core::Stream;
use tokio::sync::oneshot;

use crate::turns::in_turn;
use crate::{Node, Signal};

impl Node {
    /// Returns a [`Worker`], whose calls never wait. Make one for each thread of the runtime.
    ///
    /// # Errors
    /// As [`Handle::worker`](bruit::net::Handle::worker).
    pub async fn worker(&self) -> Result<Worker, CommandError> {
        self.call_in_order(bruit::net::Handle::worker).await
    }

    /// Returns a new [`Subscriber`], which gets its own copy of the rumors that arrive after this call.
    ///
    /// ```no_run
    /// use bruit::Topic;
    /// use bruit::net::{Delivery, Subscription};
    /// # async fn prices(node: bruit_tokio::Node) -> Result<(), bruit::net::CommandError> {
    /// let mut prices = node.subscriber(Subscription::to([Topic::new("prices")])).await?;
    /// while let Some(delivery) = prices.next().await {
    ///     match delivery {
    ///         Delivery::Rumor(rumor) => println!("{} bytes", rumor.payload.len()),
    ///         report => println!("{report}"),
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`net::Handle::subscriber`].
    pub async fn subscriber(&self, subscription: Subscription) -> Result<Subscriber, CommandError> {
        let subscriber = self.call_in_order(move |node| node.subscriber(subscription)).await?;
        let waking = match *self.signal {
            #[cfg(unix)]
            Signal::Pipe(..) => watch(&subscriber).map_or(Waking::Thread(None), Waking::Pipe),
            Signal::Helper(_) => Waking::Thread(None),
        };
        Ok(Subscriber { closer: subscriber.closer(), place: Place::Here(subscriber), waking })
    }
}

/// Reads its own copy of the rumors that a [`Subscription`] selects; see [`net::Subscriber`].
///
/// [`Subscriber::next`] borrows each payload, and allocates nothing. As a [`Stream`], it copies each payload into a `Vec`.
/// Dropping it ends the subscription, and waits for the thread of the node, usually for some microseconds.
#[derive(Debug)]
#[must_use = "the subscription lasts only while this exists"]
pub struct Subscriber {
    place: Place,
    waking: Waking,
    closer: Closer,
}

#[derive(Debug)]
enum Place {
    Here(net::Subscriber),
    /// The helper thread gives it back as soon as it has a delivery or has ended.
    Lent(oneshot::Receiver<net::Subscriber>),
}

/// A subscriber, and the way on which it returns.
type Loan = (net::Subscriber, oneshot::Sender<net::Subscriber>);

#[derive(Debug)]
enum Waking {
    #[cfg(unix)]
    Pipe(tokio::net::unix::pipe::Receiver),
    /// The thread begins with the first loan, and ends after the sender.
    Thread(Option<mpsc::Sender<Loan>>),
}

/// Makes the present runtime watch the pipe of a subscriber.
#[cfg(unix)]
fn watch(subscriber: &net::Subscriber) -> std::io::Result<tokio::net::unix::pipe::Receiver> {
    use std::os::fd::AsFd;

    tokio::net::unix::pipe::Receiver::from_owned_fd(subscriber.readiness()?.as_fd().try_clone_to_owned()?)
}

fn start_thread() -> mpsc::Sender<Loan> {
    let (sender, loans) = mpsc::channel::<Loan>();
    let run = move || {
        for (mut subscriber, back) in loans {
            subscriber.wait(Duration::MAX);
            drop(back.send(subscriber));
        }
    };
    std::thread::Builder::new().name("bruit-tokio".to_owned()).spawn(run).expect("the system has a thread to give");
    sender
}

/// Whether a read need not wait.
#[inline]
fn has_news(subscriber: &mut net::Subscriber) -> bool {
    subscriber.is_ready() || subscriber.has_ended()
}

impl Subscriber {
    /// Waits for the next delivery. Returns `None` when the node has ended and everything is read. If the future is dropped,
    /// no delivery is lost.
    pub async fn next(&mut self) -> Option<Delivery<&[u8]>> {
        poll_fn(|cx| in_turn(cx, |cx| self.poll_news(cx))).await;
        self.take()
    }

    #[inline]
    fn take(&mut self) -> Option<Delivery<&[u8]>> {
        let Place::Here(subscriber) = &mut self.place else { unreachable!("it has returned with its news") };
        subscriber.try_next()
    }

    #[inline]
    fn poll_news(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            let subscriber = match &mut self.place {
                Place::Here(subscriber) => subscriber,
                Place::Lent(back) => {
                    self.place = Place::Here(ready!(Pin::new(back).poll(cx)).expect("the thread gives it back"));
                    continue;
                }
            };
            if has_news(subscriber) {
                return Poll::Ready(());
            }
            match &mut self.waking {
                #[cfg(unix)]
                Waking::Pipe(pipe) => match ready!(pipe.poll_read_ready(cx)) {
                    Ok(()) => {
                        // This clears the readiness that tokio has cached, unless an event has come meanwhile.
                        let nothing = std::io::ErrorKind::WouldBlock;
                        drop(pipe.try_io(|| if has_news(subscriber) { Ok(()) } else { Err(nothing.into()) }));
                    }
                    // The runtime that watches the pipe has ended.
                    Err(_) => self.waking = Waking::Thread(None),
                },
                Waking::Thread(thread) => {
                    let (sender, back) = oneshot::channel();
                    if let Place::Here(subscriber) = std::mem::replace(&mut self.place, Place::Lent(back)) {
                        let thread = thread.get_or_insert_with(start_thread);
                        thread.send((subscriber, sender)).expect("the thread outlives its sender");
                    }
                }
            }
        }
    }
}

impl Stream for Subscriber {
    type Item = Delivery;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Delivery>> {
        ready!(in_turn(cx, |cx| self.poll_news(cx)));
        Poll::Ready(self.take().map(Delivery::into_owned))
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        if let Place::Lent(_) = self.place {
            self.closer.close();
        }
    }
}
