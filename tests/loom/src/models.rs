//! The models. Each one runs a few threads against the real code, and asserts what they may see.

use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::time::Duration;

use loom::future::block_on;

use loom::thread::{self, JoinHandle};

use crate::net::Handle;
use crate::net::lock_free::atomic::AtomicU64;
use crate::net::lock_free::on_demand::OnDemand;
use crate::net::lock_free::payloads::Payloads;
use crate::net::lock_free::queue::Queue;
use crate::net::lock_free::{atomic, seqlock};
use crate::net::wakeups::doorbell::{Doorbell, Latch, Source, sleep_until};
use crate::net::wakeups::loop_waker::{LoopWaker, WakeFlag, WakeHandle};
use crate::net::wakeups::mailbox::{Mailbox, NoItem, from_loop, sleep_for_item};
use crate::pipe::Pipe;
use crate::{Registry, Token};

macro_rules! models {
    ($($model:ident: $preemptions:literal,)*) => {
        /// The name of each model, its bound on preemptions, and its function.
        pub(crate) const ALL: &[(&str, usize, fn())] = &[$((stringify!($model), $preemptions, $model),)*];
    };
}

models! {
    seqlock_reads_are_never_torn: 4,
    on_demand_answers_with_fresh_values: 4,
    loop_waker_loses_no_wake_up: 4,
    wake_flag_leaves_no_item_behind: 4,
    queue_passes_each_payload_whole: 3,
    queue_wakes_the_loop_for_an_item_behind_a_slow_sender: 3,
    doorbell_wakes_a_reader_for_each_delivery: 4,
    doorbell_wakes_both_readers: 3,
    doorbell_wakes_all_readers_at_the_end: 3,
    doorbell_wakes_a_waiter_and_a_reader: 3,
    doorbell_wakes_a_thread_in_a_further_seat: 3,
    mailbox_gives_each_item_to_one_reader: 3,
    mailbox_wakes_a_reader_for_two_loops: 3,
    mailbox_ends_after_its_last_item: 3,
    mailbox_passes_an_unused_wake_up_on: 3,
    latch_wakes_all_threads: 3,
    pipe_wakes_a_future_for_each_item: 4,
    pipe_wakes_a_future_at_the_end: 4,
}

/// Runs `work` on a new thread, with a reference to `shared`.
fn spawn<S: 'static, T: 'static>(shared: &Arc<S>, work: impl FnOnce(&S) -> T + 'static) -> JoinHandle<T> {
    let shared = Arc::clone(shared);
    thread::spawn(move || work(&shared))
}

fn seqlock_reads_are_never_torn() {
    let lock = Arc::new((AtomicU64::new(0), atomic::zeroed_words(2)));
    let writer = spawn(&lock, |(version, words)| {
        for value in 1..=2 {
            seqlock::begin(version);
            seqlock::store(words, &[value; 2]);
            seqlock::end(version);
        }
    });
    let mut read = [0; 2];
    seqlock::read(&lock.0, || seqlock::load(&lock.1, &mut read));
    assert_eq!(read[0], read[1]);
    writer.join().unwrap();
}

fn on_demand_answers_with_fresh_values() {
    let shared = Arc::new((OnDemand::new(1), AtomicU64::new(0)));
    let writer = spawn(&shared, |(values, source)| values.publish((0..1).map(|_| source.load(Relaxed))));
    let (values, source) = &*shared;
    source.store(7, Relaxed);
    let request = values.request();
    if values.is_answered(request) {
        assert_eq!(values.read(), [7]);
    }
    writer.join().unwrap();
}

/// Runs `round` after each wake-up, in the steps of `Loop::select`, until it returns `true`.
fn run_event_loop(registry: &Registry, waker: &LoopWaker, mut round: impl FnMut(u32) -> bool) {
    let mut is_done = false;
    while !is_done {
        if waker.may_sleep() {
            registry.poll();
        }
        waker.set_awake();
        waker.take_pending(|slot| is_done |= round(slot));
    }
}

fn loop_waker_loses_no_wake_up() {
    let registry = Registry::default();
    let waker = Arc::new(LoopWaker::new(&registry, Token).unwrap());
    let work = Arc::new(AtomicU64::new(0));
    let handle = WakeHandle::new(Arc::clone(&waker), 3);
    let caller = spawn(&work, move |work| {
        for n in 1..=2 {
            work.store(n, Relaxed);
            handle.wake();
        }
    });
    run_event_loop(&registry, &waker, |slot| slot == 3 && work.load(Relaxed) == 2);
    caller.join().unwrap();
}

