//! Each kind of expectation, in a form that fails because of what the witness does.

use super::{Kind, Proof, witness};

pub(super) fn proofs(kind: Kind) -> Vec<Proof> {
    let heard = "'heard' in nodes[0].states";
    let failing = |name, rule: String, reason| Proof {
        rows: vec![(name, rule)],
        fails_with: Some(reason),
        ..Proof::default()
    };
    let mut history = failing("history", "history = 'witness-is-silent'".to_owned(), witness::HAS_HEARD);
    if kind == Kind::Program {
        history = failing("history", "history = 'jepsen'".to_owned(), "the history violates");
        history.processes = r#"{ on = 'a', history = 'jepsen', ready = { command = ['test', '-e', 'printed'] }, command = [
            'sh', '-c', 'echo 0 :invoke :read nil; echo 0 :ok :read 1; touch printed; exec sleep 600'] }"#;
    }

    vec![
        failing("always", format!("always = \"!({heard})\""), heard),
        failing("never", format!("never = \"{heard}\""), heard),
        failing(
            "eventually",
            format!("eventually = \"!({heard})\"\nsince = 'heard'\nwithin = '50ms'"),
            heard,
        ),
        failing("sometimes", format!("sometimes = \"!({heard})\"\nsince = 'heard'"), heard),
        failing("finally", format!("finally = \"!({heard})\""), heard),
        failing("run", "run = { on = 'a', command = ['sh', '-c', '! ls'] }".to_owned(), "unsynced"),
        history,
    ]
}
