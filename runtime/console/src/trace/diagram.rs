//! A trace as a sequence diagram: a lifeline for each process, time going down.

use regatta::Pid;
use regatta::attach::{Inspect, MessageKind, Process, ProcessId};

use super::sequence::Message;
use crate::inquiry::{Inquiry, name_of};
use crate::payload;
use crate::table::Value::{self, Bytes, Nanos};
use crate::table::{end_of, one_line, shortened};

/// Further processes share one lifeline.
const LIFELINES_MAX: usize = 7;
/// Characters between two lifelines.
const GAP: usize = 14;
/// The same in pixels, the left and top margins, and the height of a message.
const COLUMN: usize = 140;
const LEFT: usize = 120;
const TOP: usize = 48;
const ROW: usize = 28;

pub(super) struct Diagram {
    /// Pid and name.
    lifelines: Vec<[String; 2]>,
    arrows: Vec<Arrow>,
}

struct Arrow {
    time: Value,
    from: usize,
    to: usize,
    kind: String,
    note: String,
}

impl Diagram {
    pub(super) async fn new(inquiry: &Inquiry, traced: &Process, messages: &[Message]) -> Self {
        let mut pids: Vec<ProcessId> = Vec::new();
        let mut lifeline = |pid| {
            if !pids.contains(&pid) && pids.len() < LIFELINES_MAX {
                pids.push(pid);
            }
            pids.iter().position(|other| *other == pid).unwrap_or(LIFELINES_MAX)
        };
        let begun = |message: &Message| message.sent.unwrap_or(message.event.unix_us);
        let arrow = |message: &Message| Arrow {
            time: between(begun(&messages[0]), begun(message)),
            from: lifeline(message.event.from),
            to: lifeline(message.event.to),
            kind: message.event.kind().to_string(),
            note: note(message),
        };
        let mut diagram = Self { arrows: messages.iter().map(arrow).collect(), lifelines: Vec::new() };
        for pid in pids {
            let name =
                if pid == traced.pid { Some(name_of(traced).to_owned()) } else { name(inquiry, pid).await };
            diagram.lifelines.push([inquiry.pid(pid), one_line(&name.unwrap_or_default())]);
        }
        if diagram.arrows.iter().any(|arrow| arrow.from.max(arrow.to) == LIFELINES_MAX) {
            diagram.lifelines.push(["…".to_owned(), "others".to_owned()]);
        }
        diagram
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let Some(last) = self.lifelines.len().checked_sub(1) else { return Vec::new() };
        let heading = |part: usize| {
            let cut = [end_of, shortened][part];
            let cells =
                self.lifelines.iter().map(|lifeline| format!("{:GAP$}", cut(&lifeline[part], GAP - 1)));
            format!("{:8}{}", "", cells.collect::<String>().trim_end())
        };
        let line = |Arrow { time, from, to, kind, note }: &Arrow| {
            let mut cells: Vec<char> =
                (0..=last * GAP).map(|at| if at % GAP == 0 { '│' } else { ' ' }).collect();
            let (left, right) = (from.min(to) * GAP, from.max(to) * GAP);
            if from == to {
                cells[left] = '↺';
                return format!("{time:>6}  {}  {kind}, {note}", String::from_iter(cells));
            }
            let shaft = format!("{:─^1$}", format!(" {} ", shortened(kind, GAP - 5)), right - left - 2);
            let drawn = if from < to { format!("├{shaft}►│") } else { format!("│◄{shaft}┤") };
            cells.splice(left..=right, drawn.chars());
            format!("{time:>6}  {}  {note}", String::from_iter(cells))
        };
        [heading(0), heading(1)].into_iter().chain(self.arrows.iter().map(line)).collect()
    }

    pub(super) fn svg(&self) -> String {
        let x = |lifeline: usize| LEFT + COLUMN * lifeline;
        let notes = x(self.lifelines.len()) - COLUMN / 2;
        let width =
            notes + 16 + 7 * self.arrows.iter().map(|arrow| arrow.note.chars().count()).max().unwrap_or(0);
        let height = TOP + ROW * (self.arrows.len() + 1);
        let mut parts = vec![format!(
            r#"<svg xmlns="http://www.w3.org/2000/svg" class="trace" viewBox="0 0 {width} {height}" width="{width}" height="{height}" role="img"><title>Sequence diagram of a trace</title><style>{STYLE}</style><rect width="100%" height="100%"/>"#
        )];
        for (at, [pid, name]) in self.lifelines.iter().enumerate() {
            parts.extend([
                text("name", x(at), 20, &shortened(name, 18)),
                text("pid", x(at), 37, &end_of(pid, 20)),
            ]);
            parts.push(format!(r#"<path class="life" d="M{} {TOP}V{}"/>"#, x(at), height - 8));
        }
        for (row, Arrow { time, from, to, kind, note }) in (1..).zip(&self.arrows) {
            let (y, start, end) = (TOP + ROW * row, x(*from), x(*to));
            let shaft = if from == to {
                format!("M{start} {}h36v16h-36", y - 16)
            } else {
                format!("M{start} {y}H{end}")
            };
            let head = if from < to { "m-7 -4l7 4l-7 4" } else { "m7 -4l-7 4l7 4" };
            parts.push(format!(r#"<path class="{kind}" d="{shaft}{head}"/>"#));
            parts.extend([
                text("time", 8, y + 4, &time.to_string()),
                text("kind", start.midpoint(end), y - 6, kind),
                text("note", notes, y + 4, note),
            ]);
        }
        parts.join("\n") + "\n</svg>\n"
    }
}

/// `None` if the process has ended.
async fn name(inquiry: &Inquiry, pid: ProcessId) -> Option<String> {
    if pid.serial == 0 {
        return Some("(node)".to_owned());
    }
    let node = inquiry.node_of(pid).filter(|node| inquiry.answering().contains(node))?;
    let inspection =
        inquiry.ask(node, &Inspect { target: Pid::from(pid).into(), mailbox_max: 0 }).await.ok()?;
    Some(name_of(&inspection.process).to_owned())
}

fn note(Message { event, delivered, handled, .. }: &Message) -> String {
    let content =
        payload::show(event.kind(), &event.payload).unwrap_or_else(|| Bytes(event.bytes).to_string());
    match (delivered, handled) {
        (None, _) => format!("{content}, sent"),
        (Some(_), None) if event.kind() == MessageKind::Reply => content,
        (Some(_), None) => format!("{content}, delivered, not handled"),
        (Some(delivered), Some(handled)) => {
            format!("{content}, handled after {}", between(*delivered, *handled))
        }
    }
}

fn between(earlier_us: u64, later_us: u64) -> Value {
    Nanos(later_us.saturating_sub(earlier_us).saturating_mul(1_000))
}

fn text(class: &str, x: usize, y: usize, text: &str) -> String {
    let text = regatta_text::xml::escaped(&one_line(text));
    format!(r#"<text class="{class}" x="{x}" y="{y}">{text}</text>"#)
}

const STYLE: &str = "\
.trace{font:12px system-ui,sans-serif;fill:#57606a}.trace rect{fill:#fff}.trace .name{font-weight:600;font-size:13px;fill:#1c2128}\
.trace .name,.trace .pid,.trace .kind{text-anchor:middle}.trace path{fill:none;stroke:#3b82f6;stroke-width:1.5}\
.trace .life{stroke:#8b949e;stroke-width:1}.trace .reply{stroke:#10a372}.trace .exit,.trace .down{stroke:#ef4444}\
@media(prefers-color-scheme:dark){.trace{fill:#9da7b3}.trace rect{fill:#161b22}.trace .name{fill:#e6e8eb}}";
