//! Keeps the page of a random agent open for a while. That makes the agents test their links during all other faults.

use std::time::Duration;

use bruit_agent::terminal::failure::Failure;
use serde_json::Value;

use super::{Fault, Scene, http};

/// The pause between two updates of a page.
const EVERY: Duration = Duration::from_secs(2);

#[derive(Debug)]
struct OpenPage {
    seat: usize,
    due: Duration,
    until: Duration,
}

/// Opens a page for 5 to 40 s.
pub fn begin(scene: &mut Scene<'_, '_>) -> Result<Option<Box<dyn Fault>>, Failure> {
    let seats = scene.seats(|seat| seat > 0);
    let Some(seat) = scene.pick(&seats) else { return Ok(None) };
    scene.record.act("open page", format_args!("at seat {seat}"));
    Ok(Some(Box::new(OpenPage { seat, due: Duration::ZERO, until: scene.after(5_000, 40_000) })))
}

impl Fault for OpenPage {
    fn step(&mut self, scene: &mut Scene<'_, '_>) -> Result<bool, Failure> {
        let now = scene.record.now();
        let addr = scene.fleet.process(self.seat).and_then(|process| process.http);
        if let Some(addr) = addr.filter(|_| self.due <= now) {
            self.due = now + EVERY;
            match http::get(scene.fleet, addr, "/links.json") {
                Ok((200, body)) => note_picture(scene, &body)?,
                Ok((status, _)) => scene.record.refuse("page", &format!("status {status}")),
                Err(error) => scene.record.refuse("page", &error.to_string()),
            }
        }
        Ok(scene.is_healing || self.until <= now)
    }
}

/// Counts a picture, and writes its findings into the journal.
fn note_picture(scene: &mut Scene<'_, '_>, body: &str) -> Result<(), Failure> {
    let document: Value = serde_json::from_str(body).map_err(Failure::because)?;
    match document["picture"]["findings"].as_array() {
        Some(findings) if findings.is_empty() => scene.record.count("picture without faults"),
        Some(_) => scene.record.act("picture with faults", &document["picture"]["findings"]),
        None => {}
    }
    Ok(())
}
