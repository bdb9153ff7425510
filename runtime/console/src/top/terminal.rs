//! Connects the screen to the terminal. Keys work while a refresh is under way, and only changed cells are written.

use std::io::{self, BufWriter};
use std::time::Duration;

use ratatui::Terminal;
use ratatui::backend::TermionBackend;
use ratatui::termion::input::TermRead;
use ratatui::termion::raw::IntoRawMode;
use ratatui::termion::screen::IntoAlternateScreen;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use super::screen::Screen;
use crate::command::Console;

/// A pause is at least this many times the work of the last refresh.
const PAUSE_FACTOR: u32 = 100;
const PAUSE_MAX: Duration = Duration::from_secs(30);

pub(crate) async fn show(console: &Console, every: Duration) -> io::Result<()> {
    let (mut resized, mut terminated) =
        (signal(SignalKind::window_change())?, signal(SignalKind::terminate())?);
    let mut screen = Screen::new(&console.node);
    screen.refresh(console).await;
    let _raw = io::stdout().into_raw_mode()?;
    let mut terminal =
        Terminal::new(TermionBackend::new(BufWriter::new(io::stdout()).into_alternate_screen()?))?;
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
                _ = terminated.recv() => return Ok(()),
            }
        }
    }
}
