//! Writes the few elements of SVG 1.1 that a plot needs, and escapes their text.

use std::fmt::Write as _;

/// The part of a text that lies at the given position: its beginning, middle or end.
#[derive(Clone, Copy, Debug)]
pub enum Anchor {
    /// The text begins at the position.
    Start,
    /// The text is centred at the position.
    Middle,
    /// The text ends at the position.
    End,
}

/// An SVG drawing that is built element by element. Coordinates are pixels from the upper left corner.
#[derive(Debug)]
pub struct Svg(String);

impl Svg {
    /// Creates an empty drawing of this size in pixels, with a white background.
    pub fn new(width: f64, height: f64) -> Self {
        Self(format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width}\" height=\"{height}\" \
             viewBox=\"0 0 {width} {height}\" font-family=\"system-ui, 'DejaVu Sans', sans-serif\">\n\
             <rect width=\"100%\" height=\"100%\" fill=\"#ffffff\"/>\n"
        ))
    }

    // Adds one element. Ignores the result of writing, since writing to a string cannot fail.
    fn element(&mut self, text: std::fmt::Arguments<'_>) {
        let _ = writeln!(self.0, "{text}");
    }

    /// Draws a straight line.
    pub fn line(&mut self, from: (f64, f64), to: (f64, f64), colour: &str, width: f64) {
        let ((x1, y1), (x2, y2)) = (from, to);
        self.element(format_args!(
            "<line x1=\"{x1:.1}\" y1=\"{y1:.1}\" x2=\"{x2:.1}\" y2=\"{y2:.1}\" stroke=\"{colour}\" stroke-width=\"{width}\"/>"
        ));
    }

    /// Draws a line through points. `dashes` is the dash pattern in SVG's syntax, or empty for a solid line. A single
    /// point gets no line, because some SVG viewers reject a line with only one point.
    pub fn path(&mut self, points: &[(f64, f64)], colour: &str, dashes: &str) {
        if points.len() < 2 {
            return;
        }
        self.element(format_args!(
            "<polyline points=\"{}\" fill=\"none\" stroke=\"{colour}\" stroke-width=\"2\" stroke-linejoin=\"round\" \
             stroke-linecap=\"round\" stroke-dasharray=\"{dashes}\"/>",
            list(points)
        ));
    }

    /// Draws a translucent area. An outline of fewer than three points has no area and is left out.
    pub fn area(&mut self, outline: &[(f64, f64)], colour: &str) {
        if outline.len() < 3 {
            return;
        }
        self.element(format_args!(
            "<polygon points=\"{}\" fill=\"{colour}\" fill-opacity=\"0.16\" stroke=\"none\"/>",
            list(outline)
        ));
    }

    /// Draws a dot.
    pub fn dot(&mut self, (x, y): (f64, f64), colour: &str) {
        self.element(format_args!(
            "<circle cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"3.5\" fill=\"{colour}\" stroke=\"#ffffff\" stroke-width=\"1\"/>"
        ));
    }

    /// Draws a ring around a point.
    pub fn ring(&mut self, (x, y): (f64, f64), colour: &str) {
        self.element(format_args!(
            "<circle cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"7\" fill=\"none\" stroke=\"{colour}\" stroke-width=\"2\"/>"
        ));
    }

    /// Calls `draw`, and moves everything that it draws towards the bottom. `down` is the distance in pixels.
    pub fn moved(&mut self, down: f64, draw: impl FnOnce(&mut Self)) {
        self.element(format_args!("<g transform=\"translate(0 {down})\">"));
        draw(self);
        self.element(format_args!("</g>"));
    }

    /// Draws a text. With `upwards`, the text is turned by 90 degrees and reads from bottom to top.
    pub fn text(&mut self, (x, y): (f64, f64), anchor: Anchor, size: f64, colour: &str, upwards: bool, text: &str) {
        let anchor = match anchor {
            Anchor::Start => "start",
            Anchor::Middle => "middle",
            Anchor::End => "end",
        };
        let turn = if upwards { format!(" transform=\"rotate(-90 {x:.1} {y:.1})\"") } else { String::new() };
        self.element(format_args!(
            "<text x=\"{x:.1}\" y=\"{y:.1}\" text-anchor=\"{anchor}\" font-size=\"{size}\" fill=\"{colour}\"{turn}>{}</text>",
            escaped(text)
        ));
    }

    /// Returns the finished document.
    pub fn finish(mut self) -> String {
        self.0.push_str("</svg>\n");
        self.0
    }
}

fn list(points: &[(f64, f64)]) -> String {
    points.iter().map(|(x, y)| format!("{x:.1},{y:.1}")).collect::<Vec<_>>().join(" ")
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
