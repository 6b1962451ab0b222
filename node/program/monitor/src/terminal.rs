//! The interactive screen: polls, draws and handles keys until it is closed, and always restores
//! the terminal.

use std::time::Duration;

use ratatui::{
    DefaultTerminal,
    crossterm::event::{self, Event, KeyCode, KeyEvent, KeyEventKind, KeyModifiers},
};

use super::{
    Interrupted, Monitor,
    screen::{self, DisplayOptions},
    view::View,
};
use cairn_base::exit::{ExitCode, Failure};

/// How long to wait for a key before checking for results of polls.
const KEYS: Duration = Duration::from_millis(50);

/// Runs until the user closes it.
pub(super) fn run(
    monitor: &mut Monitor,
    options: DisplayOptions,
    interrupted: Interrupted<'_>,
) -> Result<(), Failure> {
    // This also restores the terminal after a panic, before its message is printed.
    let terminal = ratatui::try_init().map_err(|error| {
        // The initialisation may have been partial.
        let _ = ratatui::try_restore();
        terminal_error(error)
    })?;
    let ended = Screen { terminal, options, rows: 0 }.run(monitor, interrupted);
    let restored = ratatui::try_restore().map_err(terminal_error);
    ended.and(restored)
}

fn terminal_error(error: std::io::Error) -> Failure {
    Failure::general(format!("the terminal cannot be used: {error}"))
}

/// The command of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Command {
    Quit,
    Interrupt,
    Pause,
    Help,
    /// Scrolls by lines; positive is down.
    Lines(isize),
    /// Scrolls by screens.
    Screens(isize),
    Top,
    Bottom,
}

fn command(key: KeyEvent) -> Option<Command> {
    if key.kind == KeyEventKind::Release {
        return None;
    }
    if key.modifiers.contains(KeyModifiers::CONTROL) {
        return (key.code == KeyCode::Char('c')).then_some(Command::Interrupt);
    }
    match key.code {
        KeyCode::Char('q') | KeyCode::Esc => Some(Command::Quit),
        KeyCode::Char('p') => Some(Command::Pause),
        KeyCode::Char('?' | 'h') => Some(Command::Help),
        KeyCode::Char('j') | KeyCode::Down => Some(Command::Lines(1)),
        KeyCode::Char('k') | KeyCode::Up => Some(Command::Lines(-1)),
        KeyCode::PageDown | KeyCode::Char(' ') => Some(Command::Screens(1)),
        KeyCode::PageUp => Some(Command::Screens(-1)),
        KeyCode::Home | KeyCode::Char('g') => Some(Command::Top),
        KeyCode::End | KeyCode::Char('G') => Some(Command::Bottom),
        _ => None,
    }
}

/// Executes the command of a key. Returns false if it closes the screen.
fn execute(
    command: Command,
    options: &mut DisplayOptions,
    rows: usize,
    all: usize,
) -> Result<bool, Failure> {
    let last = all.saturating_sub(rows);
    let screen = isize::try_from(rows).unwrap_or(isize::MAX);
    let by = |lines: isize| options.scrolled.saturating_add_signed(lines).min(last);
    match command {
        Command::Quit => return Ok(false),
        Command::Interrupt => return Err(Failure::new(ExitCode::Interrupted, "interrupted")),
        Command::Pause => options.paused = !options.paused,
        Command::Help => options.help = !options.help,
        Command::Lines(lines) => options.scrolled = by(lines),
        Command::Screens(screens) => options.scrolled = by(screen.saturating_mul(screens)),
        Command::Top => options.scrolled = 0,
        Command::Bottom => options.scrolled = last,
    }
    Ok(true)
}

struct Screen {
    terminal: DefaultTerminal,
    options: DisplayOptions,
    /// The number of visible validators.
    rows: usize,
}

impl Screen {
    fn run(&mut self, monitor: &mut Monitor, interrupted: Interrupted<'_>) -> Result<(), Failure> {
        monitor.poll()?;
        // Healthy validators respond at once, so the first screen already has their values.
        monitor.receive_all(KEYS * 10)?;
        let mut view = monitor.view();
        self.draw(&view)?;
        loop {
            interrupted()?;
            let mut changed = monitor.receive()?;
            if !self.options.paused && monitor.due() {
                monitor.poll()?;
                changed = true;
            }
            if changed && !self.options.paused {
                view = monitor.view();
                self.draw(&view)?;
            }
            if event::poll(KEYS).map_err(terminal_error)? {
                match event::read().map_err(terminal_error)? {
                    Event::Key(key) => {
                        let Some(command) = command(key) else { continue };
                        let all = view.validators.len();
                        if !execute(command, &mut self.options, self.rows, all)? {
                            return Ok(());
                        }
                    }
                    Event::Resize(_, _) => {}
                    _ => continue,
                }
                self.draw(&view)?;
            }
        }
    }

    fn draw(&mut self, view: &View) -> Result<(), Failure> {
        let options = &mut self.options;
        let rows = &mut self.rows;
        let drawn = self.terminal.draw(|frame| {
            let area = frame.area();
            *rows = screen::draw(view, options, area, frame.buffer_mut());
        });
        drawn.map_err(terminal_error)?;
        // After a resize, more validators may be visible.
        options.scrolled = options.scrolled.min(view.validators.len().saturating_sub(*rows));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_execute_commands() {
        let plain = |code| KeyEvent::new(code, KeyModifiers::NONE);
        #[rustfmt::skip]
        let table = [
            (plain(KeyCode::Char('q')),  0, Some((0, false, false)), "quits"),
            (plain(KeyCode::Esc),        0, Some((0, false, false)), "quits"),
            (plain(KeyCode::Char('j')),  0, Some((1, false, true)),  "one down"),
            (plain(KeyCode::Down),       21, Some((21, false, true)), "not behind the last"),
            (plain(KeyCode::Up),         0, Some((0, false, true)),  "not before the first"),
            (plain(KeyCode::Char('k')),  5, Some((4, false, true)),  "one up"),
            (plain(KeyCode::PageDown),   5, Some((15, false, true)), "a screen down"),
            (plain(KeyCode::PageUp),     5, Some((0, false, true)),  "a screen up"),
            (plain(KeyCode::End),        5, Some((21, false, true)), "to the last"),
            (plain(KeyCode::Home),       5, Some((0, false, true)),  "to the first"),
            (plain(KeyCode::Char('p')),  5, Some((5, true, true)),   "pauses"),
            (plain(KeyCode::Char('x')),  5, Some((5, false, true)),  "nothing"),
            (KeyEvent::new(KeyCode::Char('c'), KeyModifiers::CONTROL), 0, None, "Ctrl-C"),
        ];
        for (key, scrolled, expected, why) in table {
            let mut options = DisplayOptions { scrolled, ..DisplayOptions::default() };
            let more = match command(key) {
                Some(command) => execute(command, &mut options, 10, 31),
                None => Ok(true),
            };
            match (more, expected) {
                (Ok(more), expected) => {
                    assert_eq!(Some((options.scrolled, options.paused, more)), expected, "{why}");
                }
                (Err(failure), expected) => {
                    assert_eq!((failure.code, expected), (ExitCode::Interrupted, None), "{why}");
                }
            }
        }
    }
}
