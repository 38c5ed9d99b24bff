//! Sends the list of all members page by page.
//!
//! A page contains the members that are up or dead in one range of the id space. The range is chosen
//! so that their profiles fill the datagram. It begins and ends at a *point*: a 32-bit number that is compared with
//! the upper half of the ids.
//!
//! The dead members are included, because otherwise only the processes that saw a death would know of it, and a rolling
//! restart would hide it from the operator.
//!
//! On a page of the member list, the claim about a dead member has the time since the death in place of an accuser. So
//! all nodes forget the member at the same time, however many have copied it from each other. The joining node does not
//! count it as [missing](crate::members::table::missing), because the others may have written it off.

use arrayvec::ArrayVec;

use super::Joining;
use super::walk::{MEMBER_LIST_END, PAGES_AT_ONCE};
use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Outgoing, Sender};
use crate::events::Event;
use crate::members::Members;
use crate::members::table::{Member, Roster, Table};
use crate::members::updates::apply::{UpdateSource, accept_profile, known_before};
use crate::types::{DropReason, NodeId, Phase, Span};
use crate::wire::{Claim, Kind, Profile, RawPage, RawPageRequest, SECTION_HEADER, State, Writer};

/// The maximum number of candidates for one page. A datagram of the default size never has room for so many profiles.
const CANDIDATES_MAX: usize = 64;
/// The assumed profile length in bytes, for estimating the id range of a page. A wrong estimate costs a second search,
/// or leaves some bytes of the datagram unused.
const USUAL_PROFILE: u64 = 64;
/// The search for the members of a page ends after this many ranges of ids, even if the page is not full.
const RANGES_MAX: u32 = 32;
/// So many dead members are listed even if fewer are up.
const ALWAYS_LISTED: u32 = 64;

/// A member that may go onto a page. Candidates are sorted in the order in which the pages list them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    /// The upper half of the member's id.
    point: u32,
    /// The length of the member's profile in bytes.
    len: u16,
    slot: MemberSlot,
}

type Candidates = ArrayVec<Candidate, CANDIDATES_MAX>;

/// The pages of the member list that a node has requested, and that are still to be sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequestedPages {
    /// The nonce of the request.
    pub nonce: u64,
    /// The upper half of the id at which the first page begins.
    pub cursor: u32,
    /// The number of pages.
    pub left: u8,
}

/// Writes the first of the requested pages, and queues the others. With `leaves_room`, the page covers only the ids
/// whose upper half is the cursor.
pub(crate) fn write_page(
    cx: &mut Context,
    Members { table, roster, suspicions, .. }: &Members,
    outgoing: &Outgoing,
    requested: RequestedPages,
    leaves_room: bool,
    writer: &mut Writer<'_>,
) {
    let RequestedPages { nonce, cursor, left } = requested;
    let head = size_of::<RawPage>() + SECTION_HEADER;
    let (mut members, mut next) = page(table, are_listed(roster), cursor, writer.room(Kind::Page).saturating_sub(head));
    if leaves_room {
        members.retain(|member| member.point == cursor);
        next = cursor + 1;
    }
    debug_assert!(cursor < next || cursor == MEMBER_LIST_END, "each page brings the receiver further");
    cx.put(writer, Kind::Page, &RawPage::new(nonce, cursor, next, MEMBER_LIST_END));
    for Candidate { slot, .. } in members {
        let member = table.get(slot);
        let claim = if member.state.is_up() { suspicions.claim_about(member, 0) } else { claim(cx, member) };
        let written = table.profile(slot, claim).write(writer);
        debug_assert!(written, "room was counted");
    }
    cx.counters.pages_sent += 1;
    if left > 1 && next < MEMBER_LIST_END && cx.admit_stranger(outgoing.to) {
        let message = Message::Pages { nonce, cursor: next, left: left - 1 };
        let queued = cx.push_answer(Outgoing { message, ..*outgoing });
        cx.counters.budget_held += u64::from(!queued);
    }
}

/// Returns the members for the page that begins at the point `cursor` of the id space, as many as fit into `room`
/// bytes. Also returns the point at which the next page begins.
fn page(table: &Table, with_dead: bool, cursor: u32, room: usize) -> (Candidates, u32) {
    let (mut found, mut next) = candidates(table, with_dead, cursor, room);
    found.sort_unstable();
    let mut left = room;
    let fits = found.iter().take_while(|member| {
        let rest = left.checked_sub(usize::from(member.len));
        left = rest.unwrap_or(0);
        rest.is_some()
    });
    let fitting = fits.count();
    if fitting < found.len() {
        next = found[fitting].point;
        // Members whose ids have the same upper half must share a page, so end the page before the group that does
        // not fit. If that is the first group, truncate it instead, or the receiver would request this page for
        // ever.
        let whole = found.iter().take_while(|member| member.point < next).count();
        found.truncate(if whole > 0 { whole } else { fitting });
        next = if whole > 0 { next } else { next.saturating_add(1) };
    }
    (found, next)
}

