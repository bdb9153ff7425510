//! Names, pids and exit reasons as text.

use regatta::{ExitReason, Incarnation, Name, NodeId, NodeName, Pid};

use crate::dice::Dice;
use crate::drills::lab::Lab;
use crate::drills::support::{Checked, expect, expect_error};

pub(in crate::drills) async fn run(mut dice: Dice, _: Lab) -> Checked {
    for _ in 0..100 {
        let length = dice.pick(&[0, 1, 2, 3, 4, 6, 7, 8, 12, 20, 62, 63, 254, 255]);
        let mut text = dice.pick(&["a", "z", "0"]).repeat(length);
        text.insert_str(
            dice.below(length + 1),
            dice.pick(&["", "-", "A", " ", "~", "ß", "\0", "\x1f", "\x7f", "\u{85}"]),
        );

        let is_name = (1..=255).contains(&text.len()) && !text.contains(char::is_control);
        let is_label = (1..=63).contains(&text.len())
            && text.chars().all(|letter| matches!(letter, 'a'..='z' | '0'..='9' | '-'))
            && text.trim_matches('-') == text;
        expect(&format!("{text:?} is a name"), Name::new(&text).is_ok(), is_name)?;
        expect(&format!("{text:?} is a node name"), NodeName::new(&text).is_ok(), is_label)?;
    }
    expect_error("the node name `member`", NodeName::new("member"), "reserved")?;

    pids(&mut dice)?;
    let reason = ExitReason::custom(b"a\n\xff");
    expect("a reason", (reason.to_string().as_str(), reason.payload_len()), ("custom: a\\n\\xff", 3))?;
    expect("the size of a panic", ExitReason::Panic("ab".into()).payload_len(), 2)
}

fn pids(dice: &mut Dice) -> Checked {
    let since_2020_us = dice.spread(1..=1 << 50);
    let serial = dice.spread(1..=1 << 40);
    let raw = since_2020_us * 4_096 + serial % 4_096;
    let incarnation = Incarnation::at(1_577_836_800_000_000 + since_2020_us, serial);
    let pid = Pid::new(incarnation, serial);

    expect("a pid", pid.to_string(), format!("<{raw:x}.{serial:x}>"))?;
    expect("a pid with its node", pid.with_node(&"n1".parse()?), format!("<n1.{raw:x}.{serial:x}>"))?;
    for (start, is_pid) in [("<", true), ("<n1.", true), ("", false), ("<N.", false), ("<a.b.", false)] {
        expect("a pid from text", format!("{start}{raw:x}.{serial:x}>").parse().ok(), is_pid.then_some(pid))?;
    }

    let client = NodeId::client(incarnation);
    let namesake = NodeId { incarnation: Incarnation::from_raw(raw + 1), ..client.clone() };
    expect("a client and its namesake", (client.is_client(), namesake.is_client()), (true, false))?;
    expect("a node", client.to_string(), format!("{}.{raw:x}", client.name))
}
