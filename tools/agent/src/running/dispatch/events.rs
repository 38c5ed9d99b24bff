//! Dispatches the node's events and notices.

use std::time::{Duration, Instant};

use bruit::{Event, Notice, Phase};
use serde_json::Value;

use crate::protocol::{event, notice};
use crate::running::inbox::Message;
use crate::running::membership::tags;
use crate::running::monitor::history::Monitor;
use crate::running::shared::Shared;
use crate::running::state;

/// Takes events from the node as they come, logs them, and passes them to subscribers and to the main thread.
pub fn events(shared: &Shared, monitor: &Monitor) {
    let cx = &shared.cx;
    let mut count_at: Option<Instant> = None;
    shared.failures.inherit(cx);
    loop {
        let others = count_at.into_iter().chain(shared.partitions.due()).chain(shared.page.sample(&cx.handle));
        let due = others.fold(monitor.minute.sample(&cx.handle), Instant::min);
        let event = cx.next_event(due.saturating_duration_since(Instant::now()));
        report_partition(shared);
        if count_at.is_some_and(|at| at <= Instant::now()) {
            shared.standings.report(cx);
            count_at = shared.standings.count_again();
        }
        let Some(event) = event else {
            if cx.has_ended() {
                return;
            }
            continue;
        };
        // Send the event to subscribers before it is logged. Otherwise a client that sees the event in the log, and
        // then subscribes, would receive the same event again.
        let several = if let Event::Resync { lost } = event { lost } else { 1 };
        let is_of_zone = shared.partitions.note(&event, &cx.handle);
        cx.subscribers.tell(several, || {
            let mark = is_of_zone.then(|| ("unreachable", Value::from(matches!(event, Event::Failed(_)))));
            event::headed(event.name(), event::fields(&event).into_iter().chain(mark))
        });
        shared.replica.watchers.hear(&event);
        shared.page.note(&event, is_of_zone, &cx.handle);
        if !is_of_zone {
            monitor.note(&event);
            shared.failures.note(&event, cx);
            let (level, sentence) = event::sentence(&event);
            cx.log.event(level, event.name(), event::fields(&event), &sentence);
        }
        count_at = count_at.into_iter().chain(shared.standings.count_after(&event)).min();
        if let Event::Up(member) = &event {
            shared.families.note_up(member.addr, &cx.handle, &cx.log);
        }
        if matches!(event, Event::Failed(_) | Event::Left(_)) {
            shared.seeds.member_gone();
        }
        // Ignore an error: the main thread has ended, or the node belongs to a program and there is none.
        let _ = shared.main.send(Message::Event(event));
    }
}

/// Takes notices from the node until the agent ends. Each notice is sent to subscribers and written to the log. If a
/// notice says that members cannot reach the node, the advertised address may be changed.
pub fn notices(shared: &Shared, monitor: &Monitor) {
    let cx = &shared.cx;
    while !cx.has_ended() {
        let due = shared.partitions.due().map(|at| at.saturating_duration_since(Instant::now()));
        let notice = cx.next_notice(due.unwrap_or(Duration::from_secs(60)));
        report_partition(shared);
        if let Some(notice) = notice {
            let (mut fields, mut sentence) = (notice::fields(&notice), notice::sentence(&notice));
            if notice == Notice::TagsChanged {
                let tags = tags::present(&cx.handle);
                sentence = format!("this node now has the tags {}", tags::text(&tags));
                fields
                    .push(("tags", tags.into_iter().map(|(key, value)| (key, Value::from(value))).collect::<Value>()));
            }
            if let Notice::StoreFailed { os_error: None, .. } = notice {
                // Only the handle knows a cause that has no error code.
                let error = cx.handle.storage().and_then(|storage| storage.last_error);
                sentence =
                    error.map_or(sentence, |error| format!("the state cannot be stored in the data folder: {error}"));
            }
            if let Notice::UnknownKey { at, key } = notice {
                // The keys of a member that is not locked out work, so the mistake is probably the sender's.
                if cx.handle.phase() == Phase::Joined && cx.handle.missing_key().is_none() {
                    let remedy = match shared.following.path() {
                        Some(path) => format!("its host needs a copy of {}", path.display()),
                        None => {
                            "give that node the same key as this one, or --unsealed if this one has none".to_owned()
                        }
                    };
                    sentence = format!(
                        "the node at {at} has another key ({key}) than this member, so its datagrams are dropped; {remedy}. \
                         Add the key {key} here only if the other members use it"
                    );
                }
            }
            cx.report(notice.severity(), notice.name(), fields, &sentence);
            monitor.note_notice(&notice, &cx.handle);
            shared.advertising.heed(&notice, cx);
            if matches!(notice, Notice::ZoneUnreachable { .. } | Notice::ZoneReachable { .. } | Notice::TagsChanged) {
                shared.standings.report(cx);
            }
            if let Notice::ZoneReachable { after, .. } = notice {
                shared.partitions.zone_is_back(after.into());
            }
        }
    }
}

/// Reports the end of a partition, if a report is due.
fn report_partition(shared: &Shared) {
    let conflicts = || state::conflicts(&shared.replica).into_iter().flatten().flatten().map(|key| key.key).collect();
    shared.partitions.report(&shared.cx, conflicts);
}
