//! Connects the screen to the terminal. Keys work while a refresh is under way, and only changed cells are written.

use std::io::{self, BufWriter};
use std::time::Duration;

use ratatui::Terminal;
use ratatui::backend::{Backend, TermionBackend};
use ratatui::termion::input::TermRead;
use ratatui::termion::raw::IntoRawMode;
use ratatui::termion::screen::IntoAlternateScreen;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use super::screen::Screen;
use crate::command::Console;
use crate::verb::StopSignals;

/// A pause is at least this many times the work of the last refresh.
const PAUSE_FACTOR: u32 = 100;
const PAUSE_MAX: Duration = Duration::from_secs(30);

pub(crate) async fn show(console: &Console, every: Duration) -> io::Result<()> {
    let stop = StopSignals::listen()?;
    let mut screen = Screen::new(&console.node);
    screen.refresh(console).await;

    let _raw = io::stdout().into_raw_mode()?;
    let mut terminal =
        Terminal::new(TermionBackend::new(BufWriter::new(io::stdout()).into_alternate_screen()?))?;
    let shown = follow(&mut terminal, screen, console, every, stop).await;

    if terminal.show_cursor().is_err() {
        // The terminal has closed. The destructor would report that on it, and panic.
        std::mem::forget(terminal);
    }
    shown
}

/// Draws the screen until the user quits, or a signal arrives.
async fn follow(
    terminal: &mut Terminal<impl Backend<Error = io::Error>>,
    mut screen: Screen,
    console: &Console,
    every: Duration,
    mut stop: StopSignals,
) -> io::Result<()> {
    let mut resized = signal(SignalKind::window_change())?;
    let (pressed, mut keys) = mpsc::channel(64);
    std::thread::spawn(move || {
        io::stdin().keys().map_while(Result::ok).try_for_each(|key| pressed.blocking_send(key))
    });
    loop {
        let (last, focus) = (screen.sample.clone(), screen.focus.clone());
        let pause = last.response.cost.work.saturating_mul(PAUSE_FACTOR).min(PAUSE_MAX).max(every);
        let mut refresh = Box::pin(async {
            if last.focus == focus {
                tokio::time::sleep(pause).await;
            }
            last.next(console, focus.clone()).await
        });
        while screen.focus == focus {
            terminal.draw(|frame| screen.draw(frame))?;
            tokio::select! {
                sample = &mut refresh => {
                    screen.update(sample);
                    break;
                }
                key = keys.recv() => if !key.is_some_and(|key| screen.press(key)) {
                    return Ok(());
                },
                _ = resized.recv() => {}
                () = stop.received() => return Ok(()),
            }
        }
    }
}
