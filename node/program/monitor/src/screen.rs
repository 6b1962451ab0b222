//! Draws a view on a screen of any size. The most important parts are on the smallest screen too,
//! and nothing is drawn outside. Equal views give equal screens.

use ratatui::{
    buffer::Buffer,
    layout::Rect,
    style::{Color, Modifier, Style},
    text::Span,
    widgets::{RenderDirection, Sparkline, Widget},
};

use super::{
    columns::{
        BlockRow, Column, STATE, Severity, block_columns, fitting, peer_columns, validator_columns,
    },
    history::to_integer,
    numbers::{UNKNOWN, known, rate, seconds, share},
    view::{ValidatorRow, ValidatorState, View},
};

/// The settings that the user has chosen.
#[derive(Clone, Debug, Default)]
pub(super) struct DisplayOptions {
    /// Number of validators that are scrolled out at the top.
    pub(super) scrolled: usize,
    pub(super) paused: bool,
    pub(super) help: bool,
    pub(super) colours: bool,
    /// The text of `--interval`.
    pub(super) every: String,
}

/// The number of lines of each part.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Layout {
    summary: u16,
    figures: u16,
    rates: u16,
    notes: u16,
    gap: u16,
    /// With the header.
    validators: u16,
    /// With the header.
    peers: u16,
    /// With the header.
    blocks: u16,
    help: u16,
}

/// Validators that are shown before other parts get a line.
const ROWS_MIN: u16 = 4;

/// Most lines with reasons.
const NOTES_MAX: u16 = 3;

/// Fewest lines of the table of blocks, with its header, if it is shown.
const BLOCKS_MIN: u16 = 4;

/// Lines of the chart of rates.
const RATES: u16 = 3;

/// The width of a figure with its name.
const FIGURE_WIDTH: u16 = 20;

const HELP: [&str; 5] = [
    "q Esc Ctrl-C end  p pause  j k PgUp PgDn Home End scroll  ? less",
    "*: leads the log   lag: missing blocks   round: of the next block",
    "req/s: HTTP responses   missed: blocks without its vote   mem: of the process",
    "free: on the disk of its data   interval, apart: from one block to the next",
    "peer: as the polled validators measure it   direct: batches without the log",
];

/// Draws the whole screen. Returns the number of visible validators.
pub(super) fn draw(
    view: &View,
    options: &DisplayOptions,
    area: Rect,
    buffer: &mut Buffer,
) -> usize {
    let notes = notes(view);
    let layout = layout(view, options, u16::try_from(notes.len()).unwrap_or(u16::MAX), area);
    let mut painter = Painter { buffer, area, y: area.y, colours: options.colours };
    painter.title(view, options);
    if layout.summary > 0 {
        painter.summary(view);
    }
    painter.figures(view, layout.figures);
    painter.rates(view, layout.rates);
    painter.notes(&notes, layout.notes);
    painter.y += layout.gap;
    let rows = usize::from(layout.validators.saturating_sub(1));
    painter.validators(view, options.scrolled, rows);
    if layout.peers > 0 {
        painter.peers(view);
    }
    if layout.blocks > 0 {
        painter.y += layout.gap;
        painter.blocks(view, layout.blocks);
    }
    painter.help(view, options, rows, layout.help);
    rows
}

/// Distributes the lines: first to required parts, then by importance.
fn layout(view: &View, options: &DisplayOptions, notes: u16, area: Rect) -> Layout {
    let all = u16::try_from(view.validators.len()).unwrap_or(u16::MAX).saturating_add(1);
    let mut lines = RemainingLines(area.height.saturating_sub(1));
    let help = lines.take(if options.help { 5 } else { 1 });
    let least = lines.take(all.min(ROWS_MIN + 1));
    let summary = lines.take(1);
    let figures = lines.take(8 / figures_in_a_line(area.width));
    let notes = lines.take(notes.min(NOTES_MAX));
    let blocks = lines.all_of(BLOCKS_MIN);
    let validators = least + lines.take(all - least);
    let gap = lines.all_of(2) / 2;
    let peers = u16::try_from(view.peers.len()).unwrap_or(u16::MAX);
    let peers = if peers > 0 { lines.all_of(peers.saturating_add(1)) } else { 0 };
    let rates = lines.all_of(RATES);
    let blocks = if blocks > 0 { blocks + lines.0 } else { 0 };
    Layout { summary, figures, rates, notes, gap, validators, peers, blocks, help }
}

/// The number of figures in a line.
fn figures_in_a_line(width: u16) -> u16 {
    [8, 4, 2].into_iter().find(|figures| figures * FIGURE_WIDTH <= width).unwrap_or(1)
}

