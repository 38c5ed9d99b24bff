//! Holds the latest view of a node, and hands it to its readers.
//!
//! The thread that builds views keeps each one until no reader has it, and frees it then. So no reader frees one.

use core::sync::atomic::Ordering::SeqCst;
use core::sync::atomic::{AtomicBool, AtomicU64};
use core::task::{Context, Poll, Waker};
use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use arc_swap::ArcSwapOption;
use crossbeam_utils::atomic::AtomicCell;

use super::{Contents, View};
use crate::net::channels::view_gate::ViewGate;
use crate::net::lock::Lock;
use crate::net::wakeups::doorbell::{Doorbell, sleep_until};

/// The number of former views at which the thread looks for each new one. A program may keep any number of them.
const CHECKED_PER_VIEW: usize = 8;

/// The latest view, and those who wait for the next. The event loop never takes its locks.
#[derive(Debug, Default)]
pub(super) struct Published {
    view: ArcSwapOption<Contents>,
    readers: Mutex<Readers>,
    new_view: Doorbell,
    /// The views that readers may still have.
    former: Mutex<VecDeque<Arc<Contents>>>,
    /// The number of [cursors](Cursor) that exist.
    cursors: AtomicU64,
}

#[derive(Debug, Default)]
struct Readers {
    /// The number of views so far.
    count: u64,
    has_ended: bool,
    /// The tasks that wait, by the numbers of their cursors.
    tasks: BTreeMap<u64, Waker>,
    last_cursor: u64,
    trays: Vec<Weak<Tray>>,
}

impl Published {
    pub(super) fn view(&self) -> Option<View> {
        self.view.load_full().map(View::of)
    }

    /// Whether an iterator over views or changes exists.
    pub(super) fn has_cursors(&self) -> bool {
        self.cursors.load(SeqCst) > 0
    }

    /// Makes a view the latest one.
    pub(super) fn publish(&self, view: &View, gate: &ViewGate) {
        let mut readers = self.readers.locked();
        if gate.is_read() {
            view.build_lists();
        }
        let replaced = self.view.swap(Some(Arc::clone(&view.contents)));
        readers.count += 1;
        readers.trays.retain(|tray| tray.upgrade().inspect(|tray| tray.put(view)).is_some());
        self.wake(readers);

        let mut former = self.former.locked();
        former.extend(replaced);
        for _ in 0..former.len().min(CHECKED_PER_VIEW) {
            let held = former.pop_front().filter(|view| Arc::strong_count(view) > 1);
            former.extend(held);
        }
    }

    /// Notes that no further view will come.
    pub(super) fn end(&self) {
        let mut readers = self.readers.locked();
        readers.has_ended = true;
        self.wake(readers);
    }

    fn wake(&self, mut readers: MutexGuard<'_, Readers>) {
        let tasks = core::mem::take(&mut readers.tasks);
        drop(readers);
        self.new_view.notify_all();
        tasks.into_values().for_each(Waker::wake);
    }
}

/// The place where a new view waits for one reader.
#[derive(Default)]
struct Tray {
    is_filled: AtomicBool,
    view: AtomicCell<Option<Arc<Contents>>>,
}

const _: () = assert!(AtomicCell::<Option<Arc<Contents>>>::is_lock_free());

impl Tray {
    fn put(&self, view: &View) {
        self.view.store(Some(Arc::clone(&view.contents)));
        self.is_filled.store(true, SeqCst);
    }
}

/// One thread's copy of the latest view. Unlike an [`ArcSwapOption`], it allocates nothing on its first use by a thread.
pub(crate) struct LatestView {
    view: View,
    tray: Arc<Tray>,
    /// Keeps the former views alive after the node has ended.
    _published: Arc<Published>,
}

impl LatestView {
    /// `present` stands in if no view has been published yet.
    pub(super) fn new(published: &Arc<Published>, present: View) -> Self {
        let (tray, mut readers) = (Arc::<Tray>::default(), published.readers.locked());
        readers.trays.push(Arc::downgrade(&tray));
        let view = published.view().unwrap_or_else(|| {
            published.former.locked().push_back(Arc::clone(&present.contents));
            present
        });
        view.build_lists();
        Self { view, tray, _published: Arc::clone(published) }
    }

    /// Returns the latest view. That of a node that `has_ended` is not ready.
    #[inline]
    pub(crate) fn get(&mut self, has_ended: bool) -> &View {
        if self.tray.is_filled.load(SeqCst) {
            self.refresh();
        }
        self.view.is_ready &= !has_ended;
        &self.view
    }

    fn refresh(&mut self) {
        self.tray.is_filled.store(false, SeqCst);
        if let Some(contents) = self.tray.view.take() {
            self.view = View::of(contents);
        }
    }
}

/// The position of one reader in the sequence of views.
#[derive(Debug)]
pub(super) struct Cursor {
    published: Arc<Published>,
    number: u64,
    /// The value of [`Readers::count`] for the last view that was returned.
    seen: u64,
    /// The view to return first if none has been published by then.
    substitute: Option<View>,
}

impl Cursor {
    pub(super) fn new(published: &Arc<Published>, present: View) -> Self {
        let mut readers = published.readers.locked();
        readers.last_cursor += 1;
        published.cursors.fetch_add(1, SeqCst);
        let substitute = (readers.count == 0).then_some(present);
        Self { published: Arc::clone(published), number: readers.last_cursor, seen: 0, substitute }
    }

    /// Returns the latest view as soon as it is one that this reader has not seen; `None` after the last one, or on
    /// timeout.
    pub(super) fn next_within(&mut self, timeout: Duration) -> Option<View> {
        let published = Arc::clone(&self.published);
        sleep_until([&published.new_view], timeout, || self.take(&published.readers.locked())).flatten()
    }

    /// Like [`Cursor::next_within`], but wakes a task instead of waiting.
    pub(super) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<View>> {
        // The waker is cloned and dropped without the lock, since that runs code of the runtime.
        let (waker, published) = (cx.waker().clone(), Arc::clone(&self.published));
        let mut readers = published.readers.locked();
        if let Some(view) = self.take(&readers) {
            return Poll::Ready(view);
        }
        let former = readers.tasks.insert(self.number, waker);
        drop(readers);
        drop(former);
        Poll::Pending
    }

    /// Returns the view that the reader has not seen yet, `Some(None)` after the last one, and `None` if it has to wait.
    fn take(&mut self, readers: &Readers) -> Option<Option<View>> {
        let substitute = self.substitute.take();
        let has_seen = core::mem::replace(&mut self.seen, readers.count) == readers.count;
        let view = if has_seen { substitute } else { self.published.view() };
        (view.is_some() || readers.has_ended).then_some(view)
    }

    /// Whether the reader has seen the last view that there will be.
    pub(super) fn has_ended(&self) -> bool {
        let readers = self.published.readers.locked();
        readers.has_ended && readers.count == self.seen && self.substitute.is_none()
    }
}

impl Drop for Cursor {
    fn drop(&mut self) {
        self.published.cursors.fetch_sub(1, SeqCst);
        let waker = self.published.readers.locked().tasks.remove(&self.number);
        drop(waker);
    }
}