fn wake_flag_leaves_no_item_behind() {
    let registry = Registry::default();
    let waker = Arc::new(LoopWaker::new(&registry, Token).unwrap());
    let queue = Arc::new((WakeFlag::default(), AtomicU64::new(0)));
    let handle = WakeHandle::new(Arc::clone(&waker), 0);
    let producer = spawn(&queue, move |(flag, queued)| {
        for n in 1..=3 {
            queued.store(n, Release);
            if flag.set() {
                handle.wake();
            }
        }
    });
    run_event_loop(&registry, &waker, |_| {
        queue.0.clear();
        queue.1.load(Acquire) == 3
    });
    producer.join().unwrap();
}

/// The queue has one slot, so a sender may reuse it as soon as the receiver has copied it.
fn queue_passes_each_payload_whole() {
    let shared = Arc::new((Queue::new(1), Payloads::new(1, 1)));
    let send =
        |n: u8| spawn(&shared, move |(queue, payloads)| queue.push(|slot| (n, payloads.put(slot, &[n]))).map(|_| n));
    let pop = || {
        shared.0.pop_with(|slot, (n, _)| {
            let mut payload = [0];
            shared.1.take(slot, &mut payload);
            assert_eq!(payload, [n], "item and payload are of one sender");
            n
        })
    };
    let senders = [send(1), send(2)];
    let mut popped: Vec<u8> = pop().into_iter().collect();
    let pushed: Vec<u8> = senders.into_iter().filter_map(|sender| sender.join().unwrap().ok()).collect();
    popped.extend(pop());
    popped.sort_unstable();
    assert!(!pushed.is_empty() && popped == pushed);
}

fn queue_wakes_the_loop_for_an_item_behind_a_slow_sender() {
    let registry = Registry::default();
    let waker = Arc::new(LoopWaker::new(&registry, Token).unwrap());
    let shared = Arc::new((WakeFlag::default(), Queue::new(2), WakeHandle::new(Arc::clone(&waker), 0)));
    let senders = [(); 2].map(|()| {
        spawn(&shared, |(flag, queue, handle)| {
            queue.push(|_| ()).expect("there is room for both");
            if flag.set() {
                handle.wake();
            }
        })
    });
    run_event_loop(&registry, &waker, |_| {
        shared.0.clear();
        while shared.1.pop().is_some() {}
        shared.1.taken() == 2
    });
    senders.into_iter().for_each(|sender| sender.join().unwrap());
}

/// Stands for a queue of deliveries, whose rings are those of the crate rtrb and whose readers take turns with a lock.
#[derive(Default)]
struct Deliveries {
    written: AtomicU64,
    has_ended: atomic::AtomicBool,
    taken: loom::sync::Mutex<u64>,
    doorbell: Doorbell,
}

impl Source for Deliveries {
    fn doorbell(&self) -> &Doorbell {
        &self.doorbell
    }

    fn is_ready(&self) -> bool {
        self.has_ended.load(Acquire) || *self.taken.lock().unwrap() < self.written.load(Acquire)
    }
}

impl Deliveries {
    fn deliver_up_to(&self, rumor: u64) {
        self.written.store(rumor, Release);
        self.doorbell.notify();
    }

    fn next(&self) -> Option<u64> {
        let take = || {
            let (mut taken, has_ended) = (self.taken.lock().unwrap(), self.has_ended.load(Acquire));
            if *taken == self.written.load(Acquire) {
                return Err(if has_ended { NoItem::Ended } else { NoItem::Empty });
            }
            *taken += 1;
            Ok(*taken)
        };
        sleep_for_item([self], Duration::MAX, take).ok()
    }
}

fn doorbell_wakes_a_reader_for_each_delivery() {
    let queue = Arc::new(Deliveries::default());
    let reader = spawn(&queue, |queue| [queue.next(), queue.next()]);
    (1..=2).for_each(|rumor| queue.deliver_up_to(rumor));
    assert_eq!(reader.join().unwrap(), [Some(1), Some(2)]);
}

/// One notification announces both deliveries, so the first reader has to wake the second.
fn doorbell_wakes_both_readers() {
    let queue = Arc::new(Deliveries::default());
    let readers = [spawn(&queue, Deliveries::next), spawn(&queue, Deliveries::next)];
    queue.deliver_up_to(2);
    let mut read = readers.map(|reader| reader.join().unwrap());
    read.sort_unstable();
    assert_eq!(read, [Some(1), Some(2)]);
}

fn doorbell_wakes_all_readers_at_the_end() {
    let queue = Arc::new(Deliveries::default());
    let readers = [spawn(&queue, Deliveries::next), spawn(&queue, Deliveries::next)];
    queue.written.store(1, Release);
    queue.has_ended.store(true, Release);
    queue.doorbell.notify_all();
    let mut read = readers.map(|reader| reader.join().unwrap());
    read.sort_unstable();
    assert_eq!(read, [None, Some(1)]);
}

