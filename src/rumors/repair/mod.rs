//! Finds missing rumors by their digests, requests them, and reports those that are lost.
//!
//! | mechanism | decides | connected in |
//! |---|---|---|
//! | `before_join` | which missing rumors predate this node's join, and when a loss is reported | `start`, `missing` |
//! | `walk` | when the digests of all origins are fetched from a peer | `pages` |
//! | `holes` | when the rumors that are missing from a stream are requested | `missing` |
//! | `end_rounds` | when the last sequence numbers of departed origins are gossiped | `ends` |
//!
//! Each mechanism owns its data, and knows neither [`Rumors`] nor another mechanism. This file has the connections that
//! are a single call. `missing`, `closing`, `digests`, `room` and `supply` work on the table of origins and on the store.

pub(super) mod before_join;
pub(super) mod closing;
mod digests;
pub(super) mod end_rounds;
pub(super) mod ends;
pub(super) mod holes;
mod limits;
pub(super) mod missing;
mod pages;
mod room;
mod start;
mod supply;
pub(super) mod walk;

use self::holes::Streams;
use super::Rumors;
use super::messages::rumor_start::{RawRumorStart, StartRequest};
use crate::context::{Context, Sender};
use crate::members::Members;
use crate::wire::Writer;

impl Rumors {
    pub(crate) fn write_start_request(
        &self,
        cx: &Context,
        members: &Members,
        request: &StartRequest,
        writer: &mut Writer<'_>,
    ) {
        self.before_join.write_request(cx, members, &self.origins, request, writer);
    }

    pub(crate) fn on_start_answer(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        answer: &RawRumorStart,
    ) {
        self.before_join.on_answer(cx, members, &mut self.origins, sender, answer);
    }

    pub(crate) fn on_holes_timer(&mut self, cx: &mut Context, members: &Members) {
        self.holes.on_timer(cx, Streams { members, origins: &self.origins, store: &self.store, arrived: self.arrived });
    }
}