/// The number of remaining lines.
struct RemainingLines(u16);

impl RemainingLines {
    fn take(&mut self, wanted: u16) -> u16 {
        let taken = wanted.min(self.0);
        self.0 -= taken;
        taken
    }

    /// Takes that many lines, or none if there are fewer.
    fn all_of(&mut self, wanted: u16) -> u16 {
        if self.0 >= wanted { self.take(wanted) } else { 0 }
    }
}

/// Messages: why there is no quorum, why a validator does not vote, and which validators are passed over
/// or not polled.
fn notes(view: &View) -> Vec<(Severity, String)> {
    let mut notes = Vec::new();
    let federation = &view.federation;
    let missing = federation.no_quorum_because.as_ref();
    notes.extend(missing.map(|why| (Severity::Error, format!("no quorum: {why}"))));
    for row in &view.validators {
        let named = |why: &String| format!("{} is {}: {why}", row.name(), row.state.text());
        // The validator's row has the reason, but may not be visible.
        let small = view.validators.len() <= usize::from(ROWS_MIN);
        if !(small && row.state == ValidatorState::NotAnswering) {
            notes.extend(row.because.as_ref().map(|why| (row.state.severity(), named(why))));
        }
        let unread = |why: &String| format!("cannot read the metrics of {}: {why}", row.name());
        notes.extend(row.metrics_error.as_ref().map(|why| (Severity::Warning, unread(why))));
    }
    notes.extend(view.order_notes().into_iter().map(|note| (Severity::Warning, note)));
    // Validators without a row, or without a name in it.
    let missing = |name: &&String| view.validators.iter().all(|row| row.name() != name.as_str());
    let missing: Vec<&str> =
        federation.not_heard.iter().filter(missing).map(String::as_str).collect();
    if !missing.is_empty() {
        let why = if view.not_polled().is_empty() { "no response from" } else { "not polled:" };
        notes.push((Severity::Normal, format!("{why} {}", missing.join(", "))));
    }
    notes
}

/// Draws line by line from the top.
struct Painter<'b> {
    buffer: &'b mut Buffer,
    area: Rect,
    /// The next line.
    y: u16,
    colours: bool,
}

