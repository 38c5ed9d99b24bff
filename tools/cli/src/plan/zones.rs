//! Calculates how fast an update spreads within a zone and to other zones, and how much traffic there is between zones.

use std::time::Duration;

use bruit::internals::wire::{OVERHEAD, RawPing, SECTION_HEADER};
use bruit_agent::terminal::output::{Paint, Table, bytes, three_digits};
use bruit_sim::plan::PlanError;
use bruit_sim::plan::cost::IPV4_UDP;
use serde::Serialize;

use super::figures::Figures;
use super::inputs::Inputs;
use super::text::seconds;

/// The length of a ping or an ack, in bytes of UDP payload.
const PING_BYTES: f64 = (OVERHEAD + SECTION_HEADER + size_of::<RawPing>()) as f64;
/// The bytes that a datagram with an update has in addition to the update itself.
const UPDATE_OVERHEAD: f64 = (OVERHEAD + SECTION_HEADER) as f64;
/// The number of copies of an update that enter every other zone.
const COPIES: f64 = 2.0;

/// The smallest number of nodes in a zone. The nodes of a smaller zone behave as if they had no zone.
const NODES_MIN: u32 = 3;

/// The inputs about zones.
#[derive(Clone, Debug, clap::Args)]
pub struct ZoneInputs {
    /// The number of zones into which the nodes are divided evenly; with it, shows what happens between them
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(2..=31))]
    pub zones: Option<u32>,
    /// The latency of a datagram between two zones
    #[arg(long, value_name = "TIME", default_value = "40ms", requires = "zones")]
    pub zone_latency: humantime::Duration,
    /// The share of datagrams that are lost between two zones, from 0 to below 1
    #[arg(long, value_name = "SHARE", default_value_t = 0.0, value_parser = share, requires = "zones")]
    pub zone_loss: f64,
}

fn share(text: &str) -> Result<f64, String> {
    let share: f64 = text.parse().map_err(|_| "a share is a number such as 0.01".to_owned())?;
    if (0.0..1.0).contains(&share) { Ok(share) } else { Err("a share is at least 0 and below 1".to_owned()) }
}

/// The figures about zones. Times are in seconds.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct ZoneFigures {
    zones: u32,
    nodes_per_zone: u32,
    /// The time until all members of a zone know an update that one of them has sent: median and 99th percentile.
    inside_s: [Option<f64>; 2],
    /// The time until all members of the other zones know an update that a member of one zone has sent: median and 99th
    /// percentile.
    across_s: [Option<f64>; 2],
    /// The probability that both copies of an update for another zone are lost. The update is then found missing at the
    /// next contact between the two zones.
    all_copies_lost: f64,
    /// The mean time between two contacts from one zone to a given other zone.
    contact_every_s: f64,
    /// Bytes per second from one zone to another without updates, with the headers of IP and UDP.
    quiet_bytes_between_s: f64,
    /// The bytes that enter every other zone for one update: all copies, with all headers.
    update_bytes: f64,
}

impl ZoneFigures {
    /// Calculates the figures. Returns `None` if no zones are given.
    pub fn of(inputs: &Inputs, zones: &ZoneInputs) -> Result<Option<Self>, PlanError> {
        let Some(count) = zones.zones else { return Ok(None) };
        let nodes_per_zone = inputs.nodes / count;
        if nodes_per_zone < NODES_MIN {
            let (got, min) = (f64::from(nodes_per_zone), f64::from(NODES_MIN));
            return Err(PlanError::OutOfRange { field: "the number of nodes per zone", got, min, max: f64::INFINITY });
        }
        // A node cannot gossip with more peers than its zone has.
        let fanout = Some(inputs.fanout().min(nodes_per_zone - 1));
        let inside = Figures::of(&Inputs { nodes: nodes_per_zone, fanout, ..inputs.clone() })?.spread.seconds[2];
        let latency = Duration::from(zones.zone_latency).as_secs_f64();
        let across = |time: Option<f64>| time.map(|time| time + latency);
        let link = &inputs.agent.zones;
        let contacts_per_s = f64::from(nodes_per_zone * link.fanout) / link.interval.as_secs_f64();
        let headers = f64::from(IPV4_UDP);
        Ok(Some(Self {
            zones: count,
            nodes_per_zone,
            inside_s: [inside.p50, inside.p99],
            across_s: [across(inside.p50), across(inside.p99)],
            all_copies_lost: zones.zone_loss * zones.zone_loss,
            contact_every_s: 1.0 / contacts_per_s,
            // Count the pings that a zone sends to the other one, and its acks to the other one's pings.
            quiet_bytes_between_s: 2.0 * contacts_per_s * (PING_BYTES + headers),
            update_bytes: COPIES * (f64::from(inputs.payload) + UPDATE_OVERHEAD + headers),
        }))
    }

    /// Returns the figures as a table for people.
    pub fn render(&self, paint: Paint) -> String {
        let shown = |time: Option<f64>| time.map_or_else(|| "-".to_owned(), seconds);
        let mut table = Table::new(&["zones", ">p50", ">p99"]);
        let inside = format!("all {} members of the zone know", self.nodes_per_zone);
        table.row([inside.into(), shown(self.inside_s[0]).into(), shown(self.inside_s[1]).into()]);
        table.row([
            "all members of the other zones know".into(),
            shown(self.across_s[0]).into(),
            shown(self.across_s[1]).into(),
        ]);
        format!(
            "{}From one zone to another: {} B/s in quiet, {} for one update. Both copies of an update are lost {} % of the \
             time; the next contact between the zones repairs that, after {} on average.\n",
            table.render(paint),
            three_digits(self.quiet_bytes_between_s),
            bytes(self.update_bytes as u64),
            three_digits(self.all_copies_lost * 100.0),
            seconds(self.contact_every_s),
        )
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        inputs: Inputs,
        #[command(flatten)]
        zones: ZoneInputs,
    }

    fn try_figures(line: &str) -> Result<Option<ZoneFigures>, PlanError> {
        let line = Line::parse_from(line.split(' '));
        ZoneFigures::of(&line.inputs, &line.zones)
    }

    fn figures(line: &str) -> Option<ZoneFigures> {
        try_figures(line).expect("good inputs")
    }

    #[test]
    fn latency_adds_to_the_time_inside() {
        let figures = figures("plan --nodes 300 --zones 3 --zone-latency 80ms --zone-loss 0.01").expect("three zones");
        let added = figures.across_s[0].zip(figures.inside_s[0]).map(|(across, inside)| across - inside);
        assert!(added.is_some_and(|added| (added - 0.08).abs() < 1e-9), "{figures:?}");
        assert!((figures.all_copies_lost - 1e-4).abs() < 1e-12 && figures.nodes_per_zone == 100);
    }

    #[test]
    fn small_zones_are_refused_by_their_own_size() {
        let error = try_figures("plan --nodes 20 --zones 10").expect_err("two nodes in each zone");
        assert_eq!(error.to_string(), "the number of nodes per zone is 2; it must be at least 3");
        assert!(
            figures("plan --nodes 30 --zones 10 --fanout 8").is_some(),
            "each node gossips with its two neighbours"
        );
    }

    #[test]
    fn plans_without_zones_have_no_zone_figures() {
        assert!(figures("plan --nodes 300").is_none());
    }
}
