//! What is selected, and what keys do.

use clap::ValueEnum;
use ratatui::termion::event::Key;

use super::sample::{Focus, Pane, Sample};
use crate::command::Console;
use crate::command::processes::Sort;

/// The keys, and what each does.
pub(super) const KEYS: [(&str, &str); 9] = [
    ("← →", "choose a node"),
    ("↑ ↓", "choose a row, or scroll"),
    ("Enter", "open the process, or go to the peer"),
    ("Esc", "go back, or clear the filter"),
    ("Tab", "switch between processes, connections and keys of entities"),
    ("s", "sort by messages, memory, age or mailbox"),
    ("/", "filter processes by name, label or initial call"),
    ("?", "show or hide this help"),
    ("q", "quit"),
];

/// The state of the view.
#[derive(Debug, Default)]
pub struct Screen {
    pub(super) focus: Focus,
    pub(super) sample: Sample,
    /// The selected row of the pane.
    pub(super) row: usize,
    pub(super) shows_help: bool,
    pub(super) edits_filter: bool,
}

impl Screen {
    /// Starts with the processes of a node.
    #[must_use]
    pub fn new(node: &str) -> Self {
        Self { focus: Focus { node: node.to_owned(), rows: 20, ..Focus::default() }, ..Self::default() }
    }

    /// Asks the nodes once.
    pub async fn refresh(&mut self, console: &Console) {
        self.update(self.sample.clone().next(console, self.focus.clone()).await);
    }

    /// Below the first row, the selection stays with its process.
    pub(super) fn update(&mut self, sample: Sample) {
        let selected =
            self.sample.processes.get(self.row).filter(|_| self.row > 0).map(|process| process.pid);
        let moved = sample.processes.iter().position(|process| Some(process.pid) == selected);
        self.sample = sample;
        self.row = moved.unwrap_or(self.row).min(self.last_row());
    }

    /// Handles a key. Returns `false` to quit.
    pub fn press(&mut self, key: Key) -> bool {
        let before = self.focus.clone();
        match key {
            Key::Ctrl('c') => return false,
            _ if self.edits_filter => self.edit_filter(key),
            Key::Char('q') => return false,
            _ if self.shows_help => self.shows_help = false,
            Key::Char('?') => self.shows_help = true,
            Key::Up | Key::Char('k') => self.row = self.row.saturating_sub(1),
            Key::Down | Key::Char('j') => self.row = self.last_row().min(self.row + 1),
            Key::Left | Key::Char('h') => self.move_node(self.sample.node_names.len().saturating_sub(1)),
            Key::Right | Key::Char('l') => self.move_node(1),
            Key::Char('\n') => self.open(),
            Key::Char('\t') if before.pane == Pane::Processes => self.focus.pane = Pane::Connections,
            Key::Char('\t') if before.pane == Pane::Connections && self.sample.has_entities() => {
                self.focus.pane = Pane::Keys;
            }
            Key::Esc if before.pane == Pane::Processes => self.focus.filter.clear(),
            Key::Char('\t') | Key::Esc => self.focus.pane = Pane::Processes,
            Key::Char('s') => {
                let all = Sort::value_variants();
                self.focus.sort = all[(before.sort as usize + 1) % all.len()];
            }
            Key::Char('/') => (self.edits_filter, self.focus.pane) = (true, Pane::Processes),
            _ => {}
        }
        if self.focus != before {
            self.row = 0;
        }
        true
    }

    fn edit_filter(&mut self, key: Key) {
        match key {
            Key::Char('\n') => self.edits_filter = false,
            Key::Esc => (self.edits_filter, self.focus.filter) = (false, String::new()),
            Key::Backspace => drop(self.focus.filter.pop()),
            Key::Char(letter) if !letter.is_control() => self.focus.filter.push(letter),
            _ => {}
        }
    }

    fn open(&mut self) {
        if let Some(process) = self.sample.processes.get(self.row) {
            self.focus.pane = Pane::Process(process.pid);
        } else if let Some(peer) =
            self.sample.peers.get(self.row).filter(|peer| self.sample.node_names.contains(&peer.name))
        {
            self.focus.node.clone_from(&peer.name);
        }
    }

    fn move_node(&mut self, by: usize) {
        if let Some(node) =
            self.sample.node_names.iter().cycle().nth(self.node_row().map_or(0, |row| row + by))
        {
            self.focus.node.clone_from(node);
        }
        if let Pane::Process(_) = self.focus.pane {
            self.focus.pane = Pane::Processes;
        }
    }

    pub(super) fn node_row(&self) -> Option<usize> {
        self.sample.node_names.iter().position(|node| *node == self.focus.node)
    }

    /// The first line of the pane is its heading.
    fn last_row(&self) -> usize {
        self.sample.response.lines.len().saturating_sub(2)
    }
}