impl Painter<'_> {
    fn style(&self, severity: Severity) -> Style {
        match severity {
            Severity::Normal => Style::new(),
            _ if !self.colours => Style::new().add_modifier(Modifier::BOLD),
            Severity::Warning => Style::new().fg(Color::Yellow),
            Severity::Error => Style::new().fg(Color::Red).add_modifier(Modifier::BOLD),
        }
    }

    /// Writes a text into a column of the next line.
    fn put(&mut self, x: u16, room: u16, right: bool, text: &str, style: Style) {
        if self.y >= self.area.bottom() || x >= self.area.width {
            return;
        }
        let room = room.min(self.area.width - x);
        let text = clipped(text, room);
        let free = room.saturating_sub(width_of(&text));
        let x = self.area.x + x + if right { free } else { 0 };
        self.buffer.set_stringn(x, self.y, &text, usize::from(room), style);
    }

    /// Writes a line of several texts, separated by two spaces.
    fn pieces(&mut self, pieces: &[(Style, String)]) {
        let mut x = 0_u16;
        for (style, text) in pieces.iter().filter(|(_, text)| !text.is_empty()) {
            self.put(x, u16::MAX, false, text, *style);
            x = x.saturating_add(width_of(text)).saturating_add(2);
        }
        self.y += 1;
    }

    fn title(&mut self, view: &View, options: &DisplayOptions) {
        let federation = &view.federation;
        let all = federation.validators.unwrap_or(view.validators.len() as u64);
        let answering = federation.answering;
        let answer = match (view.has_quorum(), answering < all && view.not_polled().is_empty()) {
            (false, _) => Severity::Error,
            (true, true) => Severity::Warning,
            (true, false) => Severity::Normal,
        };
        let quorum = match (federation.quorum, federation.quorum_margin) {
            _ if !view.has_quorum() => Severity::Error,
            (Some(true), Some(0)) if answering < all => Severity::Warning,
            (Some(true), _) => Severity::Normal,
            (Some(false) | None, _) => Severity::Error,
        };
        let every = if options.paused {
            (self.style(Severity::Warning), "PAUSED".to_owned())
        } else {
            (Style::new(), format!("every {} s", options.every))
        };
        let mut pieces = vec![
            (Style::new().add_modifier(Modifier::BOLD), "cairn top".to_owned()),
            (Style::new(), federation.name.clone().unwrap_or_default()),
            (self.style(answer), format!("{answering} of {all} answer")),
            (self.style(quorum), view.quorum_words()),
        ];
        // On a narrow screen, less important parts are left out first. That the display is paused
        // must be visible on any screen.
        let wide = self.area.width;
        let room = u16::try_from(every.1.len() + 2).unwrap_or(wide);
        let used = |pieces: &[(Style, String)]| {
            pieces
                .iter()
                .map(|(_, text)| width_of(text).saturating_add(2))
                .fold(0, u16::saturating_add)
        };
        let right = options.paused || used(&pieces).saturating_add(room) <= wide + 2;
        let left = if right { wide.saturating_sub(room) } else { wide };
        if used(&pieces) > left + 2 {
            pieces.remove(1);
        }
        if right {
            self.put(wide.saturating_sub(room), room, true, &every.1, every.0);
        }
        self.area.width = left;
        self.pieces(&pieces);
        self.area.width = wide;
    }

    fn summary(&mut self, view: &View) {
        let federation = &view.federation;
        let leader = match &federation.leader {
            Some(name) => (Style::new(), format!("log led by {name}")),
            None if federation.without_log => (Style::new(), "direct, without a log".to_owned()),
            None => (self.style(Severity::Warning), "no polled validator leads the log".to_owned()),
        };
        let direct = federation.direct_batches_share.map(|it| format!("{} direct", share(it)));
        self.pieces(&[
            (Style::new(), format!("height {}", known(federation.height, |it| it.to_string()))),
            leader,
            (Style::new(), direct.unwrap_or_default()),
            (Style::new().add_modifier(Modifier::DIM), period(view)),
        ]);
    }

    fn figures(&mut self, view: &View, lines: u16) {
        let of = &view.federation;
        let figures = [
            ("committed/s", known(of.committed_per_second, rate)),
            ("refused/s", known(of.refused_per_second, rate)),
            ("blocks/s", known(of.blocks_per_second, rate)),
            ("interval", known(of.block_interval_seconds, seconds)),
            ("commit p50", known(of.commit_p50_seconds, seconds)),
            ("commit p99", known(of.commit_p99_seconds, seconds)),
            ("fsync p99", known(of.fsync_p99_seconds, seconds)),
            ("append p99", known(of.append_p99_seconds, seconds)),
        ];
        let in_a_line = figures_in_a_line(self.area.width);
        for line in figures.chunks(usize::from(in_a_line)).take(usize::from(lines)) {
            for ((name, value), x) in line.iter().zip((0..).step_by(usize::from(FIGURE_WIDTH))) {
                self.put(
                    x,
                    FIGURE_WIDTH - 1,
                    false,
                    name,
                    Style::new().add_modifier(Modifier::DIM),
                );
                self.put(x + 12, 7, false, value, Style::new());
            }
            self.y += 1;
        }
    }

    /// A chart of committed transactions per second, latest on the right.
    fn rates(&mut self, view: &View, lines: u16) {
        if lines == 0 {
            return;
        }
        // As many as fit.
        let latest = view.rates.iter().rev().copied().take(usize::from(self.area.width));
        let most = latest.clone().fold(0.0, f64::max);
        let label = format!("committed/s, up to {}", rate(most));
        self.put(0, u16::MAX, false, &label, Style::new().add_modifier(Modifier::DIM));
        // The chart needs integers; the factor keeps rates below one per second visible.
        let heights: Vec<u64> = latest.map(|rate| to_integer(rate * 1000.0)).collect();
        let bars = Sparkline::default().data(heights).direction(RenderDirection::RightToLeft);
        let area = Rect { y: self.y + 1, height: lines - 1, ..self.area };
        bars.render(area.intersection(self.buffer.area), self.buffer);
        self.y += lines;
    }

    fn notes(&mut self, notes: &[(Severity, String)], lines: u16) {
        let lines = usize::from(lines);
        let hidden = notes.len().saturating_sub(lines);
        for (at, (severity, text)) in notes.iter().take(lines).enumerate() {
            let mut room = self.area.width;
            if hidden > 0 && at + 1 == lines {
                let more = format!("  and {hidden} more");
                room = room.saturating_sub(width_of(&more));
                self.put(width_of(text).min(room), u16::MAX, false, &more, Style::new());
            }
            self.put(0, room, false, text, self.style(*severity));
            self.y += 1;
        }
    }

    fn validators(&mut self, view: &View, scrolled: usize, rows: usize) {
        let columns = validator_columns();
        let names = view.validators.iter().filter_map(|row| row.validator.as_deref());
        let longest = names.map(width_of).max().unwrap_or_default();
        let fitting = fitting(&columns, self.area.width, longest);
        self.head(&fitting);
        for row in view.validators.iter().skip(scrolled).take(rows) {
            let because = (row.state == ValidatorState::NotAnswering).then(|| not_answering(row));
            // Replaces the unknown values.
            let state = fitting.iter().position(|(column, _)| column.head == STATE);
            let shown = state.filter(|_| because.is_some()).map_or(fitting.len(), |at| at + 1);
            let x = self.cells(&fitting[..shown], row);
            if let Some(because) = because {
                self.put(x, u16::MAX, false, &because, self.style(Severity::Error));
            }
            self.y += 1;
        }
    }

    fn peers(&mut self, view: &View) {
        let columns = peer_columns();
        let longest = view.peers.iter().map(|row| width_of(&row.validator)).max();
        let fitting = fitting(&columns, self.area.width, longest.unwrap_or_default());
        self.head(&fitting);
        for row in &view.peers {
            self.cells(&fitting, row);
            self.y += 1;
        }
    }

    fn blocks(&mut self, view: &View, lines: u16) {
        let columns = block_columns();
        let fitting = fitting(&columns, self.area.width, 0);
        self.head(&fitting);
        if view.blocks.is_empty() {
            self.put(0, u16::MAX, false, "no new blocks since the start", Style::new());
            self.y += 1;
        }
        for blocks in view.blocks.iter().take(usize::from(lines.saturating_sub(1))) {
            self.cells(&fitting, &BlockRow { blocks, unix_ms: view.unix_ms });
            self.y += 1;
        }
    }

    fn head<T>(&mut self, columns: &[(&Column<T>, u16)]) {
        let reversed = Style::new().add_modifier(Modifier::REVERSED);
        if self.y < self.area.bottom() {
            self.buffer.set_style(Rect { y: self.y, height: 1, ..self.area }, reversed);
        }
        let mut x = 0;
        for (column, width) in columns {
            self.put(x, *width, column.right, column.head, reversed);
            x += width + 1;
        }
        self.y += 1;
    }

    /// Writes the cells of a line. Returns the column after them.
    fn cells<T>(&mut self, columns: &[(&Column<T>, u16)], item: &T) -> u16 {
        let mut x = 0;
        for (column, width) in columns {
            let style = self.style((column.severity)(item));
            self.put(x, *width, column.right, &(column.text)(item), style);
            x += width + 1;
        }
        x
    }

    /// Written to the last lines.
    fn help(&mut self, view: &View, options: &DisplayOptions, rows: usize, lines: u16) {
        if lines == 0 {
            return;
        }
        let dim = Style::new().add_modifier(Modifier::DIM);
        self.y = self.area.bottom() - lines;
        let all = view.validators.len();
        if rows < all {
            let first = options.scrolled + 1;
            let last = (options.scrolled + rows).min(all);
            let text = format!("{first}–{last} of {all}");
            self.put(0, u16::MAX, true, &text, Style::new());
        }
        if options.help {
            for line in HELP.iter().take(usize::from(lines)) {
                self.put(0, u16::MAX, false, line, dim);
                self.y += 1;
            }
        } else {
            self.put(0, u16::MAX, false, "q end  ? help", dim);
        }
    }
}