/// A thread that waits as `Waiter::wait` does takes nothing, so it has to wake the reader.
fn doorbell_wakes_a_waiter_and_a_reader() {
    let queue = Arc::new(Deliveries::default());
    let waiter = spawn(&queue, |queue| sleep_until([queue], Duration::MAX, || queue.is_ready().then_some(())));
    let reader = spawn(&queue, Deliveries::next);
    queue.deliver_up_to(2);
    assert_eq!((waiter.join().unwrap(), reader.join().unwrap()), (Some(()), Some(1)));
}

/// The thread takes more seats than a doorbell has at first, and the notifications use up all but the last.
fn doorbell_wakes_a_thread_in_a_further_seat() {
    struct Last(Doorbell, AtomicU64);

    impl Source for Last {
        fn doorbell(&self) -> &Doorbell {
            &self.0
        }

        fn is_ready(&self) -> bool {
            self.1.load(Relaxed) == 1
        }
    }
    let last = Arc::new(Last(Doorbell::default(), AtomicU64::new(0)));
    let sleeper = spawn(&last, |last| {
        let others: [&dyn Source; 4] = [last; 4];
        let mut inner = || {
            (0..4).for_each(|_| last.0.notify());
            sleep_until([last], Duration::MAX, || last.is_ready().then_some(()))
        };
        sleep_until(others, Duration::MAX, &mut inner)
    });
    last.1.store(1, Relaxed);
    last.0.notify();
    assert_eq!(sleeper.join().unwrap(), Some(()));
}

fn take(mailbox: &Mailbox<u8>) -> Result<u8, NoItem> {
    mailbox.sleep_for(Duration::MAX)
}

/// The mailbox has one slot, so the loop may find it full while a reader is in the middle of it.
fn mailbox_gives_each_item_to_one_reader() {
    let mailbox = Arc::new(Mailbox::new(1));
    let readers = [spawn(&mailbox, Mailbox::try_take), spawn(&mailbox, Mailbox::try_take)];
    let put: Vec<u8> = (1..=2).filter(|item| mailbox.put(*item)).collect();
    let mut taken: Vec<u8> = readers.into_iter().filter_map(|reader| reader.join().unwrap().ok()).collect();
    taken.extend(mailbox.try_take());
    taken.sort_unstable();
    assert_eq!(taken, put);
}

/// The item of one loop may wait behind the slot that the other one is filling.
fn mailbox_wakes_a_reader_for_two_loops() {
    let mailbox = Arc::new(Mailbox::new(2));
    let loops = [1, 2].map(|item| spawn(&mailbox, move |mailbox| assert!(mailbox.put(item))));
    assert_eq!(take(&mailbox).unwrap() + take(&mailbox).unwrap(), 3);
    loops.into_iter().for_each(|one| one.join().unwrap());
}

fn mailbox_ends_after_its_last_item() {
    let (sender, mailbox) = from_loop(1);
    let readers = [spawn(&mailbox, take), spawn(&mailbox, take)];
    assert!(sender.put(1));
    drop(sender);
    let taken = readers.map(|reader| reader.join().unwrap());
    assert!(taken.contains(&Ok(1)) && taken.contains(&Err(NoItem::Ended)));
}

/// A thread that sleeps at two mailboxes, as in `Handle::next`, may be woken by the second and take from the first.
fn mailbox_passes_an_unused_wake_up_on() {
    let both = Arc::new([Mailbox::new(1), Mailbox::new(1)]);
    let readers = [
        spawn(&both, |[first, second]| sleep_for_item([first, second], Duration::MAX, || first.try_take())),
        spawn(&both, |[_, second]| take(second)),
    ];
    assert!(both[0].put(1) && both[1].put(2));
    assert_eq!(readers.map(|reader| reader.join().unwrap()), [Ok(1), Ok(2)]);
}

fn latch_wakes_all_threads() {
    let shared = Arc::new((Latch::default(), AtomicU64::new(0)));
    let waits = |(latch, effect): &(Latch, AtomicU64)| latch.wait(Duration::MAX) && effect.load(Relaxed) == 1;
    let threads = [spawn(&shared, waits), spawn(&shared, waits)];
    shared.0.set_with(|| shared.1.store(1, Relaxed));
    assert!(threads.into_iter().all(|thread| thread.join().unwrap()));
}

fn pipe_wakes_a_future_for_each_item() {
    let handle = Arc::new(Handle::default());
    let pipe = Pipe::new(&handle).unwrap();
    let event_loop = spawn(&handle, |handle| (1..=2).for_each(|item| handle.queue(item)));
    assert_eq!([(); 2].map(|()| block_on(pipe.next(&handle))), [Some(1), Some(2)]);
    event_loop.join().unwrap();
}

fn pipe_wakes_a_future_at_the_end() {
    let handle = Arc::new(Handle::default());
    let pipe = Pipe::new(&handle).unwrap();
    let event_loop = spawn(&handle, |handle| {
        handle.queue(1);
        handle.set_stopped();
    });
    assert_eq!([(); 3].map(|()| block_on(pipe.next(&handle))), [Some(1), None, None]);
    event_loop.join().unwrap();
}
