//! The layout: the nodes, a pane for the selected one, and a line with the keys.

use ratatui::Frame;
use ratatui::layout::Constraint::{Fill, Length};
use ratatui::layout::{Layout, Rect};
use ratatui::style::{Style, Stylize};
use ratatui::text::Line;
use ratatui::widgets::{Block, BorderType, List, ListState};

use super::sample::{Focus, Pane};
use super::screen::{KEYS, Screen};

const HINTS: &str = " ←→ node  ↑↓ row  Enter open  Tab connections  s sort  / filter  ? help  q quit";
/// The lines of a box besides its rows: two borders and the heading.
const FRAME_LINES: u16 = 3;

impl Screen {
    /// Draws the view.
    pub fn draw(&mut self, frame: &mut Frame<'_>) {
        let node_rows =
            (frame.area().height / 4).min(self.sample.node_names.len().try_into().unwrap_or(u16::MAX));
        let [nodes, pane, footer] =
            Layout::vertical([Length(node_rows + FRAME_LINES), Fill(1), Length(1)]).areas(frame.area());
        self.focus.rows = pane.height.saturating_sub(FRAME_LINES).into();

        let cost = Line::from(format!(" {} ", self.sample.response.cost)).right_aligned();
        let title = format!("Nodes ({})", self.sample.node_names.len());
        table(frame, nodes, boxed(&title).title(cost), &self.sample.nodes.lines(), self.node_row());
        self.draw_pane(frame, pane);
        frame.render_widget(
            if self.edits_filter {
                Line::from(format!(" Filter: {}▏", self.focus.filter))
            } else {
                Line::from(HINTS).dim()
            },
            footer,
        );
    }

    fn draw_pane(&self, frame: &mut Frame<'_>, area: Rect) {
        if self.shows_help {
            let keys = KEYS.map(|(key, what)| Line::from(vec![format!(" {key:<7}").bold(), what.into()]));
            return frame.render_widget(List::new(keys).block(boxed("Keys")), area);
        }
        let (Focus { node, pane, sort, filter, .. }, response) = (&self.sample.focus, &self.sample.response);
        let mut block = boxed(&match pane {
            Pane::Processes if filter.is_empty() => format!("Processes of {node}, by {}", sort.name()),
            Pane::Processes => format!("Processes of {node} with {filter:?}, by {}", sort.name()),
            Pane::Connections => format!("Connections of {node}"),
            Pane::Keys => format!("Hot and slow keys of {node}"),
            Pane::Process(pid) => format!("Process {node}#{}", pid.serial),
        });
        for error in response.errors() {
            block = block.title_bottom(format!(" {error} ").red());
        }
        if let Pane::Process(_) = pane {
            frame.render_widget(
                List::new(response.lines.iter().skip(self.row).map(String::as_str)).block(block),
                area,
            );
        } else {
            table(frame, area, block, &response.lines, Some(self.row));
        }
    }
}

fn boxed(title: &str) -> Block<'static> {
    Block::bordered().border_type(BorderType::Rounded).title(format!(" {title} ").bold().cyan())
}

/// Draws a heading, and below it as many rows around the selected one as fit.
fn table(frame: &mut Frame<'_>, area: Rect, block: Block<'_>, lines: &[String], selected: Option<usize>) {
    let [top, rest] = Layout::vertical([Length(1), Fill(1)]).areas(block.inner(area));
    frame.render_widget(block, area);
    let Some((heading, rows)) = lines.split_first() else { return };
    frame.render_widget(heading.as_str().bold(), top);
    let list = List::new(rows.iter().map(String::as_str)).highlight_style(Style::new().reversed());
    frame.render_stateful_widget(list, rest, &mut ListState::default().with_selected(selected));
}