/// Describes a validator that does not respond: its address if it has no name yet, the reason, and
/// its missed votes.
fn not_answering(row: &ValidatorRow) -> String {
    let address = if row.validator.is_none() { format!("{}: ", row.admin) } else { String::new() };
    let because = row.because.as_deref().unwrap_or(UNKNOWN);
    let missed = match row.votes_missing_share {
        Some(missed) if missed > 0.0 => format!(", {} of its votes missed", share(missed)),
        _ => String::new(),
    };
    format!("{address}{because}{missed}")
}

/// The period of the figures.
fn period(view: &View) -> String {
    if view.over_seconds > 0.0 {
        format!("figures of the last {}", seconds(view.over_seconds))
    } else {
        "rates need two polls".to_owned()
    }
}

/// The number of columns of a text.
fn width_of(text: &str) -> u16 {
    u16::try_from(Span::raw(text).width()).unwrap_or(u16::MAX)
}

/// Shortens a text to a width, with an ellipsis at the end.
fn clipped(text: &str, room: u16) -> String {
    let room = usize::from(room);
    if Span::raw(text).width() <= room {
        return text.to_owned();
    }
    let mut clipped = String::new();
    for c in text.chars() {
        clipped.push(c);
        if Span::raw(&clipped).width() + 1 > room {
            clipped.pop();
            break;
        }
    }
    if room > 0 {
        clipped.push('…');
    }
    clipped
}
