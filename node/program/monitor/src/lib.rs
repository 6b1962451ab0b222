//! Monitors a federation for `cairn top`. `poll` polls the validators, `history` keeps the results, `view`
//! computes the figures, and `screen` draws them.

mod columns;
mod histogram;
mod history;
mod metrics;
mod numbers;
mod peers;
mod poll;
mod report;
mod screen;
mod terminal;
#[cfg(test)]
mod tests;
mod text_format;
mod view;

use std::{thread, time::Duration};

use cairn_base::{clock::Stopwatch, exit::Failure};
use ureq::tls::TlsConfig;

use self::{
    history::History,
    poll::{PollSettings, Pollers, REQUEST_TIMEOUT, Timestamp},
    screen::DisplayOptions,
    view::View,
};
pub use self::{poll::Admin, report::Report};

/// Fails once the process has received a signal to end.
pub type Interrupted<'a> = &'a dyn Fn() -> Result<(), Failure>;

/// Polls validators repeatedly and keeps the results.
pub struct Monitor {
    admins: Vec<Admin>,
    pollers: Pollers,
    history: History,
    every: Duration,
    since: Stopwatch,
    /// When the last round of polls began.
    polled: Option<Stopwatch>,
}

impl Monitor {
    /// Starts a thread for each admin port.
    pub fn start(admins: Vec<Admin>, tls: TlsConfig, every: Duration) -> Result<Self, Failure> {
        let since = Stopwatch::start();
        let settings = PollSettings { tls, timeout: REQUEST_TIMEOUT, since };
        let pollers = Pollers::start(&admins, &settings)?;
        let history = History::new(admins.len());
        Ok(Self { admins, pollers, history, every, since, polled: None })
    }

    /// Shows the interactive screen until the user closes it, or `interrupted` fails. `every` is the interval as
    /// the user wrote it.
    pub fn show(&mut self, every: &str, interrupted: Interrupted<'_>) -> Result<(), Failure> {
        let options = DisplayOptions {
            // As defined by no-color.org: any text disables colours.
            colours: std::env::var_os("NO_COLOR").is_none_or(|text| text.is_empty()),
            every: every.to_owned(),
            ..DisplayOptions::default()
        };
        terminal::run(self, options, interrupted)
    }

    /// Polls twice, one interval apart.
    pub fn report(&mut self) -> Result<Report, Failure> {
        // Longer than the timeout of a poll.
        let timeout = REQUEST_TIMEOUT * 10;
        self.poll()?;
        self.receive_all(timeout)?;
        let passed = self.polled.map(|polled| polled.elapsed()).unwrap_or_default();
        thread::sleep(self.every.saturating_sub(passed));
        self.poll()?;
        self.receive_all(timeout)?;
        Report::of(&self.view())
    }

    /// Whether the next round of polls is due.
    fn due(&self) -> bool {
        self.polled.is_none_or(|polled| polled.elapsed() >= self.every)
    }

    /// Polls every validator that has no poll in progress.
    fn poll(&mut self) -> Result<(), Failure> {
        if self.polled.replace(Stopwatch::start()).is_some() {
            self.history.record_rate();
        }
        self.pollers.poll()
    }

    /// Takes the available results. Returns whether there were any.
    fn receive(&mut self) -> Result<bool, Failure> {
        let mut any = false;
        while let Some((index, result)) = self.pollers.try_recv()? {
            self.history.add(index, result);
            any = true;
        }
        Ok(any)
    }

    /// Waits until all polls are complete, or for the given time.
    fn receive_all(&mut self, longest: Duration) -> Result<(), Failure> {
        let watch = Stopwatch::start();
        while self.pollers.polling() {
            let left = longest.saturating_sub(watch.elapsed());
            let Some((index, result)) = self.pollers.recv_timeout(left)? else { break };
            self.history.add(index, result);
        }
        Ok(())
    }

    fn view(&self) -> View {
        view::view(&self.history, &self.admins, Timestamp::now(&self.since))
    }
}