/// Returns the unsorted candidates for a page that begins at the point `cursor`, and the end of their id range.
///
/// They should fill `room` bytes even if most members are down. Otherwise each node would fetch dozens of empty pages
/// after a restart of the whole cluster, and all together would exhaust the seeds' budget for strangers.
fn candidates(table: &Table, with_dead: bool, cursor: u32, room: usize) -> (Candidates, u32) {
    let (mut found, mut next) = next_range(table, with_dead, cursor, room);
    for _ in 1..RANGES_MAX {
        if next == MEMBER_LIST_END || found.iter().map(|member| usize::from(member.len)).sum::<usize>() >= room {
            break;
        }
        let (more, end) = next_range(table, with_dead, next, room);
        if found.try_extend_from_slice(&more).is_err() {
            break;
        }
        next = end;
    }
    (found, next)
}

/// Returns the listed members in a range of ids, and its end. The range begins at the point `cursor`, and holds
/// about twice as many members, up or down, as fit into `room` bytes.
fn next_range(table: &Table, with_dead: bool, cursor: u32, room: usize) -> (Candidates, u32) {
    let wanted = (2 * room as u64 / USUAL_PROFILE).min(CANDIDATES_MAX as u64 * 3 / 4);
    let mut width = (wanted << 32) / u64::from(table.len().max(1));
    loop {
        let next = u32::try_from(u64::from(cursor) + width.max(1)).unwrap_or(MEMBER_LIST_END);
        let last = if next == MEMBER_LIST_END { u64::MAX } else { (u64::from(next) << 32) - 1 };
        let mut found = Candidates::new();
        let mut all = true;
        for slot in table.range(NodeId::from_u64(u64::from(cursor) << 32), NodeId::from_u64(last)) {
            let member = table.get(slot);
            if member.state.is_up() || with_dead && member.state == State::Dead {
                let point = (member.id.as_u64() >> 32) as u32;
                let len = table.profile(slot, member.claim()).wire_len() as u16;
                all &= found.try_push(Candidate { point, len, slot }).is_ok();
            }
        }
        if all || width <= 1 {
            return (found, next);
        }
        width /= 2;
    }
}

impl Joining {
    /// Answers a request for pages of the member list, if it contains the right cookie.
    pub(crate) fn on_page_request(
        &mut self,
        cx: &mut Context,
        sender: Sender,
        raw: &RawPageRequest,
    ) -> Result<(), DropReason> {
        let now = cx.now();
        if cx.phase() != Phase::Joined {
            return Err(DropReason::NotRunning);
        }
        if !self.cookies.check(now, sender.addr, sender.boot, raw.cookie.get()) {
            return Err(DropReason::BadCookie);
        }
        if !cx.admit_stranger(sender.addr) {
            return Err(DropReason::OverBudget);
        }
        let left = raw.pages.min(PAGES_AT_ONCE);
        cx.answer(sender, Message::Pages { nonce: raw.nonce.get(), cursor: raw.cursor.get(), left })
    }
}

/// Whether pages list the dead members. They do not while most of a large cluster is dead: when it restarts, the pages
/// would exhaust the survivors' budget for strangers.
fn are_listed(roster: &Roster) -> bool {
    roster.dead_len() <= roster.up_count().max(ALWAYS_LISTED)
}

/// Returns the claim about a dead member for a page.
pub(super) fn claim(cx: &Context, member: &Member) -> Claim {
    let age_ms = cx.now().since(member.settles_or_down_at).as_millis();
    Claim { accuser: u32::try_from(age_ms).unwrap_or(u32::MAX), ..member.claim() }
}

impl Members {
    /// Adds a dead member from a page, if this node is joining and has a free slot. A page may be old, so it never
    /// changes a member that this node knows or has known.
    pub(crate) fn copy_death(&mut self, cx: &mut Context, profile: &Profile<'_>, source: UpdateSource) {
        let (claim, age) = (profile.claim, Span::millis(profile.claim.accuser.into()));
        let is_requested = cx.phase() == Phase::Joining && matches!(source, UpdateSource::TableCopy { .. });
        let is_known = self.table.find(claim.subject).is_some() || self.former.forgotten(claim.subject).is_some();
        let is_recent = age < cx.params.down_retention && claim.accuser < u32::MAX;
        let is_valid = is_recent && claim.incarnation.plausible_after(known_before(cx));
        if !is_requested || is_known || !is_valid || !accept_profile(cx, profile) {
            return;
        }
        let Ok(slot) = self.table.insert(profile) else { return };
        self.note_entered(slot);
        self.list_down(cx, slot, cx.now() - age);
        self.note_changed(slot);
        self.emit_about(cx, slot, Event::Failed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Limits;
    use crate::members::tests::table_of;

    #[test]
    fn members_that_are_down_take_no_pages() {
        const ROOM: usize = 1_100;
        for up_one_in in [1, 2, 10, 250] {
            let mut table = table_of(&Limits::default(), 1_000);
            let (up, down): (Vec<_>, _) = table.slots().partition(|slot| slot.number() % up_one_in == 0);
            down.into_iter().for_each(|slot| table.get_mut(slot).state = State::Dead);
            let (mut cursor, mut pages, mut listed) = (0, 0, Vec::new());
            while cursor < MEMBER_LIST_END {
                let (members, next) = page(&table, false, cursor, ROOM);
                listed.extend(members.iter().map(|member| member.slot));
                (cursor, pages) = (next, pages + 1);
            }
            listed.sort_unstable();
            assert_eq!(listed, up);
            let needed = up.len().div_ceil(ROOM / table.own_profile().wire_len());
            assert!(pages <= needed + needed / 8 + 1, "{pages} pages for one member in {up_one_in}");
        }
    }
}
